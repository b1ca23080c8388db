//! The activation of a replicated patch: its point, the approval, the outcome, and the end of the way back.

use suture_rollout::{Desired, Order, Point, Progress, Request, Signed};

use super::Invariants;
use crate::truth::Truth;
use crate::violation::{Checked, Invariant};

impl Invariants {
    /// Whether an approved point is active, or may still become so.
    pub(crate) fn may_activate(&self, truth: &Truth<'_>) -> bool {
        self.approved.iter().any(|at| !truth.is_called_off(*at))
    }

    pub(super) fn check_switch_on(&self, truth: &Truth<'_>, node: usize, order: Order) -> Checked {
        let name = || truth.scenario.name(node);
        match order.desired {
            Desired::On if self.book.plan.activation.is_some() => {
                let has_point = matches!(
                    self.book.progress(),
                    Some(Progress::Arming | Progress::Committed | Progress::Active)
                );
                Invariant::Point.require(has_point, || format!("{} is switched on without a point", name()))
            }
            // The override doesn't wait for a call-off. It ends when the server knows that the rule is active.
            Desired::Off if self.book.is_active() || !self.book.is_hurried => Invariant::ActiveRule
                .require(!self.may_activate(truth), || {
                    format!("{} is switched off, and the approved point isn't called off", name())
                }),
            _ => Ok(()),
        }
    }

    pub(super) fn check_request(&mut self, truth: &Truth<'_>, signed: &Signed) -> Checked {
        let Some(activation) = &self.book.plan.activation else { return Ok(()) };
        let standing = |node: usize| self.known.perhaps_fresh(node, truth.now)?.standing;
        let check_lead = |at: u64| {
            let targets = (0..truth.hosts.len()).filter(|node| self.book.nodes[*node].is_target());
            let known = targets.filter_map(|node| self.known.surely_fresh(node, truth.now)?.standing);
            let position = known.map(|(position, _)| position).max().unwrap_or_default();
            Invariant::Threshold.require(at > position + activation.wait, || {
                format!("the point {at} is accepted at {position}, within its waiting period")
            })
        };
        match signed.request {
            Request::Arm(at) => {
                let is_live = !self.book.plan.stages[self.book.stage].is_dark;
                Invariant::Point
                    .require(is_live, || "the group is armed before the dark stages are over".to_owned())?;
                Invariant::Point.require(!self.may_activate(truth), || {
                    "a new point replaces an approved one".to_owned()
                })?;
                check_lead(at)
            }
            Request::Activate(at) => {
                check_lead(at)?;
                let is_other = signed.by != self.book.armed_by;
                Invariant::Threshold
                    .require(is_other, || format!("{} approves their own point", signed.by))?;
                let group = &truth.scenario.groups[0];
                let armed = group.power(|node| standing(node).is_some_and(|(_, armed)| armed == Some(at)));
                let total = group.power(|_| true);
                Invariant::Threshold
                    .require(100 * armed >= u64::from(activation.threshold) * total, || {
                        format!("the point is approved while {armed} of the power of {total} is armed")
                    })?;
                let is_free = !self.book.is_stopped && !self.book.is_held;
                Invariant::Stops.require(is_free, || "the point is approved during a stop".to_owned())?;
                self.approved.insert(at);
                Ok(())
            }
            Request::RollBack(_) | Request::RollBackNow | Request::CallOff => Invariant::ActiveRule
                .require(!self.book.is_active(), || "a rollback is accepted after the activation".to_owned()),
            _ => Ok(()),
        }
    }

    pub(super) fn check_outcome(&self, truth: &Truth<'_>, point: Point) -> Checked {
        let is_true = match point.progress {
            Progress::Active => truth.active_since() == Some(point.at),
            Progress::CalledOff => !self.approved.contains(&point.at) || truth.is_called_off(point.at),
            Progress::Arming | Progress::Committed | Progress::CallingOff => true,
            // The simulated group decides.
            Progress::Decided => false,
        };
        Invariant::Outcome.require(is_true, || {
            format!(
                "the server records {:?} for {}, and the chain has not decided so",
                point.progress, point.at
            )
        })
    }

    /// Checks a rule that has just become active.
    pub(crate) fn check_activation(&self, truth: &Truth<'_>, at: u64) -> Checked {
        Invariant::Point.require(self.approved.contains(&at) && truth.position() >= at, || {
            format!(
                "the rule begins at {}, for the point {at} that isn't approved or reached",
                truth.position()
            )
        })
    }
}
