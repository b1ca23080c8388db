//! Finds values that a loop keeps in its own variables, such as the rights of its connection.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use suture_change::paths::reached;

use super::{Change, Context, Keeper, Search};
use crate::{
    Action, Body, Effect, Id, Operator, Origin, PASSED, Phases as _, Place, Program, Shape, Site, Step, Use,
    reach,
};

/// How many comparisons, sums and logical operations may lie between a number and its variable.
const OPERATIONS_MAX: usize = 3;

/// The step that makes a value, and a use of that.
type Flow = (usize, Use);

impl<'d, P: Program<'d>> Search<'_, P> {
    /// Notes the loop that keeps a value for this use.
    pub(super) fn check_loops(&mut self, context: &Context, origin: Option<usize>, used @ (at, _): Use) {
        let (function, set) =
            (context.function, origin.filter(|origin| self.may_be_set(context, *origin, used)));
        let returns_text = || matches!(self.program.signature(self.start, true)[..], [(_, Shape::Text), ..]);
        // A flag is followed only within its loop, so it may outlast the frame.
        let keeper = if set.is_some_and(|origin| {
            (context.is_certain || returns_text()) && self.decides_on_state(context, origin, used)
        }) {
            Some(Keeper::Function(function))
        } else if set.is_some_and(|origin| self.is_set_in_loop(context, origin, used)) {
            Some(Keeper::Loop(function))
        } else {
            self.holding_thread(context, origin, at).map(Keeper::Loop)
        };
        if let Some(keeper) = keeper {
            self.keep_in_loop(context, (origin.unwrap_or(0), at), keeper);
        } else if set.is_none()
            && (context.change == Change::Computed && !context.is_certain
                || context.change == Change::Chosen && context.is_plain)
            && origin.is_some_and(|origin| self.is_carried(function, origin, used))
        {
            self.give_up("a loop may keep", function);
        }
    }

    /// Only a loop that is known to serve is a keeper in each process. That of a decoder leaves the answer to its callers.
    pub(super) fn keep_in_loop(&mut self, context: &Context, (origin, at): (usize, usize), keeper: Keeper) {
        let (program, function) = (self.program, context.function);
        let (serves, mut results) =
            (program.serving(function).contains(&at), program.signature(function, true));
        results.retain(|(_, shape)| serves && *shape != Shape::Status);
        if serves && results.is_empty() {
            self.keep(context, origin, keeper);
        } else if serves || context.change == Change::Computed {
            program.memo().loops.borrow_mut().insert((self.start, keeper.id()));
        }
        for (place, _) in results {
            self.give_up("may outlast a loop", function);
            self.returned(&context.holding(), program.body(function).inside(place));
        }
    }

    /// The first function of a thread that gets the value once, and uses it in a loop.
    fn holding_thread(&self, context: &Context, origin: Option<usize>, at: usize) -> Option<Id> {
        let program = self.program;
        let (outer, call) =
            context.calls.first().map_or((context.function, origin), |(id, at)| (*id, Some(*at)));
        let rounds = || program.rounds((context.function, at));
        let is_held = context.calls.len() <= 1
            && (program.has(outer, Effect::Main) || program.is_thread(outer))
            && call.is_none_or(|call| !program.serving(outer).contains(&call))
            && origin.is_none_or(|origin| !rounds().contains(&origin))
            && rounds().contains(&at);
        is_held.then_some(outer)
    }

    /// Whether the rules for the variables of a loop are for this use of what `origin` makes.
    fn may_be_set(&self, context: &Context, origin: usize, (at, place): Use) -> bool {
        let body = self.program.body(context.function);
        // A total has been judged with the value that went into it.
        let maker = &body.steps[origin];
        let is_total = || {
            maker.reads.len() > 1
                && (adds(maker) || is_logical(maker))
                && self.program.rounds((context.function, at)).contains(&origin)
        };
        // Doubtful values include every register that a call clobbers, so only output parameters and texts count.
        let is_text = || {
            body.does(origin, Effect::MakesText)
                && body.origins(at, place).contains(&(Some(origin), PASSED[0]))
        };
        self.counts_in_loop(context, at)
            && !is_total()
            && (context.is_certain || body.target(origin) == Some(self.start) || is_text())
    }

    /// Whether a step uses the value for a later request than the one for which the function got it.
    fn is_set_in_loop(&self, context: &Context, origin: usize, used: Use) -> bool {
        let function = context.function;
        let (body, rounds) = (&self.program.body(function), self.program.rounds((function, used.0)));
        let is_carried = |&(origin, (at, place)): &Flow| {
            body.steps[at]
                .lent(place)
                .chain([place])
                .any(|place| self.is_carried(function, origin, (at, place)))
        };
        if !context.is_plain {
            return is_carried(&(origin, used));
        }
        if !rounds.contains(&origin) || derived(body, (origin, used), is_logical).iter().any(is_carried) {
            return true;
        }
        // A total that the loop only adds to is a statistic, and one in the address of a buffer is a position.
        let totals = derived(body, (origin, used), |step| is_logical(step) || adds(step));
        let is_use =
            |(from, (at, _)): &Flow| *from != origin && rounds.contains(at) && !adds(&body.steps[*at]);
        let mut sums = totals.iter().flat_map(|total| derived(body, *total, adds));
        totals.iter().any(is_carried)
            && totals.iter().any(is_use)
            && !sums.any(|(_, (at, place))| self.fills_buffer((function, at), place))
    }

    /// Whether a step stores the value in an object that the function has made before its loop.
    pub(super) fn is_stored_in_loop(&self, context: &Context, (at, pointer): Use) -> bool {
        let (function, body) = (context.function, self.program.body(context.function));
        let is_older = |place| {
            body.origins(at, place).iter().all(|(origin, _)| origin.is_some())
                && self.is_carried(function, at, (at, place))
        };
        // A small map lives in the frame, and each use takes its address anew.
        let is_in_frame = |start: u64| {
            let rounds = self.program.rounds((function, at));
            let mut outside = body.steps.iter().enumerate().filter(|(at, _)| !rounds.contains(at));
            outside.any(|(_, step)| step.address == Some(start) || step.writes.contains(&Place::Slot(start)))
        };
        let addresses = body.makers(at, pointer).filter(|made| body.is(*made, Action::FrameAddress));
        context.is_certain
            && context.distance > 0
            && self.counts_in_loop(context, at)
            && (body.steps[at].lent(pointer).chain([pointer]).any(is_older)
                || body.does(at, Effect::Indexes)
                    && addresses.filter_map(|made| body.steps[made].address).any(is_in_frame))
    }

    fn counts_in_loop(&self, context: &Context, at: usize) -> bool {
        context.change == Change::Computed
            && context.calls.is_empty()
            && (context.is_certain || context.distance == 1)
            && !self.program.is_library(context.function)
            && self.program.rounds((context.function, at)).contains(&at)
    }

    /// Whether a loop sets a variable at `origin` that is older than the loop, and a step finds it in a place.
    fn is_carried(&self, function: Id, origin: usize, used @ (at, _): Use) -> bool {
        let (rounds, known) = (self.program.rounds((function, at)), &self.program.memo().carried);
        rounds.contains(&origin)
            && rounds.contains(&at)
            && *known
                .borrow_mut()
                .entry((function, origin, used))
                .or_insert_with(|| self.carries(function, origin, used))
    }

    fn carries(&self, function: Id, origin: usize, used @ (at, place): Use) -> bool {
        let (body, rounds) = (self.program.body(function), self.program.rounds((function, at)));
        let needs = |earlier: usize, later: usize| {
            earlier == 0
                || !reached(&body.next, vec![0], |(from, side)| body.next[from][side] != earlier)[later]
        };
        let firsts = body.origins(at, place);
        // A use that only the origin leads to belongs to the same request, unless the value has gone round the loop.
        let is_earlier =
            LazyCell::new(|| at == origin || firsts.len() > 1 && outlives_next_run(&body, origin, used));
        let is_older = |&(first, _): &Origin| {
            let [after, before] = [&body.next, &body.previous].map(|edges| {
                let next = edges[origin].iter().copied().filter(|to| Some(*to) != first).collect();
                reached(edges, next, |(from, side)| Some(edges[from][side]) != first)
            });
            let is_in_round = |at: &usize| after[*at] && before[*at];
            let serves = || self.program.serves(function, &(0..after.len()).filter(is_in_round).collect());
            // Another branch of the same round doesn't lie on every path to the origin.
            [origin, at].iter().all(is_in_round)
                && first.is_none_or(|first| needs(first, origin))
                && (!self.program.serving(function).contains(&at) || serves())
        };
        (!needs(origin, at) || *is_earlier)
            && firsts.iter().any(is_older)
            && (*is_earlier || !is_renewed(&body, &rounds, origin, at))
    }

    /// Whether a step reads input into the buffer whose address it finds in a place.
    pub(super) fn fills_buffer(&self, site @ (function, at): Site, place: Place) -> bool {
        let (program, body) = (self.program, self.program.body(function));
        let callees =
            if body.is_indirect(at) { program.callees(site) } else { Vec::from_iter(body.target(at)) };
        callees
            .into_iter()
            .any(|id| program.models().argument(Effect::Fills, program.name(id)) == Some(place))
    }
}

