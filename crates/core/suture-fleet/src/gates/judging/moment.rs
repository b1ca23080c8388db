//! Lines up the nodes' seconds, so that each is judged once, as soon as all have reported it.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;
use suture_rollout::Plan;
use suture_text::page::listed;

use super::Arms;
use crate::gates::history::{Bad, History, NodeHistory, Requests, Series, Sum};

/// A node's samples are awaited for this many seconds. Reports come at least every five.
const LAG_MAX: u64 = 8;
/// A signal is missing after this many seconds.
pub(super) const STALE: u64 = 14;
pub(super) const NO_CANARY: &str = "no node runs the patch";
pub(super) const NO_CONTROL: &str = "no unpatched node is left to compare with";

/// What stays from tick to tick. It doesn't outlive the clock.
#[derive(Debug, Default)]
pub(super) struct Timeline {
    /// The first second that isn't judged yet.
    next: Option<u64>,
    arms: Option<u64>,
    changed: Duration,
    patched_since: HashMap<String, u64>,
    /// The `since` of nodes that had the patch at the first tick. They got it at an unknown time.
    inherited: Option<u64>,
}

/// All that a gate looks at in one tick.
#[derive(Clone)]
pub(super) struct Moment<'a> {
    pub(super) plan: &'a Plan,
    pub(super) clock: Duration,
    pub(super) now: Timestamp,
    pub(super) stage: usize,
    /// The seconds that have become complete.
    pub(super) seconds: Range<u64>,
    /// When the arms last changed.
    pub(super) changed: Duration,
    pub(super) canary: Vec<Member<'a>>,
    pub(super) control: Vec<Member<'a>>,
}

/// A node in an arm.
#[derive(Clone)]
pub(super) struct Member<'a> {
    pub(super) name: &'a str,
    /// Its first second that counts for this arm.
    pub(super) since: u64,
    /// Whether it got the patch at that time.
    pub(super) is_since_patch: bool,
    history: Option<&'a NodeHistory>,
}

impl Timeline {
    pub(super) fn advance<'a>(
        &mut self,
        plan: &'a Plan,
        clock: Duration,
        now: Timestamp,
        history: &'a History,
        arms: &Arms<'a>,
    ) -> Moment<'a> {
        let second = clock.as_secs();
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(arms);
        if self.arms.replace(hash) != Some(hash) {
            let since = |name| self.patched_since.get(name).copied().unwrap_or(second + 1);
            self.patched_since = arms.canary.iter().map(|&name| (name.to_owned(), since(name))).collect();
            self.changed = clock;
        }
        let inherited = *self.inherited.get_or_insert(if arms.canary.is_empty() { 0 } else { second + 1 });
        let member = |&name: &&'a str| {
            let since = self.patched_since.get(name).copied().unwrap_or(0);
            Member { name, since, is_since_patch: since > inherited, history: history.nodes.get(name) }
        };
        let [canary, control] =
            [&arms.canary, &arms.control].map(|arm| arm.iter().map(member).collect::<Vec<_>>());
        let oldest = second.saturating_sub(LAG_MAX);
        let reported = canary.iter().chain(&control).filter_map(|member| Some(member.history?.latest));
        let complete = reported.filter(|latest| *latest >= oldest).min().unwrap_or(oldest).min(second);
        let first = self.next.unwrap_or(second).max(second.saturating_sub(STALE));
        let end = *self.next.insert(first.max(complete + 1));
        Moment {
            plan,
            clock,
            now,
            stage: arms.stage,
            seconds: first..end,
            changed: self.changed,
            canary,
            control,
        }
    }
}

impl<'a> Member<'a> {
    pub(super) fn series(&self, signal: &str) -> Option<&'a Series> {
        self.history?.signal(signal)
    }

    pub(super) fn requests(&self, signal: &str) -> Option<&'a Requests> {
        self.series(signal)?.requests()
    }

    /// Its requests, and the column of the bad ones.
    fn counter(&self, signal: &str, bad: Bad) -> Option<(&'a Requests, usize)> {
        let requests = self.requests(signal)?;
        Some((requests, requests.column(bad)?))
    }
}

impl<'a> Moment<'a> {
    /// The same, with each node's first seconds after its patch left out.
    pub(super) fn after(&self, seconds: u64) -> Self {
        let mut later = self.clone();
        later.canary.iter_mut().filter(|node| node.is_since_patch).for_each(|node| node.since += seconds);
        later
    }

    /// A patched node of which no second counts yet.
    pub(super) fn early(&self) -> Option<&'a str> {
        self.canary.iter().find(|node| node.since >= self.seconds.end).map(|node| node.name)
    }

    pub(super) fn time_of(&self, second: u64) -> Timestamp {
        self.now.checked_sub(self.clock.saturating_sub(Duration::from_secs(second))).unwrap_or(self.now)
    }

    /// The second in which the last node got the patch, if this server has seen that.
    pub(super) fn last_patch(&self) -> Option<u64> {
        self.canary.iter().filter(|node| node.is_since_patch).map(|node| node.since).max()
    }

    /// The requests of the canary and of the control in each new second.
    pub(super) fn sums(&self, signal: &str, bad: Bad) -> impl Iterator<Item = (u64, [Sum; 2])> {
        let sum = move |arm: &[Member<'_>], second| {
            let counters =
                arm.iter().filter(|node| node.since <= second).filter_map(|node| node.counter(signal, bad));
            counters.map(|(requests, column)| requests.in_second(second, column)).sum()
        };
        self.seconds
            .clone()
            .map(move |second| (second, [sum(&self.canary, second), sum(&self.control, second)]))
    }

    /// Whether fresh requests of this node have been counted for its arm.
    pub(super) fn delivers(&self, node: &Member<'_>, signal: &str, bad: Bad) -> bool {
        let needed = node.since.max(self.clock.as_secs().saturating_sub(STALE));
        node.since < self.seconds.end
            && node.counter(signal, bad).is_some()
            && node.series(signal).is_some_and(|series| series.latest() >= needed)
    }

    /// Why the patched nodes can't pass, unless each of them `delivers`.
    pub(super) fn lack(&self, what: &str, delivers: impl Fn(&Member<'_>) -> bool) -> Option<String> {
        if self.canary.is_empty() {
            return Some(NO_CANARY.into());
        }
        let names: Vec<_> =
            self.canary.iter().filter(|node| !delivers(node)).map(|node| node.name.into()).collect();
        (!names.is_empty()).then(|| format!("there is no fresh {what} from {}", listed(&names, 3)))
    }

    /// The same for a signal that counts requests.
    pub(super) fn lack_of_counts(&self, signal: &str, bad: Bad) -> Option<String> {
        let what = match bad {
            Bad::Failed => format!("count of `{signal}`"),
            Bad::SlowerThan(edge) => format!("histogram `{signal}` with a bucket edge at {edge} s"),
        };
        self.lack(&what, |node| self.delivers(node, signal, bad))
    }
}
