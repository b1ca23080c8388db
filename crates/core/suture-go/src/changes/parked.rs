//! Finds the changed code in which a goroutine may stay for as long as a connection lasts.
//!
//! This needs no process, so an author and a reviewer get the same result. It also covers clients that connect later.

use std::collections::{BTreeMap, BTreeSet};

use suture_delta::go::OldCode;
use suture_delta::report::{LastingWait, Parked};
use suture_diff::Options;
use suture_flow::{Action, Phases as _, Program as _, reach};

use super::edits::Edits;
use super::mixed::{self, Mixed, Wait, callers, may_call_indirectly};
use super::old_code;
use super::old_state::InLoops;
use super::pairs::Pairs;
use crate::analysis::Analysis;
use crate::link_map::Id;

/// They may never return, but make no loop a serving one.
const ENDLESS: [&str; 2] = ["runtime.block", "sync.(*WaitGroup).Wait"];

/// Each function that keeps its old version makes all its callers changed ones.
const CALLEES_MAX: usize = 8;
const TLS: &str = "crypto/tls";
/// How the names of its functions end that wait for a peer.
const TLS_WAITS: [&str; 5] =
    [".readRecordOrCCS", ".readFromUntil", ".handshakeContext", ".Accept", "Reader).Read"];

pub(super) fn find(
    edits: &Edits<'_, '_>,
    old_code: &[(Id, OldCode)],
    awaited: &[BTreeMap<Id, Wait>; 2],
    in_loops: &[InLoops],
) -> Parked {
    let (old, mut found) = (&edits.sides[0], Parked::default());
    let left_behind = |id: &Id| old.is_function(*id) && edits.pairs.left_behind(*id).is_some();
    let is_held = |name| in_loops.iter().any(|own| own.run.function == name && !own.shown.is_empty());
    let lasts = |(id, code): &&(Id, OldCode)| {
        code.closure_size > 0 || is_held(old.name(*id)) || may_stay(old, *id, &Wait::default())
    };
    for (id, code) in old_code.iter().filter(lasts) {
        let parts = reach([*id], usize::MAX, |id| old.targets(id).filter(left_behind));
        let names =
            parts.into_iter().flat_map(|part| old.program.inlined_names(part).chain([old.name(part)]));
        found.old_code.entry(code.name.clone()).or_default().extend(names.map(str::to_owned));
    }
    let mut seen = BTreeSet::new();
    for (analysis, all) in edits.sides.iter().zip(awaited) {
        // A function may reach its partner through a value, which hides that it waits there.
        let is_lasting = |(id, wait): &(&Id, &Wait)| {
            let partners = wait.partners.difference(&wait.borrowers);
            let mut partners = partners.filter_map(|name| analysis.program.find(name, false));
            may_stay(analysis, **id, wait)
                || wait.parts.is_empty()
                    && partners.any(|partner| may_stay(analysis, partner, &Wait::default()))
        };
        for (id, wait) in all.iter().filter(is_lasting) {
            let function = analysis.name(*id);
            found.waits.extend(seen.insert((function, &wait.partners)).then(|| LastingWait {
                function: function.to_owned(),
                why: wait.why.clone(),
                partners: wait.partners.clone(),
                callees: callees(analysis, *id, wait).unwrap_or_default(),
            }));
        }
    }
    found
}

/// The waits of a comparison with unredirected functions. A frame needs none only if all its ways to a partner keep
/// their version, so the others remain as a comparison without that choice finds them.
pub(super) fn remaining_waits(edits: &Edits<'_, '_>, hooks: [Option<Id>; 4], options: &Options) -> Mixed {
    let mut all = mixed::find(edits);
    if options.unredirected.is_empty() {
        return all;
    }
    let plain = Options { unredirected: BTreeSet::new(), ..options.clone() };
    let pairs = Pairs::find(edits.pairs.old, edits.pairs.new, &plain);
    let edits = Edits::find(&pairs, &old_code::find(&pairs, &plain).functions, hooks);
    let Mixed { awaited, refusals } = mixed::find(&edits);
    for ((analysis, waits), kept) in edits.sides.iter().zip(awaited).zip(&mut all.awaited) {
        for (id, wait) in waits {
            if callees(analysis, id, &wait).is_none_or(|names| !names.is_subset(&options.unredirected)) {
                kept.entry(id).and_modify(|known| known.merge(&wait)).or_insert(wait);
            }
        }
    }
    all.refusals.extend(refusals);
    all
}

/// The partners of a wait, and each function through which its frame reaches them. `None` if a call may be indirect.
fn callees(analysis: &Analysis<'_, '_>, function: Id, wait: &Wait) -> Option<BTreeSet<String>> {
    let mut all = BTreeSet::new();
    for name in &wait.partners {
        let partner = analysis.program.find(name, false)?;
        let above = callers(analysis, [partner], usize::MAX);
        if !above.contains(&function) || may_call_indirectly(analysis, function, partner) {
            return None;
        }
        all.extend(reach([function], usize::MAX, |id| analysis.targets(id).filter(|id| above.contains(id))));
    }
    all.remove(&function);
    let is_few = all.len() <= CALLEES_MAX && all.iter().all(|id| analysis.program.symbol(*id).is_named);
    is_few.then(|| all.into_iter().map(|id| analysis.name(id).to_owned()).collect())
}

/// Whether the awaited part of a function is in a serving loop, or waits for input.
fn may_stay(analysis: &Analysis<'_, '_>, function: Id, wait: &Wait) -> bool {
    let body = analysis.body(function);
    let is_awaited = |at: &usize| {
        wait.parts.is_empty() || wait.parts.iter().any(|part| part.contains(&body.steps[*at].bytes.end))
    };
    let calls: Vec<_> = body.all(Action::Call).filter(is_awaited).collect();
    // Nearly all of that package leads to the channels of QUIC or to a source of random bytes, but few parts await the peer.
    if analysis.package(function) == TLS {
        let callees = |id| analysis.targets(id).filter(|id| analysis.package(*id) == TLS);
        let called = reach(
            calls.iter().filter_map(|at| body.target(*at)).chain(wait.parts.is_empty().then_some(function)),
            usize::MAX,
            callees,
        );
        let is_open = |id: &Id| TLS_WAITS.iter().any(|end| analysis.name(*id).ends_with(end));
        return called.iter().any(is_open);
    }
    calls.iter().any(|at| ENDLESS.contains(&body.callee(*at)))
        || analysis.waits(function, &calls)
        || wait.parts.is_empty() && !analysis.serving(function).is_empty()
}
