//! A machine that joins under a known name starts afresh, and gets the patch as a late node does.
//!
//! It may be the same machine with a new certificate. Its reports show that, and it then keeps its patch.
//! A machine that brings the patch along under a new name is taken over: by its stage, or by a rollback.

use super::Rollout;
use crate::event::Event;
use crate::generation::Generation;
use crate::input::Refusal;
use crate::node::{Observed, Report};
use crate::state::Member;

impl Rollout {
    pub(super) fn replace_machine(&mut self, node: &str) -> Result<(), Refusal> {
        let member = self.member(node)?;
        let (slot, is_blank) = (member.slot, member.is_blank());
        let is_reverting = member.recalled || member.in_flight && !member.is_ordered_in();
        self.seen.set_report(slot, None, None);
        if !is_blank {
            self.record(Event::Replaced(node.to_owned()));
        }
        // Its processes may have outlived the agent's state. Only an order makes it look for the patch.
        if is_reverting {
            self.recall(node);
        }
        Ok(())
    }

    /// Whether a node that never had an order has the patch, as after it has left the fleet and joined again.
    pub(super) fn brings_patch(&self, member: &Member, report: &Report) -> bool {
        self.state.plan.method.is_live()
            && member.is_planned()
            && member.stage.is_none()
            && member.is_unpatched()
            && report.observed != Observed::Removed
    }

    /// Whether a node follows a standing rule without an order in the log. It may know a lost or expired one.
    pub(super) fn follows_rule(&self, member: &Member, report: &Report) -> bool {
        self.state.is_standing()
            && member.is_planned()
            && member.stage.is_none()
            && member.is_unpatched()
            && matches!(report.observed, Observed::On | Observed::Partial | Observed::Removed)
    }

    /// It knows an order of the last machine, or its processes run what that one was told to run.
    pub(super) fn recognize(&mut self, node: &str, report: &Report) {
        let Some(former) = self.state.members.get(node).and_then(|member| member.former.as_ref()) else {
            return;
        };
        let knows_order = report.generation != Generation::default();
        let has_patch = former.is_ordered_in() && former.order.desired.is_met_by(report.observed);
        if report.generation <= former.order.generation && (knows_order || has_patch) {
            self.record(Event::Recognized(node.to_owned()));
        }
    }
}
