//! Runs many seeds, and some of them twice.

use std::ops::Range;
use std::time::Duration;

use crate::scenario::Scenario;
use crate::violation::{Invariant, Violation};
use crate::world::End;

/// One in this many seeds runs twice, with its whole trace.
const TWICE_EVERY: u64 = 50;
/// A sweep ends after this many failures.
const FAILURES_MAX: usize = 20;

/// The results of many seeds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sweep {
    /// How many have run.
    pub seeds: u64,
    /// Those whose rollout completed.
    pub completed: u64,
    /// Those among them that activated a rule.
    pub activated: u64,
    /// Those that were rolled back.
    pub rolled_back: u64,
    /// Those that the planner refused.
    pub refused: u64,
    /// Those with the real agent's logic.
    pub with_real_agents: u64,
    /// Those with a day of the real server.
    pub with_day: u64,
    /// Those that ran twice.
    pub compared: u64,
    /// The virtual time of all.
    pub time: Duration,
    /// The seeds that broke an invariant.
    pub failures: Vec<(u64, Violation)>,
}

impl Sweep {
    /// Runs seeds, each with its own number of nodes unless `nodes` is given. It ends early after 20 failures.
    pub fn of(seeds: Range<u64>, nodes: Option<usize>) -> Self {
        let mut sweep = Self::default();
        for seed in seeds {
            sweep.add(seed, nodes);
            if sweep.failures.len() >= FAILURES_MAX {
                break;
            }
        }
        sweep
    }

    fn add(&mut self, seed: u64, nodes: Option<usize>) {
        let scenario = Scenario::generate(seed, nodes);
        let is_compared = seed.is_multiple_of(TWICE_EVERY);
        let run = if is_compared { scenario.explain() } else { scenario.run() };
        if is_compared && run != Scenario::generate(seed, nodes).explain() {
            let what = "a second run has another trace".to_owned();
            self.failures.push((seed, Violation { invariant: Invariant::Determinism, what }));
        }
        self.seeds += 1;
        self.compared += u64::from(is_compared);
        self.with_real_agents += u64::from(scenario.has_real_agents);
        self.with_day += u64::from(scenario.day.is_some());
        self.activated += u64::from(run.has_activated);
        self.time += run.time;
        match run.end {
            End::Completed => self.completed += 1,
            End::RolledBack => self.rolled_back += 1,
            End::Refused(_) => self.refused += 1,
            End::Broken(violation) => self.failures.push((seed, violation)),
            End::Held | End::Unfinished => {}
        }
    }
}
