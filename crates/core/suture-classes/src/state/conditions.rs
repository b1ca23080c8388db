//! Finds fields that the fix changes in other cases than before, such as a count that a second branch raises.

use std::collections::{BTreeMap, BTreeSet};

use suture_change::paths::{Condition, Effect, Outline, Paths};
use suture_classfile::opcode::{ATHROW, GETFIELD, GETSTATIC, IRETURN, PUTFIELD, PUTSTATIC, RETURN};
use suture_classfile::{Handler, Instruction};

use super::copies::{arguments, calls};
use super::flow::{Flow, digest, successors};
use super::origins::Origin;
use super::program::{Id, Program, Side};
use super::writes::{Write, all_writes, is_in_new_object, is_kept, writes};

const IFNULL: u8 = 0xc6;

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
    all.retain(|(.., effect), [was, is]| before.differs(was, &after, is, *effect));
    all.into_keys().map(|(field, ..)| field).collect()
}

fn effect(flow: &Flow<'_>, write: &Write<'_>) -> Effect {
    let is_own = |node: &usize| matches!(flow.instructions.get(*node), Some(Instruction::Member(GETFIELD | GETSTATIC, field)) if field.name == write.field[1]);
    if flow.slice(write.place).iter().any(is_own) {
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
            branches.push((place, (0..targets.len()).map(condition).collect()));
        }
        next.push(targets);
    }
    Paths::new(Outline { successors: &next, entry: 0, exits, branches, work, results })
}

/// The opcodes of jumps come in pairs that negate each other.
fn outcome(branch: &Instruction, side: usize) -> u64 {
    match *branch {
        Instruction::Jump(opcode, _) => u64::from(opcode - u8::from(opcode < IFNULL)) ^ side as u64,
        Instruction::Switch(_, ref cases) => digest(cases.get(side).map(|case| case.0)),
        _ => digest(side),
    }
}
