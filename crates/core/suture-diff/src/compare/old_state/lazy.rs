//! Finds code that runs only while a variable is unset, and sets it: `if (!ready)`, or a static local of C++.

use std::collections::BTreeSet;

use super::graph::Site;
use super::program::Program;
use super::values::{Place, Source, Store, THREAD};
use crate::arch::{Instruction, Op, Relation};
use crate::names;
use crate::side::EntityId;

/// A lazy initialisation within a function.
#[derive(Clone)]
pub(super) struct Region {
    pub(super) guard: Place,
    pub(super) sites: BTreeSet<Site>,
}

/// A variable with more users is not searched for code that resets it.
const USERS_MAX: usize = 8;

pub(super) fn regions(program: &Program<'_, '_>, function: EntityId) -> Vec<Region> {
    let (graph, index) = (program.graph(function), program.index());
    let may_be_guard = |id: EntityId| {
        id == THREAD
            || program.is_variable(id)
                && (names::is_guard(program.side.entity(id).name)
                    || index.writers(id).any(|writer| writer == function || index.refers(function, writer)))
    };
    let is_thread_local = |one: &Instruction| one.is_thread_local() && one.offset() as i64 <= 0;
    if !index.used_by(function).any(may_be_guard) && !graph.code.iter().any(is_thread_local) {
        return Vec::new();
    }
    let (values, mut found) = (program.values(function), Vec::new());
    let reachable = graph.after(graph.entry);
    for (branch, tested) in &values.tests {
        let (Some((guard, number)), [jumps, falls]) = (compared(tested), &graph.next[*branch][..]) else {
            continue;
        };
        if !may_be_guard(guard.0) {
            continue;
        }
        let is_static = guard.0 != THREAD && names::is_guard(program.side.entity(guard.0).name);
        let initial = initial_byte(program, guard);
        let tests_bits = graph.code[branch.saturating_sub(1)].op() == Op::Test;
        let is_jump_when_unset = match graph.code[*branch].condition() {
            Some((Relation::Equal, holds)) => {
                holds == (initial == number as u8 || tests_bits && initial == 0)
            }
            Some((Relation::Negative | Relation::Less | Relation::NotGreater, holds))
                if initial == u8::MAX =>
            {
                holds
            }
            _ => continue,
        };
        let edge = (*branch, if is_jump_when_unset { *jumps } else { *falls });
        let writes = |store: &Store| store.places().any(|place| place == guard);
        let calls_writer = || index.writers(guard.0).any(|writer| index.refers(function, writer));
        if !is_static && !values.stores.iter().any(writes) && !calls_writer() {
            continue;
        }
        let otherwise = graph.reach(graph.entry, &|from, to| from != edge.0 || to != edge.1);
        let sites: BTreeSet<_> =
            (0..graph.code.len()).filter(|site| reachable[*site] && !otherwise[*site]).collect();
        let sets = |store: &Store| writes(store) && !store.value.contains(&Source::Content(guard));
        // Rust tests the poison flag of a mutex like a guard, and sets it only during a panic.
        let is_optional = |store: &Store| {
            let reached = graph.reach(edge.1, &|from, _| from != store.site);
            program.side.has_rust
                && guard.1 != 0
                && (graph.exits.is_empty() || graph.exits.iter().any(|exit| reached[*exit]))
        };
        let callee_sets = |site: &Site| {
            program.local_callee(function, *site).is_some_and(|callee| {
                index.writers(guard.0).any(|writer| writer == callee)
                    && program.values(callee).stores.iter().any(sets)
            })
        };
        if !values.stores.iter().any(|store| resets(store, guard, initial))
            && (is_static
                || values
                    .stores
                    .iter()
                    .any(|store| sites.contains(&store.site) && sets(store) && !is_optional(store))
                || graph.calls.keys().filter(|site| sites.contains(site)).take(2).any(callee_sets))
        {
            found.push(Region { guard, sites });
        }
    }
    found
}

/// Whether other code may unset a guard, so that its region is a step of a state machine.
pub(super) fn may_be_reset(program: &Program<'_, '_>, guard: Place) -> bool {
    let (users, initial) = (program.index().users(guard.0).collect::<Vec<_>>(), initial_byte(program, guard));
    let is_structure = program.side.entities.get(guard.0 as usize).is_some_and(|entity| entity.size > 8);
    if users.len() > USERS_MAX {
        return is_structure;
    }
    users.iter().any(|user| program.values(*user).stores.iter().any(|store| resets(store, guard, initial)))
}

pub(super) fn stays_set(program: &Program<'_, '_>, guard: EntityId) -> bool {
    program.index().users(guard).count() <= USERS_MAX && !may_be_reset(program, (guard, 0))
}

fn resets(store: &Store, guard: Place, initial: u8) -> bool {
    let initial = if initial == u8::MAX { u64::from(u32::MAX) } else { u64::from(initial) };
    store.places().any(|place| place == guard) && store.value == [Source::Number(initial)]
}

/// The variable and the number, if a comparison has no other operands.
pub(super) fn compared(tested: &[Source]) -> Option<(Place, u64)> {
    let mut sources = tested.iter().filter(|source| !matches!(source, Source::Slot(_)));
    match (sources.next()?, sources.next()?) {
        (Source::Content(place), Source::Number(number)) => Some((*place, *number)),
        _ => None,
    }
}

fn initial_byte(program: &Program<'_, '_>, (id, offset): Place) -> u8 {
    let bytes = if id == THREAD { None } else { program.side.bytes(id) };
    bytes.and_then(|bytes| bytes.get(offset as usize)).copied().unwrap_or(0)
}
