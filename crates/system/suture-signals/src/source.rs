//! What all sources of signals share.

use std::time::{Duration, Instant};

use suture_fleet_api::signal::Reading;

/// The signals of each preset.
pub(crate) const PRESET: [&str; 4] = ["errors", "rejections", "throughput", "latency"];
/// The buckets for durations that the agent sorts itself, in seconds.
const EDGES: [f64; 22] = [
    0.0005, 0.001, 0.002, 0.003, 0.005, 0.0075, 0.01, 0.015, 0.025, 0.035, 0.05, 0.075, 0.1, 0.15, 0.25,
    0.35, 0.5, 0.75, 1.0, 2.5, 5.0, 10.0,
];

/// A reading or a problem. It is `None` while there is nothing to say, as at the first look at a counter.
pub(crate) type Outcome = Result<Option<Reading>, String>;

/// Something that is measured each second.
pub(crate) trait Source: Send {
    /// The outcome for each of its signals in their order, or a problem of them all.
    fn read(&mut self) -> Result<Vec<Outcome>, String>;
}

/// Counters aren't read at one instant, so `bad` may be ahead of `requests`.
pub(crate) fn counts(requests: u32, bad: u32) -> Reading {
    Reading::Counts { requests: requests.max(bad), bad }
}

pub(crate) fn rate(events: f64, elapsed: Duration) -> Reading {
    Reading::Gauge(events / elapsed.as_secs_f64().max(1e-3))
}

pub(crate) fn histogram(durations: &[f64]) -> Reading {
    let mut counts = vec![0; EDGES.len() + 1];
    for seconds in durations {
        counts[EDGES.partition_point(|edge| edge < seconds)] += 1;
    }
    Reading::Histogram { edges: EDGES.to_vec(), counts }
}

/// Counters as they were at the last look.
pub(crate) struct Last<T>(Option<(Instant, T)>);

impl<T> Default for Last<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> Last<T> {
    /// Keeps `new`, and gives `compare` the old counters, the new ones and the time between them.
    pub(crate) fn advance<R>(
        &mut self,
        new: T,
        compare: impl FnOnce(&T, &T, Duration) -> Option<R>,
    ) -> Option<R> {
        let now = Instant::now();
        let result = self.0.as_ref().and_then(|(then, old)| compare(old, &new, now - *then));
        self.0 = Some((now, new));
        result
    }
}
