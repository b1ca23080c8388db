//! Generated traffic whose truth is known, for the tests and the benchmark of the judge.

use std::f64::consts::{SQRT_2, TAU};

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use rand_distr::Poisson;
use suture_rollout::judge::{Counts, Judge, Limits, Sample};

/// Seconds before the patch, and after it.
const SECONDS: u32 = 600;
/// The standard deviation of the logarithm of the latency.
const SPREAD: f64 = 0.6;
/// The 90th percentile of the normal distribution.
const P90: f64 = 1.2816;

#[derive(Clone, Copy)]
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    /// Whether slow requests are counted, and the factors below multiply latency. Otherwise errors are.
    latency: bool,
    /// Requests a second of canary and control.
    rates: [f64; 2],
    /// What the patch multiplies by.
    effect: f64,
    /// The seconds at which the effect begins, and at which it is full.
    onset: [f64; 2],
    /// What the canary always multiplied by.
    bias: f64,
    /// Errors in a burst, before and after the patch.
    burst: [f64; 2],
    /// The share of seconds in which a side is three times as slow.
    stalls: f64,
    /// Whether both sides get worse and better together.
    drift: bool,
    /// Whether the load of both sides rises and falls.
    day_and_night: bool,
}

const ERRORS: Scenario = Scenario {
    name: "errors: no change",
    latency: false,
    rates: [100.0; 2],
    effect: 1.0,
    onset: [-1.0, 0.0],
    bias: 1.0,
    burst: [1.0; 2],
    stalls: 0.0,
    drift: false,
    day_and_night: false,
};
const LATENCY: Scenario = Scenario { name: "latency: no change", latency: true, ..ERRORS };

pub(crate) const GOOD: [Scenario; 13] = [
    ERRORS,
    Scenario { name: "errors: both sides drift", drift: true, ..ERRORS },
    Scenario { name: "errors: day and night", day_and_night: true, ..ERRORS },
    Scenario { name: "errors: bursts of 10", burst: [10.0; 2], ..ERRORS },
    Scenario { name: "errors: bursts begin on both sides", burst: [1.0, 10.0], ..ERRORS },
    Scenario { name: "errors: always 5 % more", bias: 1.05, ..ERRORS },
    Scenario { name: "errors: always twice as many", bias: 2.0, ..ERRORS },
    Scenario { name: "errors: 2 requests a second", rates: [2.0; 2], ..ERRORS },
    Scenario { name: "errors: 9 control nodes", rates: [100.0, 900.0], ..ERRORS },
    LATENCY,
    Scenario { name: "latency: both sides drift", drift: true, ..LATENCY },
    Scenario { name: "latency: a stall each minute", stalls: 1.0 / 60.0, ..LATENCY },
    Scenario { name: "latency: always 5 % slower", bias: 1.05, ..LATENCY },
];

/// Good patches on a canary whose old difference is too small to be seen before the patch.
pub(crate) const HIDDEN_BIAS: [Scenario; 2] = [
    Scenario { name: "errors: always 20 % more", bias: 1.2, ..ERRORS },
    Scenario { name: "errors: always 30 % more, bursts", bias: 1.3, burst: [10.0; 2], ..ERRORS },
];

pub(crate) const BAD: [Scenario; 8] = [
    Scenario { name: "errors × 2", effect: 2.0, ..ERRORS },
    Scenario { name: "errors × 10", effect: 10.0, ..ERRORS },
    Scenario { name: "errors × 2, bursts of 10", effect: 2.0, burst: [10.0; 2], ..ERRORS },
    Scenario {
        name: "the same, 9 control nodes",
        effect: 2.0,
        burst: [10.0; 2],
        rates: [100.0, 900.0],
        ..ERRORS
    },
    Scenario { name: "errors × 2 from second 300", effect: 2.0, onset: [299.0, 300.0], ..ERRORS },
    Scenario { name: "latency + 20 %", effect: 1.2, ..LATENCY },
    Scenario { name: "latency + 20 %, stalls", effect: 1.2, stalls: 1.0 / 60.0, ..LATENCY },
    Scenario { name: "latency rises to + 30 %", effect: 1.3, onset: [0.0, 600.0], ..LATENCY },
];

/// One sample for each second.
pub(crate) struct Trace {
    pub(crate) before: Vec<Sample>,
    pub(crate) after: Vec<Sample>,
}

impl Scenario {
    pub(crate) fn trace(&self, seed: u32) -> Trace {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed.into());
        let [before, after] = [false, true]
            .map(|patched| (0..SECONDS).map(|second| self.sample(&mut random, second, patched)).collect());
        Trace { before, after }
    }

    fn sample(&self, random: &mut Xoshiro256PlusPlus, second: u32, patched: bool) -> Sample {
        let time = f64::from(second);
        let wave = (2.0 * TAU * time / f64::from(SECONDS)).sin();
        let level = if self.drift { 1.0 + 0.8 * wave + 2.0 * f64::from(second % 200 < 20) } else { 1.0 };
        let load = if self.day_and_night { 1.0 + 0.95 * wave } else { 1.0 };
        let begun = ((time - self.onset[0]) / (self.onset[1] - self.onset[0])).clamp(0.0, 1.0);
        let effect = if patched { 1.0 + (self.effect - 1.0) * begun } else { 1.0 };
        let burst = self.burst[usize::from(patched)];
        let mut side = |rate: f64, factor: f64| {
            let share = if self.latency {
                let stall = if random.random_bool(self.stalls) { 3.0 } else { 1.0 };
                0.5 * libm::erfc((P90 - (factor * stall * level.powf(0.3)).ln() / SPREAD) / SQRT_2)
            } else {
                0.01 * factor * level
            };
            let mut count = |mean: f64| random.sample(Poisson::new(mean).unwrap());
            let bad = burst * count(rate * load * share / burst);
            Counts { requests: (bad + count(rate * load * (1.0 - share))) as u32, bad: bad as u32 }
        };
        Sample { canary: side(self.rates[0], self.bias * effect), control: side(self.rates[1], 1.0) }
    }
}

/// The second in which the judge, with its default limits, fails the canary.
pub(crate) fn judge(trace: &Trace) -> Option<usize> {
    let mut judge = Judge::new(Limits::default(), &trace.before).unwrap();
    let fails = |sample: &Sample| {
        judge.add(*sample);
        judge.has_failed()
    };
    trace.after.iter().position(fails).map(|index| index + 1)
}
