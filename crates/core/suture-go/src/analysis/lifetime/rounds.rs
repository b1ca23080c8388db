//! Finds values that a serving loop keeps in its own variables, such as the rights of its connection.

use iced_x86::Mnemonic;

use super::{Change, Context, Search};
use crate::analysis::body::Origin;
use crate::analysis::reach;
use crate::arch::{Action, PASSED, Place};
use crate::names;

/// How many comparisons and logical operations may lie between a number and its variable.
const OPERATIONS_MAX: usize = 3;
const MAKE_TEXTS: [&str; 5] =
    ["strconv.", "internal/strconv.", "strings.", "fmt.Sprint", "runtime.concatstring"];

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
        // Doubtful values include every register that a call clobbers, so only output parameters and texts count.
        let is_text = || {
            MAKE_TEXTS.iter().any(|start| body.callee(origin).starts_with(start))
                && body.origins(used.0, used.1).contains(&(Some(origin), PASSED[0]))
        };
        if !context.is_certain && body.target(origin) != Some(self.start) && !is_text() {
            return false;
        }
        let derived = |(_, (at, _)): (usize, (usize, Place))| {
            let step = &body.steps[at];
            let is_logical = step.action == Action::Compare
                || step.reads.contains(&Place::Flags)
                || matches!(step.instruction.mnemonic(), Mnemonic::And | Mnemonic::Or);
            let places = step.writes.iter().filter(move |_| is_logical && context.is_plain);
            places.flat_map(move |place| body.possible_uses(Some(at), *place)).map(move |used| (at, used))
        };
        context.is_plain && !analysis.serving(function).contains(&origin)
            || reach([(origin, used)], OPERATIONS_MAX, derived).into_iter().any(|(origin, (at, place))| {
                body.lent(at, place)
                    .chain([place])
                    .any(|place| analysis.is_carried(function, origin, (at, place)))
            })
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
