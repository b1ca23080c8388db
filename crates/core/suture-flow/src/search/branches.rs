//! Finds the flags and counters that a loop sets after it has tested a value.

use std::collections::BTreeSet;

use rustc_hash::FxHashSet;
use suture_change::control::Iteration;

use super::rounds::adds;
use super::{Context, Search};
use crate::{Action, Body, Effect, Id, Origin, PASSED, Phases as _, Place, Program, Shape, Use};

impl<'d, P: Program<'d>> Search<'_, P> {
    /// Whether a later request can tell which way the branches have gone that depend on a use of `origin`.
    pub(super) fn decides_on_state(&self, context: &Context, origin: usize, used: Use) -> bool {
        let (program, function) = (self.program, context.function);
        let (body, rounds) = (program.body(function), program.rounds((function, used.0)));
        if !context.is_plain && self.is_position(&body, origin, used.0) {
            return false;
        }
        let iteration = Iteration::new(&body.next, 0, origin);
        // Other waits belong to the same request, unless the loop reads the next one at its end.
        let mut waits: Vec<_> = body
            .all(Action::Call)
            .filter(|at| rounds.contains(at) && program.waits(function, &[*at]))
            .collect();
        if waits.iter().any(|at| iteration.starts.contains(at)) {
            waits.retain(|at| iteration.starts.contains(at));
        }
        waits.extend(waits.is_empty().then_some(origin));
        let is_stored = |&at: &usize| {
            let object =
                body.steps[at].base().filter(|_| body.is(at, Action::Store) || body.is(at, Action::Update));
            object.or(body.argument(at, Effect::Assigns)).is_some_and(|place| {
                self.is_stored_in_loop(context, (at, place))
                    || context.is_plain && body.is_parameter(at, place)
            })
        };
        let (mut users, mut tested, mut seen) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        self.is_used_later(function, used, &waits, &mut users);
        while let Some(user) = users.pop() {
            let (is_kept, starts) = match body.steps[user].action {
                _ if !tested.insert(user) => continue,
                Action::Call | Action::Store => filled(&body, user, &rounds),
                _ => {
                    let steps = iteration.controlled_by(user);
                    (steps.iter().any(is_stored), assigned(&body, user, &steps, &rounds))
                }
            };
            let is_used =
                |start| seen.insert(start) && self.is_used_later(function, start, &waits, &mut users);
            if is_kept || starts.into_iter().any(is_used) {
                return true;
            }
        }
        false
    }

    /// Whether a step only goes through the slice that a call has returned. How many pieces a parser has found is its position.
    fn is_position(&self, body: &Body<'_>, origin: usize, at: usize) -> bool {
        let step = &body.steps[at];
        let tests_content = step.action == Action::Compare && (step.number != 0 || step.pointer.is_some());
        let maker = body.target(origin).filter(|id| self.program.is_function(*id)).unwrap_or(self.start);
        !tests_content
            && !body.does(at, Effect::Compares)
            && self.program.signature(maker, true).iter().any(|(_, shape)| *shape == Shape::Slice)
    }

    /// Whether the value that a step finds in a place is more than a statistic or a position after the next wait.
    /// Adds the branches that test it before then, and the calls and stores that get it.
    fn is_used_later(&self, function: Id, start: Use, waits: &[usize], users: &mut Vec<usize>) -> bool {
        let (body, rounds) = (self.program.body(function), self.program.rounds((function, start.0)));
        let (mut open, mut seen, mut is_used) = (vec![(start, false)], FxHashSet::default(), false);
        while let Some(state @ ((at, place), is_later)) = open.pop() {
            if !rounds.contains(&at) || !seen.insert(state) {
                continue;
            }
            let step = &body.steps[at];
            let is_read = step.reads.contains(&place)
                || step.base() == Some(place)
                || body.is_indirect(at) && PASSED.contains(&place)
                || step.loans.iter().any(|(_, slot)| *slot == place);
            let mut places = Vec::from_iter((!step.overwrites(place)).then_some(place));
            match step.action {
                _ if !is_read => {}
                Action::Copy => places.extend(step.copies_of(place)),
                Action::Call if self.fills_buffer((function, at), place) => return false,
                action => {
                    // A conditional move only passes its operands on.
                    let passes = adds(step) || place != Place::Flags && step.reads.contains(&Place::Flags);
                    let has_effect =
                        body.next[at].len() > 1 || matches!(action, Action::Call | Action::Store);
                    is_used |= is_later && !passes;
                    users.extend((!is_later && has_effect).then_some(at));
                    places.extend(&step.writes);
                    // Without a signature, the uses show which registers hold results.
                    if body.is_indirect(at) && !waits.contains(&at) {
                        places.extend(
                            PASSED.iter().filter(|result| !body.uses((Some(at), **result)).is_empty()),
                        );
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
fn filled(body: &Body<'_>, call: usize, rounds: &BTreeSet<usize>) -> (bool, Vec<Use>) {
    let step = &body.steps[call];
    let arguments = match step.pointer {
        _ if body.is_indirect(call) => PASSED.to_vec(),
        Some((base, _)) => vec![base],
        None => step.reads.clone(),
    };
    let is_new = |(made, _): &Origin| made.is_some_and(|at| rounds.contains(&at));
    let lent = step.loans.iter().map(|(_, slot)| *slot);
    let pointers = arguments.into_iter().chain(lent.clone()).flat_map(|place| body.origins(call, place));
    let (new, old): (Vec<_>, Vec<_>) = pointers
        .filter(|(made, _)| made.is_some_and(|at| body.does(at, Effect::Allocates)))
        .partition(is_new);
    let holders = new
        .into_iter()
        .flat_map(|object| body.places(object).filter(move |place| body.origins(call, *place) == [object]));
    let members = lent.filter(|slot| body.origins(call, *slot).iter().all(is_new));
    let places = holders.chain(members).filter(|place| !step.overwrites(*place));
    let starts = places.flat_map(|place| body.next[call].iter().map(move |to| (*to, place)));
    (body.does(call, Effect::Decodes) && !old.is_empty(), starts.collect())
}

/// The steps that follow those which a branch controls, each with a place whose value depends on the path.
fn assigned(body: &Body<'_>, branch: usize, steps: &BTreeSet<usize>, rounds: &BTreeSet<usize>) -> Vec<Use> {
    let edges = steps.iter().chain([&branch]).flat_map(|from| body.next[*from].iter().map(|to| (*from, *to)));
    let exits: Vec<_> = edges.filter(|(_, to)| !steps.contains(to) && rounds.contains(to)).collect();
    let origins_after = |at: usize, place: Place| -> BTreeSet<_> {
        match &body.steps[at] {
            step if !step.overwrites(place) => body.origins(at, place).into_iter().collect(),
            step if step.action == Action::Copy => {
                step.sources_of(place).flat_map(|from| body.origins(at, from)).collect()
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
