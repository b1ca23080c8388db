//! Derives what the server wants of each node, and notes whose desired state a record may change.

use std::collections::BTreeSet;
use std::time::Duration;

use suture_fleet_api::act::{Command, digest};
use suture_fleet_api::node::{Assignment, DesiredState};
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_rollout::{Event, Node};

use super::Fleet;
use crate::nodes::HEARTBEAT;

/// The nodes of a moving rollout report each second, unless it has more than this many.
const QUICK_NODES_MAX: usize = 500;
const QUICK: Duration = Duration::from_secs(1);

impl Fleet {
    /// All that the server wants of a node.
    #[expect(clippy::missing_panics_doc, reason = "every desired state can be written as JSON")]
    pub fn desired(&self, node: &str) -> DesiredState {
        let (rules, deposit) = (self.rules(node), self.deposit_position());
        let mut desired = DesiredState { rules, deposit, ..self.desired_of(node) };
        for name in self.nodes.hosted.get(node).into_iter().flatten() {
            let own = DesiredState { amendments: None, ..self.desired_of(name) };
            desired.report_every_ms = desired.report_every_ms.min(own.report_every_ms);
            desired.instances.insert(self.local_name(name).to_owned(), own);
        }
        desired.programs = self.software.requests.get(node).cloned().unwrap_or_default();
        desired.classes = self.asked_classes(node);
        // The term is part of it, so that each node answers a new leader at once.
        let content = serde_json::to_vec(&(self.terms.current, &desired)).expect("all keys are strings");
        desired.version = format!("{:.16}", digest(&content));
        desired
    }

    fn desired_of(&self, node: &str) -> DesiredState {
        let mut assignments = Vec::<Assignment>::new();
        let mut every = HEARTBEAT;
        for rollout in &self.rollouts {
            let state = rollout.state();
            if rollout.is_moving() && state.members().contains_key(node) {
                let is_small = state.members().len() <= QUICK_NODES_MAX;
                every = every.min(if is_small { QUICK } else { QUICK.max(state.plan().fresh_for / 3) });
            }
            let Some(member) = rollout.assigned(node) else { continue };
            every = every.min(QUICK.max(state.plan().fresh_for / 3));
            // A node can fit two plans for one bundle. It stays with the one that has patched it.
            if let Some(first) = assignments.iter().position(|other| other.bundle == rollout.bundle()) {
                if member.is_unpatched() {
                    continue;
                }
                assignments.remove(first);
            }
            let is_withheld = rollout.awaits_drain(member) && !self.traffic.is_idle(node);
            assignments.reserve_exact(1);
            assignments.push(Assignment {
                rollout: rollout.name.clone(),
                bundle: rollout.bundle().to_owned(),
                statements: self.bundles[rollout.bundle()].statements.clone(),
                order: state.order(node).filter(|_| !is_withheld),
                yields: rollout.yields(),
                activation: rollout.directive(),
                rescue: member.is_rescued,
            });
        }
        let (report_every_ms, audit) = (every.as_millis() as u32, self.due_audit(node).cloned());
        let amendments = Some(self.amendments.len() as u64).filter(|count| *count > 0);
        DesiredState { report_every_ms, assignments, audit, amendments, ..DesiredState::default() }
    }

    pub(super) fn due_audit(&self, node: &str) -> Option<&String> {
        let last = self.nodes.by_name.get(node)?.audit.as_ref();
        self.audit.as_ref().filter(|id| last.is_none_or(|last| last.id != **id))
    }

    /// The nodes whose desired state or certificate may have changed since the last call.
    pub fn take_changed(&mut self) -> Vec<String> {
        let changed = std::mem::take(&mut self.changed);
        if std::mem::take(&mut self.all_changed) {
            self.nodes.by_name.keys().cloned().collect()
        } else {
            let host = |name: String| self.place_of(&name).map_or(name, |place| place.host.clone());
            Vec::from_iter(changed.into_iter().map(host).collect::<BTreeSet<_>>())
        }
    }

    pub(super) fn note_changes(&mut self, record: &Record) {
        let node = match record {
            Record::Joined { node, .. }
            | Record::Admitted { node, .. }
            | Record::Audited { node, .. }
            | Record::Restored(node)
            | Record::Cloned { node, .. } => Some(node),
            Record::Acted { act, .. } => match &act.command {
                Command::Revoke(node) | Command::Retire(node) => Some(node),
                Command::Label(node) => Some(&node.name),
                Command::Audit | Command::Amend(_) => None,
                _ => return,
            },
            Record::Rollout(_, RolloutRecord::Event(event)) => match event {
                Event::Joined(Node { name: node, .. })
                | Event::Ordered(node, _)
                | Event::Confirmed(node)
                | Event::OrderExpired(node)
                | Event::Replaced(node)
                | Event::Recognized(node) => Some(node),
                Event::Accepted(_)
                | Event::RollbackStarted(_)
                | Event::RollbackFinished
                | Event::PatchRetired(_)
                | Event::Activation(_)
                | Event::Completed => None,
                _ => return,
            },
            Record::Led { .. } | Record::Uploaded { .. } => None,
            Record::Rollout(..)
            | Record::Refused { .. }
            | Record::Draining { .. }
            | Record::Kept(_)
            | Record::Placed(_)
            | Record::Ended(_)
            | Record::Runs { .. }
            | Record::Scanned { .. }
            | Record::PoolClosed { .. }
            | Record::Alone(_)
            | Record::DrillOverdue { .. }
            | Record::KeyExpires { .. }
            | Record::Recovered(..)
            | Record::EntriesLost(..) => return,
        };
        match node {
            Some(node) if !self.all_changed => _ = self.changed.insert(node.clone()),
            _ => self.all_changed = true,
        }
    }
}
