//! Gives seven validators under load a fix, live and by rolling restart, and measures what the chain loses.
//!
//! Usage: `bench-chain DIRECTORY`. It prints a table, and writes it and a plot to the directory.

#![expect(clippy::cast_precision_loss, reason = "times in microseconds are below 2^52")]

mod figures;
mod plot;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use chain_harness::{Network, Validator, wait_until};

use crate::figures::{Height, Phase};

const VALIDATORS: u64 = 7;
const BLOCK_TIME_MS: u64 = 1000;
const TIMEOUT_MS: u64 = 3000;
const TRANSACTIONS_PER_SECOND: u32 = 50;
const FIX: &str = "frame-length";

/// When a validator is changed.
#[derive(Clone, Copy)]
enum Moment {
    /// In the wait after the height that it has proposed.
    After,
    /// In the wait before it proposes.
    Before,
    /// So that the change falls into the few milliseconds in which it proposes and the others vote.
    During,
}

impl Moment {
    /// How many heights before its turn.
    fn turn_in(self) -> u64 {
        if let Self::After = self { VALIDATORS } else { 1 }
    }

    /// The time from the last block to the change. It differs for each member.
    fn delay_ms(self, member: u64) -> u64 {
        if let Self::During = self { BLOCK_TIME_MS - 3 * member } else { member * BLOCK_TIME_MS / VALIDATORS }
    }
}

/// Changes one validator, and returns how long it was away.
type Step = fn(&mut Validator) -> Duration;

fn patch(validator: &mut Validator) -> Duration {
    let answer = validator.apply(FIX);
    Duration::from_micros(answer["results"][0]["pause_us"].as_u64().unwrap_or_else(|| panic!("{answer}")))
}

fn restart(validator: &mut Validator) -> Duration {
    let start = Instant::now();
    validator.kill();
    validator.start(&format!("chain.{FIX}"));
    wait_until("it takes part again", || validator.says("consensus_caught_up"));
    start.elapsed()
}

struct Bench {
    network: Network,
    /// For each height, the round, commit time and commit latency of each validator.
    timings: BTreeMap<u64, BTreeMap<usize, [u64; 3]>>,
}

impl Bench {
    /// A restart clears a validator's timings, so they are fetched before.
    fn fetch(&mut self, index: usize) {
        for timing in self.network[index].json("/timings").as_array().unwrap() {
            let [height, figures @ ..] =
                ["height", "round", "committed_us", "commit_us"].map(|key| timing[key].as_u64().unwrap());
            self.timings.entry(height).or_default().insert(index, figures);
        }
    }

    /// Changes each validator in turn.
    fn phase(&mut self, name: &'static str, step: Step, moment: Moment) -> Phase {
        let turn_in = moment.turn_in();
        eprintln!("{name}");
        let (mut steps, mut away) = (Vec::new(), Duration::ZERO);
        let mut height = self.network[0].height();
        for member in 0..VALIDATORS {
            let index = member as usize;
            height = (height + 1..=height + VALIDATORS)
                .find(|height| (height + turn_in) % VALIDATORS == member)
                .unwrap();
            self.network[index].reach(height);
            self.fetch(index);
            let made = self.network[index].json(&format!("/blocks/{height}"))["time_ms"].as_u64().unwrap();
            let due = SystemTime::UNIX_EPOCH + Duration::from_millis(made + moment.delay_ms(member));
            std::thread::sleep(due.duration_since(SystemTime::now()).unwrap_or_default());
            away = away.max(step(&mut self.network[index]));
            steps.push(height + 1);
            self.network.wait_until_whole();
            height = self.network[0].height() + 1;
        }
        self.network[0].reach(height + turn_in % VALIDATORS + 1);
        self.network.agree();
        let last = self.network[0].height() - 1;
        for index in 0..self.network.len() {
            self.fetch(index);
        }
        let heights = self.timings.range(steps[0] - 1..=last).map(|(number, seen)| Height::of(*number, seen));
        Phase { name, heights: heights.collect(), steps, away }
    }

    fn revert(&self) {
        for validator in self.network.iter() {
            validator.suture("revert", FIX, &[]);
        }
    }
}

fn main() {
    let directory = PathBuf::from(std::env::args_os().nth(1).expect("usage: bench-chain DIRECTORY"));
    let mut network = Network::init(VALIDATORS as usize, BLOCK_TIME_MS, TIMEOUT_MS).started();
    network.load(TRANSACTIONS_PER_SECOND);
    network.agree();
    let mut bench = Bench { network, timings: BTreeMap::new() };
    let mut phases = vec![bench.phase("no change", |_| Duration::ZERO, Moment::After)];
    phases[0].steps.clear();
    for (name, moment) in
        [("live, before its proposal", Moment::Before), ("live, during its proposal", Moment::During)]
    {
        phases.push(bench.phase(name, patch, moment));
        bench.revert();
    }
    for (name, moment) in
        [("restart, after its proposal", Moment::After), ("restart, before its proposal", Moment::Before)]
    {
        phases.push(bench.phase(name, restart, moment));
    }
    let table = figures::table(&phases);
    print!("{table}");
    std::fs::create_dir_all(&directory).unwrap();
    std::fs::write(directory.join("chain.txt"), table).unwrap();
    std::fs::write(directory.join("chain.svg"), plot::svg(&phases)).unwrap();
    eprintln!("the plot is {}", directory.join("chain.svg").display());
}
