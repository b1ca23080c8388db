//! Finds the objects that keep a changed result: the products of a factory, and the copies of a setting.

use suture_classfile::access::{PUBLIC, STATIC};
use suture_classfile::descriptor::split;
use suture_classfile::opcode::{ALOAD, GETFIELD, IRETURN, NEW, RETURN};
use suture_classfile::{Instruction, Method, Value};

use super::effects::{Change, Trace};
use super::flow::Flow;
use super::idioms;
use super::program::{Id, Program, Side};
use crate::names::{self, CONSTRUCTOR};

/// The most instructions of a getter or a setter.
const ACCESSOR_LEN: usize = 5;

/// Whether a method has parameters, or uses its object.
pub(super) fn has_input(method: &Method) -> bool {
    !method.descriptor.starts_with("()")
        || method.access & STATIC == 0
            && method.code.iter().any(|code| code.instructions.contains(&Instruction::Local(ALOAD, 0)))
}

/// Whether a method is the body of a lambda or of a method reference, whose callers the jar doesn't show.
pub(super) fn is_supplier(program: &Program<'_>, method: Id<'_>) -> bool {
    let users = program.users(method).into_iter();
    let codes = users.filter_map(|(user, _)| program.method(Side::New, user)?.code.as_ref());
    codes.flat_map(|code| &code.instructions).any(|instruction| {
        matches!(instruction, Instruction::Dynamic(lambda)
            if matches!(lambda.bootstrap.get(2), Some(Value::Handle(_, body)) if program.may_reach(body, method)))
    })
}

pub(super) fn is_accessor(program: &Program<'_>, method: Id<'_>) -> bool {
    let code = program.method(Side::New, method).and_then(|method| method.code.as_ref());
    code.is_some_and(|code| code.instructions.len() <= ACCESSOR_LEN)
}

/// The classes of the objects that a factory now builds in another way. Callers in other jars may keep them.
pub(super) fn products_of(
    trace: &Trace<'_, '_>,
    owner: &str,
    method: &Method,
    is_supplier: bool,
) -> Vec<String> {
    let (flow, (_, result)) = (trace.flow, split(&method.descriptor));
    let makes_lambda = flow
        .instructions
        .iter()
        .any(|step| matches!(step, Instruction::Dynamic(call) if split(&call.descriptor).1 == result));
    let is_factory = idioms::is_factory(method)
        || method.access & STATIC != 0 && class_of(result) == Some(owner)
        || !has_input(method)
        || makes_lambda
        || result.starts_with("Ljava/util/function/");
    let Some(declared) =
        class_of(result).filter(|_| is_factory && (is_supplier || method.access & PUBLIC != 0))
    else {
        return Vec::new();
    };
    let returned = returns(flow)
        .filter(|place| trace.changes[*place] == Change::Operands)
        .flat_map(|place| flow.operand(place, 0));
    let classes = returned.filter_map(|node| match flow.instructions.get(node)? {
        Instruction::Type(NEW, class) => Some(class.as_str()),
        Instruction::Member(..) | Instruction::Dynamic(_) => Some(declared),
        _ => None,
    });
    classes
        .filter(|class| names::package(class) != "java/lang/" || class.ends_with("/Runnable"))
        .map(str::to_owned)
        .collect()
}

pub(super) fn returns(flow: &Flow<'_>) -> impl Iterator<Item = usize> {
    (0..flow.instructions.len())
        .filter(|place| matches!(flow.instructions[*place], Instruction::Plain(IRETURN..RETURN)))
}

pub(super) fn class_of(descriptor: &str) -> Option<&str> {
    descriptor.strip_prefix('L')?.strip_suffix(';')
}

/// The classes whose objects copy a field of a builder or of a configuration when they are made.
pub(super) fn copies<'p>(program: &Program<'p>, field: Id<'p>) -> Vec<&'p str> {
    let mut readers = program.users(field);
    readers.retain(|(_, opcode)| *opcode == GETFIELD);
    let getters = readers.iter().filter(|(reader, _)| is_accessor(program, *reader));
    let indirect: Vec<_> = getters.flat_map(|(getter, _)| program.users(*getter)).collect();
    let product = |([class, name, descriptor], _): (Id<'p>, u8)| match name {
        CONSTRUCTOR => Some(class),
        "build" | "create" => class_of(split(descriptor).1),
        _ => None,
    };
    readers.into_iter().chain(indirect).filter_map(product).filter(|class| *class != field[0]).collect()
}
