//! Finds input that only the old version of a method copies into a field, such as a password or a right.

use std::collections::{BTreeMap, BTreeSet};

use suture_classfile::opcode::{GETFIELD, GETSTATIC, INVOKEVIRTUAL, NEW, PUTFIELD, PUTSTATIC};
use suture_classfile::{Instruction, shown};
use suture_delta::jvm::Fact;

use super::flow::Flow;
use super::idioms;
use super::program::{Id, Program, Side};
use super::results::changed_methods;
use crate::findings::Findings;
use crate::initialiser::decision;
use crate::names;

/// In so many levels of callees, the new version may make the copy instead.
const CALLEES_MAX: usize = 3;

/// An instruction that sets a field, or adds to the array or collection in it.
struct Write<'p> {
    place: usize,
    field: Id<'p>,
    /// The nodes of the value.
    value: Vec<usize>,
}

pub(super) fn check(program: &Program<'_>, findings: &mut Findings<'_>) {
    for method in changed_methods(program).into_iter().filter(|method| !method[1].starts_with('<')) {
        for field @ [class, name, _] in dropped(program, method) {
            let mut reads = program.users(field).into_iter().map(|(_, opcode)| opcode);
            let holder = match reads.find(|opcode| [GETFIELD, GETSTATIC].contains(opcode)) {
                _ if decision(findings.options, class, name).is_some() => continue,
                Some(GETFIELD) => Fact::Objects(shown(class)),
                Some(_) => Fact::Initialised(shown(class)),
                None => continue,
            };
            findings.expose_if(
                vec![Fact::Initialised(shown(method[0])), holder],
                &names::member(method[0], method[1]),
                &format!("has left input in {}", names::member(class, name)),
            );
        }
    }
}

/// The fields that get input from the old version of a method or from its setters, but not from the new one.
fn dropped<'p>(program: &Program<'p>, method: Id<'p>) -> BTreeSet<Id<'p>> {
    let Some(flow) = program.flow(Side::Old, method) else { return BTreeSet::new() };
    let is_in_new_object = |place| {
        let is_new = |node: &usize| matches!(flow.instructions.get(*node), Some(Instruction::Type(NEW, _)));
        !matches!(flow.instructions[place], Instruction::Member(PUTSTATIC, _))
            && flow.operand(place, 0).iter().all(is_new)
    };
    let own = writes(program, Side::Old, &flow).into_iter();
    let own = own.filter(|write| is_input(&flow, write) && !is_in_new_object(write.place));
    // For each field, the parameter that it gets as it came. Another or a filtered value is no replacement for that.
    let mut lost: BTreeMap<_, _> = own.map(|write| (write.field, parameter(&flow, &write))).collect();
    let mut level = BTreeSet::from_iter(program.resolve(Side::New, method));
    let still_called = callees(program, &level);
    for (place, callee) in calls(program, Side::Old, &flow) {
        if !still_called.contains(&callee)
            && !flow.is_constant(place)
            && !is_in_new_object(place)
            && let Some(setter) = program.flow(Side::Old, callee)
        {
            let is_parameter =
                |write: &Write<'_>| write.value.iter().any(|node| *node >= setter.instructions.len());
            lost.extend(
                writes(program, Side::Old, &setter)
                    .into_iter()
                    .filter(is_parameter)
                    .map(|write| (write.field, None)),
            );
        }
    }
    for depth in 0..=CALLEES_MAX {
        for flow in level.iter().filter_map(|id| program.flow(Side::New, *id)) {
            for write in writes(program, Side::New, &flow).iter().filter(|write| !is_literal(&flow, write)) {
                if depth > 0
                    || lost
                        .get(&write.field)
                        .is_some_and(|was| was.is_none() || *was == parameter(&flow, write))
                {
                    lost.remove(&write.field);
                }
            }
        }
        if lost.is_empty() {
            break;
        }
        level = callees(program, &level);
    }
    lost.into_keys().collect()
}

/// The slot of the parameter to which a field is set.
fn parameter(flow: &Flow<'_>, write: &Write<'_>) -> Option<usize> {
    let [node] = write.value[..] else { return None };
    let is_field = matches!(flow.instructions[write.place], Instruction::Member(PUTFIELD | PUTSTATIC, _));
    node.checked_sub(flow.instructions.len()).filter(|_| is_field)
}

fn is_literal(flow: &Flow<'_>, write: &Write<'_>) -> bool {
    write.value.iter().all(|node| {
        matches!(flow.instructions.get(*node), Some(Instruction::Plain(1..=15) | Instruction::Load(_)))
    })
}

/// Whether the value is a parameter, the content of a field or a result, and no constant or counter.
fn is_input(flow: &Flow<'_>, write: &Write<'_>) -> bool {
    write.value.iter().any(|node| {
        matches!(flow.instructions.get(*node), None | Some(Instruction::Member(..) | Instruction::Dynamic(_)))
    }) && (!flow.is_constant(write.place) || flow.operands[write.place].len() > 2)
}

fn writes<'p>(program: &Program<'p>, side: Side, flow: &Flow<'_>) -> Vec<Write<'p>> {
    let mut found = Vec::new();
    for (place, instruction) in flow.instructions.iter().enumerate().filter(|(place, _)| !flow.throws[*place])
    {
        let last = flow.operands[place].len().saturating_sub(1);
        let (holders, slot) = match instruction {
            Instruction::Member(PUTFIELD | PUTSTATIC, _) => (vec![place], last),
            Instruction::Member(_, method) if method.name == "arraycopy" => (flow.operand(place, 2), 0),
            Instruction::Member(_, method) if idioms::adds_to_collection(method) => {
                (flow.operand(place, 0), last)
            }
            _ if idioms::is_array_store(instruction) => (flow.operand(place, 0), last),
            _ => continue,
        };
        for node in holders {
            if let Some(Instruction::Member(GETSTATIC..=PUTFIELD, member)) = flow.instructions.get(node)
                && let Some(field) = program.declaration(side, member)
            {
                found.push(Write { place, field, value: flow.operand(place, slot) });
            }
        }
    }
    found
}

fn calls<'p>(program: &Program<'p>, side: Side, flow: &Flow<'_>) -> Vec<(usize, Id<'p>)> {
    let call = |(place, instruction): (usize, &Instruction)| match instruction {
        Instruction::Member(INVOKEVIRTUAL.., method) => Some((place, program.declaration(side, method)?)),
        _ => None,
    };
    flow.instructions.iter().enumerate().filter_map(call).collect()
}

/// The methods of the new jar that these call or make lambdas of, without constructors.
fn callees<'p>(program: &Program<'p>, methods: &BTreeSet<Id<'p>>) -> BTreeSet<Id<'p>> {
    let code = methods.iter().filter_map(|id| program.method(Side::New, *id)?.code.as_ref());
    let called = code
        .flat_map(names::uses)
        .filter(|(_, used)| used.descriptor.starts_with('(') && !used.name.starts_with('<'));
    called.filter_map(|(_, used)| program.declaration(Side::New, used)).collect()
}
