//! Finds the calls that reach a function through a pointer in a table, a variable or an object.

use std::collections::BTreeSet;

use super::arguments::{Escape, stored_by_call};
use super::graph::Site;
use super::index::Target;
use super::phases::{Paths, Phases};
use super::program::Program;
use super::values::{Place, Source};
use super::{library, methods};
use crate::side::EntityId;

/// How many users of a table or a variable are read. Beyond that, the name of the function decides.
const USERS_MAX: usize = 64;

/// All indirect calls that may reach a function.
pub(super) fn all_calls(
    program: &Program<'_, '_>,
    function: EntityId,
) -> impl Iterator<Item = (EntityId, Site)> {
    let of_objects = is_callback(program, function).then(|| methods::calls(program, function, |_| true));
    calls_by_name(program, function).into_iter().chain(of_objects.into_iter().flatten())
}

/// The same without the calls through objects after startup, which only their types connect with the function.
pub(super) fn calls(phases: &Phases<'_, '_>, function: EntityId) -> Vec<(EntityId, Site)> {
    let mut found = calls_by_name(phases.program, function);
    if is_callback(phases.program, function) {
        found.extend(methods::early_calls(phases, function));
    }
    found
}

/// Those that read the pointer from a table or a variable.
fn calls_by_name(program: &Program<'_, '_>, function: EntityId) -> Vec<(EntityId, Site)> {
    if !is_callback(program, function) {
        return Vec::new();
    }
    let index = program.index();
    let tables: BTreeSet<_> =
        index.pointers_to(function).iter().filter_map(|pointer| program.side.at(*pointer)).collect();
    let places: BTreeSet<_> =
        tables.iter().chain([&function]).flat_map(|id| registrations(program, *id)).collect();
    let is_it = |source: &Source| matches!(source, Source::Content(place) if tables.contains(&place.0) || places.contains(place));
    let holders = tables.iter().copied().chain(places.iter().map(|place| place.0));
    let mut found = local_calls(program, function).unwrap_or_default();
    for user in holders.flat_map(|id| index.users(id).take(USERS_MAX)).collect::<BTreeSet<_>>() {
        let values = program.values(user);
        let calls = values.calls.iter().filter(|(_, call)| call.pointer.iter().any(is_it));
        found.extend(calls.map(|(site, _)| (user, *site)));
    }
    found
}

/// Those through a local variable. `None` if the pointer can leave a function that takes it.
fn local_calls(program: &Program<'_, '_>, function: EntityId) -> Option<Vec<(EntityId, Site)>> {
    let (address, mut found) = (Source::Address((function, 0)), Vec::new());
    program.index().pointers_to(function).is_empty().then_some(())?;
    for user in program.index().users(function).filter(|user| takes(program, *user, function)) {
        let values = program.values(user);
        let calls_it = |site: &Site| values.calls[site].pointer.contains(&address);
        let own: Vec<_> = values.calls.keys().copied().filter(calls_it).collect();
        let mut passed = values.passing(|source| *source == address).filter(|(site, _)| !calls_it(site));
        let is_passed = passed.any(|(site, number)| {
            program.calls_argument(user, site, number)
                || Escape::new(program).of_argument(user, site, number, 0)
        });
        let is_stored = values.stores.iter().any(|store| store.value.contains(&address));
        if own.is_empty() || is_passed || is_stored || values.returned.contains(&address) {
            return None;
        }
        found.extend(own.into_iter().map(|site| (user, site)));
    }
    Some(found)
}

fn takes(program: &Program<'_, '_>, user: EntityId, function: EntityId) -> bool {
    program.graph(user).taken.contains(&Target::Local(function))
}

/// Whether early code may call a function through a pointer.
pub(super) fn runs_early(phases: &Phases<'_, '_>, function: EntityId) -> bool {
    let is_early = |(caller, site)| phases.at(caller, site, Paths::Any).is_some();
    is_hidden_constructor(phases.program, function) || calls(phases, function).into_iter().any(is_early)
}

/// Whether the build doesn't show all callers of a function whose name says that it sets something up.
pub(super) fn is_hidden_constructor(program: &Program<'_, '_>, function: EntityId) -> bool {
    library::is_named_like_constructor(&program.name(function))
        && (is_callback(program, function) || program.is_exported(function))
}

pub(super) fn is_callback(program: &Program<'_, '_>, function: EntityId) -> bool {
    let is_taken = |user| takes(program, user, function);
    !program.index().pointers_to(function).is_empty() || program.index().users(function).any(is_taken)
}

/// Whether code outside the build may call a function.
pub(super) fn has_outside_callers(program: &Program<'_, '_>, function: EntityId) -> bool {
    let is_it = |source: &Source| *source == Source::Address((function, 0));
    let passes = |user| {
        program.values(user).passing(is_it).any(|(at, _)| program.is_foreign(program.callee(user, at)))
    };
    program.is_exported(function) || program.index().users(function).any(passes)
}

/// The variables in which code stores the address of a function or a table.
fn registrations(program: &Program<'_, '_>, id: EntityId) -> Vec<Place> {
    let is_it = |source: &Source| matches!(source, Source::Address(to) if to.0 == id);
    let mut found = Vec::new();
    for user in program.index().users(id).take(USERS_MAX) {
        let values = program.values(user);
        for store in values.stores.iter().filter(|store| store.value.iter().any(is_it)) {
            found.extend(store.places().next().or_else(|| program.variable_behind(&store.base)));
        }
        for (site, number) in values.passing(is_it) {
            found.extend(program.variable_behind(&stored_by_call(program, user, site, number, 0)));
        }
    }
    found
}
