//! The evidence that the canary is worse: a mixture of likelihood ratios over how much, and since when.
//!
//! While the canary is within the bound, the expected evidence stays at or below 1. By Ville's
//! inequality it then ever reaches `1 / α` with a chance of at most `α`.

use serde::{Deserialize, Serialize};

use super::Split;

/// How many times the bound the true ratio may be, and the weight of each guess. The weights sum to 1.
const ALTERNATIVES: [(f64, f64); 5] = [(1.2, 0.04), (1.5, 0.3), (1.9, 0.5), (3.0, 0.1), (10.0, 0.06)];
/// The weight of harm that begins later than the first sample.
const LATER: f64 = 0.15;
/// Half of that weight is spent after this many samples.
const LATER_HALF: f64 = 300.0;
/// The weight of harm that begins with a later stage. Those have more patched nodes, and need less.
const LATER_STAGES: f64 = 0.1;
/// The most that one sample multiplies the evidence by, so that a single stall proves nothing.
const FACTOR_MAX: f64 = 3.0;
/// From here on the data speaks against the patch too much for a pass.
const SUSPICIOUS: f64 = 3.0;
/// Above every threshold. It keeps the evidence finite.
const VALUE_MAX: f64 = 1e30;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Evidence {
    ratios: [f64; ALTERNATIVES.len()],
    pub(super) samples: f64,
    reserve: f64,
}

impl Evidence {
    pub(super) fn new() -> Self {
        Self { ratios: [1.0 - LATER - LATER_STAGES; _], samples: 0.0, reserve: LATER_STAGES }
    }

    /// Spends an equal part of the reserve on the first of the `stages` that are left.
    pub(super) fn begin_stage(&mut self, stages: u32) {
        let part = self.reserve / f64::from(stages.max(1));
        self.reserve -= part;
        self.ratios = self.ratios.map(|ratio| ratio + part);
    }

    /// Takes a sample, as expected at the bound, in which `dispersion` bad requests count as one.
    pub(super) fn add(&mut self, split: Split, dispersion: f64) {
        let Split { share, canary, control } = split;
        let unspent = |samples: f64| LATER * LATER_HALF / (LATER_HALF + samples);
        let starts_now = unspent(self.samples) - unspent(self.samples + 1.0);
        self.samples += 1.0;
        // A bad request is the canary's with the chance `share * ratio / total(ratio)`.
        let total = |ratio: f64| share * ratio + 1.0 - share;
        // If only the canary has bad requests, they may be one burst, which proves no more than one request can.
        let most = if control == 0.0 { FACTOR_MAX.min(share.recip()) } else { FACTOR_MAX };
        for (ratio, (times, _)) in self.ratios.iter_mut().zip(ALTERNATIVES) {
            let log = canary * times.ln() - (canary + control) * total(times).ln();
            *ratio = ((*ratio + starts_now) * (log / dispersion).exp().min(most)).min(VALUE_MAX);
        }
    }

    pub(super) fn value(&self) -> f64 {
        self.ratios.iter().zip(ALTERNATIVES).map(|(ratio, (_, weight))| ratio * weight).sum()
    }

    pub(super) fn is_suspicious(&self) -> bool {
        self.value() >= SUSPICIOUS
    }
}
