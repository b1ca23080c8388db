//! Finds values that a serving loop keeps in its own variables, such as the rights of its connection.

use std::collections::BTreeSet;

use iced_x86::Mnemonic;
use suture_diff::formulas::has_implicit_operands;

use super::{Change, Context, Search};
use crate::analysis::body::{Body, Origin};
use crate::analysis::{Analysis, passing, reach};
use crate::arch::{Action, Operation, PASSED, Place};
use crate::link_map::Id;
use crate::names;

/// How many comparisons, sums and logical operations may lie between a number and its variable.
const OPERATIONS_MAX: usize = 3;
const MAKE_TEXTS: [&str; 5] =
    ["strconv.", "internal/strconv.", "strings.", "fmt.Sprint", "runtime.concatstring"];
const FILL_BUFFERS: [(&str, Place); 3] =
    [(".Read", PASSED[1]), (".ReadFull", PASSED[2]), (".ReadAtLeast", PASSED[2])];

/// The step that makes a value, and one that finds it in a place.
type Use = (usize, (usize, Place));

impl Search<'_, '_> {
    /// Whether a goroutine gets the value once, and uses it in its serving loop.
    pub(super) fn is_held_in_loop(&self, context: &Context, origin: Option<usize>, at: usize) -> bool {
        let analysis = self.analysis;
        let (outer, call) =
            context.calls.first().map_or((context.function, origin), |(id, at)| (*id, Some(*at)));
        let is_outside = |id, at: Option<usize>| at.is_none_or(|at| !analysis.serving(id).contains(&at));
        context.calls.len() <= 1
            && (analysis.name(outer) == "main.main" || analysis.is_goroutine(outer))
            && is_outside(outer, call)
            && is_outside(context.function, origin)
            && !is_outside(context.function, Some(at))
    }

    /// Whether a step uses the value for a later request than the one for which the function got it.
    pub(super) fn is_set_in_loop(
        &self,
        context: &Context,
        origin: Option<usize>,
        used: (usize, Place),
    ) -> bool {
        let Some(origin) = origin.filter(|_| self.counts_in_loop(context, used.0)) else { return false };
        let (analysis, function) = (self.analysis, context.function);
        let body = &analysis.body(function);
        // A total has been judged with the value that went into it.
        let maker = &body.steps[origin];
        if maker.reads.len() > 1
            && (adds(maker) || is_logical(maker))
            && !has_implicit_operands(&maker.instruction)
            && analysis.serving(function).contains(&origin)
        {
            return false;
        }
        // Doubtful values include every register that a call clobbers, so only output parameters and texts count.
        let is_text = || {
            MAKE_TEXTS.iter().any(|start| body.callee(origin).starts_with(start))
                && body.origins(used.0, used.1).contains(&(Some(origin), PASSED[0]))
        };
        if !context.is_certain && body.target(origin) != Some(self.start) && !is_text() {
            return false;
        }
        let is_carried = |&(origin, (at, place)): &Use| {
            body.lent(at, place)
                .chain([place])
                .any(|place| analysis.is_carried(function, origin, (at, place)))
        };
        let returns_text =
            || matches!(passing::typed(analysis.program, self.start, true)[..], [(_, "string"), ..]);
        if (context.is_certain || returns_text()) && self.decides_on_state(context, origin, used) {
            return true;
        }
        if !context.is_plain {
            return is_carried(&(origin, used));
        }
        let serving = analysis.serving(function);
        if !serving.contains(&origin) || derived(body, (origin, used), is_logical).iter().any(is_carried) {
            return true;
        }
        // A total that the loop only adds to is a statistic, and one in the address of a buffer is a position.
        let totals = derived(body, (origin, used), |step| is_logical(step) || adds(step));
        let users = || totals.iter().filter(|(from, _)| *from != origin).map(|(_, (at, _))| *at);
        let is_position = || {
            totals
                .iter()
                .flat_map(|total| derived(body, *total, adds))
                .any(|(_, used)| analysis.fills_buffer(function, used))
        };
        totals.iter().any(is_carried)
            && users().any(|at| serving.contains(&at) && !adds(&body.steps[at]))
            && !is_position()
    }

    /// Whether a step stores the value in an object that the function has made before its loop.
    pub(super) fn is_stored_in_loop(&self, context: &Context, at: usize, pointer: Place) -> bool {
        let (analysis, function) = (self.analysis, context.function);
        let body = analysis.body(function);
        let is_older = |place| {
            body.origins(at, place).iter().all(|(origin, _)| origin.is_some())
                && analysis.is_carried(function, at, (at, place))
        };
        // A small map lives in the frame, and each use takes its address anew.
        let is_in_frame = |(origin, _): Origin| {
            let Some(start) = origin
                .map(|at| &body.steps[at])
                .filter(|step| step.action == Action::FrameAddress)
                .and_then(|step| step.address)
            else {
                return false;
            };
            let mut outside =
                body.steps.iter().enumerate().filter(|(at, _)| !analysis.serving(function).contains(at));
            outside.any(|(_, step)| step.address == Some(start) || step.writes.contains(&Place::Slot(start)))
        };
        context.is_certain
            && context.distance > 0
            && self.counts_in_loop(context, at)
            && (body.lent(at, pointer).chain([pointer]).any(is_older)
                || body.callee(at).starts_with("runtime.mapa")
                    && body.origins(at, pointer).into_iter().any(is_in_frame))
    }

    fn counts_in_loop(&self, context: &Context, at: usize) -> bool {
        context.change == Change::Computed
            && context.calls.is_empty()
            && (context.is_certain || context.distance == 1)
            && !names::is_standard(self.analysis.name(context.function))
            && self.analysis.serving(context.function).contains(&at)
    }
}

