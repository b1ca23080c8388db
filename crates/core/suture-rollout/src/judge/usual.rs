//! How the sides differed before the patch, and so what isn't the patch's fault.

use serde::{Deserialize, Serialize};

use super::tally::Tally;
use super::{SIGNIFICANT, Sample};

/// If the canary was worse than this many times before the patch, a floor under the control's rate
/// makes up the rest. Otherwise a control without bad requests would excuse any rate.
const RATIO_MAX: f64 = 4.0;
/// In fewer samples, one stall of the control looks like a canary that has always been better.
const SAMPLES_TO_TIGHTEN: usize = 30;
/// The assumed standard deviation of the logarithm of the ratio between two nodes.
const NODES_DIFFER: f64 = 0.3;
/// The standard deviations of the old difference that are allowed for. More would hide harm in bursts.
const MARGIN: f64 = 0.5;
/// A hidden difference is small, and takes time to look like harm. So the allowance for it grows over
/// this many samples, and doesn't delay the detection of plain harm.
const ALLOWANCE_SAMPLES: f64 = 150.0;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Usual {
    least_bound: f64,
    /// The logarithm of a ratio that noise may have hidden.
    allowance: Option<f64>,
    /// A rate that is added to the control's.
    pub(super) floor: f64,
    pub(super) dispersion: f64,
}

impl Usual {
    pub(super) fn of(before: &[Sample], tolerated_ratio: f64) -> Self {
        let plain = Tally::of(before, 0.0);
        let floor = (plain.canary.rate() / RATIO_MAX - plain.control.rate()).max(0.0);
        let tally = Tally::of(before, floor);
        let (difference, error) = (tally.ratio().ln(), tally.standard_error());
        let is_long = before.iter().filter_map(|sample| sample.split(0.0)).count() >= SAMPLES_TO_TIGHTEN;
        let (usual, allowance) = if difference.abs() > SIGNIFICANT * error && (difference > 0.0 || is_long) {
            ((difference + SIGNIFICANT * error).exp(), None)
        } else {
            // A difference within the noise can still be real. The more noise, the less of it counts.
            let trust = 1.0 / (1.0 + (error / NODES_DIFFER).powi(2));
            // Doubled, it meets the other case where the difference becomes significant.
            (1.0, Some(2.0 * trust * difference + MARGIN * NODES_DIFFER * (1.0 - trust).sqrt()))
        };
        Self { least_bound: usual * tolerated_ratio, allowance, floor, dispersion: tally.dispersion() }
    }

    /// The highest ratio of canary to control that is tolerated after so many samples.
    pub(super) fn bound(&self, samples: f64) -> f64 {
        let grown = (samples / ALLOWANCE_SAMPLES).min(1.0);
        self.least_bound.max(self.allowance.map_or(0.0, |allowance| (grown * allowance).exp()))
    }
}
