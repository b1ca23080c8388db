//! Finds the flags and counters that a serving loop sets after it has tested a value.

use std::collections::BTreeSet;

use rustc_hash::FxHashSet;
use suture_change::control::Iteration;

use super::rounds::adds;
use super::{Context, Search};
use crate::analysis::body::{Body, Origin};
use crate::analysis::passing;
use crate::arch::{Action, PASSED, Place};
use crate::link_map::Id;
use crate::names;

impl Search<'_, '_> {
    /// Whether a later request can tell which way the branches have gone that depend on a use of `origin`.
    pub(super) fn decides_on_state(&self, context: &Context, origin: usize, used: (usize, Place)) -> bool {
        let (analysis, function) = (self.analysis, context.function);
        let (body, serving) = (analysis.body(function), analysis.serving(function));
        if !context.is_plain && self.is_position(function, origin, used.0) {
            return false;
        }
        let iteration = Iteration::new(&body.next, 0, origin);
        // Other waits belong to the same request, unless the loop reads the next one at its end.
        let waits = [&iteration.starts, &*serving].into_iter().find_map(|steps| {
            let calls = body.calls().filter(|at| serving.contains(at) && steps.contains(at));
            Some(calls.filter(|at| analysis.waits(function, &[*at])).collect::<Vec<_>>())
                .filter(|all| !all.is_empty())
        });
        let waits = waits.unwrap_or_else(|| vec![origin]);
        let is_stored = |&at: &usize| {
            let step = &body.steps[at];
            let object = step.pointer.filter(|_| matches!(step.action, Action::Store | Action::Update));
            let map = body.callee(at).starts_with("runtime.mapassign").then_some(PASSED[1]);
            object.map(|(base, _)| base).or(map).is_some_and(|place| {
                self.is_stored_in_loop(context, at, place)
                    || context.is_plain && body.origins(at, place).iter().all(|(made, _)| made.is_none())
            })
        };
        let (mut users, mut tested, mut seen) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        self.is_used_later(function, used, &waits, &mut users);
        while let Some(user) = users.pop() {
            if !tested.insert(user) {
                continue;
            }
            let (is_kept, starts) = if matches!(body.steps[user].action, Action::Call | Action::Store) {
                filled(&body, user, &serving)
            } else {
                let steps = iteration.controlled_by(user);
                (steps.iter().any(is_stored), assigned(&body, user, &steps, &serving))
            };
            if is_kept
                || starts.into_iter().any(|start| {
                    seen.insert(start) && self.is_used_later(function, start, &waits, &mut users)
                })
            {
                return true;
            }
        }
        false
    }

    /// Whether a step only goes through the slice that a call has returned. How many pieces a parser has found is its position.
    fn is_position(&self, function: Id, origin: usize, at: usize) -> bool {
        let (analysis, body) = (self.analysis, self.analysis.body(function));
        let step = &body.steps[at];
        let tests_content = match step.action {
            Action::Compare => step.number != 0 || step.pointer.is_some(),
            Action::Call => {
                ["bytes", "slices", "regexp", "crypto/subtle"].contains(&names::package(body.callee(at)))
                    || body.callee(at) == "runtime.memequal"
            }
            _ => false,
        };
        let maker = body.target(origin).filter(|id| analysis.is_function(*id)).unwrap_or(self.start);
        !tests_content
            && passing::typed(analysis.program, maker, true).iter().any(|(_, kind)| kind.starts_with("[]"))
    }

