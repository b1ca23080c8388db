//! Tells which methods and types reflection can reach. It goes on using the descriptors of the old build.

use rustc_hash::FxHashSet;
use suture_flow::{Action, Program as _, reach};

use super::pairs::Pairs;
use crate::analysis::Analysis;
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

/// The functions that find a method by its name or its number.
fn searchers(program: &Program<'_, '_>) -> Vec<Id> {
    const LOOKUPS: [&str; 2] = ["Method", "MethodByName"];
    let of_type =
        program.map.interfaces.iter().filter(|interface| names::of_type(interface.name) == "reflect.Type");
    let methods =
        of_type.flat_map(|interface| &interface.methods).filter(|(name, ..)| LOOKUPS.contains(name));
    let direct = ["Value", "(*rtype)"]
        .iter()
        .flat_map(|receiver| LOOKUPS.map(|lookup| format!("reflect.{receiver}.{lookup}")));
    let direct = direct.filter_map(|name| program.find(&name, false)).flat_map(|id| program.users(id));
    methods
        .flat_map(|(.., callers)| callers)
        .chain(direct)
        .copied()
        .filter(|id| is_client(program, *id))
        .collect()
}

/// Whether the program can find a method, and call it.
pub(super) fn can_call(program: &Program<'_, '_>, method: &Method<'_>) -> bool {
    String::from_utf8_lossy(method.name).starts_with(char::is_uppercase)
        && method.signature.and(method.code[0]).is_some()
        && !searchers(program).is_empty()
}

/// Whether code looks up the methods of a type itself, or passes the type to a function such as `rpc.Register`.
pub(super) fn is_searched(program: &Program<'_, '_>, kind: Id) -> bool {
    /// `rpc.Register` calls `Server.register`, which calls `suitableMethods`.
    const DEPTH_MAX: usize = 2;
    let (analysis, searchers) = (Analysis::new(program), searchers(program));
    let near = reach(searchers.iter().copied(), DEPTH_MAX, |id| analysis.using(id));
    let (mut open, mut seen) = (Vec::new(), FxHashSet::default());
    for (user, at) in analysis.sites(kind) {
        open.extend(analysis.body(user).steps[at].writes.iter().map(|place| (user, Some(at), *place)));
    }
    while let Some((user, origin, place)) = open.pop() {
        if searchers.contains(&user) {
            return true;
        }
        let body = analysis.body(user);
        for (at, place) in body.uses((origin, place)) {
            let Some(callee) = body.target(at).filter(|_| body.is(at, Action::Call)) else {
                continue;
            };
            if near.contains(&callee) {
                return true;
            }
            if !analysis.is_library(callee) && seen.insert((callee, place)) {
                open.push((callee, None, analysis.body(callee).inside(place)));
            }
        }
    }
    false
}

/// Whether a new method is meant for reflection: no code calls it, or a string or a template has its name.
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
            symbol.kind == Kind::Constant && is_named_in(program.bytes(symbol), method.name)
        })
}

fn is_named_in(text: &[u8], method: &[u8]) -> bool {
    let selects = |action: &str| {
        let mut fields = action.split('.').skip(1);
        fields.any(|field| {
            field.split(|c: char| !c.is_alphanumeric() && c != '_').next().map(str::as_bytes) == Some(method)
        })
    };
    let mut actions =
        str::from_utf8(text).unwrap_or_default().split("{{").skip(1).filter_map(|rest| rest.split_once("}}"));
    text == method || actions.any(|(action, _)| selects(action))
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
        body.users(at).any(|(user, _)| {
            body.is(user, Action::Compare)
                || ["reflect.", "runtime.ifaceeq"].iter().any(|start| body.callee(user).starts_with(start))
        })
    };
    // Unchanged code may compare a new value with its own descriptor. Nearly each decoder makes pointer types.
    let is_beside_maker = |name: &str, function: Id| {
        let maker = maker(name).filter(|_| !name.starts_with('*')).and_then(|maker| old.find(maker, false));
        let mut users = maker.into_iter().flat_map(|id| old.users(id));
        users.any(|user| names::package(old.symbol(*user).name) == names::package(new.symbol(function).name))
    };
    let is_passed_on = |(function, at): (Id, usize)| {
        let body = analysis.body(function);
        let mut uses = body.users(at);
        uses.any(|(user, _)| !names::is_runtime(body.callee(user)))
    };
    let is_seen = |name: &str, site: (Id, usize)| {
        is_compared(site) || is_beside_maker(name, site.0) && is_passed_on(site)
    };
    unnamed
        .into_iter()
        .filter(|(id, name)| analysis.sites(*id).into_iter().any(|site| is_seen(name, site)))
        .map(|(_, name)| name)
        .collect()
}
