//! Finds the startup code of an `async fn main`: all that precedes its last `await` outside a loop.
//!
//! rustc compiles the body into a function that begins with a jump on the future's state. State 0 is the first poll,
//! state 1 panics because the future has ended, and each state from 3 on resumes an `await`, in the order of the source.
//! That function is often inlined into the executor, and tokio gets a copy for each of its schedulers.

use super::graph::{Graph, Site};

use super::program::{Program, Wait};
use super::values::Store;
use crate::arch::{Flow, Instruction};
use crate::side::EntityId;

/// Whether a function belongs to an executor, whose loops poll the same future again.
pub(super) fn is_executor(program: &Program<'_, '_>, function: EntityId) -> bool {
    let name = program.name(function);
    let parts = ["::runtime::scheduler::", "::runtime::context::", "::block_on", "::poll_fn::", "::LocalKey"];
    parts.iter().any(|part| name.contains(part))
}

/// Whether a future makes the call at `site` outside its loops. `None` if the function is no future, and has none inlined.
pub(super) fn is_outside_loops(program: &Program<'_, '_>, function: EntityId, site: Site) -> Option<bool> {
    let top = *state_jumps(program, function).first()?;
    Some(!repeated(&program.graph(function), top, site)[site])
}

/// Whether an instruction of a future has run for the last time when the future reaches its last `await`.
pub(super) fn is_startup(program: &Program<'_, '_>, function: EntityId, site: Site) -> bool {
    let (graph, jumps) = (program.graph(function), state_jumps(program, function));
    let Some(&top) = jumps.first() else { return false };
    let [first, _, resumed @ .., last] = &graph.next[top][..] else { return false };
    // An inlined future that is resumed doesn't begin again.
    let begins = |from: Site, to: Site| jumps.contains(&from) && graph.next[from][0] == to;
    let after = |state: &Site| graph.reach(*state, &|from, to| from != top && !begins(from, to));
    let (serving, is_resumed) = (after(last), resumed.iter().any(|state| after(state)[site]));
    if serving[site] || !is_resumed && !graph.reach(*first, &|from, _| from != top)[site] {
        return false;
    }
    // A poll runs as long as its future does, and the compiler may give the first one its own copy.
    let is_poll = |callee| {
        let name = program.name(callee);
        graph.calls_of(callee).iter().any(|call| serving[*call])
            || name.ends_with("::poll")
            || !state_jumps(program, callee).is_empty()
    };
    let in_loop = repeated(&graph, top, site);
    let serves = |call: &Site| {
        in_loop[*call]
            && program.waits(function, *call, Wait::EventOrInput)
            && repeated(&graph, top, *call)[site]
    };
    !(program.local_callee(function, site).is_some_and(is_poll)
        || in_loop[site] && (is_resumed || graph.calls.keys().any(serves) || awaits(&graph, &jumps, site)))
}

/// Whether a function is the body of an `async fn`, or has one inlined.
pub(super) fn is_future(program: &Program<'_, '_>, function: EntityId) -> bool {
    program
        .graph(function)
        .calls
        .keys()
        .any(|call| program.callee(function, *call).contains("async_fn_resumed"))
}

/// Whether a future is polled through a pointer, so that the build doesn't show who owns the objects that it borrows.
pub(super) fn is_boxed(program: &Program<'_, '_>, function: EntityId) -> bool {
    is_future(program, function) && !program.index().pointers_to(function).is_empty()
}

/// Whether a future stores a value once, and reads it in a loop after an `await`. This needs no jump on the state.
pub(super) fn keeps_bound(program: &Program<'_, '_>, function: EntityId, store: &Store) -> bool {
    let graph = program.graph(function);
    if !is_future(program, function) {
        return false;
    }
    let resumed = graph.reach(graph.entry, &|from, _| from != store.site);
    let is_served = |site: Site| {
        let after = graph.after(site);
        resumed[site] && !after[store.site] && program.is_repeated(function, site)
    };
    let reads = |one: &Instruction| one.member_offset() == Some(store.offset as u64) && one.reads_memory();
    graph.code.iter().enumerate().any(|(site, one)| reads(one) && is_served(site))
}

/// Whether the loop around an instruction polls an inlined future.
fn awaits(graph: &Graph<'_>, jumps: &[Site], site: Site) -> bool {
    let after = repeated(graph, jumps[0], site);
    jumps[1..].iter().any(|jump| after[*jump] && repeated(graph, jumps[0], *jump)[site])
}

/// The instructions that may follow `site` within one poll. It is among them if it is in a loop.
fn repeated(graph: &Graph<'_>, top: Site, site: Site) -> Vec<bool> {
    let mut reached = graph.reach(site, &|from, _| from != top);
    reached[site] =
        (0..reached.len()).any(|from| reached[from] && from != top && graph.next[from].contains(&site));
    reached
}

/// The jump on the state, followed by those of inlined futures. Empty unless the targets of all jumps are known.
fn state_jumps(program: &Program<'_, '_>, function: EntityId) -> Vec<Site> {
    let graph = program.graph(function);
    let is_unknown = |(site, callee): (&Site, &Option<_>)| {
        callee.is_none() && matches!(graph.code[*site].flow(), Flow::Jump | Flow::IndirectJump)
    };
    let is_on_state = |jump: &Site| {
        let [_, ended, _, _, ..] = graph.next[*jump][..] else { return false };
        let panic = graph.calls.range(ended..).next();
        graph.code[*jump].flow() == Flow::IndirectJump
            && panic.is_some_and(|(call, _)| program.callee(function, *call).contains("async_fn_resumed"))
    };
    let mut jumps: Vec<_> = (0..graph.code.len()).filter(is_on_state).collect();
    if jumps.is_empty() || graph.calls.iter().any(is_unknown) {
        return Vec::new();
    }
    let outside = graph.reach(graph.entry, &|from, _| !jumps.contains(&from));
    jumps.sort_by_key(|jump| !outside[*jump]);
    jumps
}
