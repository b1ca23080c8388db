//! Finds the fields that keep the result of a callback, whose callers name only its interface.

use suture_classfile::descriptor::split;
use suture_classfile::opcode::{INVOKEINTERFACE, PUTFIELD, PUTSTATIC};
use suture_classfile::{Instruction, Member, Value, shown};
use suture_delta::jvm::Fact;

use super::products::{class_of, has_input};
use super::program::{Id, Program, Side, id};

/// Each method that may store the result of a `callback` without input, with the fact that shows the field, and that field.
pub(super) fn stores<'p>(program: &Program<'p>, callback: Id<'p>) -> Vec<(Id<'p>, Fact, Id<'p>)> {
    let (names, mut all) = (interface_methods(program, callback), Vec::new());
    let is_call = |called: &Member| names.contains(&(&called.owner, &called.name));
    for class in program.versions.old.values().filter(|_| !names.is_empty()) {
        for (method, code) in class.methods.iter().filter_map(|method| Some((method, method.code.as_ref()?)))
        {
            let calls = |place: &usize| matches!(code.instructions.get(*place), Some(Instruction::Member(INVOKEINTERFACE, called)) if is_call(called));
            let by = id(class, method);
            let Some(flow) =
                (0..code.instructions.len()).find(calls).and_then(|_| program.flow(Side::Old, by))
            else {
                continue;
            };
            for (place, instruction) in code.instructions.iter().enumerate() {
                if let Instruction::Member(opcode @ (PUTFIELD | PUTSTATIC), field) = instruction
                    && let Some(field) = program.declaration(Side::Old, field)
                    && flow.slice(place).iter().any(calls)
                {
                    let fact = if *opcode == PUTFIELD { Fact::Objects } else { Fact::Initialised };
                    all.push((by, fact(shown(field[0])), field));
                }
            }
        }
    }
    all
}

/// The interfaces and method names by which a lambda's body, or an implementation of a JDK function, is called.
fn interface_methods<'p>(program: &Program<'p>, callback: Id<'p>) -> Vec<(&'p str, &'p str)> {
    if program.method(Side::New, callback).is_none_or(has_input) {
        return Vec::new();
    }
    let codes = program
        .users(callback)
        .into_iter()
        .filter_map(|(user, _)| program.method(Side::New, user)?.code.as_ref());
    let lambdas = codes.flat_map(|code| &code.instructions).filter_map(|instruction| {
        let Instruction::Dynamic(lambda) = instruction else { return None };
        let Value::Handle(_, body) = lambda.bootstrap.get(2)? else { return None };
        program.may_reach(body, callback).then_some((class_of(split(&lambda.descriptor).1)?, &*lambda.name))
    });
    let interfaces = program.versions.new[callback[0]].interfaces.iter();
    let functions =
        interfaces.filter(|name| name.starts_with("java/util/function/") || name.ends_with("/Callable"));
    lambdas.chain(functions.map(|name| (&**name, callback[1]))).collect()
}
