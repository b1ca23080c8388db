//! Finds values that only the old version of a method puts into a field, such as a password or a right.

use std::collections::BTreeSet;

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
/// In instructions.
const SETTER_LEN_MAX: usize = 8;
const IADD: u8 = 0x60;
const DSUB: u8 = 0x67;

/// An instruction that sets a field, or adds to the array or collection in it.
struct Write<'p> {
    place: usize,
    field: Id<'p>,
    /// The nodes of the value.
    value: Vec<usize>,
}

/// Where a stored value comes from, in the terms of the changed method.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    Parameter(usize),
    Field(String),
    Literal,
    Computed,
}

/// A method and its arguments, which the changed method itself lacks.
type Call<'p> = (Id<'p>, Option<Vec<Origin>>);

impl Origin {
    /// Another or a filtered value is no replacement for input that was stored as it came.
    fn replaces(&self, earlier: &Self) -> bool {
        match earlier {
            Self::Literal => true,
            Self::Computed => *self != Self::Literal,
            _ => self == earlier,
        }
    }
}

impl Write<'_> {
    fn origin(&self, flow: &Flow<'_>, passed: Option<&[Origin]>) -> Origin {
        let found = origin(flow, &self.value, passed);
        let is_field = matches!(flow.instructions[self.place], Instruction::Member(PUTFIELD | PUTSTATIC, _));
        if is_field || found == Origin::Literal { found } else { Origin::Computed }
    }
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
    let own = own.filter(|write| is_kept(&flow, write) && !is_in_new_object(write.place));
    let mut lost: BTreeSet<_> = own.map(|write| (write.field, write.origin(&flow, None))).collect();
    let mut level = BTreeSet::from_iter(program.resolve(Side::New, method).map(|id| (id, None)));
    let still_called = callees(program, &level);
    let called = calls(program, Side::Old, &flow);
    for (place, callee) in called.iter().copied().filter(|(place, _)| !is_in_new_object(*place)) {
        let is_short = program
            .method(Side::Old, callee)
            .and_then(|found| found.code.as_ref())
            .is_some_and(|code| code.instructions.len() <= SETTER_LEN_MAX);
        if (is_short || still_called.iter().all(|(id, _)| *id != callee))
            && let Some(setter) = program.flow(Side::Old, callee)
        {
            let is_set = |write: &Write<'_>| {
                write.value.iter().any(|node| *node >= setter.instructions.len())
                    || is_short && is_kept(&setter, write)
            };
            let passed = arguments(&flow, place, None);
            let set = writes(program, Side::Old, &setter).into_iter().filter(is_set);
            lost.extend(set.map(|write| (write.field, write.origin(&setter, Some(&passed)))));
        }
    }
    for _ in 0..=CALLEES_MAX {
        for (id, passed) in &level {
            let Some(flow) = program.flow(Side::New, *id) else { continue };
            // To send more input through a parser that can reject it is an added check.
            let is_parser = flow.throws.contains(&true) && called.iter().any(|(_, callee)| callee == id);
            for write in writes(program, Side::New, &flow) {
                let is = write.origin(&flow, passed.as_deref());
                lost.retain(|(field, was)| {
                    *field != write.field
                        || !(is.replaces(was) || is_parser && write.origin(&flow, None) == Origin::Computed)
                });
            }
        }
        if lost.is_empty() {
            break;
        }
        level = callees(program, &level);
    }
    lost.into_iter().map(|(field, _)| field).collect()
}

/// The origin of a value in a method that was `passed` these arguments, or in the changed method itself.
fn origin(flow: &Flow<'_>, value: &[usize], passed: Option<&[Origin]>) -> Origin {
    let [node] = *value else { return Origin::Computed };
    match flow.instructions.get(node) {
        Some(Instruction::Plain(1..=15) | Instruction::Load(_)) => Origin::Literal,
        Some(Instruction::Member(GETFIELD, field)) => Origin::Field(field.name.clone()),
        Some(_) => Origin::Computed,
        None => {
            let slot = node - flow.instructions.len();
            passed.map_or(Origin::Parameter(slot), |all| all.get(slot).cloned().unwrap_or(Origin::Computed))
        }
    }
}

fn arguments(flow: &Flow<'_>, call: usize, passed: Option<&[Origin]>) -> Vec<Origin> {
    (0..flow.operands[call].len()).map(|slot| origin(flow, &flow.operand(call, slot), passed)).collect()
}

/// Whether a write does more than add to a sum.
fn is_kept(flow: &Flow<'_>, write: &Write<'_>) -> bool {
    let is_own = |node: &usize| matches!(flow.instructions.get(*node), Some(Instruction::Member(GETFIELD | GETSTATIC, field)) if field.name == write.field[1]);
    let is_sum = |node: &usize| matches!(flow.instructions.get(*node), Some(Instruction::Plain(IADD..=DSUB)));
    !(write.value.iter().all(is_sum) && flow.slice(write.place).iter().any(is_own))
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
            direct.iter().map(|(place, callee)| (*callee, Some(arguments(&flow, *place, passed.as_deref())))),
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
