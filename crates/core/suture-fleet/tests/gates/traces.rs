//! Generated traffic whose truth is known, for the tests and the benchmark of the judge.

use std::f64::consts::{SQRT_2, TAU};
use std::time::Duration;

use jiff::Timestamp;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use rand_distr::Poisson;
use suture_fleet::gates::{Arms, Gates, History, PlanFile};
use suture_fleet_api::signal::{Reading, Sample};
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
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    /// Whether slow requests are counted, and the factors below multiply latency. Otherwise errors are.
    latency: bool,
    /// The bucket edge, in standard deviations above the median latency.
    edge: f64,
    /// Requests a second of canary and control.
    rates: [f64; 2],
    /// Whether each node has just one request a second instead, as a probe makes it.
    is_probe: bool,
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
    /// What else happens.
    day: Day,
    /// Whether all nodes get the patch at once, so that no control is left.
    is_alone: bool,
}

/// Unless it comes with the patch, each begins in a random second after it.
#[derive(Clone, Copy, PartialEq)]
enum Day {
    Plain,
    /// All traffic fades away within so many seconds.
    Night(usize),
    /// The canary's traffic goes to the other nodes.
    Drain,
    /// Each node has requests for about ten seconds at a time, and none for about forty.
    Spells,
    /// Half of all requests fail for a minute.
    Outage,
    /// The canary serves nothing from so many seconds after the patch on.
    Hang(usize),
    /// Half of all requests fail from the patch on.
    Poison,
}

