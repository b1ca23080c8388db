//! Lets time pass: asks the gates each second, and moves the rollouts.

use std::time::Duration;

use suture_fleet_api::signal::{Answer, Query};
use suture_fleet_api::view::NodeState;
use suture_rollout::Input;
use suture_rollout::judge::Verdict;

use super::Fleet;
use crate::gated::arms;
use crate::limits::line;

/// A query of one gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    /// The name of the rollout.
    pub rollout: String,
    /// The name of the gate.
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
        for reminder in self.drills.reminders(self.now) {
            self.record(reminder);
        }
        for rollout in 0..self.rollouts.len() {
            if is_new_second && self.rollouts[rollout].state().phase().is_in_stage() {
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
        let rollout = &mut self.rollouts[index];
        let arms = arms(rollout.machine.state(), |node| !self.traffic.is_drained(node));
        rollout.is_unsaved = true;
        for (gate, mut verdict) in rollout.gates.tick(self.clock, self.now, &self.history, &arms) {
            let (Verdict::Pass(text) | Verdict::Wait(text) | Verdict::Unsure(text) | Verdict::Fail(text)) =
                &mut verdict;
            *text = line(text);
            self.tell(index, Input::Verdict(gate, verdict));
        }
    }

    /// What the gates want to know from the monitoring system now.
    pub fn questions(&self) -> Vec<Question> {
        let running = self.rollouts.iter().filter(|rollout| rollout.state().phase().is_in_stage());
        running
            .flat_map(|rollout| {
                let queries =
                    rollout.gates.queries(&arms(rollout.state(), |node| !self.traffic.is_drained(node)));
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
