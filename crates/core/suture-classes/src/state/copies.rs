//! Finds values that only the old version of a method leaves in a field, such as a password or a right.

use std::collections::BTreeSet;

use suture_change::paths::nearest;
use suture_classfile::descriptor::split;
use suture_classfile::opcode::{
    ACONST_NULL, ALOAD, GETFIELD, GETSTATIC, INVOKEVIRTUAL, IRETURN, PUTFIELD, PUTSTATIC, RETURN,
};
use suture_classfile::{Instruction, shown};
use suture_delta::jvm::Fact;
use suture_delta::old_state::{TOO_INTRICATE, doubt_note, uncompared};

use super::conditions;
use super::flow::Flow;
use super::origins::Origin;
use super::products::returns;
use super::program::{Id, Program, Side, id};
use super::results::changed_methods;
use super::writes::{Write, all_writes, is_in_new_object, is_kept, writes};
use crate::findings::Findings;
use crate::initialiser::decision;
use crate::names;

/// In so many levels of callees, the new version may make the copy instead.
const CALLEES_MAX: usize = 3;
/// The same for callees that hand their parameters on.
const DEPTH_MAX: usize = 8;
/// In instructions.
const SETTER_LEN_MAX: usize = 8;

/// A method and its arguments, which the changed method itself lacks.
type Call<'p> = (Id<'p>, Option<Vec<Origin>>);

pub(super) fn check(program: &Program<'_>, findings: &mut Findings<'_>) {
    for method in changed_methods(program).into_iter().filter(|method| !method[1].starts_with('<')) {
        if let Some([class, name, _]) = further_writer(program, method) {
            let why = uncompared(&names::member(class, name));
            findings.notes.insert(doubt_note(&names::member(method[0], method[1]), &why));
        }
        for field @ [class, name, _] in dropped(program, method)
            .into_iter()
            .chain(unset(program, method))
            .chain(filled(program, method))
            .chain(conditions::moved(program, method))
            .chain(conditions::filtered(program, method))
        {
            let mut reads = program.users(field).into_iter().map(|(_, opcode)| opcode);
            let holder = match reads.find(|opcode| [GETFIELD, GETSTATIC].contains(opcode)) {
                _ if decision(findings.options, class, name).is_some() => continue,
                Some(GETFIELD) if is_recycled(program, field) => continue,
                Some(GETFIELD) => Fact::Objects(shown(class)),
                Some(_) => Fact::Initialised(shown(class)),
                None => continue,
            };
            findings.expose_if(
                vec![Fact::Initialised(shown(method[0])), holder],
                &names::member(method[0], method[1]),
                &format!("has left old values in {}", names::member(class, name)),
            );
        }
        if program.is_cut.take() {
            findings.notes.insert(doubt_note(&names::member(method[0], method[1]), TOO_INTRICATE));
        }
    }
}

/// A method that sets a field, at any depth below the callees that only one version calls with their arguments.
fn further_writer<'p>(program: &Program<'p>, method: Id<'p>) -> Option<Id<'p>> {
    [(Side::Old, Side::New), (Side::New, Side::Old)].into_iter().find_map(|(side, other)| {
        let callees = |caller, known: &[(u64, u64)]| -> Vec<_> {
            let Some(flow) = program.flow(side, caller) else { return Vec::new() };
            let counts = |place: usize| {
                (flow.operands[place].is_empty() || !is_in_new_object(&flow, place))
                    && !flow.throws[place]
                    && known.iter().all(|digests| digests.0 != flow.digests()[place].0)
            };
            calls(program, side, &flow).into_iter().filter(|call| counts(call.0)).map(|call| call.1).collect()
        };
        let is_writer = |id| {
            let Some(flow) = program.flow(side, id) else { return false };
            writes(program, side, &flow).iter().any(|write| {
                let is_passed = write.value.iter().any(|node| *node >= flow.instructions.len());
                (is_passed || flow.digests()[write.place].1 == 0)
                    && program.is_kept(write.field)
                    && !is_in_new_object(&flow, write.place)
            })
        };
        let changed = callees(method, program.flow(other, method)?.digests());
        nearest(changed.into_iter().flat_map(|id| callees(id, &[])).collect(), is_writer, |id| {
            callees(id, &[])
        })
    })
}

