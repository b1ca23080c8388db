//! Running sums that give the ratio of the canary's rate to the control's, and how much it varies.

use serde::{Deserialize, Serialize};

use super::{Counts, Sample, Split};

/// All requests of one side.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Total {
    pub(super) requests: u64,
    pub(super) bad: u64,
    /// Bad requests, each weighted with the other side's share of the traffic.
    weighted: f64,
    squares: f64,
}

impl Total {
    #[expect(clippy::cast_precision_loss, reason = "a rate needs no 53 bits")]
    pub(super) fn rate(&self) -> f64 {
        self.bad as f64 / self.requests.max(1) as f64
    }

    fn add(&mut self, counts: Counts, weighted: f64) {
        self.requests = self.requests.saturating_add(counts.requests.into());
        self.bad = self.bad.saturating_add(counts.bad.into());
        self.weighted += weighted;
        self.squares += weighted * weighted;
    }
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Tally {
    pub(super) canary: Total,
    pub(super) control: Total,
    products: f64,
    /// The variance of the weighted difference, if bad requests were independent and the rates equal.
    variance: f64,
    /// That variance for one bad request. As a pseudo-count it keeps the ratio finite.
    prior: f64,
}

impl Tally {
    pub(super) fn of(samples: &[Sample], floor: f64) -> Self {
        let mut tally = Self::default();
        for sample in samples {
            if let Some(split) = sample.split(floor) {
                tally.add(*sample, split);
            }
        }
        tally
    }

    pub(super) fn add(&mut self, sample: Sample, split: Split) {
        let (canary, control) = (split.canary * (1.0 - split.share), split.control * split.share);
        self.canary.add(sample.canary, canary);
        self.control.add(sample.control, control);
        self.products += canary * control;
        self.prior = split.share * (1.0 - split.share);
        self.variance += (split.canary + split.control) * self.prior;
    }

    /// The Mantel-Haenszel rate ratio. Changes of load or of the canary's share don't distort it.
    pub(super) fn ratio(&self) -> f64 {
        if self.variance == 0.0 {
            return 1.0;
        }
        (self.canary.weighted + self.prior) / (self.control.weighted + self.prior)
    }

    /// About how many bad requests come together: 1 for independent ones, 10 for bursts of ten.
    pub(super) fn dispersion(&self) -> f64 {
        if self.variance == 0.0 {
            return 1.0;
        }
        let ratio = self.ratio();
        let squares =
            self.canary.squares - 2.0 * ratio * self.products + ratio * ratio * self.control.squares;
        (squares / (ratio * self.variance)).max(1.0)
    }

    /// By how many standard deviations the canary exceeds the control.
    pub(super) fn score(&self) -> f64 {
        if self.variance == 0.0 {
            return 0.0;
        }
        (self.canary.weighted - self.control.weighted) / (self.dispersion() * self.variance).sqrt()
    }

    /// The standard error of the ratio's logarithm, after Greenland and Robins.
    pub(super) fn standard_error(&self) -> f64 {
        if self.variance == 0.0 {
            return f64::INFINITY;
        }
        let both = (self.canary.weighted + self.prior) * (self.control.weighted + self.prior);
        (self.dispersion() * (self.variance + self.prior) / both).sqrt()
    }
}
