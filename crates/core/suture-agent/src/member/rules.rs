//! Makes an assignment of a standing rule when a process of its build starts, and drops it with the rule.

use suture_fleet_api::node::Assignment;
use suture_rollout::Desired;

use super::Member;
use super::assignment::Phase;
use super::view::View;
use crate::machine::Agent;

impl View<'_> {
    /// Whether only processes lack the patch that are starting under a standing rule.
    pub(super) fn is_starting(self) -> bool {
        let mut unprotected = self.unprotected().peekable();
        unprotected.peek().is_some()
            && unprotected.all(|(bundle, known)| self.agent.may_start_with(bundle, known))
    }

    /// Why a process doesn't get the patch of a standing rule.
    pub(super) fn hold(self) -> Option<String> {
        let is_held = self.unprotected().any(|(bundle, known)| self.agent.is_held_for(&bundle.digest, known));
        is_held.then(|| {
            "the rollout is held for its workload, which has failed repeatedly with the patch".to_owned()
        })
    }

    /// Whether a process could have the patch, but is past the start at which the rule would have given it.
    pub(super) fn awaits_order(self) -> bool {
        self.assigned.is_by_rule
            && self.unprotected().any(|(bundle, known)| {
                !self.agent.may_start_with(bundle, known) && !self.agent.is_left_out(&bundle.digest, known)
            })
    }

    /// An order was the node's turn in its groups when it was given. It must not reach a process much later.
    fn has_outlived_order(self) -> bool {
        let digest = &self.assigned.files.bundle;
        !self.assigned.is_by_rule
            && self.assigned.is_ordered_on()
            && self.assigned.is_finished()
            && self.agent.rules.of(digest).is_some()
            && self.unprotected().any(|(_, known)| self.agent.is_left_out(digest, known))
    }

    fn has_outlived_rule(self) -> bool {
        self.assigned.is_by_rule
            && self.assigned.is_ordered_on()
            && self.agent.rules.of(&self.assigned.files.bundle).is_none()
            && self.member.has_surveyed
            && self.is_quiet()
            && !self.is_applied()
    }
}

impl Member {
    pub(super) fn follow_rules(&mut self, agent: &mut Agent) {
        let mut has_adopted = false;
        for (rule, bundle) in agent.rules.known() {
            if !agent.processes.values().any(|known| agent.may_start_with(bundle, known)) {
                continue;
            }
            let assignment = Assignment {
                rollout: rule.rollout.clone(),
                bundle: rule.bundle.clone(),
                statements: rule.statements.clone(),
                ..Assignment::default()
            };
            let assigned = self.assignments.for_rule(&assignment);
            if let Some(assigned) = assigned.filter(|assigned| assigned.phase == Phase::Idle) {
                has_adopted |= assigned.adopt(bundle);
            }
        }
        if has_adopted {
            self.assignments.relate();
            agent.catalog = self.assignments.catalog();
        }
        for at in 0..self.assignments.list.len() {
            let view = View { member: self, agent, assigned: &self.assignments.list[at] };
            if view.has_outlived_order() {
                self.assignments.list[at].is_by_rule = true;
            } else if view.has_outlived_rule() {
                self.assignments.list[at].want(Desired::Removed);
            } else {
                continue;
            }
            self.is_dirty = true;
        }
    }
}