/// Whether a field of a pooled object is reset after each use, as those of Tomcat's requests are.
pub(super) fn is_recycled(program: &Program<'_>, field: Id<'_>) -> bool {
    let flow_of = |id| program.resolve(Side::Old, id).and_then(|id| program.flow(Side::Old, id));
    let Some(recycle) = flow_of([field[0], "recycle", "()V"]) else { return false };
    let is_certain = |flow: &Flow<'_>, place: usize| flow.digests()[place].1 == 0;
    let is_own_step = |(place, callee): &(usize, Id<'_>)| {
        callee[2] == "()V"
            && is_certain(&recycle, *place)
            && recycle.instructions[..*place].last() == Some(&Instruction::Local(ALOAD, 0))
    };
    let resets = |flow: &Flow<'_>| {
        let empties = |place| matches!(&flow.instructions[place], Instruction::Member(INVOKEVIRTUAL.., call) if call.name == "clear");
        let mut all = writes(program, Side::Old, flow).into_iter().filter(|write| write.field == field);
        all.any(|Write { place, .. }| is_certain(flow, place) && (flow.is_constant(place) || empties(place)))
    };
    let steps = calls(program, Side::Old, &recycle).into_iter().filter(is_own_step);
    resets(&recycle) || steps.filter_map(|(_, callee)| flow_of(callee)).any(|flow| resets(&flow))
}

/// The fields that get a value from the old version of a method or from its setters, but not from the new one.
fn dropped<'p>(program: &Program<'p>, method: Id<'p>) -> BTreeSet<Id<'p>> {
    let Some(flow) = program.flow(Side::Old, method) else { return BTreeSet::new() };
    let own = writes(program, Side::Old, &flow).into_iter();
    let own = own.filter(|write| is_kept(&flow, write) && !is_in_new_object(&flow, write.place));
    let mut lost: BTreeSet<_> = own.map(|write| (write.field, write.origin(program, &flow, None))).collect();
    let mut level = BTreeSet::from_iter(program.resolve(Side::New, method).map(|id| (id, None)));
    // The fix may have added a parameter to an override.
    if let Some(class) = program.versions.new.get(method[0]).filter(|_| !program.is_kept(method)) {
        let overloads = class.methods.iter().filter(|own| own.name == method[1]).map(|own| id(class, own));
        level.extend(overloads.filter(|own| !program.is_kept(*own)).map(|own| (own, None)));
    }
    let still_called = callees(program, &level);
    let old_calls = calls(program, Side::Old, &flow);
    let on_old_objects = old_calls.iter().filter(|(place, _)| !is_in_new_object(&flow, *place));
    let mut open: Vec<_> =
        on_old_objects.map(|(place, callee)| (*callee, arguments(program, &flow, *place, None), 1)).collect();
    let mut followed = BTreeSet::new();
    while let Some((callee, passed, depth)) = open.pop() {
        if !followed.insert(callee) && depth >= CALLEES_MAX {
            continue;
        }
        let is_short = is_short(program, Side::Old, callee);
        if (is_short || !still_called.contains(&(callee, Some(passed.clone()))))
            && let Some(setter) = program.flow(Side::Old, callee)
        {
            let is_set = |write: &Write<'_>| {
                write.value.iter().any(|node| *node >= setter.instructions.len())
                    || is_short && is_kept(&setter, write)
            };
            let set = writes(program, Side::Old, &setter).into_iter().filter(is_set);
            lost.extend(set.map(|write| (write.field, write.origin(program, &setter, Some(&passed)))));
            let passes_on = |place: usize| {
                let delegates = (1..setter.operands[place].len()).any(|slot| {
                    setter.operand(place, slot).iter().all(|node| *node >= setter.instructions.len())
                });
                (depth < CALLEES_MAX - 1 || delegates && depth < DEPTH_MAX)
                    && setter.digests()[place].1 == 0
                    && !is_in_new_object(&setter, place)
            };
            let deeper =
                calls(program, Side::Old, &setter).into_iter().filter(|(place, _)| passes_on(*place));
            open.extend(
                deeper.map(|(place, id)| (id, arguments(program, &setter, place, Some(&passed)), depth + 1)),
            );
        }
    }
    let cleared = cleared(program, &flow, &old_calls);
    for depth in 0..=DEPTH_MAX {
        for (id, passed) in &level {
            let Some(flow) = program.flow(Side::New, *id) else { continue };
            // An object that is cleared for each request may send more of its raw input through its parser. That is an added check.
            let is_parser = flow.throws.contains(&true) && old_calls.iter().any(|(_, callee)| callee == id);
            for write in writes(program, Side::New, &flow) {
                let is = || write.origin(program, &flow, passed.as_deref());
                lost.retain(|(field, was)| {
                    *field != write.field
                        || !(is() == *was || is_parser && cleared.contains(field) && was.is_parameter())
                });
            }
        }
        if lost.is_empty() || depth == DEPTH_MAX {
            break;
        }
        level = callees(program, &level);
        level.retain(|(id, _)| depth < CALLEES_MAX || followed.contains(id));
    }
    lost.into_iter().map(|(field, _)| field).collect()
}

