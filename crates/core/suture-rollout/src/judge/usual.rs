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
/// The standard deviations that are added to a likely ratio. More would slow the detection of harm.
const MARGIN: f64 = 0.25;

/// A difference that noise may have caused can still be real. The more noise, the less of it counts.
fn likely_ratio(difference: f64, error: f64) -> f64 {
    let trust = 1.0 / (1.0 + (error / NODES_DIFFER).powi(2));
    (trust * difference + MARGIN * NODES_DIFFER * (1.0 - trust).sqrt()).exp()
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Usual {
    /// The highest ratio of canary to control that is tolerated.
    pub(super) bound: f64,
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
        let bound = if difference.abs() > SIGNIFICANT * error && (difference > 0.0 || is_long) {
            (difference + SIGNIFICANT * error).exp() * tolerated_ratio
        } else {
            tolerated_ratio.max(likely_ratio(difference, error))
        };
        Self { bound, floor, dispersion: tally.dispersion() }
    }
}
