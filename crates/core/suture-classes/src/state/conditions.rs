//! Finds fields that the fix changes in other cases or in another order than before.

use std::collections::{BTreeMap, BTreeSet};

use suture_change::paths::{Branch, Condition, Effect, Operations, Outline, Paths};
use suture_classfile::opcode::{
    AASTORE, ATHROW, GETFIELD, GETSTATIC, IASTORE, IFNULL, INVOKEVIRTUAL, IRETURN, PUTFIELD, PUTSTATIC,
    RETURN,
};
use suture_classfile::{Handler, Instruction, Value};

use super::copies::{arguments, calls};
use super::flow::{Flow, digest, shallow, successors};
use super::origins::Origin;
use super::program::{Id, Program, Side};
use super::writes::{Write, all_writes, is_in_new_object, is_kept, writes};

pub(super) fn moved<'p>(program: &Program<'p>, method: Id<'p>) -> BTreeSet<Id<'p>> {
    let [Some(old), Some(new)] = [Side::Old, Side::New].map(|side| program.flow(side, method)) else {
        return BTreeSet::new();
    };
    let mut all: BTreeMap<_, [Vec<usize>; 2]> = BTreeMap::new();
    for (index, side, flow) in [(0, Side::Old, &old), (1, Side::New, &new)] {
        let mut add = |place, writer: &Flow<'_>, write: Write<'p>, passed: Option<&[Origin]>| {
            if is_kept(writer, &write) && !is_in_new_object(writer, write.place) {
                let key = (write.field, write.origin(program, writer, passed), effect(writer, &write));
                all.entry(key).or_default()[index].push(place);
            }
        };
        for write in all_writes(program, side, flow) {
            add(write.place, flow, write, None);
        }
        for (place, id) in calls(program, side, flow) {
            let is_on_new_object = !flow.operands[place].is_empty() && is_in_new_object(flow, place);
            let Some(callee) = program.flow(side, id).filter(|_| !is_on_new_object) else { continue };
            for write in writes(program, side, &callee)
                .into_iter()
                .filter(|write| callee.digests()[write.place].1 == 0)
            {
                add(place, &callee, write, Some(&arguments(program, flow, place, None)));
            }
        }
    }
    if all.is_empty() {
        return BTreeSet::new();
    }
    let [before, after] = [(Side::Old, &old), (Side::New, &new)].map(|(side, flow)| {
        let code = program.method(side, method).and_then(|found| found.code.as_ref());
        paths(program, flow, code.map_or(&[], |code| &code.handlers))
    });
    let differs = |((field, _, effect), [was, is]): &(&(Id<'p>, Origin, Effect), &[Vec<usize>; 2])| {
        let sources = [sources(&old, &before, was), sources(&new, &after, is)];
        let is_redirected = || {
            let known: Option<Vec<_>> = was.iter().map(|place| target(program, &old, *place)).collect();
            known.filter(|known| !known.is_empty()).is_some_and(|known| {
                is.iter().any(|place| {
                    target(program, &new, *place).is_some_and(|own| !known.contains(&own))
                        && (was.len() == is.len() || !after.are_checked(&before, &[*place]))
                })
            })
        };
        let is_reordered = |((other, ..), [old, new]): (&(Id<'p>, _, _), &[Vec<usize>; 2])| {
            if other == field {
                return *effect != Effect::Sum && before.is_reordered([old, was], &after, [new, is]);
            }
            let [Some(was), Some(is)] = sources.each_ref().map(|all| all.get(other[1])) else { return false };
            old.len() == new.len() && before.is_reordered([old, was], &after, [new, is])
        };
        before.differs(was, &after, is, *effect) || all.iter().any(is_reordered) || is_redirected()
    };
    all.iter().filter(differs).map(|((field, ..), _)| *field).collect()
}

/// The object, and the index or the key, of a store. `None` for a position in a buffer, and if paths choose among several.
fn target(program: &Program<'_>, flow: &Flow<'_>, place: usize) -> Option<Vec<Origin>> {
    let slots = match &flow.instructions[place] {
        Instruction::Member(PUTFIELD, _) => 1,
        Instruction::Plain(IASTORE..=AASTORE) => 2,
        Instruction::Member(INVOKEVIRTUAL.., method)
            if method.owner.ends_with("Map") && flow.operands[place].len() > 2 =>
        {
            2
        }
        _ => return None,
    };
    (0..slots)
        .map(|slot| {
            (flow.operand(place, slot).len() == 1).then(|| Origin::of(program, flow, place, slot, None))
        })
        .collect()
}

/// The loads that go into the values and the conditions of some stores, by the names of their fields.
fn sources<'f>(flow: &'f Flow<'_>, paths: &Paths, stores: &[usize]) -> BTreeMap<&'f str, Vec<usize>> {
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let tested = paths
        .tests(stores)
        .into_iter()
        .flat_map(|test| (0..flow.operands[test].len()).flat_map(move |slot| flow.operand(test, slot)));
    for node in stores.iter().flat_map(|place| flow.slice(*place)).chain(tested) {
        if let Some(Instruction::Member(GETFIELD | GETSTATIC, field)) = flow.instructions.get(node) {
            found.entry(&*field.name).or_default().push(node);
        }
    }
    found
}

/// The collections from which a changed lambda chooses the elements to remove.
pub(super) fn filtered<'p>(program: &Program<'p>, lambda: Id<'p>) -> Vec<Id<'p>> {
    let mut found = Vec::new();
    for (user, _) in program.users(lambda) {
        let is_it = |instruction: &Instruction| {
            let Instruction::Dynamic(made) = instruction else { return false };
            matches!(made.bootstrap.get(2), Some(Value::Handle(_, body)) if program.may_reach(body, lambda))
        };
        let code = program.method(Side::Old, user).and_then(|method| method.code.as_ref());
        let Some(flow) = code
            .filter(|code| code.instructions.iter().any(is_it))
            .and_then(|_| program.flow(Side::Old, user))
        else {
            continue;
        };
        let takes_it = |write: &Write<'_>| {
            removes(&flow, write)
                && write.value.iter().filter_map(|node| flow.instructions.get(*node)).any(is_it)
        };
        found.extend(writes(program, Side::Old, &flow).into_iter().filter(takes_it).map(|write| write.field));
    }
    found
}

fn removes(flow: &Flow<'_>, write: &Write<'_>) -> bool {
    matches!(&flow.instructions[write.place], Instruction::Member(INVOKEVIRTUAL.., method) if method.name.starts_with("remove"))
}

fn effect(flow: &Flow<'_>, write: &Write<'_>) -> Effect {
    let is_own = |node: &usize| matches!(flow.instructions.get(*node), Some(Instruction::Member(GETFIELD | GETSTATIC, field)) if field.name == write.field[1]);
    if removes(flow, write) {
        Effect::Constant
    } else if flow.slice(write.place).iter().any(is_own) {
        Effect::Sum
    } else if flow.is_constant(write.place) {
        Effect::Constant
    } else {
        Effect::Input
    }
}

/// A `try` block counts as a branch to its handlers.
fn paths(program: &Program<'_>, flow: &Flow<'_>, handlers: &[Handler]) -> Paths {
    let (mut next, mut exits, mut branches, mut work, mut results) = (vec![], vec![], vec![], vec![], vec![]);
    // Whether each value depends on a position that a loop advances.
    let mut advances: Vec<_> =
        flow.instructions.iter().map(|one| matches!(one, Instruction::Increment(..))).collect();
    for (place, instruction) in flow.instructions.iter().enumerate() {
        advances[place] |= flow.operands[place]
            .iter()
            .flat_map(|nodes| nodes.iter())
            .any(|node| advances.get(*node) == Some(&true));
        let mut targets = successors(place, instruction);
        let is_test = targets.len() > 1;
        targets.extend(
            handlers.iter().filter(|handler| handler.places[0] == place).map(|handler| handler.places[2]),
        );
        targets.retain(|target| *target < flow.instructions.len());
        let own = (place, flow.digests()[place].0);
        match instruction {
            Instruction::Plain(IRETURN..=RETURN | ATHROW) => {
                exits.push(place);
                results.push(own);
            }
            Instruction::Member(PUTSTATIC | PUTFIELD.., _) => work.push(own),
            _ => {}
        }
        if targets.len() > 1 {
            let subject = (!advances[place]).then(|| digest(arguments(program, flow, place, None)));
            let condition = |side| Condition {
                subject,
                test: outcome(instruction, side),
                is_exact: is_test && subject.is_some(),
            };
            let test = if is_test { tested(program, flow, place) } else { 0 };
            let operations = Operations { direct: test, merged: test };
            branches.push(Branch {
                at: place,
                sides: (0..targets.len()).map(condition).collect(),
                operations,
            });
        }
        next.push(targets);
    }
    Paths::new(Outline { successors: &next, entry: 0, exits, branches, work, results })
}

/// A fingerprint of a test. The variable of a loop counts by its start and its step, whether or not it is an index.
fn tested(program: &Program<'_>, flow: &Flow<'_>, branch: usize) -> u64 {
    let operand = |slot| {
        let nodes = flow.operand(branch, slot);
        let sources = nodes.iter().filter_map(|node| flow.instructions.get(*node));
        if sources.clone().any(|source| matches!(source, Instruction::Increment(..))) {
            digest(sources.map(shallow).collect::<BTreeSet<_>>())
        } else {
            digest(Origin::of(program, flow, branch, slot, None))
        }
    };
    let operands: Vec<_> = (0..flow.operands[branch].len()).map(operand).collect();
    digest((operands, outcome(&flow.instructions[branch], 0) | 1))
}

/// The opcodes of jumps come in pairs that negate each other.
fn outcome(branch: &Instruction, side: usize) -> u64 {
    match *branch {
        Instruction::Jump(opcode, _) => u64::from(opcode - u8::from(opcode < IFNULL)) ^ side as u64,
        Instruction::Switch(_, ref cases) => digest(cases.get(side).map(|case| case.0)),
        _ => digest(side),
    }
}