/// The fields that the first callee of an old method sets to null.
fn cleared<'p>(program: &Program<'p>, flow: &Flow<'_>, old_calls: &[(usize, Id<'p>)]) -> Vec<Id<'p>> {
    let first =
        old_calls.first().filter(|(place, _)| flow.branches.iter().all(|(_, all)| !all.contains(place)));
    let Some(callee) = first.and_then(|(_, id)| program.flow(Side::Old, *id)) else { return Vec::new() };
    let is_null = |node: &usize| callee.instructions.get(*node) == Some(&Instruction::Plain(ACONST_NULL));
    writes(program, Side::Old, &callee)
        .into_iter()
        .filter(|write| write.value.iter().all(is_null))
        .map(|write| write.field)
        .collect()
}

/// The fields that only the new version of a method sets, other than where it rejects input.
fn unset<'p>(program: &Program<'p>, method: Id<'p>) -> BTreeSet<Id<'p>> {
    let [Some(old), Some(new)] = [Side::Old, Side::New].map(|side| program.flow(side, method)) else {
        return BTreeSet::new();
    };
    let (mut known, old_calls) = (BTreeSet::new(), calls(program, Side::Old, &old));
    for callee in old_calls.iter().filter_map(|(_, id)| program.flow(Side::Old, *id)) {
        known.extend(writes(program, Side::Old, &callee).iter().map(|write| write.field));
    }
    let before = all_writes(program, Side::Old, &old);
    let mut all: Vec<_> = all_writes(program, Side::New, &new)
        .into_iter()
        .filter(|write| is_kept(&new, write) && !is_new_failure([&old, &new], write.place))
        .map(|write| (write.place, write.field, write.origin(program, &new, None)))
        .collect();
    for (place, id) in calls(program, Side::New, &new) {
        let Some(callee) =
            old_calls.iter().all(|(_, was)| *was != id).then(|| program.flow(Side::New, id)).flatten()
        else {
            continue;
        };
        let passed = arguments(program, &new, place, None);
        let certain = writes(program, Side::New, &callee).into_iter().filter(|write| {
            is_kept(&callee, write)
                && callee.digests()[write.place].1 == 0
                && !is_in_new_object(&callee, write.place)
        });
        all.extend(certain.map(|write| (place, write.field, write.origin(program, &callee, Some(&passed)))));
    }
    // A write before an exception doesn't stand for one after which the method returns.
    let is_new = |place: usize, field, value| {
        before
            .iter()
            .filter(|was| !old.throws[was.place] || new.throws[place])
            .all(|was| was.field != field || was.origin(program, &old, None) != value)
    };
    let condition = |place: usize| new.digests()[place].1;
    let was_there = |place: usize| old.digests().iter().any(|was| was.0 == new.digests()[place].0);
    let is_work = |place: usize| {
        matches!(
            new.instructions[place],
            Instruction::Member(PUTSTATIC | PUTFIELD.., _) | Instruction::Plain(IRETURN..RETURN)
        )
    };
    let is_usual = |place| {
        let is_old = |(digest, other): &(u64, u64)| {
            old.digests().iter().any(|was| was.0 == *digest) && *other == condition(place)
        };
        // A rejection leaves the method or the round of a loop, so its branch also controls old code.
        let mut around =
            new.branches.iter().filter(|(branch, places)| places.contains(&place) && !was_there(*branch));
        around.all(|(_, places)| places.clone().all(|at| !is_work(at) || !was_there(at)))
            || old.digests().iter().any(|was| was.1 == condition(place))
            || all.iter().any(|(at, ..)| is_old(&new.digests()[*at]))
    };
    let added = all.iter().filter(|(place, field, value)| {
        program.is_kept(*field) && !known.contains(field) && is_new(*place, *field, *value)
    });
    added
        .filter(|(place, ..)| is_usual(*place) && !is_in_new_object(&new, *place))
        .map(|(_, field, _)| *field)
        .collect()
}