const ERRORS: Scenario = Scenario {
    name: "errors: no change",
    latency: false,
    edge: P90,
    rates: [100.0; 2],
    is_probe: false,
    effect: 1.0,
    onset: [-1.0, 0.0],
    bias: 1.0,
    burst: [1.0; 2],
    stalls: 0.0,
    drift: false,
    day_and_night: false,
    day: Day::Plain,
    is_alone: false,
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

const ALONE: Scenario = Scenario { is_alone: true, ..ERRORS };

/// Good patches on days that look like harm to the rules beside the judge.
pub(crate) const ORDINARY: [Scenario; 11] = [
    Scenario { name: "all traffic fades away", day: Day::Night(300), ..ERRORS },
    Scenario { name: "all traffic ends at once", day: Day::Night(1), ..ERRORS },
    Scenario { name: "somebody drains the canary", day: Day::Drain, ..ERRORS },
    Scenario { name: "traffic comes in spells", day: Day::Spells, ..ERRORS },
    Scenario { name: "an outage of a minute", day: Day::Outage, ..ERRORS },
    Scenario { name: "no control: errors drift", drift: true, ..ALONE },
    Scenario { name: "no control: bursts begin", burst: [1.0, 10.0], ..ALONE },
    Scenario { name: "no control: 2 requests a second", rates: [2.0; 2], ..ALONE },
    Scenario {
        name: "no control: latency drifts, stalls",
        latency: true,
        drift: true,
        stalls: 1.0 / 60.0,
        ..ALONE
    },
    Scenario { name: "no control: all traffic fades away", day: Day::Night(300), ..ALONE },
    Scenario { name: "no control: an outage of a minute", day: Day::Outage, ..ALONE },
];

/// A good patch whose counts are those of a hang.
pub(crate) const DEPARTURE: Scenario =
    Scenario { name: "the canary's clients leave the plan", day: Day::Hang(300), ..ERRORS };

/// Bad patches that no control shows.
pub(crate) const HIDDEN: [Scenario; 6] = [
    Scenario { name: "the canary hangs", day: Day::Hang(0), ..ERRORS },
    Scenario { name: "the canary hangs from second 300", day: Day::Hang(300), ..ERRORS },
    Scenario { name: "half of all requests fail", day: Day::Poison, ..ERRORS },
    Scenario { name: "no control: half of all requests fail", day: Day::Poison, ..ALONE },
    Scenario { name: "no control: errors × 10 on all", effect: 10.0, ..ALONE },
    Scenario { name: "no control: latency × 2 on all", latency: true, effect: 2.0, ..ALONE },
];

const PROBE: Scenario = Scenario { name: "a probe: no change", is_probe: true, ..ERRORS };

/// A good patch and bad ones, in a service of which only a probe tells.
pub(crate) const PROBED: [Scenario; 5] = [
    PROBE,
    Scenario { name: "a probe: all fail", effect: 100.0, ..PROBE },
    Scenario { name: "a probe: half fail", effect: 50.0, ..PROBE },
    Scenario { name: "a probe: a tenth fail", effect: 10.0, ..PROBE },
    Scenario { name: "a probe: latency × 10", latency: true, effect: 10.0, ..PROBE },
];

/// What each node served in each second.
pub(crate) struct Trace {
    /// The signal that the scenario is about.
    pub(crate) own: Vec<[Counts; 3]>,
    /// The plan's other signal, which doesn't change.
    other: Vec<[Counts; 3]>,
    latency: bool,
    is_alone: bool,
}

impl Day {
    /// Changes the requests of the errors and of the latency.
    fn change(self, random: &mut Xoshiro256PlusPlus, mut signals: [&mut Vec<[Counts; 3]>; 2]) {
        let end = signals[0].len();
        let begins = match self {
            Self::Hang(after) => SECONDS + after,
            Self::Poison => SECONDS,
            Self::Spells => 0,
            _ => random.random_range(SECONDS..end),
        };
        let mut is_busy = [true; 3];
        for second in begins..end {
            is_busy = is_busy.map(|is_busy| is_busy != random.random_bool(if is_busy { 0.1 } else { 0.025 }));
            for (signal, seconds) in signals.iter_mut().enumerate() {
                let nodes = &mut seconds[second];
                match self {
                    Self::Night(length) => {
                        let left = (begins + length).saturating_sub(second + 1) as u32;
                        let mut kept = |count| {
                            (0..count).filter(|_| random.random_ratio(left, length as u32)).count() as u32
                        };
                        for node in nodes {
                            let bad = kept(node.bad);
                            *node = Counts { requests: bad + kept(node.requests - node.bad), bad };
                        }
                    }
                    Self::Drain => {
                        let Counts { requests, bad } = std::mem::take(&mut nodes[0]);
                        nodes[2] = Counts { requests: nodes[2].requests + requests, bad: nodes[2].bad + bad };
                    }
                    Self::Hang(_) => nodes[0] = Counts::default(),
                    Self::Spells => {
                        *nodes =
                            [0, 1, 2].map(|node| if is_busy[node] { nodes[node] } else { Counts::default() });
                    }
                    Self::Outage | Self::Poison
                        if signal == 0 && (self == Self::Poison || second < begins + 60) =>
                    {
                        *nodes = nodes.map(|node| Counts { bad: node.requests / 2, ..node });
                    }
                    Self::Plain | Self::Outage | Self::Poison => {}
                }
            }
        }
    }
}

impl Scenario {
    pub(crate) fn trace(&self, seed: u32) -> Trace {
        let mut random = Xoshiro256PlusPlus::seed_from_u64(seed.into());
        let seconds = 2 * SECONDS + if self.effect > 1.0 { 0 } else { SECOND_STAGE };
        let other = Self { latency: !self.latency, rates: self.rates, is_probe: self.is_probe, ..ERRORS };
        let [mut own, mut other] = [self, &other]
            .map(|signal| (0..seconds).map(|second| signal.sample(&mut random, second)).collect());
        self.day.change(&mut random, [&mut own, &mut other]);
        Trace { own, other, latency: self.latency, is_alone: self.is_alone }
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
            if self.is_probe {
                return Counts { requests: 1, bad: random.random_bool(share.min(1.0)).into() };
            }
            let mut count = |mean: f64| random.sample(Poisson::new(mean).unwrap());
            let bad = burst * count(rate * load * share / burst);
            Counts { requests: (bad + count(rate * load * (1.0 - share))) as u32, bad: bad as u32 }
        };
        let half = self.rates[1] / 2.0;
        let others = if self.is_alone { effect * stall[1] } else { stall[1] };
        [node(self.rates[0], self.bias * effect * stall[0]), node(half, others), node(half, others)]
    }
}

/// The seconds from the patch until the gates of a usual plan stop the rollout.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// A gate fails.
    pub(crate) failure: Option<usize>,
    /// The judge finds the canary worse than the control. The other rules don't change what it sees.
    pub(crate) judge: Option<usize>,
    /// A gate suspects the patch, and so holds the rollout.
    pub(crate) hold: Option<usize>,
}

