//! What the searches for one function have met besides a lasting holder: loops, and places where the trail got lost.

use std::collections::{BTreeMap, BTreeSet};

use suture_delta::model::Range;
use suture_delta::report::Holder;

use super::graph::Site;
use super::program::Program;
use super::results::Stale;
use crate::side::EntityId;

#[derive(Default)]
pub(super) struct Trail {
    /// For each function, the instructions at which one of its frames may carry an old value.
    pub(super) loops: BTreeMap<EntityId, BTreeSet<Site>>,
    /// The first of those functions that is known to wait for input.
    pub(super) serving: Option<EntityId>,
    /// The variables that are filled on demand. `loops` has the code that does so.
    pub(super) holders: BTreeSet<EntityId>,
    /// The first finding that concerns only those.
    pub(super) on_demand: Option<Stale>,
    /// The first finding whose difference may be the compiler's work.
    pub(super) suspected: Option<Stale>,
    /// How many instructions they have passed over.
    pub(super) visits: usize,
    /// The first reason why a value was not followed to its end, as a clause that follows the function's name.
    pub(super) doubt: Option<String>,
}

impl Trail {
    /// A clause that follows the function's name.
    pub(super) fn why_unknown(&self) -> Option<String> {
        let long = |own: &Stale| format!("is too long to compare exactly, and {}", own.why);
        self.suspected.as_ref().map(long).or_else(|| self.doubt.clone())
    }

    /// Notes variables that these instructions of a function fill on demand.
    pub(super) fn watch(
        &mut self,
        (function, sites): (EntityId, &BTreeSet<Site>),
        variables: impl IntoIterator<Item = EntityId>,
    ) {
        self.loops.entry(function).or_default().extend(sites);
        self.holders.extend(variables);
    }

    /// `None` if a switch can't read them all. The loader may bind an exported one to the copy of another module.
    pub(super) fn readable(&self, program: &Program<'_, '_>) -> Option<Vec<Holder>> {
        let holder = |id: &EntityId| {
            let entity = program.side.entities.get(*id as usize).filter(|_| !program.is_exported(*id))?;
            Holder::new(entity.address, entity.size, program.side.bytes(*id).unwrap_or_default(), false)
        };
        self.holders.iter().map(holder).collect()
    }

    /// The addresses of the instructions in `loops`.
    pub(super) fn code(&self, program: &Program<'_, '_>) -> Vec<Range> {
        let mut all: Vec<Range> = Vec::new();
        for (function, sites) in &self.loops {
            let graph = program.graph(*function);
            for one in sites.iter().map(|site| &graph.code[*site]) {
                match all.last_mut().filter(|last| last.end == one.start()) {
                    Some(last) => last.end = one.end(),
                    None => all.push(Range { start: one.start(), end: one.end() }),
                }
            }
        }
        all
    }
}