/// Whether an instruction leads to an exception that only the new version throws.
fn is_new_failure([old, new]: [&Flow<'_>; 2], place: usize) -> bool {
    let is_branch = |at: &usize| matches!(new.instructions[*at], Instruction::Jump(..));
    let was_there = |at: usize| old.digests().iter().any(|was| was.0 == new.digests()[at].0);
    new.throws[place] && !(0..place).rfind(is_branch).is_some_and(was_there)
}

/// The fields in which callers keep a truth value or a number that only the old version of a method returns.
fn filled<'p>(program: &Program<'p>, method: Id<'p>) -> BTreeSet<Id<'p>> {
    let results = |side| -> BTreeSet<_> {
        let Some(flow) = program.flow(side, method) else { return BTreeSet::new() };
        returns(&flow).map(|place| Origin::of(program, &flow, place, 0, None)).collect()
    };
    let mut found = BTreeSet::new();
    if split(method[2]).1.len() > 1 || results(Side::Old).is_subset(&results(Side::New)) {
        return found;
    }
    for flow in program.users(method).into_iter().filter_map(|(caller, _)| program.flow(Side::Old, caller)) {
        let old_calls = calls(program, Side::Old, &flow);
        let keeps_it =
            |write: &Write<'_>| write.value.iter().any(|node| old_calls.contains(&(*node, method)));
        found.extend(writes(program, Side::Old, &flow).into_iter().filter(keeps_it).map(|write| write.field));
    }
    found
}

fn is_short(program: &Program<'_>, side: Side, method: Id<'_>) -> bool {
    let code = program.method(side, method).and_then(|found| found.code.as_ref());
    code.is_some_and(|code| code.instructions.len() <= SETTER_LEN_MAX)
}

pub(super) fn arguments(
    program: &Program<'_>,
    flow: &Flow<'_>,
    call: usize,
    passed: Option<&[Origin]>,
) -> Vec<Origin> {
    (0..flow.operands[call].len()).map(|slot| Origin::of(program, flow, call, slot, passed)).collect()
}

pub(super) fn calls<'p>(program: &Program<'p>, side: Side, flow: &Flow<'_>) -> Vec<(usize, Id<'p>)> {
    let call = |(place, instruction): (usize, &Instruction)| match instruction {
        Instruction::Member(INVOKEVIRTUAL.., method) if !method.name.starts_with('<') => {
            Some((place, program.declaration(side, method)?))
        }
        _ => None,
    };
    flow.instructions.iter().enumerate().filter_map(call).collect()
}

/// The methods of the new jar that these call or make lambdas of, without constructors.
fn callees<'p>(program: &Program<'p>, callers: &BTreeSet<Call<'p>>) -> BTreeSet<Call<'p>> {
    let mut found = BTreeSet::new();
    for (id, passed) in callers {
        let Some(flow) = program.flow(Side::New, *id) else { continue };
        let direct = calls(program, Side::New, &flow);
        found.extend(
            direct
                .iter()
                .map(|(place, callee)| (*callee, Some(arguments(program, &flow, *place, passed.as_deref())))),
        );
        let code = program.method(Side::New, *id).and_then(|method| method.code.as_ref());
        let used = code
            .into_iter()
            .flat_map(names::uses)
            .filter(|(_, used)| used.descriptor.starts_with('(') && !used.name.starts_with('<'));
        let lambdas = used
            .filter_map(|(_, used)| program.declaration(Side::New, used))
            .filter(|used| direct.iter().all(|(_, callee)| callee != used));
        found.extend(lambdas.map(|lambda| (lambda, Some(Vec::new()))));
    }
    found
}