impl Analysis<'_, '_> {
    /// Whether a serving loop sets a variable at `origin` that is older than the loop, and a step finds it in a place.
    fn is_carried(&self, function: Id, origin: usize, (at, place): (usize, Place)) -> bool {
        let (body, serving) = (self.body(function), self.serving(function));
        let needs = |earlier: usize, later: usize| {
            !reach([0], usize::MAX, |step| body.next[step].iter().copied().filter(|to| *to != earlier))
                .contains(&later)
        };
        if !serving.contains(&origin) || !serving.contains(&at) {
            return false;
        }

        let firsts = body.origins(at, place);
        // A use that only the origin leads to belongs to the same request, unless the value has gone round the loop.
        let is_earlier = || at == origin || firsts.len() > 1 && body.outlives_next_run(origin, (at, place));
        if needs(origin, at) && !is_earlier() {
            return false;
        }
        firsts.iter().any(|&(first, _)| {
            let [after, before]: [BTreeSet<_>; 2] = [&body.next, &body.previous].map(|edges| {
                let next = |step: usize| edges[step].iter().copied().filter(|to| Some(*to) != first);
                reach(next(origin), usize::MAX, next).into_iter().collect()
            });
            // Another branch of the same round doesn't lie on every path to the origin.
            let is_older = || first.is_none_or(|first| needs(first, origin));
            let round = &after & &before;
            round.contains(&origin)
                && round.contains(&at)
                && is_older()
                && !self.find_serving(function, vec![round]).is_empty()
        }) && (is_earlier() || !self.is_renewed(function, origin, at))
    }

    /// Whether a loop that has once run `origin` always runs it before a step, because a fixed mode decides that.
    fn is_renewed(&self, function: Id, origin: usize, at: usize) -> bool {
        let (body, serving) = (self.body(function), self.serving(function));
        let reached = |is_open: &dyn Fn(usize, usize) -> bool| {
            reach([0], usize::MAX, |step| {
                body.next[step].iter().copied().filter(move |to| is_open(step, *to))
            })
        };
        // Neither the frame pointer nor the buffer of a conversion is an object.
        let is_object = |&(at, step): &(usize, &Operation)| {
            let converts = |(user, _)| {
                body.callee(user).strip_prefix("runtime.").is_some_and(|name| name.contains("string"))
            };
            step.address.is_some()
                && step.writes.iter().any(|place| !body.uses(Some(at), *place).into_iter().any(converts))
        };
        // The size of an object is unknown, so each slot above its address may be a member.
        let is_lent = |(made, place): Origin| {
            body.places(made, place).any(|place| {
                let Place::Slot(slot) = place else { return false };
                let mut starts =
                    body.steps.iter().enumerate().filter(is_object).filter_map(|(_, step)| step.address);
                starts.any(|start| start <= slot && body.is_argument(start) == body.is_argument(slot))
            })
        };
        let is_fixed = |test, place| match body.origins(test, place)[..] {
            [value @ (made, Place::Register(_))] => {
                made.is_none_or(|at| !serving.contains(&at)) && !is_lent(value)
            }
            _ => false,
        };
        let tests_mode = |test: usize| {
            let step = &body.steps[test];
            step.action == Action::Compare
                && step.pointer.is_none()
                && body.target(test).is_none()
                && step.reads.iter().all(|place| is_fixed(test, *place))
        };
        serving.iter().any(|&branch| {
            let [one, other] = body.next[branch][..] else { return false };
            let decides = |(taken, left)| {
                !reached(&|from, to| (from, to) != (branch, taken)).contains(&origin)
                    && !reached(&|from, to| (from, to) != (branch, left) && to != origin).contains(&at)
            };
            body.origins(branch, Place::Flags).iter().all(|(test, _)| test.is_some_and(tests_mode))
                && [(one, other), (other, one)].into_iter().any(decides)
        })
    }

    /// Whether a step reads input into the buffer whose address it finds in a place.
    pub(super) fn fills_buffer(&self, function: Id, (at, place): (usize, Place)) -> bool {
        let body = self.body(function);
        let methods = body.is_indirect(at).then(|| self.callees((function, at)));
        methods
            .into_iter()
            .flatten()
            .map(|id| self.name(id))
            .chain([body.callee(at)])
            .any(|name| FILL_BUFFERS.iter().any(|(end, buffer)| place == *buffer && name.ends_with(end)))
    }
}

/// A use, and those of the values that some operations make of it.
fn derived(body: &Body<'_>, first: Use, keeps: fn(&Operation) -> bool) -> BTreeSet<Use> {
    reach([first], OPERATIONS_MAX, |(_, (at, _)): Use| {
        let places = body.steps[at].writes.iter().filter(move |_| keeps(&body.steps[at]));
        places.flat_map(move |place| body.possible_uses(Some(at), *place)).map(move |used| (at, used))
    })
}

fn is_logical(step: &Operation) -> bool {
    step.action == Action::Compare
        || step.reads.contains(&Place::Flags)
        || matches!(step.instruction.mnemonic(), Mnemonic::And | Mnemonic::Or)
}

pub(super) fn adds(step: &Operation) -> bool {
    matches!(
        step.instruction.mnemonic(),
        Mnemonic::Add
            | Mnemonic::Sub
            | Mnemonic::Lea
            | Mnemonic::Xor
            | Mnemonic::Neg
            | Mnemonic::Inc
            | Mnemonic::Dec
            | Mnemonic::Imul
            | Mnemonic::Addsd
            | Mnemonic::Subsd
    )
}
