//! Finds values that a serving loop keeps in its own variables, such as the rights of its connection.

use std::collections::BTreeSet;

use iced_x86::Mnemonic;

use super::{Change, Context, Search};
use crate::analysis::body::{Body, Origin};
use crate::analysis::reach;
use crate::arch::{Action, Operation, PASSED, Place};
use crate::names;

/// How many comparisons, sums and logical operations may lie between a number and its variable.
const OPERATIONS_MAX: usize = 3;
const MAKE_TEXTS: [&str; 5] =
    ["strconv.", "internal/strconv.", "strings.", "fmt.Sprint", "runtime.concatstring"];
const FILL_BUFFERS: [&str; 3] = [".Read", ".ReadFull", ".ReadAtLeast"];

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
        if !context.is_plain {
            return is_carried(&(origin, used));
        }
        let serving = analysis.serving(function);
        if !serving.contains(&origin) || derived(body, (origin, used), is_logical).iter().any(is_carried) {
            return true;
        }
        // A total that the loop only adds to is a statistic, and one that a read gets is a position in its buffer.
        let totals = derived(body, (origin, used), |step| is_logical(step) || adds(step));
        let users = || totals.iter().filter(|(from, _)| *from != origin).map(|(_, (at, _))| *at);
        let is_read = |at| {
            let methods = body.is_indirect(at).then(|| analysis.callees((function, at)));
            let names = methods.into_iter().flatten().map(|id| analysis.name(id));
            names.chain([body.callee(at)]).any(|name| FILL_BUFFERS.iter().any(|end| name.ends_with(end)))
        };
        totals.iter().any(is_carried)
            && users().any(|at| serving.contains(&at) && !adds(&body.steps[at]))
            && !users().any(is_read)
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

fn adds(step: &Operation) -> bool {
    matches!(
        step.instruction.mnemonic(),
        Mnemonic::Add
            | Mnemonic::Sub
            | Mnemonic::Lea
            | Mnemonic::Xor
            | Mnemonic::Neg
            | Mnemonic::Imul
            | Mnemonic::Addsd
            | Mnemonic::Subsd
    )
}
