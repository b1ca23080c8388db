//! The loops of a function, and the objects that are older than each.

use std::collections::BTreeSet;

use super::graph::{Graph, Site};
use super::library;
use super::program::{Program, Wait};
use super::values::Source;
use crate::side::EntityId;

/// How far a slot may be from a changed member and still be copied with it, in bytes.
pub(super) const COPY_LEN: i64 = 16;

/// How long a loop keeps a value.
pub(super) enum Kept {
    /// It waits for input, and keeps it in an object of its caller.
    Beyond,
    /// It waits for input, and keeps it in its frame.
    Served,
    /// While a frame is at these instructions, for a time that only the process can show.
    While(BTreeSet<Site>),
}

/// A loop, with the instructions at which a request may end: its known waits, or else its entries.
pub(super) struct Round {
    pub(super) sites: BTreeSet<Site>,
    pub(super) waits: BTreeSet<Site>,
    is_serving: bool,
}

impl Round {
    /// The outermost loops of a function, and the inner ones around `origin`. Those that are known to serve come first.
    pub(super) fn all(program: &Program<'_, '_>, function: EntityId, origin: Site) -> Vec<Self> {
        let (graph, mut all) = (program.graph(function), Vec::new());
        let waits_in = |sites: &BTreeSet<Site>| -> BTreeSet<_> {
            sites.iter().copied().filter(|site| program.waits(function, *site, Wait::EventOrInput)).collect()
        };
        for sites in program.loops(function).iter() {
            let waits = waits_in(sites);
            let nested = match sites.first() {
                _ if sites.contains(&origin) => graph.loops_around(origin),
                Some(first) if waits.is_empty() => graph.loops_around(*first).into_iter().take(1).collect(),
                _ => Vec::new(),
            };
            let others = nested.into_iter().filter(|(sites, _)| sites.is_disjoint(&waits));
            all.extend(others.map(|(sites, waits)| Self { sites, waits, is_serving: false }));
            all.extend((!waits.is_empty()).then(|| Self { sites: sites.clone(), waits, is_serving: true }));
        }
        all.sort_by_key(|round| !round.is_serving);
        all
    }

    /// `is_lent` says that an object of the caller has the value.
    pub(super) fn keeps(&self, graph: &Graph<'_>, origin: Site, is_lent: bool) -> Kept {
        match (self.is_serving, is_lent) {
            (true, true) => Kept::Beyond,
            (true, false) => Kept::Served,
            _ if self.sites.contains(&origin) => Kept::While(self.sites.clone()),
            _ => Kept::While(
                (0..).zip(graph.after(origin)).filter_map(|(site, is)| is.then_some(site)).collect(),
            ),
        }
    }
}

pub(super) fn is_argument(pointer: &[Source]) -> bool {
    pointer.iter().any(|source| matches!(source, Source::Argument(_)))
}

/// How long a loop around `site` keeps what is written to an object that is older than the loop.
pub(super) fn in_older_object(
    program: &Program<'_, '_>,
    function: EntityId,
    site: Site,
    (pointer, offset): (&[Source], i64),
) -> Option<Kept> {
    let mut rounds = Round::all(program, function, site).into_iter();
    let round = rounds.find(|round| is_older(program, function, site, (pointer, offset), &round.sites))?;
    Some(round.keeps(&program.graph(function), site, is_argument(pointer)))
}

/// Whether `site` is in the loop of these `sites`, and the object behind the pointer is older than that loop.
pub(super) fn is_older(
    program: &Program<'_, '_>,
    function: EntityId,
    site: Site,
    (pointer, offset): (&[Source], i64),
    sites: &BTreeSet<Site>,
) -> bool {
    let (graph, values) = (program.graph(function), program.values(function));
    let is_older = |source: &Source| {
        let Source::Frame(start) = *source else { return matches!(source, Source::Argument(_)) };
        let is_member = |slot: i64| (0..COPY_LEN).contains(&start.wrapping_add(offset).wrapping_sub(slot));
        let slots = values.slots.iter().filter(|(_, slot)| *slot >= start && is_member(*slot));
        let stores = values.stores.iter().filter(|store| store.base.contains(source));
        let calls = values.calls.iter().filter(|(_, call)| call.arguments[0].contains(source));
        let mut writers =
            slots.map(|(at, _)| *at).chain(stores.map(|store| store.site)).chain(calls.map(|(at, _)| *at));
        writers.any(|writer| !sites.contains(&writer) && graph.after(writer)[site])
            && !is_temporary(program, function, site, start)
    };
    sites.contains(&site) && pointer.iter().any(is_older)
}

/// Whether a call of Rust returns its result at `start` in the frame, and that is dropped before the next wait.
/// Earlier writers then only share the slot.
fn is_temporary(program: &Program<'_, '_>, function: EntityId, site: Site, start: i64) -> bool {
    let values = program.values(function);
    let Some(call) = values.calls.get(&site).filter(|call| call.arguments[0] == [Source::Frame(start)])
    else {
        return false;
    };
    let pointed = call
        .pointer
        .iter()
        .filter_map(|source| if let Source::Address((id, 0)) = source { Some(*id) } else { None });
    let callees = program.local_callee(function, site).into_iter().chain(pointed);
    let mut lens =
        callees.filter(|id| program.is_rust(*id)).filter_map(|id| program.aggregate_result_len(id));
    let Some(len) = lens.find(|len| *len > 16) else { return false };
    let is_part = |source: &Source| matches!(source, Source::Frame(slot) | Source::Slot(slot) if (start..start.saturating_add_unsigned(len)).contains(slot));
    // The way out of the loop drops what it has kept, so the drop must be in the loop.
    let round = program
        .graph(function)
        .reach(site, &|from, _| from == site || !program.waits(function, from, Wait::EventOrInput));
    values.calls.iter().any(|(at, call)| {
        round[*at]
            && library::frees(program.callee(function, *at))
            && call.arguments[0].iter().any(is_part)
            && program.graph(function).after(*at)[site]
    })
}
