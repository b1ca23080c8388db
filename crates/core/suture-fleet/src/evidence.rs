//! Weighs the failures of each workload after a rollout has completed. Everyday failures are no evidence.
//!
//! Two things count against a patch: starts that fail in several instances and outnumber the other starts since,
//! and failures that repeat in several instances far more often than before the patch. A failure that doesn't repeat
//! at the next start is dropped, and starts that fail without the patch too clear it of all.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use suture_fleet_api::rule::{History, Start};

/// How many instances must fail.
const INSTANCES: usize = 3;
/// The failed starts must be more than this many times the others.
const MAJORITY: usize = 2;
/// How many instances must fail without the patch to clear it.
const CONTROLS: usize = 2;
/// A workload may fail this many times as often as before the patch.
const TOLERATED: f64 = 3.0;
/// The chance that the tolerated rate gives so many failures must be below this.
const CHANCE: f64 = 0.001;
/// How many starts and failures of a workload are remembered, and for how long.
const KEPT_MAX: usize = 256;
const KEPT_FOR: Duration = Duration::from_hours(24);

/// What this leader has heard since the last resume, by workload.
#[derive(Debug, Default)]
pub(crate) struct Evidence(BTreeMap<String, Workload>);

#[derive(Debug, Default)]
pub(crate) struct Workload {
    /// The last start of each instance, the oldest first.
    starts: VecDeque<Heard>,
    /// One for each failure with the patch after a start that has passed.
    failures: VecDeque<Heard>,
    /// For each instance that was patched while it ran, the seconds since its last start then.
    uptimes: BTreeMap<String, u32>,
}

#[derive(Debug, Clone)]
struct Heard {
    at: Duration,
    node: String,
    history: History,
}

impl Evidence {
    /// Takes a change in the history of a node. Returns whether that takes a failed start back.
    pub(crate) fn note(
        &mut self,
        workload: &str,
        node: &str,
        (before, history): (History, History),
        at: Duration,
    ) -> bool {
        let own = self.0.entry(workload.to_owned()).or_default();
        let heard = Heard { at, node: node.to_owned(), history };
        // A report counts once, because a new leader hears of all earlier failures.
        let has_failed =
            history.failures > before.failures && !history.patched.is_some_and(Start::has_failed);
        own.failures.extend(has_failed.then(|| heard.clone()));
        if history.uptime_s > 0 && own.uptimes.len() < KEPT_MAX {
            own.uptimes.entry(node.to_owned()).or_insert(history.uptime_s);
        }
        let place = own.starts.iter().position(|known| known.node == node);
        let earlier = place.map_or(before, |place| own.starts[place].history).patched;
        if (before.patched, before.unpatched) != (history.patched, history.unpatched) {
            let is_new_start = before.patched == Some(Start::Passed) && history.patched != before.patched;
            match place {
                Some(place) if !is_new_start => own.starts[place] = heard,
                _ => {
                    own.starts.retain(|known| known.node != node);
                    own.starts.push_back(heard);
                }
            }
        }
        for all in [&mut own.starts, &mut own.failures] {
            all.drain(..all.len().saturating_sub(KEPT_MAX));
        }
        match (earlier, history.patched) {
            (Some(Start::Failed), now) => now == Some(Start::Passed),
            (Some(Start::Retrying), now) => !now.is_some_and(Start::has_failed),
            _ => false,
        }
    }

    /// Drops the failed starts of instances that were removed while they ran again. Returns their workloads.
    pub(crate) fn drop_retries(&mut self, is_gone: impl Fn(&str) -> bool) -> Vec<String> {
        let dropped = self.0.iter_mut().filter_map(|(name, own)| {
            let count = own.starts.len();
            own.starts
                .retain(|heard| heard.history.patched != Some(Start::Retrying) || !is_gone(&heard.node));
            (own.starts.len() < count).then(|| name.clone())
        });
        dropped.collect()
    }

    /// Forgets the starts and failures that are older than a day.
    pub(crate) fn expire(&mut self, now: Duration) {
        self.0.retain(|_, own| {
            for all in [&mut own.starts, &mut own.failures] {
                all.retain(|heard| heard.at + KEPT_FOR > now);
            }
            !own.starts.is_empty() || !own.failures.is_empty() || !own.uptimes.is_empty()
        });
    }

    /// Forgets the starts and failures of all workloads.
    pub(crate) fn clear(&mut self) {
        self.0.values_mut().for_each(Workload::clear);
    }

    pub(crate) fn of(&self, workload: &str) -> Option<&Workload> {
        self.0.get(workload)
    }

    /// Forgets the failures of a workload if it fails without the patch too. Returns whether it does.
    pub(crate) fn excuse(&mut self, workload: &str) -> bool {
        self.0.get_mut(workload).filter(|own| own.fails_anyway()).map(|own| own.failures.clear()).is_some()
    }
}

impl Workload {
    fn clear(&mut self) {
        self.starts.clear();
        self.failures.clear();
    }

    /// Whether at least half of its starts without the patch have failed.
    fn fails_anyway(&self) -> bool {
        let starts = || self.starts.iter().filter_map(|heard| heard.history.unpatched);
        let failed = starts().filter(|start| start.has_failed()).count();
        failed >= CONTROLS && 2 * failed >= starts().count()
    }

    /// The instances whose starts have failed only with the patch, if they are most of the latest.
    pub(crate) fn failed_starts(&self) -> Option<Vec<&str>> {
        let (mut failed, mut others) = (Vec::new(), 0);
        for Heard { node, history, .. } in self.starts.iter().rev() {
            match history.patched {
                Some(start) if start.has_failed() && !history.unpatched.is_some_and(Start::has_failed) => {
                    failed.push(node.as_str());
                }
                Some(_) => others += 1,
                None => {}
            }
            if failed.len() >= INSTANCES && failed.len() > MAJORITY * others {
                return Some(failed);
            }
        }
        None
    }

    /// The number of failures, if they repeat in several instances, and chance doesn't explain them.
    ///
    /// Each uptime counts as the time for one failure without the patch, because a process that is seen at a random
    /// moment has had an average life on average. The bound on the binomial tail is Chernoff's.
    pub(crate) fn excess(&self, patched_for: Duration, instances: impl FnOnce() -> u32) -> Option<usize> {
        let mut counts = BTreeMap::<_, usize>::new();
        self.failures.iter().for_each(|heard| *counts.entry(&heard.node).or_default() += 1);
        let repeating = counts.values().filter(|count| **count > 1).count();
        let (instances, uptimes) = ((repeating > 1).then(instances)?, &self.uptimes);
        let with = TOLERATED * f64::from(instances) * patched_for.min(KEPT_FOR).as_secs_f64();
        let expected = with / (with + uptimes.values().copied().map(f64::from).sum::<f64>());
        let all = f64::from((self.failures.len() + uptimes.len()) as u32);
        let found = f64::from(self.failures.len() as u32) / all;
        let divergence =
            found * (found / expected).ln() + (1.0 - found) * ((1.0 - found) / (1.0 - expected)).ln();
        let is_excess = found > expected && (-all * divergence).exp() < CHANCE;
        (repeating >= INSTANCES.min(instances as usize) && is_excess).then_some(self.failures.len())
    }
}
