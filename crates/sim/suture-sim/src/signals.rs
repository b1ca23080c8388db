//! Invents the requests that nodes serve, and has the real judge compare patched with unpatched nodes.

use suture_rollout::judge::{Counts, Judge, Limits, Sample, Verdict};

use crate::random::{Random, Stream};
use crate::scenario::{Millis, SECOND, Scenario, Workload};

/// The seconds before the patch that the judge gets.
const BASELINE: usize = 30;
/// The load rises and falls within this many seconds.
const PERIOD: u64 = 60;

/// The nodes on one side that deliver signals.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Side {
    pub(crate) nodes: u32,
    /// Their errors, in those of one healthy node.
    pub(crate) errors: f64,
}

pub(crate) struct Signals {
    workload: Workload,
    stages: usize,
    random: Random,
    judge: Option<Judge>,
    stage: usize,
    /// The number of nodes on each side, when the judge last got a baseline.
    sizes: [u32; 2],
}

impl Signals {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let (random, stages) = (Random::new(scenario.seed, Stream::Signals), scenario.plan.stages.len());
        Self { workload: scenario.workload, stages, random, judge: None, stage: 0, sizes: [0; 2] }
    }

    fn sample(&mut self, sides: [Side; 2], now: Millis) -> Sample {
        let phase = f64::from((now / SECOND % PERIOD) as u32) / f64::from(PERIOD as u32);
        let load = f64::from(self.workload.requests)
            * (1.0 + self.workload.swing * (4.0 * (phase - 0.5).abs() - 1.0));
        let [canary, control] = sides.map(|side| {
            let requests = (load * f64::from(side.nodes)) as u32;
            Counts {
                requests,
                bad: self.random.poisson(load * side.errors * self.workload.error_rate).min(requests),
            }
        });
        Sample { canary, control }
    }

    /// Judges one second of canary and control.
    pub(crate) fn judge(&mut self, sides: [Side; 2], stage: usize, now: Millis) -> Verdict {
        let sizes = sides.map(|side| side.nodes);
        let has_both = !sizes.contains(&0);
        if has_both && sizes != self.sizes {
            let healthy = sizes.map(|nodes| Side { nodes, errors: nodes.into() });
            let before: Vec<_> = (0..BASELINE).map(|_| self.sample(healthy, now)).collect();
            match &mut self.judge {
                None => self.judge = Judge::new(Limits::default(), &before).ok(),
                Some(judge) => judge.regroup(&before),
            }
            if let Some(judge) =
                self.judge.as_mut().filter(|_| stage > self.stage && sizes[0] > self.sizes[0])
            {
                judge.begin_stage((self.stages - stage) as u32);
                self.stage = stage;
            }
            self.sizes = sizes;
        }
        let sample = self.sample(sides, now);
        if let Some(judge) = &mut self.judge {
            judge.add(sample);
        }
        match self.judge.as_ref().filter(|judge| has_both || judge.has_failed()) {
            Some(judge) => judge.verdict("errors"),
            None => Verdict::Wait("one side has no requests".to_owned()),
        }
    }
}
