//! The trace of a run: a digest of all that happened, and on request the same in words.

use std::time::Duration;

use suture_rollout::{Action, Desired, Event, Progress, Request, Signed};

use crate::scenario::Millis;

/// The most lines of a trace. The first ones are dropped.
const LINES_MAX: usize = 100_000;

/// Something that happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// When, in virtual time.
    pub at: Duration,
    /// What.
    pub text: String,
}

pub(crate) struct Trace {
    pub(crate) digest: u64,
    pub(crate) lines: Option<Vec<Line>>,
}

impl Trace {
    pub(crate) fn new(explains: bool) -> Self {
        Self { digest: 0, lines: explains.then(Vec::new) }
    }

    pub(crate) fn mix(&mut self, value: u64) {
        self.digest = (self.digest.rotate_left(5) ^ value).wrapping_mul(0x517c_c1b7_2722_0a95);
    }

    pub(crate) fn tell(&mut self, now: Millis, text: impl FnOnce() -> Option<String>) {
        if let Some(lines) = &mut self.lines {
            if lines.len() == LINES_MAX {
                lines.drain(..LINES_MAX / 2);
            }
            lines.extend(text().map(|text| Line { at: Duration::from_millis(now), text }));
        }
    }
}

pub(crate) fn request(Signed { by, request, .. }: &Signed) -> String {
    let what = match request {
        Request::Start => "start".to_owned(),
        Request::Pause => "pause".to_owned(),
        Request::Hold => "hold".to_owned(),
        Request::Resume => "resume".to_owned(),
        Request::Abort => "abort".to_owned(),
        Request::Promote(stage) => format!("promote stage {}", stage + 1),
        Request::Waive(gate) => format!("waive gate {gate}"),
        Request::RollBack(stage) => format!("roll back from stage {}", stage + 1),
        Request::RollBackNow => "roll back now".to_owned(),
        Request::Arm(at) => format!("arm for {at}"),
        Request::Activate(at) => format!("activate at {at}"),
        Request::CallOff => "call the activation off".to_owned(),
        Request::Skip(node) => format!("skip {node}"),
        Request::Retry(node) => format!("retry {node}"),
        Request::Rescue(nodes) => format!("rescue {nodes:?}"),
        Request::Replace(plan) => format!("replace the plan, with {} at once", plan.max_unavailable),
    };
    format!("{by} asks to {what}")
}

pub(crate) fn event(event: &Event) -> Option<String> {
    Some(match event {
        Event::Joined(_) | Event::Seated(..) | Event::GatesWaived(_) => return None,
        Event::Soaked(time) if !time.is_zero() => return None,
        Event::Soaked(_) => "the stage has its nodes, and soaks".to_owned(),
        Event::LeaderChanged(term) => format!("a server leads in term {}.{}", term.timeline, term.epoch),
        Event::OrderExpired(node) => format!("{node} needs a new order"),
        Event::Replaced(node) => format!("{node} is a new machine"),
        Event::Recognized(node) => format!("{node} has what the last machine had"),
        Event::Forgotten(node) => format!("{node} is forgotten"),
        Event::Retired(node) => format!("{node} leaves the fleet"),
        Event::Accepted(signed) => request(signed),
        Event::Ordered(node, order) => {
            let desired = match order.desired {
                Desired::On => "on",
                Desired::Dark => "dark",
                Desired::Off => "off",
                Desired::Removed => "removed",
            };
            format!("order for {node}: {desired}")
        }
        Event::Confirmed(node) => format!("{node} confirms"),
        Event::Recalled(node) => format!("{node} is to lose the patch when it is its turn"),
        Event::AttemptFailed(node, why) => format!("{node} didn't get the patch: {why}"),
        Event::StageStarted(stage) => format!("stage {} begins", stage + 1),
        Event::GateFailed(gate, _) => format!("gate {gate} fails"),
        Event::GateRecovered(gate) => format!("gate {gate} passes again"),
        Event::Fixed(node, true) => format!("{node} needs no patch"),
        Event::Fixed(node, false) => format!("{node} needs the patch again"),
        Event::Gone(node, true) => format!("{node} counts as gone"),
        Event::Gone(node, false) => format!("{node} is back"),
        Event::Protected(node) => format!("{node} is protected again"),
        Event::Released(workload) => format!("the hold of {workload} ends"),
        Event::PatchRetired(true) => "the patch retires".to_owned(),
        Event::PatchRetired(false) => "the patch is needed again".to_owned(),
        Event::Raised(_, Action::Tell, text) | Event::Exposed(_, _, text) => format!("warning: {text}"),
        Event::Raised(_, _, text) => format!("alarm: {text}"),
        Event::RollbackStarted(stage) => format!("the rollback from stage {} begins", stage + 1),
        Event::Acknowledged(_, text) => format!("acknowledged: {text}"),
        Event::RollbackFinished => "the rollback finishes".to_owned(),
        Event::Completed => "the rollout completes".to_owned(),
        Event::Activation(point) => {
            let progress = match point.progress {
                Progress::Arming => "being armed",
                Progress::Committed => "approved",
                Progress::Decided => "decided",
                Progress::CallingOff => "being called off",
                Progress::CalledOff => "called off",
                Progress::Active => "active",
            };
            format!("the point {} is {progress}", point.at)
        }
    })
}
