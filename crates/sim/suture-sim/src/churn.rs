//! Half an hour in a cluster after a rollout has completed, with the logic of the real server and real agents.

mod cluster;
mod node;
mod pod;

use std::ops::Range;

use self::cluster::Cluster;
use crate::violation::Violation;

/// What goes wrong in one workload, beside the everyday events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mishap {
    /// Nothing does.
    None,
    /// Every 20 seconds on average, one of its pods is killed, or all are replaced in turn.
    Kills,
    /// For a while, each process fails soon after its start, with or without the patch.
    Outage,
    /// The patch crashes each new process.
    CrashAtStart,
    /// The patch crashes each process after so many seconds on average.
    CrashEvery(u32),
    /// The server's database returns to a backup that is some minutes old, instead of being lost.
    Restore,
}

/// What has happened in one run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Churn {
    /// The processes that have started under the rule.
    pub starts: u32,
    /// Those of them that have started while the server was down.
    pub starts_alone: u32,
    /// The failures that the patch has not caused.
    pub failures: u32,
    /// The pods that the patch has crashed before the first hold.
    pub harmed: usize,
    /// The seconds from the beginning of the mishap to the first hold.
    pub held_after: Option<u64>,
    /// Whether a pod has been up without the patch for as long as a readiness gate waits.
    pub has_timed_out: bool,
    /// Whether a hold has lasted to the end, so that it needs a person.
    pub is_held: bool,
}

impl Churn {
    /// Runs each seed, and returns the first one that breaks an invariant.
    pub fn of(seeds: Range<u64>, mishap: Mishap) -> Result<Vec<Self>, (u64, Violation)> {
        seeds.map(|seed| Cluster::new(seed, mishap).live().map_err(|violation| (seed, violation))).collect()
    }
}
