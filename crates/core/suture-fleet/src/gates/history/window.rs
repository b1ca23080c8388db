//! The requests of one node in a span of time, as a threshold sees them.

#![expect(clippy::cast_precision_loss, reason = "a share needs no 53 bits")]

use suture_rollout::judge::Limits;

use crate::gates::rule::Threshold;

/// Independent requests whose true share is at the limit show this much less than once in a million looks.
const EVIDENCE_MIN: f64 = 14.0;

/// What a value says about the limits.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Standing {
    Inside,
    Outside,
    /// Outside, but chance could explain it.
    Doubtful,
    /// It comes from only so many requests.
    TooFew(u64),
    /// The quantile is somewhere above this last edge, and so is a limit.
    Open(f64),
}

/// Sums of the columns of [`super::Requests`].
pub(super) struct Window<'a> {
    edges: &'a [f64],
    sums: Vec<u64>,
}

impl<'a> Window<'a> {
    pub(super) fn new(edges: &'a [f64]) -> Self {
        Self { edges, sums: vec![0; edges.len().max(1) + 1] }
    }

    pub(super) fn add(&mut self, row: &[u32]) {
        self.sums.iter_mut().zip(row).for_each(|(sum, count)| *sum += u64::from(*count));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sums[0] == 0
    }

    fn share(&self, column: usize) -> f64 {
        self.sums[column] as f64 / self.sums[0] as f64
    }

    /// The percentage of failures, or the quantile.
    pub(super) fn level(&self, quantile: f64) -> f64 {
        if self.edges.is_empty() {
            return 100.0 * self.sums[1] as f64 / self.sums[0] as f64;
        }
        let (mut lower, mut below) = (0.0, 0.0);
        for (&edge, column) in self.edges.iter().zip(1..) {
            let up_to = 1.0 - self.share(column);
            if up_to >= quantile {
                return lower + (edge - lower) * (quantile - below) / (up_to - below);
            }
            (lower, below) = (edge, up_to);
        }
        // The bucket has no upper edge. The last edge itself would pass a limit at that edge, however slow the requests are.
        2.0 * lower
    }

    /// The share of requests that [`Self::level`] takes for slower than `seconds`.
    fn slower_than(&self, seconds: f64) -> f64 {
        let (mut lower, mut above) = (0.0, 1.0);
        for (&edge, column) in self.edges.iter().zip(1..) {
            if seconds < edge {
                return above + (self.share(column) - above) * ((seconds - lower) / (edge - lower)).max(0.0);
            }
            (lower, above) = (edge, self.share(column));
        }
        if seconds < 2.0 * lower { above } else { 0.0 }
    }

    pub(super) fn standing(&self, rule: &Threshold) -> Standing {
        if self.sums[0] < rule.min_requests {
            return Standing::TooFew(self.sums[0]);
        }
        if let Some(&last) = self.edges.last()
            && 1.0 - self.share(self.edges.len()) < rule.quantile
            && rule.range.max.or(rule.range.min).is_some_and(|highest| highest > last)
        {
            return Standing::Open(last);
        }
        let level = self.level(rule.quantile);
        let Some(limit) = rule.range.nearest(level).filter(|_| rule.range.excess(level) > 0.0) else {
            return Standing::Inside;
        };
        let shares = if self.edges.is_empty() {
            [self.share(1), limit / 100.0]
        } else {
            [self.slower_than(limit), 1.0 - rule.quantile]
        };
        // Below `min`, the other requests are those that count against the node.
        let [seen, allowed] =
            shares.map(|share| if level > limit { share } else { 1.0 - share }.clamp(0.0, 1.0));
        let requests = self.sums[0] as f64;
        let are_many = (requests * seen).round() >= Limits::default().least_bad as f64;
        if are_many && requests * divergence(seen, allowed) >= EVIDENCE_MIN {
            Standing::Outside
        } else {
            Standing::Doubtful
        }
    }
}

/// Kullback-Leibler. By Chernoff's bound, `n` requests show `seen` with a chance of at most `exp(-n * this)`.
fn divergence(seen: f64, allowed: f64) -> f64 {
    let term = |seen: f64, allowed: f64| if seen > 0.0 { seen * (seen / allowed).ln() } else { 0.0 };
    term(seen, allowed) + term(1.0 - seen, 1.0 - allowed)
}
