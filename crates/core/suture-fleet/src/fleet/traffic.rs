//! Decides when nodes are drained and restored. The log has a node's old state before that changes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_fleet_api::record::Record;

use super::Fleet;
use crate::limits::{check_size, line};

/// What to do at the load balancer. Report each outcome before asking for more tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrafficTask {
    /// Read the state of the node.
    Save,
    /// Send it no new requests, and look whether it is idle.
    Drain,
    /// Give it this state back.
    Restore(String),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Traffic {
    drains: BTreeMap<String, Drain>,
    /// Why the last task of a node failed.
    pub(super) problems: BTreeMap<String, String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Drain {
    saved: String,
    since: Duration,
    /// How long requests that have begun are waited for. Some connections never end.
    timeout: Duration,
    is_idle: bool,
}

impl Traffic {
    pub(super) fn begin(&mut self, node: &str, saved: &str, since: Duration) {
        let drain = Drain { saved: saved.to_owned(), since, timeout: Duration::MAX, is_idle: false };
        self.drains.insert(node.to_owned(), drain);
    }

    pub(super) fn end(&mut self, node: &str) {
        self.drains.remove(node);
    }

    pub(super) fn drained(&self) -> BTreeSet<String> {
        self.drains.keys().cloned().collect()
    }

    pub(super) fn is_drained(&self, node: &str) -> bool {
        self.drains.contains_key(node)
    }

    pub(super) fn is_idle(&self, node: &str) -> bool {
        self.drains.get(node).is_some_and(|drain| drain.is_idle)
    }
}

impl Fleet {
    /// The next task for each node.
    pub fn traffic_tasks(&mut self) -> Vec<(String, TrafficTask)> {
        let mut wanted = BTreeMap::new();
        for rollout in self.rollouts.iter().filter(|rollout| rollout.drains) {
            let members = rollout.state().members().iter().filter(|(_, member)| rollout.needs_drain(member));
            wanted.extend(members.map(|(node, _)| (node, rollout.state().plan().attempt_timeout / 3)));
        }
        let mut tasks = Vec::new();
        for (node, drain) in &mut self.traffic.drains {
            if let Some(timeout) = wanted.remove(node) {
                drain.timeout = timeout;
                tasks.extend((!drain.is_idle).then(|| (node.clone(), TrafficTask::Drain)));
            } else {
                drain.is_idle = false;
                tasks.push((node.clone(), TrafficTask::Restore(drain.saved.clone())));
            }
        }
        tasks.extend(wanted.into_keys().map(|node| (node.clone(), TrafficTask::Save)));
        tasks
    }

    /// The outcome of [`TrafficTask::Save`].
    pub fn traffic_saved(&mut self, node: &str, saved: String) {
        if let Err(error) = check_size("its state", &saved) {
            self.traffic_failed(node, &error.message);
        } else if !self.traffic.is_drained(node) {
            self.record(Record::Draining { node: node.to_owned(), saved });
        }
    }

    /// The outcome of [`TrafficTask::Drain`].
    pub fn traffic_drained(&mut self, node: &str, is_idle: bool) {
        self.traffic.problems.remove(node);
        if let Some(drain) = self.traffic.drains.get_mut(node) {
            drain.is_idle = is_idle || self.clock.saturating_sub(drain.since) >= drain.timeout;
            self.changed.insert(node.to_owned());
        }
    }

    /// The outcome of [`TrafficTask::Restore`].
    pub fn traffic_restored(&mut self, node: &str) {
        if self.traffic.is_drained(node) {
            self.traffic.problems.remove(node);
            self.record(Record::Restored(node.to_owned()));
        }
    }

    /// A task failed. It is given out again, unless the machine no longer exists.
    pub fn traffic_failed(&mut self, node: &str, why: &str) {
        if self.nodes.named(node).is_ok_and(crate::nodes::Machine::exists) {
            self.traffic.problems.insert(node.to_owned(), line(why));
        } else {
            self.traffic.end(node);
        }
    }
}
