//! What each node served before the first one was patched. Any later arms are put together from it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_rollout::judge::Sample;

use super::moment::{Member, Moment};
use crate::gates::history::{BLOCK, BLOCKS, Bad, History, Requests, Sum};
use crate::gates::rule::Counted;

/// A large fleet gets fewer and longer intervals, so that the saved state stays small.
const SUMS_MAX: usize = 12_000;
const INTERVALS_MIN: usize = 8;
/// About this many nodes choose the bucket edge.
const VOTERS: usize = 25;
/// The share of requests above the ideal edge.
const SLOW: f64 = 0.1;
/// A greater share couldn't grow enough to show harm.
const SLOW_MAX: f64 = 0.4;
/// Fewer requests show no percentile.
const REQUESTS_MIN: u64 = 20;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Baseline {
    /// It never changes once it is known.
    pub(super) bad: Option<Bad>,
    /// The same intervals for each node.
    nodes: BTreeMap<String, Vec<Sum>>,
    has_begun: bool,
    is_final: bool,
    #[serde(skip)]
    taken: Duration,
}

impl Baseline {
    pub(super) fn update(&mut self, counted: &Counted, moment: &Moment<'_>, history: &History) {
        let signal = counted.signal.as_str();
        let end = moment.clock.as_secs() / BLOCK + 1;
        let blocks = end.saturating_sub(BLOCKS)..end;
        let control =
            || moment.control.iter().filter_map(|node| Some((node.name, node.series(signal)?.requests()?)));
        if self.bad.is_none() {
            let voters = control().step_by(control().count() / VOTERS + 1).map(|(_, requests)| requests);
            self.bad = counted
                .slower_than
                .map(Bad::SlowerThan)
                .or_else(|| choose(&voters.collect::<Vec<_>>(), &blocks));
        }
        if self.bad.is_none() && moment.control.is_empty() {
            // Patched nodes must not choose an edge, but they show that the signal has none.
            let mut counters = moment.canary.iter().filter_map(|node| node.requests(signal));
            self.bad = counters.find_map(|requests| requests.column(Bad::Failed)).map(|_| Bad::Failed);
        }
        self.is_final |= moment.stage > 0 || !moment.canary.is_empty();
        // A rollout may wait for days before it patches a node.
        let is_old = moment.clock.saturating_sub(self.taken.max(moment.changed)).as_secs() >= BLOCK * BLOCKS;
        let nodes: Vec<_> = match (self.has_begun, self.is_final) {
            // The first nodes may have their order already, and so be in neither arm.
            (false, false) => {
                let all = history.nodes.iter();
                all.filter_map(|(name, node)| Some((name.as_str(), node.signal(signal)?.requests()?)))
                    .collect()
            }
            (true, false) if is_old => control().collect(),
            _ => return,
        };
        (self.has_begun, self.taken) = (true, moment.clock);
        self.take(&nodes, &blocks);
    }

    fn take(&mut self, nodes: &[(&str, &Requests)], blocks: &Range<u64>) {
        let intervals = (SUMS_MAX / nodes.len().max(1)).max(INTERVALS_MIN);
        let length = blocks.clone().count().div_ceil(intervals);
        let sums = |&(name, requests): &(&str, &Requests)| {
            let column = requests.column(self.bad?)?;
            let interval = |first| requests.in_blocks(first..blocks.end.min(first + length as u64), column);
            Some((name.to_owned(), blocks.clone().step_by(length).map(interval).collect()))
        };
        self.nodes = nodes.iter().filter_map(sums).collect();
    }

    /// What the patched nodes served together in each interval before the patch.
    pub(super) fn of_canary(&self, moment: &Moment<'_>) -> Vec<Sum> {
        let known: Vec<_> = moment.canary.iter().filter_map(|node| self.nodes.get(node.name)).collect();
        let sum = |interval| known.iter().filter_map(|own| own.get(interval)).copied().sum();
        (0..known.first().map_or(0, |own| own.len())).map(sum).collect()
    }

    /// How the present arms did before the patch.
    pub(super) fn samples(&self, moment: &Moment<'_>) -> Vec<Sample> {
        let known = |node: &Member<'_>| self.nodes.get(node.name);
        let control: Vec<_> = moment.control.iter().filter_map(known).collect();
        // A node that joined later counts as one of the control, so it inherits no other canary's past.
        let mut substitutes = control.iter().copied().cycle();
        let canary: Vec<_> =
            moment.canary.iter().filter_map(|node| known(node).or_else(|| substitutes.next())).collect();
        let sample = |interval| {
            let [canary, control] = [&canary, &control]
                .map(|arm| arm.iter().filter_map(|own| own.get(interval)).copied().sum::<Sum>().counts());
            Sample { canary, control }
        };
        (0..control.first().map_or(0, |own| own.len())).map(sample).collect()
    }
}

/// Failures, or the edge nearest to the 90th percentile. The nodes with the most usual buckets decide.
fn choose(nodes: &[&Requests], blocks: &Range<u64>) -> Option<Bad> {
    let alike =
        |one: &Requests| -> Vec<_> { nodes.iter().filter(|other| other.kinds().eq(one.kinds())).collect() };
    let majority = nodes.iter().map(|one| alike(one)).max_by_key(Vec::len)?;
    let distance = |(bad, column)| {
        let sum: Sum = majority.iter().map(|node| node.in_blocks(blocks.clone(), column)).sum();
        let share = sum.share().unwrap_or(0.0);
        let is_usable = bad == Bad::Failed || sum.0 >= REQUESTS_MIN && share <= SLOW_MAX;
        is_usable.then(|| (bad, (share / SLOW).ln().abs()))
    };
    let usable = majority.first()?.kinds().zip(1..).filter_map(distance);
    usable.min_by(|a, b| a.1.total_cmp(&b.1)).map(|(bad, _)| bad)
}
