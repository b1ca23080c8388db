//! Nodes that report one signal, `errors`, to one gate.

use std::time::Duration;

use jiff::Timestamp;
use suture_fleet::gates::{Arms, Gates, History, PlanFile};
use suture_fleet_api::signal::{Reading, Sample};
use suture_rollout::judge::Verdict;

pub(crate) const STAGES: &str = "version = 1\nstage = [{ count = 1, soak = '1m' }, { count = 2, soak = '1m' }, { percent = 100, soak = '0s' }]\n";

pub(crate) struct Fleet {
    pub(crate) file: PlanFile,
    pub(crate) gates: Gates,
    pub(crate) history: History,
    pub(crate) clock: Duration,
    pub(crate) now: Timestamp,
    /// The first so many nodes are patched.
    pub(crate) patched: usize,
    pub(crate) report_every: u64,
    pub(crate) overtaken_by: Option<&'static str>,
    names: Vec<String>,
}

pub(crate) fn errors(bad: u32) -> Reading {
    Reading::Counts { requests: 100, bad }
}

pub(crate) fn latency(counts: [u32; 4]) -> Reading {
    Reading::Histogram { edges: vec![0.01, 0.05, 0.25], counts: counts.into() }
}

/// The history drops it, so the signal is missing.
pub(crate) const NOTHING: Reading = Reading::Gauge(f64::NAN);

pub(crate) fn sample(sequence: u64, age_ms: u32, reading: Reading) -> Sample {
    Sample { sequence, age_ms, signals: [("errors".to_owned(), reading)].into() }
}

#[track_caller]
pub(crate) fn says(verdict: &Verdict, kind: &str, part: &str) {
    let text = format!("{verdict:?}");
    assert!(text.starts_with(kind) && text.contains(part), "expected {kind} with `{part}`: {text}");
}

impl Fleet {
    pub(crate) fn new(nodes: usize, gate: &str) -> Self {
        Self::planned(nodes, &format!("{STAGES}[[gate]]\nname = 'g'\n{gate}"))
    }

    pub(crate) fn planned(nodes: usize, plan: &str) -> Self {
        let file = PlanFile::parse(plan).unwrap();
        let mut names: Vec<_> = (0..nodes).map(|node| format!("n{node}")).collect();
        names.sort();
        let (gates, history) = (Gates::new(&file), History::default());
        Self {
            file,
            gates,
            history,
            clock: Duration::ZERO,
            now: Timestamp::UNIX_EPOCH,
            patched: 0,
            report_every: 1,
            overtaken_by: None,
            names,
        }
    }

    /// Starts the rollout after some seconds of traffic, and patches the first node.
    pub(crate) fn after(mut self, seconds: u64, readings: &[Reading]) -> Self {
        (0..seconds).for_each(|_| self.second(readings));
        self.tick();
        self.patched = 1;
        self
    }

    /// The last reading stands for all further nodes.
    fn second(&mut self, readings: &[Reading]) {
        self.clock += Duration::from_secs(1);
        self.now += Duration::from_secs(1);
        let (second, every) = (self.clock.as_secs(), self.report_every);
        for (index, name) in
            self.names.iter().enumerate().filter(|node| (second + node.0 as u64).is_multiple_of(every))
        {
            let reading = &readings[index.min(readings.len() - 1)];
            let ages = (0..every.min(second)).rev();
            let samples: Vec<_> =
                ages.map(|age| sample(second - age, 1000 * age as u32, reading.clone())).collect();
            self.history.add(name, self.clock, &samples);
        }
    }

    pub(crate) fn tick(&mut self) -> Verdict {
        let mut canary: Vec<&str> = self.names.iter().map(String::as_str).collect();
        let control = canary.split_off(self.patched);
        let arms = Arms {
            stage: self.patched.clamp(1, 3) - 1,
            canary,
            control,
            overtaken_by: self.overtaken_by,
            ..Arms::default()
        };
        self.gates.tick(self.clock, self.now, &self.history, &arms).remove(0).1
    }

    pub(crate) fn run(&mut self, seconds: u64, readings: &[Reading]) -> Verdict {
        for _ in 1..seconds {
            self.run(1, readings);
        }
        self.second(readings);
        self.tick()
    }

    pub(crate) fn restart(&mut self) {
        let saved = self.gates.save();
        (self.gates, self.history, self.clock) = (Gates::new(&self.file), History::default(), Duration::ZERO);
        self.gates.restore(&saved);
    }
}
