//! Finds the startup code of an `async fn main`: all that precedes its first `await`.
//!
//! rustc compiles the body into a function that begins with a jump on the future's state. State 0 is the first poll,
//! state 1 panics because the future has ended, and each state from 3 on resumes an `await`.

use std::collections::BTreeSet;

use iced_x86::{FlowControl, Mnemonic};

use super::graph::Site;
use super::program::Program;
use crate::side::EntityId;

/// The instructions of `function` that only the first poll runs. Empty unless it is a future that `main` polls to its end once.
pub(super) fn sites(program: &Program<'_, '_>, main: EntityId, function: EntityId) -> BTreeSet<Site> {
    let closure = program.name(function).strip_prefix(&program.name(main)).map(str::to_owned);
    let is_body = closure.is_some_and(|name| name.starts_with("::{") && name.matches("::").count() == 1);
    if !is_body || !is_polled_once(program, main, function) {
        return BTreeSet::new();
    }
    let graph = program.graph(function);
    let Some([first, _, resumed @ ..]) = states(program, function).map(|jump| &graph.next[jump][..]) else {
        return BTreeSet::new();
    };
    let (mut is_first, mut polled) = (graph.after(*first), BTreeSet::new());
    for after in resumed.iter().map(|state| graph.after(*state)) {
        for site in (0..after.len()).filter(|site| after[*site]) {
            is_first[site] = false;
            polled.extend(program.local_callee(function, site));
        }
    }
    // The compiler may give the first poll its own copy of an `await`.
    let is_copy = |site| program.local_callee(function, site).is_some_and(|callee| polled.contains(&callee));
    (0..is_first.len()).filter(|site| is_first[*site] && !is_copy(*site)).collect()
}

/// Whether `main` leads to the function by direct calls, none of them in its loops. A spawned task is polled through a table.
fn is_polled_once(program: &Program<'_, '_>, main: EntityId, function: EntityId) -> bool {
    let (pollers, loops) = (program.index().above(vec![function], &|_| true), program.loops(main));
    let polls =
        |site: &Site| program.local_callee(main, *site).is_some_and(|callee| pollers.contains(&callee));
    pollers.contains(&main) && !loops.iter().flatten().any(polls)
}

/// The jump on the state, if the targets of all jumps in the function are known.
fn states(program: &Program<'_, '_>, function: EntityId) -> Option<Site> {
    let graph = program.graph(function);
    let jump = (graph.entry..graph.code.len())
        .find(|site| graph.code[*site].flow_control() == FlowControl::IndirectBranch)?;
    let [_, ended, _, _, ..] = graph.next[jump][..] else { return None };
    let (panic, _) = graph.calls.range(ended..).next()?;
    let is_unknown = |(site, callee): (&Site, &Option<_>)| {
        callee.is_none() && graph.code[*site].mnemonic() == Mnemonic::Jmp
    };
    (program.callee(function, *panic).contains("async_fn_resumed") && !graph.calls.iter().any(is_unknown))
        .then_some(jump)
}
