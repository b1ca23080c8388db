//! Raises alarms and takes patches back. No pause, window or limit delays that.

use super::Rollout;
use crate::event::{Alarm, Event};
use crate::node::Desired;
use crate::plan::Action;
use crate::state::{Member, Phase};

impl Rollout {
    pub(super) fn raise(&mut self, alarm: Alarm, action: Action, text: String) {
        let action = match (self.state.phase, self.state.stage) {
            (Phase::Planned | Phase::RolledBack, _) | (Phase::RollingBack, 0) => return,
            // Only a person reopens a security hole after its fix has passed every stage.
            _ if self.state.proven => action.min(Action::Hold),
            _ => action,
        };
        if self.state.alarms.get(&alarm).is_some_and(|(earlier, _)| *earlier >= action) {
            return;
        }
        self.record(Event::Raised(alarm, action, text));
        if action == Action::RollBack {
            self.roll_back(0);
        }
    }

    pub(super) fn roll_back(&mut self, from: usize) {
        self.record(Event::RollbackStarted(from));
        // Retired nodes get the order too, in case they come back.
        self.take_back(|member| member.stage >= Some(from));
        if self.state.orders_may_be_lost {
            let timeline = self.state.generation.term.timeline;
            let may_have_it = |member: &Member| {
                self.state.covers(member)
                    && !member.is_ordered_on()
                    && member.order.generation.term.timeline < timeline
            };
            for node in self.names(may_have_it) {
                self.order(&node, Desired::Off);
            }
        }
    }

    /// Switches the patch off. A node that confirms this is told to remove it.
    pub(super) fn take_back(&mut self, chosen: impl Fn(&Member) -> bool) {
        for node in self.names(|member| member.is_ordered_on() && chosen(member)) {
            self.order(&node, Desired::Off);
        }
    }

    pub(super) fn fail_attempt(&mut self, node: &str, reason: &str) {
        self.record(Event::AttemptFailed(node.to_owned(), reason.to_owned()));
        self.order(node, Desired::Off);
    }

    /// The nodes that have yet to confirm that the patch is gone.
    pub(super) fn reverting(&self) -> impl Iterator<Item = &Member> {
        self.state
            .members
            .values()
            .filter(|member| !member.retired && !member.is_ordered_on() && member.in_flight)
    }
}
