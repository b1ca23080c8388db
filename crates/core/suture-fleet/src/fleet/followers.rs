//! Starts a rollout when the one before it has completed, such as the full update after a live patch.

use suture_fleet_api::record::SERVER;
use suture_rollout::{Input, Phase, Request, Signed};

use super::{BundleSource, Fleet};
use crate::gated::GatedRollout;

impl Fleet {
    /// Call it after each tick. Returns whether a rollout has started, whose gates are then to be saved.
    pub fn start_followers(&mut self, source: &mut dyn BundleSource) -> bool {
        let mut has_started = false;
        for rollout in 0..self.rollouts.len() {
            let Some(earlier) = self.predecessor(rollout) else { continue };
            if !self.census_until.is_zero() || self.why_not_started(rollout, source).is_some() {
                continue;
            }
            let reason = format!("rollout {} has completed", earlier.name);
            if self.allow_warm_up(rollout, source).is_err() {
                continue;
            }
            self.tell(
                rollout,
                Input::Request(Signed { by: SERVER.to_owned(), reason, request: Request::Start }),
            );
            if self.rollouts[rollout].state().phase() != Phase::Planned {
                self.judge(rollout);
                has_started = true;
            }
        }
        has_started
    }

    /// The rollout that a planned one follows.
    fn predecessor(&self, rollout: usize) -> Option<&GatedRollout> {
        let state = self.rollouts[rollout].state();
        let name = state.plan().after.as_ref().filter(|_| state.phase() == Phase::Planned)?;
        Some(&self.rollouts[self.find(name).ok()?])
    }

    /// What a rollout that follows another waits for.
    pub(super) fn why_not_started(&self, rollout: usize, source: &mut dyn BundleSource) -> Option<String> {
        let earlier = self.predecessor(rollout)?;
        let (name, state) = (&earlier.name, earlier.state());
        if earlier.is_over() {
            // The update may have the same fault.
            Some(format!("rollout {name} has not completed; start this one yourself, or abort it"))
        } else if state.phase() != Phase::Completed && !state.is_retired() {
            Some(format!("it starts when rollout {name} has completed"))
        } else if state.alarms().next().is_some() || state.is_paused() {
            Some(format!("rollout {name} has an alarm or is paused; resume it, or start this one yourself"))
        } else {
            self.check_start(rollout, source).err().map(|error| error.message)
        }
    }
}