    /// Whether the value that a step finds in a place is more than a statistic or a position after the next wait.
    /// Adds the branches that test it before then, and the calls and stores that get it.
    fn is_used_later(
        &self,
        function: Id,
        start: (usize, Place),
        waits: &[usize],
        users: &mut Vec<usize>,
    ) -> bool {
        let (body, serving) = (self.analysis.body(function), self.analysis.serving(function));
        let (mut open, mut seen, mut is_used) = (vec![(start, false)], FxHashSet::default(), false);
        while let Some(state @ ((at, place), is_later)) = open.pop() {
            if !serving.contains(&at) || !seen.insert(state) {
                continue;
            }
            let step = &body.steps[at];
            let is_read = step.reads.contains(&place)
                || step.pointer.is_some_and(|(base, _)| base == place)
                || body.is_indirect(at) && PASSED.contains(&place)
                || step.reads.iter().any(|argument| body.lent(at, *argument).any(|slot| slot == place));
            let mut places = Vec::from_iter((!body.overwrites(at, place)).then_some(place));
            match step.action {
                _ if !is_read => {}
                Action::Copy => places.extend(step.copies_of(place)),
                Action::Call if self.analysis.fills_buffer(function, (at, place)) => return false,
                _ => {
                    // A conditional move only passes its operands on.
                    let passes = adds(step) || place != Place::Flags && step.reads.contains(&Place::Flags);
                    is_used |= is_later && !passes;
                    users.extend(
                        (!is_later
                            && (body.next[at].len() > 1
                                || matches!(step.action, Action::Call | Action::Store)))
                        .then_some(at),
                    );
                    places.extend(&step.writes);
                    // Without a signature, the uses show which registers hold results.
                    if body.is_indirect(at) && !waits.contains(&at) {
                        places
                            .extend(PASSED.iter().filter(|result| !body.uses(Some(at), **result).is_empty()));
                    }
                }
            }
            for place in places {
                open.extend(body.next[at].iter().map(|to| ((*to, place), is_later || waits.contains(&at))));
            }
        }
        is_used
    }
}

/// Whether a call decodes into an object that is older than the loop, and where the newer ones are that it or a store may fill.
fn filled(body: &Body<'_>, call: usize, serving: &BTreeSet<usize>) -> (bool, Vec<(usize, Place)>) {
    let (name, step) = (body.callee(call), &body.steps[call]);
    let decodes = names::scans(name) || name.ends_with("Decoder).Decode") || name.ends_with(".Unmarshal");
    let arguments = match step.pointer {
        _ if body.is_indirect(call) => PASSED.to_vec(),
        Some((base, _)) => vec![base],
        None => step.reads.clone(),
    };
    let is_new = |(made, _): &Origin| made.is_some_and(|at| serving.contains(&at));
    let lent: Vec<_> = arguments.iter().flat_map(|argument| body.lent(call, *argument)).collect();
    let pointers = arguments.iter().chain(&lent).flat_map(|place| body.origins(call, *place));
    let (new, old): (Vec<_>, Vec<_>) =
        pointers.filter(|(made, _)| made.is_some_and(|at| body.allocates(at))).partition(is_new);
    let holders = new.into_iter().flat_map(|object| {
        body.places(object.0, object.1).filter(move |place| body.origins(call, *place) == [object])
    });
    let members = lent.iter().copied().filter(|slot| body.origins(call, *slot).iter().all(is_new));
    let places = holders.chain(members).filter(|place| !body.overwrites(call, *place));
    (
        decodes && !old.is_empty(),
        places.flat_map(|place| body.next[call].iter().map(move |to| (*to, place))).collect(),
    )
}

/// The steps that follow those which a branch controls, each with a place whose value depends on the path.
fn assigned(
    body: &Body<'_>,
    branch: usize,
    steps: &BTreeSet<usize>,
    serving: &BTreeSet<usize>,
) -> Vec<(usize, Place)> {
    let edges = steps.iter().chain([&branch]).flat_map(|from| body.next[*from].iter().map(|to| (*from, *to)));
    let exits: Vec<_> = edges.filter(|(_, to)| !steps.contains(to) && serving.contains(to)).collect();
    let origins_after = |at: usize, place: Place| -> BTreeSet<_> {
        match body.steps[at].action {
            _ if !body.overwrites(at, place) => body.origins(at, place).into_iter().collect(),
            Action::Copy => {
                body.steps[at].sources_of(place).flat_map(|from| body.origins(at, from)).collect()
            }
            _ => [(Some(at), place)].into(),
        }
    };
    let mut found = Vec::new();
    for &place in steps.iter().flat_map(|at| &body.steps[*at].writes).collect::<BTreeSet<_>>() {
        // A register that is merely reloaded after a call has the same origins on each path.
        let all: Vec<_> = exits.iter().map(|(from, to)| (*to, origins_after(*from, place))).collect();
        for (to, origins) in &all {
            if origins.iter().any(|(made, _)| made.is_some_and(|at| steps.contains(&at)))
                || all.iter().any(|other| other.0 == *to && other.1 != *origins)
            {
                found.push((*to, place));
            }
        }
    }
    found
}
