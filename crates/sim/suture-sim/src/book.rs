//! The simulator's own reading of the stored events. It shares no code with the rollout's state.

use suture_rollout::{Action, Alarm, Desired, Event, Order, Plan, Point, Progress, Request, Signed};

use crate::scenario::{Millis, Role, Scenario, number};

#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct Entry {
    pub(crate) order: Order,
    pub(crate) is_unconfirmed: bool,
    pub(crate) is_recalled: bool,
    pub(crate) is_skipped: bool,
    pub(crate) is_in_fleet: bool,
    pub(crate) is_planned: bool,
    pub(crate) has_failed: bool,
    /// Whether an alarm has told of harm on it since it was last ordered to have the patch.
    pub(crate) has_alarmed: bool,
    /// Whether such an alarm still waits for an operator.
    pub(crate) has_open_alarm: bool,
    pub(crate) is_fixed: bool,
    pub(crate) is_gone: bool,
    /// Whether an alarm says that it lacks its protection.
    pub(crate) is_exposed: bool,
    /// The groups in which the log has its seat.
    pub(crate) seats: Vec<String>,
}

impl Entry {
    pub(crate) fn is_target(&self) -> bool {
        self.is_planned && self.is_in_fleet && !self.is_skipped && !self.is_fixed && !self.is_gone
    }

    pub(crate) fn is_untouched(&self) -> bool {
        self.order.desired == Desired::Removed && !self.is_unconfirmed && !self.is_recalled
    }
}

#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct Book {
    pub(crate) plan: Plan,
    pub(crate) nodes: Vec<Entry>,
    pub(crate) stage: usize,
    pub(crate) stage_began: Millis,
    /// From the start to an abort or a rollback, and again after a rollback of some stages.
    pub(crate) is_going: bool,
    pub(crate) is_completed: bool,
    /// Whether it has completed, and no stage has ordered a node since.
    pub(crate) is_proven: bool,
    pub(crate) is_taken_back: bool,
    pub(crate) is_stopped: bool,
    pub(crate) is_held: bool,
    pub(crate) is_hurried: bool,
    pub(crate) is_promoted: bool,
    pub(crate) has_failed_gate: bool,
    pub(crate) is_waived: bool,
    pub(crate) point: Option<Point>,
    pub(crate) armed_by: String,
}

