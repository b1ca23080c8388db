//! Code that runs only when the program starts. A change in it has no effect on a process.

mod errors;

use rustc_hash::FxHashSet;
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_diff::Options;

use super::RESTART;
use super::pairs::Pairs;
use crate::arch;
use crate::link_map::{Id, Kind};
use crate::names;
use crate::program::Program;
pub(crate) use errors::NewError;

#[derive(Default)]
pub(super) struct Start {
    pub(super) refusals: Vec<Refusal>,
    pub(super) notes: Vec<String>,
    pub(super) errors: Vec<NewError>,
    pub(super) hooks: [Option<Id>; 4],
}

pub(super) fn compare(pairs: &Pairs<'_, '_>, options: &Options) -> Start {
    let (old, new, mut found) = (pairs.old, pairs.new, Start::default());
    if let Some((id, mistake)) = new.hooks.mistakes.first() {
        let help = "write `func init() { hook.PreApply(function) }`";
        found.refusals.push(new.refusal(*id, RefusalCode::InitChanged, mistake, help));
        return found;
    }
    // A build that was released with an earlier fix may still have its hooks.
    found.hooks =
        new.hooks.functions.map(|hook| hook.filter(|id| pairs.old_of(*id).is_none() || pairs.differs(*id)));
    let mut refuse = |program: &Program<'_, '_>, id, message: &str| {
        let name = program.symbol(id).name;
        let help = format!(
            "let the fix set its values at their first use, as with sync.Once, or {RESTART}; \
             if a hook does the same, or the process needs nothing of the change, say --ignore-symbol '{name}'"
        );
        if !options.ignored_symbols.contains(name) {
            found.refusals.push(program.refusal(id, RefusalCode::InitChanged, message, &help));
        }
    };
    let is_init = |program: &Program<'_, '_>, id| {
        program.symbol(id).kind == Kind::Function && names::is_init(program.symbol(id).name)
    };
    for (id, symbol) in new.symbols().filter(|(id, _)| is_init(new, *id)) {
        let namesake = old.namesake(symbol);
        if namesake.is_none() || pairs.differs(id) {
            match errors::added(pairs, namesake, id) {
                Some(errors) => found.errors.extend(errors),
                None if namesake.is_none() => {
                    refuse(new, id, "it is new, and runs only when the program starts");
                }
                None => refuse(new, id, "it runs only when the program starts, and it changed"),
            }
        }
    }
    for (id, _) in old.symbols().filter(|(id, symbol)| is_init(old, *id) && new.namesake(symbol).is_none()) {
        refuse(old, id, "it is gone, and what it did when the program started stays");
    }
    for (before, after, _) in pairs.replaced() {
        match callers(old, before) {
            (Some(init), false) => {
                refuse(new, after, &format!("only {init} calls it, when the program starts, and it changed"));
            }
            (Some(init), true) => found.notes.push(format!(
                "{init} has called {} when the program started, and what came of that stays",
                old.symbol(before).name
            )),
            (None, _) => {}
        }
    }
    found
}

/// An initialiser whose calls lead to a function, and whether anything else can reach that.
fn callers<'d>(program: &Program<'_, 'd>, function: Id) -> (Option<&'d str>, bool) {
    let (mut init, mut has_others) = (None, false);
    let (mut open, mut seen) = (vec![function], FxHashSet::from_iter([function]));
    while let Some(id) = open.pop() {
        if names::is_init(program.symbol(id).name) {
            init = init.or(Some(program.symbol(id).name));
            continue;
        }
        has_others |= program.users(id).is_empty();
        for user in program.users(id) {
            let symbol = program.symbol(*user);
            let mut references = symbol.references.iter().filter(|reference| reference.target == id);
            let only_calls = symbol.kind == Kind::Function
                && references
                    .all(|reference| arch::is_call(program.bytes(symbol), reference.offset as usize));
            has_others |= !only_calls;
            open.extend(Some(*user).filter(|user| only_calls && seen.insert(*user)));
        }
    }
    (init, has_others)
}
