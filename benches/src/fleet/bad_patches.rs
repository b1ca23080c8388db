//! Measures how soon a bad patch is taken back, and how often a good one is.
//!
//! Each trial is a rollout with a canary and a control node of its own, so all run at once.

use std::fmt::Write as _;
use std::thread;
use std::time::Duration;

use clap::Args;
use suture_rollout::{Desired, Node};

use super::agent::Agent;
use super::server::Setup;
use super::service::Behaviour::{
    self, AlwaysWorse, Bursts, Crashes, Drifts, MoreErrors, Slower, Stalls, Steady,
};
use super::simulation::Simulation;
use super::{GATES, percentile};
use crate::Failure;

/// The name, and how canary and control behave.
const SCENARIOS: [(&str, [Behaviour; 2]); 8] = [
    ("bad: crash", [Crashes; 2]),
    ("bad: latency + 20 %", [Slower; 2]),
    ("bad: errors × 2", [MoreErrors; 2]),
    ("good: no change", [Steady; 2]),
    ("good: both drift", [Drifts; 2]),
    ("good: bursts of 10 errors", [Bursts; 2]),
    ("good: stalls, 1 s a minute", [Stalls; 2]),
    ("good: canary always 5 % worse", [AlwaysWorse, Steady]),
];

#[derive(Debug, Args)]
pub(super) struct Trials {
    /// The rollouts in each scenario of `bad-patches`
    #[arg(long = "trials", default_value_t = 25, value_parser = clap::value_parser!(u16).range(1..))]
    count: u16,
    /// The seconds of traffic before their patch
    #[arg(long, default_value_t = 90)]
    baseline: u64,
    /// The seconds for which their patch is watched
    #[arg(long, default_value_t = 120)]
    watch: u64,
}

impl Trials {
    /// Returns a table.
    pub(super) fn measure(&self, setup: Setup) -> Result<String, Failure> {
        let (count, watch) = (usize::from(self.count), Duration::from_secs(self.watch));
        let trials = 0..SCENARIOS.len() * count;
        let nodes = trials.clone().flat_map(|trial| {
            ["canary", "control"].map(|arm| node(arm, trial)).into_iter().zip(SCENARIOS[trial / count].1)
        });
        let fleet = Simulation::start(setup, 1, &nodes.collect::<Vec<_>>())?;
        thread::sleep(Duration::from_secs(self.baseline));
        for trial in trials.clone() {
            let stages =
                format!("[{{ nodes = ['canary-{trial}'], soak = '24h' }}, {{ percent = 100, soak = '0s' }}]");
            fleet.roll_out(
                &format!("trial-{trial}"),
                &format!("labels.trial = '{trial}'\nstage = {stages}\n{GATES}"),
            )?;
        }
        fleet.until_agents(trials.len(), "were patched", |agent| !agent.state().orders.is_empty())?;
        thread::sleep(watch);
        let mut table = format!(
            "\n| patch, after {} s of 100 requests/s and arm | rolled back in {} s | median | p90 |\n| --- | --- | --- | --- |\n",
            self.baseline, self.watch
        );
        for ((name, _), agents) in SCENARIOS.iter().zip(fleet.agents.chunks(2 * count)) {
            let exposures =
                agents.iter().step_by(2).map(|canary| exposure(canary).filter(|time| *time <= watch));
            // A patch that stayed counts as slower than all that were taken back.
            let mut seconds: Vec<_> =
                exposures.map(|time| time.map_or(f64::INFINITY, |time| time.as_secs_f64())).collect();
            let taken_back = seconds.iter().filter(|time| time.is_finite()).count();
            let [median, p90] = [50, 90].map(|percent| match percentile(&mut seconds, percent) {
                f64::INFINITY => "–".to_owned(),
                time => format!("{time:.1} s"),
            });
            writeln!(table, "| {name} | {taken_back} of {count} | {median} | {p90} |")?;
        }
        Ok(table)
    }
}

fn node(arm: &str, trial: usize) -> Node {
    Node {
        name: format!("{arm}-{trial}"),
        labels: [("trial".to_owned(), trial.to_string())].into(),
        ..Node::default()
    }
}

/// From the order to patch until the order to remove, which follows when the server knows that the old code runs.
fn exposure(canary: &Agent) -> Option<Duration> {
    let [on, removed] =
        [Desired::On, Desired::Removed].map(|desired| canary.ordered(|order| order.desired == desired));
    Some(removed? - on?)
}
