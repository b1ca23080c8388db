//! Decides which stores outlive their call, and how a JVM shows them.

use std::collections::BTreeSet;

use suture_classfile::access::{PRIVATE, STATIC};
use suture_classfile::opcode::{GETFIELD, GETSTATIC, PUTFIELD, PUTSTATIC};
use suture_classfile::{Instruction, Method, shown};
use suture_delta::jvm::Fact;

use super::effects::{Change, Location, Root, Trace};
use super::idioms;
use super::products::{copies, is_accessor, is_supplier};
use super::program::{Id, Program};
use crate::names::CONSTRUCTOR;

/// The facts that show each location in a JVM, with its field.
pub(super) fn holders_of<'p>(
    program: &Program<'p>,
    (by, method): (Id<'p>, &Method),
    lasting: BTreeSet<Location<'p>>,
    depth: usize,
) -> Vec<(Fact, Option<Id<'p>>)> {
    let mut holders = Vec::new();
    for (root, field) in lasting {
        let holder = match (root, field) {
            (Root::Parameter(0), _) if method.access & STATIC == 0 => Fact::Objects(shown(by[0])),
            // A constructor consumes its input, such as a buffer.
            (Root::Parameter(_), _) if by[1] == CONSTRUCTOR => continue,
            (Root::Parameter(_), Some([class, ..])) => Fact::Objects(shown(class)),
            _ => Fact::Initialised(shown(by[0])),
        };
        holders.push((holder, field));
        let copies = field.filter(|_| depth == 0 && by[1] == CONSTRUCTOR).map(|field| copies(program, field));
        holders.extend(copies.into_iter().flatten().map(|class| (Fact::Objects(shown(class)), field)));
    }
    holders
}

/// Where a changed value goes in a method without being followed or judged, as a clause after "makes values that".
pub(super) fn unjudged<'p>(
    program: &Program<'p>,
    trace: &Trace<'_, 'p>,
    by: Id<'p>,
    depth: usize,
) -> Option<&'static str> {
    let is_stored = |&(place, location): &(usize, Location<'p>)| {
        depth > 0
            && (location.0 == Root::Static && trace.changes[place] == Change::Operands
                || is_setting(program, trace, by, place, location))
    };
    if trace.writes.iter().any(is_stored) {
        Some("may be stored")
    } else if depth > 0 && trace.effects.is_cut {
        Some("go to a distant callee")
    } else {
        (trace.effects.changes_result && is_supplier(program, by)).then_some("return to unknown callers")
    }
}

/// A method without input or result that only other jars call can do little but prepare something.
pub(super) fn is_setup(program: &Program<'_>, id: Id<'_>, method: &Method) -> bool {
    idioms::is_setup(method)
        || method.descriptor == "()V"
            && method.access & PRIVATE == 0
            && !idioms::is_routine(method)
            && program.users(id).is_empty()
}

/// Whether a write stores another value for other methods to read. The working state of a parser has many writers, and a counter reads itself.
pub(super) fn is_setting(
    program: &Program<'_>,
    trace: &Trace<'_, '_>,
    by: Id<'_>,
    place: usize,
    (_, field): Location<'_>,
) -> bool {
    let Some(field) = field.filter(|_| trace.changes[place] == Change::Operands) else { return false };
    let users = program.users(field);
    let is_working_state = |(user, opcode): &(Id<'_>, u8)| match *opcode {
        GETFIELD | GETSTATIC => *user == by,
        _ => *user != by && !user[1].starts_with('<') && !is_accessor(program, *user),
    };
    match &trace.flow.instructions[place] {
        Instruction::Member(PUTFIELD | PUTSTATIC, _) => !users.iter().any(is_working_state),
        Instruction::Member(_, method) if idioms::adds_to_collection(method) => {
            users.iter().any(|(user, _)| *user != by && !user[1].starts_with('<'))
                && !users.iter().any(|user| user.0 != by && is_working_state(user))
        }
        _ => false,
    }
}
