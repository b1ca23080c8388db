//! Computes the benchmark's table from the timings of all validators.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

/// One height, as the median validator saw it.
pub(crate) struct Height {
    pub(crate) number: u64,
    pub(crate) round: u64,
    committed_ms: f64,
    /// From the start of the height to its commit.
    pub(crate) latency_ms: f64,
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

impl Height {
    pub(crate) fn of(number: u64, seen: &BTreeMap<usize, [u64; 3]>) -> Self {
        let milliseconds =
            |column: usize| median(seen.values().map(|figures| figures[column] as f64 / 1000.0));
        let round = seen.values().map(|figures| figures[0]).max().unwrap_or(0);
        Self { number, round, committed_ms: milliseconds(1), latency_ms: milliseconds(2) }
    }
}

/// One change of all validators.
pub(crate) struct Phase {
    pub(crate) name: &'static str,
    /// Begins with the last height before the first step.
    pub(crate) heights: Vec<Height>,
    /// The heights at which a validator was changed.
    pub(crate) steps: Vec<u64>,
    /// The longest pause, or time from a kill until the validator was caught up.
    pub(crate) away: Duration,
}

impl Phase {
    fn intervals_ms(&self) -> impl Iterator<Item = f64> {
        self.heights.windows(2).map(|pair| pair[1].committed_ms - pair[0].committed_ms)
    }

    fn latencies_ms(&self) -> impl Iterator<Item = f64> {
        self.heights[1..].iter().map(|height| height.latency_ms)
    }
}

/// Compares each phase with the first, in which nothing changed.
pub(crate) fn table(phases: &[Phase]) -> String {
    let worst = |phase: &Phase| phase.latencies_ms().fold(0.0, f64::max);
    let steady = &phases[0];
    let interval = steady.intervals_ms().sum::<f64>() / steady.intervals_ms().count() as f64;
    let mut table =
        "| each validator | heights | missed | rounds above 0 | time lost | commit latency, median (added) \
                     | worst (added) | longest away |\n| --- | --- | --- | --- | --- | --- | --- | --- |\n"
            .to_owned();
    for phase in phases {
        let lost = phase.intervals_ms().map(|time| time - interval).sum::<f64>().max(0.0);
        let (heights, missed) = (phase.heights.len() - 1, (lost / interval).floor());
        let rounds: u64 = phase.heights[1..].iter().map(|height| height.round).sum();
        let (typical, longest) = (median(phase.latencies_ms()), worst(phase));
        let added = (typical - median(steady.latencies_ms()), longest - worst(steady));
        let _ = writeln!(
            table,
            "| {} | {heights} | {missed} | {rounds} | {:.2} s | {typical:.1} ms ({:+.1}) | {longest:.1} ms ({:+.1}) | {:.1} ms |",
            phase.name,
            lost / 1000.0,
            added.0,
            added.1,
            phase.away.as_secs_f64() * 1000.0
        );
    }
    table
}
