//! Tells which state the hooks of a patch may repair. Whether they compute the right values is the author's concern.

use std::collections::BTreeSet;

use super::library;
use super::members::{Location, location};
use super::outputs::Version;
use super::program::Program;
use super::results::Change;
use crate::compare::emission::hook;
use crate::equivalence::{Changed, Same};
use crate::side::EntityId;

/// How many calls above a function the variable may be that leads to its objects.
const OWNER_DISTANCE: usize = 2;

/// The functions and objects of the new build that hooks refer to, directly or indirectly.
pub(super) struct Hooks {
    /// Those of the hook before the switch. New code may run before the other one does.
    pub(super) prepared: BTreeSet<EntityId>,
    pub(super) applied: BTreeSet<EntityId>,
    pub(super) reverted: BTreeSet<EntityId>,
}

impl Hooks {
    pub(super) fn of(same: &Same<'_, '_, '_>, new: &Program<'_, '_>, changed: &[Changed]) -> Self {
        let reached = |name, passes: &dyn Fn(EntityId) -> bool| {
            hook(same, name).map_or_default(|hook| new.index().below_where(vec![hook], passes))
        };
        // Before the switch, a call of a changed function runs its old code, and repairs nothing.
        let prepared = reached("suture_pre_apply", &|id| changed.iter().all(|(_, after, _)| *after != id));
        Self {
            applied: &prepared | &reached("suture_post_apply", &|_| true),
            reverted: &reached("suture_pre_revert", &|_| true) | &reached("suture_post_revert", &|_| true),
            prepared,
        }
    }

    /// Whether hooks convert the values of a function for the new code, and back for the old code.
    pub(super) fn convert(&self, change: &Change<'_, '_>) -> bool {
        may_repair(&self.applied, change.new) && may_repair(&self.reverted, change.new)
    }
}

/// Whether the `reached` code changes anything, and shares a variable or a written member with a function.
pub(super) fn may_repair(reached: &BTreeSet<EntityId>, version: Version<'_, '_>) -> bool {
    let Version { program, function, .. } = version;
    let functions = || reached.iter().copied().filter(|id| program.is_function(*id));
    let sets = |name: &str| library::configures(name).is_some() || library::is_named_like_setter(name);
    let acts = |id| {
        let values = program.values(id);
        !values.stores.is_empty() || values.calls.keys().any(|site| sets(program.callee(id, *site)))
    };
    if !functions().any(acts) {
        return false;
    }
    let (index, mut near) = (program.index(), BTreeSet::from([function]));
    for _ in 0..OWNER_DISTANCE {
        near = &near | &near.iter().flat_map(|id| index.users(*id)).collect();
    }
    let own: Vec<_> = program.local_callees(function).into_iter().chain([function]).collect();
    let mut used = near.iter().chain(&own).flat_map(|id| index.used_by(*id));
    let members: BTreeSet<_> =
        own.iter().flat_map(|&function| written(Version { function, ..version })).collect();
    used.any(|id| program.is_variable(id) && reached.contains(&id))
        || functions().any(|function| !written(Version { function, ..version }).is_disjoint(&members))
}

fn written(version: Version<'_, '_>) -> BTreeSet<Location> {
    let (graph, values) = (version.graph(), version.values());
    values.stores.iter().filter_map(|store| location(version, &graph.code[store.site])).collect()
}