/// Whether a use can get a value that `origin` made before it last ran.
fn outlives_next_run(body: &Body<'_>, origin: usize, used: Use) -> bool {
    let is_own = |at, place| body.makers(at, place).any(|own| own == origin);
    let mut sources: BTreeSet<_> = body.all(Action::Copy).flat_map(|at| &body.steps[at].reads).collect();
    sources.retain(|place| body.steps[origin].overwrites(**place));
    let mut copies = sources.into_iter().flat_map(|place| body.places((Some(origin), *place)));
    let is_used = |place| body.possible_uses((Some(origin), place)).contains(&used);
    is_own(used.0, used.1)
        && copies
            .any(|place| !body.steps[origin].overwrites(place) && is_own(origin, place) && is_used(place))
}

/// Whether a loop that has once run `origin` always runs it before a step, because a fixed mode decides that.
fn is_renewed(body: &Body<'_>, rounds: &BTreeSet<usize>, origin: usize, at: usize) -> bool {
    // Neither the frame pointer nor the buffer of a conversion is an object.
    let is_object = |&at: &usize| {
        !body.steps[at].writes.is_empty()
            && !body.users(at).any(|(user, _)| body.does(user, Effect::Converts))
    };
    // The size of an object is unknown, so each slot above its address may be a member.
    let is_lent = |place: Place| {
        let Place::Slot(slot) = place else { return false };
        let is_below = |start: u64| start <= slot && (start < body.frame_size) == (slot < body.frame_size);
        (0..body.steps.len()).any(|at| body.steps[at].address.is_some_and(is_below) && is_object(&at))
    };
    let is_fixed = |test, place| match body.origins(test, place)[..] {
        [value @ (made, Place::Register(_))] => {
            made.is_none_or(|at| !rounds.contains(&at)) && !body.places(value).any(is_lent)
        }
        _ => false,
    };
    let tests_mode = |test: usize| {
        let step = &body.steps[test];
        (step.action, step.pointer, step.symbol) == (Action::Compare, None, None)
            && step.reads.iter().all(|place| is_fixed(test, *place))
    };
    rounds.iter().any(|&branch| {
        let [one, other] = body.next[branch][..] else { return false };
        let decides = |(taken, left)| {
            !body.after(0, |from, to| (from, to) != (branch, taken)).contains(&origin)
                && !body.after(0, |from, to| (from, to) != (branch, left) && to != origin).contains(&at)
        };
        body.origins(branch, Place::Flags).iter().all(|(test, _)| test.is_some_and(tests_mode))
            && [(one, other), (other, one)].into_iter().any(decides)
    })
}

/// A use, and those of the values that some operations make of it.
fn derived(body: &Body<'_>, first: Flow, keeps: fn(&Step<'_>) -> bool) -> BTreeSet<Flow> {
    reach([first], OPERATIONS_MAX, |(_, (at, _)): Flow| {
        let places = body.steps[at].writes.iter().filter(move |_| keeps(&body.steps[at]));
        places.flat_map(move |place| body.possible_uses((Some(at), *place))).map(move |used| (at, used))
    })
}

fn is_logical(step: &Step<'_>) -> bool {
    step.action == Action::Compare
        || step.reads.contains(&Place::Flags)
        || step.operator == Some(Operator::Logic)
}

pub(super) fn adds(step: &Step<'_>) -> bool {
    step.lowers().is_some() || step.operator == Some(Operator::Mix)
}
