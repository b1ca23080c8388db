//! What the searches for one function have met besides a lasting holder: loops, and places where the trail got lost.

use std::collections::{BTreeMap, BTreeSet};

use suture_delta::model::Range;

use super::graph::Site;
use super::program::Program;
use crate::side::EntityId;

#[derive(Default)]
pub(super) struct Trail {
    /// For each function, the instructions at which one of its frames may carry an old value.
    pub(super) loops: BTreeMap<EntityId, BTreeSet<Site>>,
    /// The first of those functions that is known to wait for input.
    pub(super) serving: Option<EntityId>,
    /// The first reason why a value was not followed to its end, as a clause that follows the function's name.
    pub(super) doubt: Option<String>,
}

impl Trail {
    /// The addresses of the instructions in `loops`.
    pub(super) fn code(&self, program: &Program<'_, '_>) -> Vec<Range> {
        let mut all: Vec<Range> = Vec::new();
        for (function, sites) in &self.loops {
            let graph = program.graph(*function);
            for one in sites.iter().map(|site| &graph.code[*site]) {
                match all.last_mut().filter(|last| last.end == one.ip()) {
                    Some(last) => last.end = one.next_ip(),
                    None => all.push(Range { start: one.ip(), end: one.next_ip() }),
                }
            }
        }
        all
    }
}
