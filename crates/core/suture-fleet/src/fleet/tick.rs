//! Lets time pass: asks the gates each second, and moves the rollouts.

use std::time::Duration;

use suture_fleet_api::signal::{Answer, Query};
use suture_fleet_api::view::NodeState;
use suture_rollout::Input;

use super::Fleet;

/// A query of one gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    /// The name of the rollout.
    pub rollout: String,
    /// The name of the query, which begins with that of the gate.
    pub gate: String,
    /// What it asks.
    pub query: Query,
}

impl Fleet {
    /// Call it several times a second.
    pub fn tick(&mut self) {
        let second = self.clock.as_secs();
        let is_new_second = self.judged.replace(second) != Some(second);
        let mut states = self.nodes.by_name.values().map(|machine| machine.state(self.clock));
        if self.clock >= self.census_until || !states.any(|state| state == NodeState::Silent) {
            self.census_until = Duration::ZERO;
        }
        self.summarize_refusals();
        if is_new_second && self.knows_cluster() {
            self.end_abandoned_nodes();
        }
        for reminder in self.drills.reminders(self.now) {
            self.record(reminder);
        }
        for rollout in 0..self.rollouts.len() {
            if is_new_second {
                self.age_evidence(rollout);
            }
            if is_new_second && self.rollouts[rollout].is_judged(self.now) {
                self.judge(rollout);
            }
            if self.census_until.is_zero() && (is_new_second || self.rollouts[rollout].is_moving()) {
                self.tell(rollout, Input::Drained(self.traffic.drained()));
                if self.rollouts[rollout].state().has_consensus_groups() {
                    self.tell(rollout, Input::Busy(self.busy(rollout)));
                }
                self.tell(rollout, Input::Tick);
            }
        }
    }

    pub(super) fn judge(&mut self, index: usize) {
        let has_traffic = |node: &str| !self.traffic.is_drained(node);
        for input in self.rollouts[index].judge(self.clock, self.now, &self.history, has_traffic) {
            self.tell(index, input);
        }
    }

    /// What the gates want to know from the monitoring system now.
    pub fn questions(&self) -> Vec<Question> {
        let running = self.rollouts.iter().filter(|rollout| rollout.is_judged(self.now));
        running
            .flat_map(|rollout| {
                let queries = rollout.queries(|node| !self.traffic.is_drained(node));
                queries.into_iter().map(|(gate, query)| Question {
                    rollout: rollout.name.clone(),
                    gate,
                    query,
                })
            })
            .collect()
    }

    /// Takes an answer, unless the plan or the nodes that it is about have changed meanwhile.
    pub fn answer(&mut self, question: &Question, answer: Answer) {
        let clock = self.clock;
        if self.questions().contains(question)
            && let Some(rollout) = self.rollout_mut(&question.rollout)
        {
            rollout.gates.answer(clock, &question.gate, answer);
        }
    }

    /// The baselines, evidence and charts that have changed, each with a key to store it under.
    pub fn save_gates(&mut self) -> Vec<(String, Vec<u8>)> {
        let rollouts = self.rollouts.iter_mut();
        rollouts
            .filter_map(|rollout| {
                std::mem::take(&mut rollout.is_unsaved).then(|| (rollout.gates_key(), rollout.gates.save()))
            })
            .collect()
    }

    /// Gives the gates back what was saved, after the log has been replayed.
    pub fn restore_gates<E>(
        &mut self,
        mut stored: impl FnMut(&str) -> Result<Option<Vec<u8>>, E>,
    ) -> Result<(), E> {
        for rollout in &mut self.rollouts {
            if let Some(saved) = stored(&rollout.gates_key())? {
                rollout.gates.restore(&saved);
            }
        }
        Ok(())
    }
}
