//! Finds the functions in which a coroutine with a stack of its own may be suspended.

use std::collections::BTreeSet;

use super::graph::Site;
use super::program::Program;
use super::values::Source;
use super::{callbacks, library};
use crate::arch::Relation;
use crate::side::EntityId;

/// The functions that lead to a stack switch, by direct calls or through pointers.
pub(super) fn suspending(program: &Program<'_, '_>) -> BTreeSet<EntityId> {
    let (mut open, mut found) = (switchers(program), BTreeSet::new());
    while !open.is_empty() {
        let added = program.index().above(open, &|id| !found.contains(&id));
        let calls = added.iter().flat_map(|id| callbacks::all_calls(program, *id));
        open = calls.map(|(caller, _)| caller).collect();
        found.extend(added);
    }
    found
}

/// The functions that leave their stack for that of another coroutine.
fn switchers(program: &Program<'_, '_>) -> Vec<EntityId> {
    let mut found = program.users_of(&library::switches_stacks);
    found.extend(program.index().stack_switchers.iter().filter(|id| exchanges_stacks(program, **id)));
    found.extend(program.index().importers(&library::yields));
    let mut saving = program.users_of(&|name| name.ends_with("setjmp"));
    saving.retain(|id| exchanges_contexts(program, *id));
    found.extend(saving);
    // Without a second stack, `setcontext` is a `longjmp`.
    let jumping = program.users_of(&|name| name == "setcontext");
    if !jumping.is_empty() && !program.users_of(&|name| name == "makecontext").is_empty() {
        found.extend(jumping);
    }
    found
}

/// Whether a function does `if (!setjmp(own)) longjmp(other)`. Error handling does its work between the two.
fn exchanges_contexts(program: &Program<'_, '_>, function: EntityId) -> bool {
    let graph = program.graph(function);
    let named =
        |part| graph.calls.keys().copied().filter(move |site| program.callee(function, *site).contains(part));
    named("setjmp").any(|save| {
        let if_zero = |from: Site, to: Site| match graph.code[from].condition() {
            Some((Relation::Equal, holds)) if graph.code[from].is_branch() => holds == (to != from + 1),
            _ => from == save || !graph.calls.contains_key(&from),
        };
        let reached = graph.reach(save, &if_zero);
        named("longjmp").any(|jump| reached[jump])
    })
}

/// Whether a function hands its stack pointer out and takes one from outside.
///
/// A `longjmp` does only the second. After an `alloca` or an alignment, the pointer comes from the function's own frame.
fn exchanges_stacks(program: &Program<'_, '_>, function: EntityId) -> bool {
    let values = program.values(function);
    let is_own = |source: &Source| matches!(source, Source::Frame(_) | Source::Slot(_));
    let mut handed_out = values.stores.iter().flat_map(|store| &store.value).chain(&values.returned);
    let is_passed = || {
        let graph = program.graph(function);
        let depths = graph.depths();
        values.calls.iter().any(|(site, call)| call.arguments.contains(&vec![Source::Frame(depths[*site])]))
    };
    values.stacks.iter().any(|stack| !stack.is_empty() && !stack.iter().any(is_own))
        && (handed_out.any(|source| matches!(source, Source::Frame(_))) || is_passed())
}
