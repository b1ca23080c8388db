//! What a rollout knows only while it runs: the last reports and verdicts, and its timers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use crate::event::Event;
use crate::input::{Request, Signed};
use crate::judge::Verdict;
use crate::node::Report;
use crate::status::Blocker;

/// A longer time between two inputs means that the clock jumped or the server stood still.
const GAP_MAX: Duration = Duration::from_secs(5);

/// All durations but `unrecorded_soak` are readings of `clock`.
#[derive(Debug, Clone, Default)]
pub(super) struct Observations {
    pub(super) now: Timestamp,
    /// The time that this server has watched. Jumps don't count.
    pub(super) clock: Duration,
    /// A report from before a jump has no time of arrival.
    pub(super) reports: BTreeMap<String, (Option<Duration>, Report)>,
    pub(super) verdicts: BTreeMap<String, (Duration, Verdict)>,
    pub(super) drained: BTreeSet<String>,
    /// The nodes that other rollouts work on.
    pub(super) busy: BTreeSet<String>,
    ordered_at: BTreeMap<String, Duration>,
    pub(super) missing_since: BTreeMap<Blocker, Duration>,
    pub(super) last_tick: Duration,
    pub(super) unrecorded_soak: Duration,
}

impl Observations {
    pub(super) fn set_time(&mut self, now: Timestamp) {
        let gap = now.duration_since(self.now);
        if gap.unsigned_abs() > GAP_MAX {
            self.reports.values_mut().for_each(|(arrived, _)| *arrived = None);
            self.verdicts.clear();
            self.now = now;
        } else if gap.is_positive() {
            self.clock += gap.unsigned_abs();
            self.now = now;
        }
    }

    pub(super) fn since(&self, reading: Duration) -> Duration {
        self.clock.saturating_sub(reading)
    }

    /// An order from before a restart counts from the restart.
    pub(super) fn age_of_order(&self, node: &str) -> Duration {
        self.since(self.ordered_at.get(node).copied().unwrap_or_default())
    }

    /// Restarts the timers that an event concerns.
    pub(super) fn note(&mut self, event: &Event) {
        match event {
            Event::Ordered(node, _) | Event::Recalled(node) => {
                self.ordered_at.insert(node.clone(), self.clock);
            }
            Event::Soaked(time) => {
                self.unrecorded_soak = Duration::ZERO;
                if time.is_zero() {
                    // They were about fewer nodes.
                    self.verdicts.clear();
                }
            }
            Event::StageStarted(_) | Event::Accepted(Signed { request: Request::Resume, .. }) => {
                self.missing_since.clear();
            }
            _ => {}
        }
    }
}
