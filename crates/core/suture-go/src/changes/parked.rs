//! Finds the changed code in which a goroutine may stay for as long as a connection lasts.
//!
//! This needs no process, so an author and a reviewer get the same result. It also covers clients that connect later.

use std::collections::{BTreeMap, BTreeSet};

use suture_delta::go::OldCode;
use suture_delta::report::{LastingWait, Parked};

use super::edits::Edits;
use super::mixed::Wait;
use crate::analysis::{Analysis, reach};
use crate::link_map::Id;
use crate::names;

/// They may never return, but make no loop a serving one.
const ENDLESS: [&str; 2] = ["runtime.block", "sync.(*WaitGroup).Wait"];

const TLS: &str = "crypto/tls";
/// How the names of its functions end that wait for a peer.
const TLS_WAITS: [&str; 5] =
    [".readRecordOrCCS", ".readFromUntil", ".handshakeContext", ".Accept", "Reader).Read"];

pub(super) fn find(
    edits: &Edits<'_, '_>,
    old_code: &[(Id, OldCode)],
    awaited: &[BTreeMap<Id, Wait>; 2],
) -> Parked {
    let (old, mut found) = (&edits.sides[0], Parked::default());
    let left_behind = |id: &Id| old.is_function(*id) && edits.pairs.left_behind(*id).is_some();
    for (id, code) in
        old_code.iter().filter(|(id, code)| code.closure_size > 0 || may_stay(old, *id, &Wait::default()))
    {
        let parts = reach([*id], usize::MAX, |id| old.targets(id).filter(left_behind));
        let names =
            parts.into_iter().flat_map(|part| old.program.inlined_names(part).chain([old.name(part)]));
        found.old_code.entry(code.name.clone()).or_default().extend(names.map(str::to_owned));
    }
    let mut seen = BTreeSet::new();
    for (analysis, all) in edits.sides.iter().zip(awaited) {
        for (id, wait) in all.iter().filter(|(id, wait)| may_stay(analysis, **id, wait)) {
            let function = analysis.name(*id);
            let is_called = |name: &str| analysis.targets(*id).any(|callee| analysis.name(callee) == name);
            found.waits.extend(seen.insert((function, &wait.partners)).then(|| LastingWait {
                function: function.to_owned(),
                why: wait.why.clone(),
                partners: wait.partners.clone(),
                calls_partners: wait.partners.iter().all(|name| is_called(name)),
            }));
        }
    }
    found
}

/// Whether the awaited part of a function is in a serving loop, or waits for input.
fn may_stay(analysis: &Analysis<'_, '_>, function: Id, wait: &Wait) -> bool {
    let body = analysis.body(function);
    let is_awaited = |at: &usize| {
        wait.parts.is_empty() || wait.parts.iter().any(|part| part.contains(&body.steps[*at].bytes.end))
    };
    let calls: Vec<_> = body.calls().filter(is_awaited).collect();
    // Nearly all of that package leads to the channels of QUIC or to a source of random bytes, but few parts await the peer.
    if names::package(analysis.name(function)) == TLS {
        let callees = |id| analysis.targets(id).filter(|id| names::package(analysis.name(*id)) == TLS);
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