impl Book {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let entry = |role: &Role| Entry { is_planned: *role == Role::Target, ..Entry::default() };
        Self {
            plan: scenario.plan.clone(),
            nodes: scenario.roles.iter().map(entry).collect(),
            stage: 0,
            stage_began: 0,
            is_going: false,
            is_completed: false,
            is_proven: false,
            is_taken_back: false,
            is_stopped: false,
            is_held: false,
            is_hurried: false,
            is_promoted: false,
            has_failed_gate: false,
            is_waived: false,
            point: None,
            armed_by: String::new(),
        }
    }

    pub(crate) fn progress(&self) -> Option<Progress> {
        self.point.map(|point| point.progress)
    }

    pub(crate) fn is_active(&self) -> bool {
        self.progress() == Some(Progress::Active)
    }

    /// Whether a node has an order for what the current stage wants, or for more.
    pub(crate) fn has_order(&self, entry: &Entry) -> bool {
        let is_dark = self.plan.stages[self.stage].is_dark;
        !entry.is_recalled
            && (entry.order.desired == Desired::On || is_dark && entry.order.desired == Desired::Dark)
    }

    /// 0 for a node of the canary, and 1 for one of the control.
    pub(crate) fn side(&self, entry: &Entry) -> Option<usize> {
        let is_at_rest = entry.is_target() && !entry.is_unconfirmed && !entry.is_recalled;
        (is_at_rest && entry.order.desired != Desired::Off).then(|| usize::from(!self.has_order(entry)))
    }

    fn entry(&mut self, name: &str) -> &mut Entry {
        &mut self.nodes[number(name)]
    }

    fn enter(&mut self, stage: usize, now: Millis) {
        self.is_waived &= stage == self.stage;
        (self.stage, self.stage_began, self.is_promoted, self.is_completed) = (stage, now, false, false);
    }

    pub(crate) fn note(&mut self, event: &Event, now: Millis) {
        match event {
            Event::Joined(node) => self.entry(&node.name).is_in_fleet = true,
            Event::Retired(node) => {
                let entry = self.entry(node);
                (entry.is_in_fleet, entry.is_fixed, entry.is_gone, entry.is_exposed) = Default::default();
            }
            Event::Forgotten(node) => {
                let entry = self.entry(node);
                *entry = Entry { is_planned: entry.is_planned, ..Entry::default() };
            }
            Event::Fixed(node, is_fixed) => self.entry(node).is_fixed = *is_fixed,
            Event::Gone(node, is_gone) => self.entry(node).is_gone = *is_gone,
            Event::Exposed(node, ..) => self.entry(node).is_exposed = true,
            Event::Protected(node) => self.entry(node).is_exposed = false,
            Event::Seated(node, seats) => {
                let named = seats.iter().filter(|seat| !seat.member.is_empty());
                self.entry(node).seats = named.map(|seat| seat.group.clone()).collect();
            }
            Event::Ordered(node, order) => {
                let entry = self.entry(node);
                (entry.order, entry.is_unconfirmed, entry.is_recalled) = (*order, true, false);
                entry.has_alarmed &= matches!(order.desired, Desired::Off | Desired::Removed);
                self.is_proven &=
                    self.is_completed || matches!(order.desired, Desired::Off | Desired::Removed);
            }
            Event::Confirmed(node) => self.entry(node).is_unconfirmed = false,
            Event::OrderExpired(node) => {
                let entry = self.entry(node);
                (entry.order, entry.is_unconfirmed) = Default::default();
            }
            Event::Recalled(node) => self.entry(node).is_recalled = true,
            Event::AttemptFailed(node, _) => self.entry(node).has_failed = true,
            Event::Accepted(signed) => self.accept(signed),
            Event::StageStarted(stage) => self.enter(*stage, now),
            Event::RollbackStarted(stage) => {
                self.enter(*stage, now);
                (self.is_going, self.is_taken_back) = (false, *stage == 0);
            }
            Event::RollbackFinished => self.is_going = self.stage > 0,
            Event::Completed => {
                (self.is_going, self.is_completed, self.is_proven, self.is_taken_back) =
                    (true, true, true, false);
            }
            Event::GatesWaived(_) => self.is_waived = true,
            Event::GateFailed(..) => self.has_failed_gate = true,
            Event::GateRecovered(_) => self.has_failed_gate = false,
            Event::Raised(alarm, action, _) => {
                self.is_stopped |= *action != Action::Tell;
                if let Alarm::Harm(node) = alarm {
                    let entry = self.entry(node);
                    (entry.has_alarmed, entry.has_open_alarm) = (true, true);
                }
            }
            Event::Activation(point) => {
                self.point = Some(*point);
                if self.is_active() {
                    self.stage = self.plan.stages.len() - 1;
                    self.nodes.iter_mut().for_each(|entry| entry.is_recalled = false);
                }
            }
            Event::LeaderChanged(_)
            | Event::Soaked(_)
            | Event::Replaced(_)
            | Event::Recognized(_)
            | Event::Acknowledged(..)
            | Event::Released(_)
            | Event::PatchRetired(_) => {}
        }
    }

    fn accept(&mut self, signed: &Signed) {
        match &signed.request {
            Request::Start => self.is_going = true,
            Request::Abort => self.is_going = false,
            Request::Pause | Request::RollBack(1..) => self.is_stopped = true,
            Request::Hold => self.is_held = true,
            Request::Resume => {
                (self.is_stopped, self.is_held) = (false, false);
                self.nodes.iter_mut().for_each(|entry| entry.has_open_alarm = false);
            }
            Request::Promote(_) => self.is_promoted = true,
            Request::Waive(_) => self.is_waived = true,
            Request::RollBackNow => self.is_hurried = true,
            Request::Arm(_) => self.armed_by.clone_from(&signed.by),
            Request::Skip(node) => self.entry(node).is_skipped = true,
            Request::Retry(node) => {
                let entry = self.entry(node);
                (entry.is_skipped, entry.has_failed) = (false, false);
            }
            Request::Rescue(nodes) => {
                for node in nodes {
                    let entry = self.entry(node);
                    (entry.is_skipped, entry.has_failed) = (false, false);
                }
            }
            Request::Replace(plan) => (self.plan, self.has_failed_gate) = (Plan::clone(plan), false),
            Request::RollBack(0) | Request::Activate(_) | Request::CallOff => {}
        }
    }
}
