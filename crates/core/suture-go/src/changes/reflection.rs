//! Tells which methods and types reflection can reach. It goes on using the descriptors of the old build.

use super::pairs::Pairs;
use crate::analysis::Analysis;
use crate::arch::Action;
use crate::descriptor::Method;
use crate::link_map::{Id, Kind};
use crate::names;
use crate::program::Program;

/// How the name of a type begins, and the function that makes such a type.
const MAKERS: [(&str, &str); 8] = [
    ("map[", "reflect.MapOf"),
    ("[]", "reflect.SliceOf"),
    ("[", "reflect.ArrayOf"),
    ("chan", "reflect.ChanOf"),
    ("<-chan", "reflect.ChanOf"),
    ("func(", "reflect.FuncOf"),
    ("struct {", "reflect.StructOf"),
    ("*", "reflect.New"),
];

fn is_client(program: &Program<'_, '_>, id: Id) -> bool {
    program.symbol(id).kind == Kind::Function && !program.symbol(id).name.starts_with("reflect.")
}

fn is_called(program: &Program<'_, '_>, function: &str) -> bool {
    program
        .find(function, false)
        .is_some_and(|id| program.users(id).iter().any(|user| is_client(program, *user)))
}

/// Whether the program can find a method by its name or its number, and call it.
pub(super) fn can_call(program: &Program<'_, '_>, method: &Method<'_>) -> bool {
    let looks_up = |lookup: &str| {
        let of_type = program
            .map
            .interfaces
            .iter()
            .filter(|interface| names::of_type(interface.name) == "reflect.Type");
        let mut callers = of_type
            .flat_map(|interface| &interface.methods)
            .filter(|(name, ..)| *name == lookup)
            .flat_map(|(.., callers)| callers);
        callers.any(|id| is_client(program, *id))
            || ["Value", "(*rtype)"]
                .iter()
                .any(|receiver| is_called(program, &format!("reflect.{receiver}.{lookup}")))
    };
    String::from_utf8_lossy(method.name).starts_with(char::is_uppercase)
        && method.signature.and(method.code[0]).is_some()
        && ["Method", "MethodByName"].into_iter().any(looks_up)
}

/// Whether a new method is meant for reflection: no code calls it, or a string has its name.
pub(super) fn is_meant_for_it(pairs: &Pairs<'_, '_>, method: &Method<'_>) -> bool {
    let program = pairs.new;
    let Some(function) = method.code[1].or(method.code[0]) else { return false };
    let plain = |name: &str| name.replace("(*", "").replace(')', "");
    let wanted = plain(program.symbol(function).name);
    let mut forms = program.symbols().filter(|(_, symbol)| {
        symbol.kind == Kind::Function
            && symbol.name.as_bytes().ends_with(method.name)
            && plain(symbol.name) == wanted
    });
    let is_caller = |id: &Id| program.symbol(*id).kind == Kind::Function && !program.is_wrapper(*id);
    let is_inlined = |name: &str| {
        program.symbols().any(|(id, symbol)| {
            symbol.kind == Kind::Function
                && (pairs.differs(id) || pairs.old_of(id).is_none())
                && is_caller(&id)
                && program.inlines(id, name)
        })
    };
    // A wrapper of a promoted method follows the verdict on that method.
    let is_used =
        forms.any(|(id, symbol)| program.users(id).iter().any(is_caller) || is_inlined(symbol.name));
    !is_used && !program.is_wrapper(function)
        || program.symbols().any(|(_, symbol)| {
            symbol.kind == Kind::Constant
                && symbol.size as usize == method.name.len()
                && program.bytes(symbol) == method.name
        })
}

/// The types that new code compares with, and of which reflection may have made its own descriptor in the process.
pub(super) fn made_types<'d>(old: &Program<'_, '_>, new: &Program<'_, 'd>) -> Vec<&'d str> {
    let added = new
        .symbols()
        .filter(|(_, symbol)| symbol.kind == Kind::Type && symbol.is_named && old.namesake(symbol).is_none());
    let maker =
        |name: &str| MAKERS.iter().find(|(start, _)| name.starts_with(start)).map(|(_, maker)| *maker);
    let (mut unnamed, named): (Vec<_>, Vec<_>) = added
        .map(|(id, symbol)| (id, names::of_type(symbol.name)))
        .partition(|(_, name)| maker(name).is_some());
    unnamed.retain(|(_, name)| {
        maker(name).is_some_and(|maker| is_called(old, maker))
            && named.iter().all(|(_, part)| !name.contains(part))
    });
    let analysis = std::cell::LazyCell::new(|| Analysis::new(new));
    let is_compared = |(function, at): (Id, usize)| {
        let body = analysis.body(function);
        body.steps[at].writes.iter().flat_map(|place| body.uses(Some(at), *place)).any(|(user, _)| {
            body.steps[user].action == Action::Compare
                || ["reflect.", "runtime.ifaceeq"].iter().any(|start| body.callee(user).starts_with(start))
        })
    };
    unnamed
        .into_iter()
        .filter(|(id, _)| analysis.sites(*id).into_iter().any(is_compared))
        .map(|(_, name)| name)
        .collect()
}
