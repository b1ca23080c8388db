//! Follows an argument into callees, to where they store it or pass it out of sight.

use std::collections::BTreeSet;

use super::graph::Site;
use super::library;
use super::program::Program;
use super::values::{Source, Value};
use crate::side::EntityId;

/// Through so many levels of callees, [`stored_by_call`] tells where a value goes. [`Escape`] covers the others.
const CALLEES_MAX: u32 = 2;
/// A value that is passed to more functions counts as kept.
const FUNCTIONS_MAX: usize = 200;

/// The pointers, as the caller knows them, behind which a call stores one of its arguments.
pub(super) fn stored_by_call(
    program: &Program<'_, '_>,
    function: EntityId,
    site: Site,
    number: usize,
    depth: u32,
) -> Vec<Source> {
    let outer = program.values(function);
    let Some(call) = outer.calls.get(&site).filter(|_| depth < CALLEES_MAX) else { return Vec::new() };
    let in_caller = |source: Source| match source {
        Source::Argument(other) | Source::InArgument(other) if other != number => {
            call.arguments[other].clone()
        }
        Source::Address(_) | Source::Content(_) => vec![source],
        _ => Vec::new(),
    };
    let callees = program.callees(function, site).into_iter();
    let pointers = callees.flat_map(|callee| stored_by(program, callee, number, depth));
    pointers.flat_map(in_caller).collect::<BTreeSet<_>>().into_iter().collect()
}

/// The pointers behind which a function stores one of its arguments.
fn stored_by(program: &Program<'_, '_>, callee: EntityId, number: usize, depth: u32) -> Vec<Source> {
    let values = program.values(callee);
    let bases = |stored: Source| {
        values
            .stores
            .iter()
            .filter(move |store| store.value.contains(&stored))
            .flat_map(|store| store.base.clone())
    };
    let mut pointers: Vec<_> = bases(Source::Argument(number)).collect();
    // It may go into a new node, which is then linked.
    let nodes: BTreeSet<_> =
        pointers.iter().copied().filter(|source| matches!(source, Source::Result(_))).collect();
    pointers.extend(nodes.into_iter().flat_map(bases));
    for (inner, position) in values.passing(|source| *source == Source::Argument(number)) {
        pointers.extend(stored_by_call(program, callee, inner, position, depth + 1));
    }
    pointers
}

/// Finds out whether a value may be kept in a place that [`stored_by_call`] can't name: by a distant callee, an unknown
/// callback, another library or the kernel.
pub(super) struct Escape<'a, 'd> {
    program: &'a Program<'a, 'd>,
    seen: BTreeSet<(EntityId, usize)>,
}

impl<'a, 'd> Escape<'a, 'd> {
    pub(super) fn new(program: &'a Program<'a, 'd>) -> Self {
        Self { program, seen: BTreeSet::new() }
    }

    /// Whether an argument escapes through the call at `site`.
    pub(super) fn of_argument(&mut self, function: EntityId, site: Site, number: usize, depth: u32) -> bool {
        let program = self.program;
        let (name, callees) = (program.callee(function, site), program.callees(function, site));
        if library::frees(name) {
            return false;
        }
        if callees.is_empty() {
            return name.is_empty() || library::keeps_pointer(name) || program.is_foreign(name);
        }
        callees.into_iter().any(|callee| {
            let is_it = |source: &Source| *source == Source::Argument(number);
            let stores = || program.values(callee).stores.iter().any(|store| store.value.iter().any(is_it));
            self.seen.insert((callee, number))
                && (self.seen.len() > FUNCTIONS_MAX
                    || depth >= CALLEES_MAX && stores()
                    || self.of_object(callee, program.graph(callee).entry, &is_it, depth + 1))
        })
    }

    /// Whether a function lets the object escape that it has since `origin`, and may go on without freeing it.
    pub(super) fn of_object(
        &mut self,
        function: EntityId,
        origin: Site,
        is_it: &dyn Fn(&Source) -> bool,
        depth: u32,
    ) -> bool {
        let program = self.program;
        let (graph, values) = (program.graph(function), program.values(function));
        let has_it = |value: &Value| value.iter().any(is_it);
        // On one side of a test for null there is no object, and the other side frees it.
        let ends = |site: Site| {
            values.tests.get(&site).is_some_and(has_it)
                || values.calls.get(&site).is_some_and(|call| {
                    library::frees(program.callee(function, site)) && call.arguments.iter().any(has_it)
                })
        };
        let outlives = |site: Site| {
            let reached = graph.reach(site, &|from, _| !ends(from));
            site != origin && reached[origin] || graph.exits.iter().any(|exit| reached[*exit] && !ends(*exit))
        };
        let after = graph.after(origin);
        // The kernel gets the pointer in an event on the stack.
        let is_watched =
            |site| program.callee(function, site) == "epoll_ctl" && values.in_frame.iter().any(is_it);
        let mut passed = values.passing(is_it).filter(|(site, _)| after[*site] && outlives(*site));
        values.calls.keys().any(|site| after[*site] && is_watched(*site) && outlives(*site))
            || passed.any(|(site, number)| self.of_argument(function, site, number, depth))
    }
}
