//! Generated traffic whose truth is known, for the tests and the benchmark of the judge.

use std::f64::consts::{SQRT_2, TAU};
use std::time::Duration;

use jiff::Timestamp;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use rand_distr::Poisson;
use suture_fleet_api::signal::{Reading, Sample};
use suture_gates::{Arms, Gates, History, PlanFile};
use suture_rollout::judge::{Counts, Verdict};

const PLAN: &str = r#"
version = 1
stage = [{ count = 1, soak = "10m" }, { percent = 50, soak = "5m" }, { percent = 100, soak = "0s" }]
gate = [{ name = "errors", compare = "errors" }, { name = "latency", compare = "latency" }]
"#;
/// The first is the canary, and the other two share the control's traffic.
const NODES: [&str; 3] = ["a", "b", "c"];
/// Seconds before the patch, and in the first stage.
pub(crate) const SECONDS: usize = 600;
/// A good patch must survive the second stage too. A bad one must be found in the first.
const SECOND_STAGE: usize = 300;
/// The standard deviation of the logarithm of the latency.
const SPREAD: f64 = 0.6;
/// The 90th percentile of the normal distribution.
const P90: f64 = 1.2816;

#[derive(Clone, Copy)]
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    /// Whether slow requests are counted, and the factors below multiply latency. Otherwise errors are.
    latency: bool,
    /// The bucket edge, in standard deviations above the median latency.
    edge: f64,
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
    edge: P90,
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

pub(crate) const GOOD: [Scenario; 17] = [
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
    // These old differences are too small to be seen for certain before the patch.
    Scenario { name: "errors: always 20 % more", bias: 1.2, ..ERRORS },
    Scenario { name: "errors: always 30 % more, bursts", bias: 1.3, burst: [10.0; 2], ..ERRORS },
    Scenario { name: "errors: always 45 % more, bursts", bias: 1.45, burst: [10.0; 2], ..ERRORS },
    Scenario { name: "errors: always 60 % more, bursts", bias: 1.6, burst: [10.0; 2], ..ERRORS },
];

pub(crate) const BAD: [Scenario; 9] = [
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
    Scenario { name: "latency + 20 %, edge at p98", effect: 1.2, edge: 2.0537, ..LATENCY },
    Scenario { name: "latency + 20 %, stalls", effect: 1.2, stalls: 1.0 / 60.0, ..LATENCY },
    Scenario { name: "latency rises to + 30 %", effect: 1.3, onset: [0.0, 600.0], ..LATENCY },
];

/// What each node served in each second.
pub(crate) struct Trace {
    /// The signal that the scenario is about.
    pub(crate) own: Vec<[Counts; 3]>,
    /// The plan's other signal, which doesn't change.
    other: Vec<[Counts; 3]>,
    latency: bool,
}

impl Scenario {
    pub(crate) fn trace(&self, seed: u32) -> Trace {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed.into());
        let seconds = 2 * SECONDS + if self.effect > 1.0 { 0 } else { SECOND_STAGE };
        let other = Self { latency: !self.latency, rates: self.rates, ..ERRORS };
        let [own, other] = [self, &other]
            .map(|signal| (0..seconds).map(|second| signal.sample(&mut random, second)).collect());
        Trace { own, other, latency: self.latency }
    }

    fn sample(&self, random: &mut Xoshiro256PlusPlus, second: usize) -> [Counts; 3] {
        let (time, patched) = (f64::from(second as i32 - SECONDS as i32), second >= SECONDS);
        let wave = (TAU * time / 300.0).sin();
        let level = if self.drift { 1.0 + 0.8 * wave + 2.0 * f64::from(second % 200 < 20) } else { 1.0 };
        let load = if self.day_and_night { 1.0 + 0.95 * wave } else { 1.0 };
        let begun = ((time - self.onset[0]) / (self.onset[1] - self.onset[0])).clamp(0.0, 1.0);
        let effect = if patched { 1.0 + (self.effect - 1.0) * begun } else { 1.0 };
        let burst = self.burst[usize::from(patched)];
        let stall = [(); 2].map(|()| if random.random_bool(self.stalls) { 3.0 } else { 1.0 });
        let mut node = |rate: f64, factor: f64| {
            let share = if self.latency {
                0.5 * libm::erfc((self.edge - (factor * level.powf(0.3)).ln() / SPREAD) / SQRT_2)
            } else {
                0.01 * factor * level
            };
            let mut count = |mean: f64| random.sample(Poisson::new(mean).unwrap());
            let bad = burst * count(rate * load * share / burst);
            Counts { requests: (bad + count(rate * load * (1.0 - share))) as u32, bad: bad as u32 }
        };
        let half = self.rates[1] / 2.0;
        [node(self.rates[0], self.bias * effect * stall[0]), node(half, stall[1]), node(half, stall[1])]
    }
}

/// The seconds from the patch until a gate of a usual plan fails.
pub(crate) fn gates(trace: &Trace) -> Option<usize> {
    let (mut gates, mut history) = (Gates::new(&PlanFile::parse(PLAN).unwrap()), History::default());
    let (errors, latency) =
        if trace.latency { (&trace.other, &trace.own) } else { (&trace.own, &trace.other) };
    let fails = |second: &usize| {
        let clock = Duration::from_secs(*second as u64 + 1);
        for ((name, Counts { requests, bad }), slow) in
            NODES.into_iter().zip(errors[*second]).zip(latency[*second])
        {
            let histogram =
                Reading::Histogram { edges: vec![0.1], counts: vec![slow.requests - slow.bad, slow.bad] };
            let signals =
                [("errors".into(), Reading::Counts { requests, bad }), ("latency".into(), histogram)].into();
            history.add(name, clock, &[Sample { sequence: clock.as_secs(), age_ms: 0, signals }]);
        }
        let (canary, control) = NODES.split_at(second / SECONDS);
        let arms =
            Arms { stage: canary.len().saturating_sub(1), canary: canary.into(), control: control.into() };
        let is_failure = |(_, verdict): &_| matches!(verdict, Verdict::Fail(_));
        second + 1 >= SECONDS
            && gates.tick(clock, Timestamp::UNIX_EPOCH + clock, &history, &arms).iter().any(is_failure)
    };
    (0..errors.len()).find(fails).map(|second| second + 1 - SECONDS)
}
