//! Makes the samples of a web service: 100 requests a second, 1 % errors, and log-normal latency.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use rand_distr::{LogNormal, Poisson};
use suture_fleet_api::signal::Reading;

const REQUESTS: f64 = 100.0;
const ERRORS: f64 = 0.01;
const MEDIAN_SECONDS: f64 = 0.02;
const SIGMA: f64 = 0.6;
/// The default buckets of Prometheus clients.
const EDGES: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// How a service behaves. Only in the first three is the patch to blame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Behaviour {
    Crashes,
    Slower,
    MoreErrors,
    Steady,
    Drifts,
    Bursts,
    Stalls,
    AlwaysWorse,
}

/// A generator with a seed of its own.
pub(super) fn chance() -> SmallRng {
    SmallRng::seed_from_u64(RandomState::new().hash_one(()))
}

impl Behaviour {
    /// What an agent with the preset `http` measures in this second of its life.
    pub(super) fn signals(
        self,
        second: u64,
        is_patched: bool,
        chance: &mut SmallRng,
    ) -> BTreeMap<String, Reading> {
        let drift = second as f64 / 600.0;
        let (errors, latency) = match self {
            Self::Slower if is_patched => (1.0, 1.2),
            Self::MoreErrors if is_patched => (2.0, 1.0),
            Self::Drifts => (1.0 + drift, 1.0 + drift / 2.0),
            Self::Stalls if chance.random_ratio(1, 60) => (1.0, 3.0),
            Self::AlwaysWorse => (1.05, 1.05),
            _ => (1.0, 1.0),
        };
        let mut count = |mean: f64| chance.sample(Poisson::new(mean).expect("the mean is positive")) as u32;
        let burst = if self == Self::Bursts { 10 } else { 1 };
        let requests = count(REQUESTS);
        let bad = (burst * count(REQUESTS * ERRORS * errors / f64::from(burst))).min(requests);
        let durations = LogNormal::new((MEDIAN_SECONDS * latency).ln(), SIGMA).expect("sigma is finite");
        let mut counts = vec![0; EDGES.len() + 1];
        for _ in 0..requests {
            let duration = chance.sample(durations);
            counts[EDGES.partition_point(|edge| *edge < duration)] += 1;
        }
        let signals = [
            ("errors", Reading::Counts { requests, bad }),
            ("latency", Reading::Histogram { edges: EDGES.to_vec(), counts }),
            ("throughput", Reading::Gauge(requests.into())),
            ("cpu", Reading::Gauge(chance.random_range(0.2..0.3))),
            ("memory", Reading::Gauge(268_435_456.0)),
            ("threads", Reading::Gauge(16.0)),
            ("descriptors", Reading::Gauge(120.0)),
            ("restarts", Reading::Gauge(0.0)),
        ];
        signals.into_iter().map(|(name, reading)| (name.to_owned(), reading)).collect()
    }
}
