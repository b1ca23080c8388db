//! Takes from the fleet's log what the rollouts of a drill did, on the server's clock.

use std::time::Duration;

use jiff::Timestamp;
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_rollout::{Action, Desired, Event};

/// How an agent's note about a restore begins.
const RESTORED: &str = "restored the checkpoint";

#[derive(Debug, Default)]
pub(crate) struct Facts {
    ordered: Option<Timestamp>,
    alarm: Option<(Timestamp, String)>,
    rollback_began: Option<Timestamp>,
    rollback_finished: Option<Timestamp>,
    /// From 0.
    pub(crate) last_stage: usize,
    /// The first node that ran a patch.
    pub(crate) patched: Option<String>,
    /// The first node that restored a checkpoint.
    pub(crate) restored: Option<String>,
}

fn between(from: Timestamp, to: Timestamp) -> Duration {
    to.duration_since(from).try_into().unwrap_or_default()
}

impl Facts {
    pub(crate) fn of(log: &[(Timestamp, Record)], rollouts: &[String]) -> Self {
        let mut facts = Self::default();
        for (at, record) in log {
            match record {
                Record::Rollout(name, record) if rollouts.contains(name) => facts.add(*at, record),
                _ => {}
            }
        }
        facts
    }

    fn add(&mut self, at: Timestamp, record: &RolloutRecord) {
        match record {
            RolloutRecord::Event(event) => match event {
                Event::Ordered(_, order) if order.desired == Desired::On => {
                    self.ordered.get_or_insert(at);
                }
                Event::Raised(_, Action::Hold | Action::RollBack, text) if self.ordered.is_some() => {
                    self.alarm.get_or_insert_with(|| (at, text.clone()));
                }
                Event::RollbackStarted(_) => _ = self.rollback_began.get_or_insert(at),
                Event::RollbackFinished => _ = self.rollback_finished.get_or_insert(at),
                Event::StageStarted(stage) => self.last_stage = self.last_stage.max(*stage),
                _ => {}
            },
            RolloutRecord::Operated { node, desired, notes, .. } => {
                if *desired == Desired::On {
                    self.patched.get_or_insert_with(|| node.clone());
                }
                if notes.iter().any(|note| note.contains(RESTORED)) {
                    self.restored.get_or_insert_with(|| node.clone());
                }
            }
            RolloutRecord::Created(_) | RolloutRecord::Judged { .. } => {}
        }
    }

    /// From the first order to run the patch to the first alarm that holds or rolls back.
    pub(crate) fn detection(&self) -> Result<(Duration, String), String> {
        let ordered = self.ordered.ok_or("no node was told to run the patch")?;
        let (at, text) = self.alarm.as_ref().ok_or("no alarm has stopped the rollout")?;
        Ok((between(ordered, *at), text.clone()))
    }

    /// From the beginning of the first rollback until each node has confirmed it.
    pub(crate) fn rollback(&self) -> Result<(Duration, String), String> {
        let began = self.rollback_began.ok_or("no rollback began")?;
        let finished = self.rollback_finished.ok_or("the rollback has not finished")?;
        Ok((between(began, finished), String::new()))
    }
}