/// The gates of a plan, as they get a trace.
struct Replay<'t> {
    trace: &'t Trace,
    gates: Gates,
    history: History,
}

impl<'t> Replay<'t> {
    fn new(trace: &'t Trace, plan: &str) -> Self {
        Self { trace, gates: Gates::new(&PlanFile::parse(plan).unwrap()), history: History::default() }
    }

    /// The verdicts after a second in which so many nodes have the patch. The first come just before the patch.
    fn second(&mut self, second: usize, stage: usize, patched: usize) -> Vec<Verdict> {
        let (own, other) = (self.trace.own[second], self.trace.other[second]);
        let (errors, latency) = if self.trace.latency { (other, own) } else { (own, other) };
        let clock = Duration::from_secs(second as u64 + 1);
        for ((name, Counts { requests, bad }), slow) in NODES.into_iter().zip(errors).zip(latency) {
            let histogram =
                Reading::Histogram { edges: vec![0.1], counts: vec![slow.requests - slow.bad, slow.bad] };
            let signals =
                [("errors".into(), Reading::Counts { requests, bad }), ("latency".into(), histogram)].into();
            self.history.add(name, clock, &[Sample { sequence: clock.as_secs(), age_ms: 0, signals }]);
        }
        if second + 1 < SECONDS {
            return Vec::new();
        }
        let (canary, control) = NODES.split_at(patched);
        let arms = Arms { stage, canary: canary.into(), control: control.into(), ..Arms::default() };
        let verdicts = self.gates.tick(clock, Timestamp::UNIX_EPOCH + clock, &self.history, &arms);
        verdicts.into_iter().map(|(_, verdict)| verdict).collect()
    }
}

pub(crate) fn gates(trace: &Trace) -> Outcome {
    let (mut replay, mut outcome) = (Replay::new(trace, PLAN), Outcome::default());
    for second in 0..trace.own.len() {
        let stages = second / SECONDS;
        let patched = if trace.is_alone && stages > 0 { NODES.len() } else { stages };
        for verdict in replay.second(second, stages.saturating_sub(1), patched) {
            let note = |first: &mut Option<usize>| _ = first.get_or_insert(second + 1 - SECONDS);
            match verdict {
                Verdict::Fail(text) => {
                    note(&mut outcome.failure);
                    if text.contains("which chance shows") {
                        note(&mut outcome.judge);
                    }
                }
                Verdict::Suspect(_) => note(&mut outcome.hold),
                _ => {}
            }
        }
        if outcome.judge.is_some() {
            break;
        }
    }
    outcome
}

/// A rollout to three nodes under the plan that `propose --soak` makes.
#[derive(Debug, Default)]
pub(crate) struct Soaked {
    /// The seconds until the canary passes, and the other two nodes get the patch.
    pub(crate) passed: Option<usize>,
    /// Whether a gate fails or holds the rollout before it completes.
    pub(crate) is_stopped: bool,
}

pub(crate) fn soaked(trace: &Trace, soak: usize) -> Soaked {
    let last = soak.min(30);
    let plan = format!(
        "version = 1\nstage = [{{ count = 1, soak = '{soak}s' }}, {{ percent = 100, soak = '{last}s' }}]\n\
         gate = [{{ name = 'errors', compare = 'errors', min_requests = {last} }},\n\
         {{ name = 'latency', compare = 'latency', min_requests = {last} }}]"
    );
    let (mut replay, mut soaked) = (Replay::new(trace, &plan), Soaked::default());
    for second in 0..trace.own.len() {
        let (since_patch, stage) = (second.saturating_sub(SECONDS), usize::from(soaked.passed.is_some()));
        let verdicts = replay.second(second, stage, usize::from(second >= SECONDS) + 2 * stage);
        soaked.is_stopped = verdicts.iter().any(|own| matches!(own, Verdict::Fail(_) | Verdict::Suspect(_)));
        let has_passed = verdicts.iter().all(|own| matches!(own, Verdict::Pass(_)));
        match soaked.passed {
            _ if soaked.is_stopped => break,
            None if has_passed && since_patch >= soak => soaked.passed = Some(since_patch),
            Some(at) if has_passed && since_patch >= at + last => break,
            _ => {}
        }
    }
    soaked
}
