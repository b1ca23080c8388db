//! Responds to harm that fails no stage: its cause is in doubt, or it shows after completion.

use super::Rollout;
use crate::event::{Alarm, Event};
use crate::input::{Refusal, require};
use crate::judge::Verdict;
use crate::plan::Action;
use crate::state::Phase;

impl Rollout {
    /// Harm that may have another cause takes no patch back.
    pub(super) fn suspect(&mut self, gate: &str, action: Action, text: &str) {
        let text = format!("gate {gate} suspects the patch: {text}");
        self.raise(Alarm::Gate(gate.to_owned()), action.min(Action::Hold), text);
    }

    /// The gate doesn't count as failed, so one that only tells keeps no late node from its patch.
    pub(super) fn take_late_verdict(
        &mut self,
        name: String,
        verdict: &Verdict,
        most: Action,
    ) -> Result<(), Refusal> {
        require(self.state.phase == Phase::Completed, "the rollout isn't complete")?;
        let Some(gate) = self.state.plan.gates.get(&name) else { return Err(Refusal::UnknownGate(name)) };
        let action = gate.action.min(most);
        match verdict {
            Verdict::Suspect(text) => self.suspect(&name, action, text),
            Verdict::Fail(text) => {
                let text = format!("gate {name} failed after the last stage: {text}");
                if action == Action::RollBack && self.check_way_back().is_ok() {
                    // `raise` would leave this to a person. The plan's author has decided already.
                    self.record(Event::Raised(Alarm::Gate(name), action, text));
                    self.roll_back(0);
                } else {
                    self.raise(Alarm::Gate(name), action, text);
                }
            }
            _ => {}
        }
        Ok(())
    }
}
