//! Runs one drill: the steps, then the expectations, and the clean-up whatever happened.

mod clean_up;
mod expectations;
mod steps;

use std::time::Duration;

use jiff::Timestamp;
use suture_fleet_api::act::Command;
use suture_fleet_api::drill::{Line, Mark, Outcome, Part, Report};
use suture_fleet_api::record::Record;
use suture_fleet_api::view::RolloutView;
use thiserror::Error;

use crate::chain::Chain;
use crate::command::{FROM, Values};
use crate::scenario::Scenario;
use crate::score::{all_pass, judged, marked, mean, millis, timed};
use crate::target::{CHAIN, Target};

const INTERRUPTED: &str = "the drill was interrupted";
/// A probe that hangs may not use up the time of a step.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Who signs an act.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Person {
    /// The one who runs the drill.
    Commander,
    /// The second person, who approves an activation.
    Approver,
}

/// Why a request had no success.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum SiteError {
    /// No server answered.
    #[error("{0}")]
    Unavailable(String),
    /// The server doesn't know the rollout.
    #[error("{0}")]
    NotFound(String),
    /// The server said no.
    #[error("{0}")]
    Refused(String),
    /// Anything else, such as a file that can't be read or a key that doesn't count.
    #[error("{0}")]
    Other(String),
}

/// The outside world of a drill. Each call returns after a bounded time.
pub trait Site {
    /// A time that never jumps.
    fn clock(&self) -> Duration;
    /// Lets a moment pass between two looks.
    fn pause(&mut self);
    /// Whether somebody has asked the drill to stop.
    fn is_interrupted(&self) -> bool;
    /// Uploads the bundle at this path. Returns its digest and the text of the plan at that path.
    fn upload(&mut self, bundle: &str, plan: &str) -> Result<(String, String), SiteError>;
    /// Has the server carry out a command once.
    fn act(&mut self, by: Person, command: Command, reason: &str) -> Result<(), SiteError>;
    /// Asks once for the rollout with this name.
    fn rollout(&mut self, name: &str) -> Result<RolloutView, SiteError>;
    /// The fleet's log.
    fn log(&mut self) -> Result<Vec<(Timestamp, Record)>, SiteError>;
    /// Runs a command. Returns its output for exit code 0, and `Refused` for exit code 1.
    fn run(&mut self, command: &[String], timeout: Duration) -> Result<String, SiteError>;
    /// Shows a line as soon as it is known.
    fn tell(&mut self, line: &Line);
}

/// The answer of one look during a wait.
enum Look<T> {
    Done(T),
    /// With what was seen instead.
    NotYet(String),
    Never(String),
}

struct Drill<'a> {
    scenario: &'a Scenario,
    target: &'a Target,
    site: &'a mut dyn Site,
    id: &'a str,
    /// Each rollout that may exist, the current one last.
    rollouts: Vec<String>,
    /// The rollout that steps are about.
    current: String,
    /// Each fault that may be in effect, with the command that heals it.
    faults: Vec<(String, Vec<String>)>,
    /// Present while the chain is sampled.
    chain: Option<Chain>,
    next_sample: Duration,
    is_cleaning_up: bool,
    lines: Vec<Line>,
}

/// Runs `scenario` at `target`. `id` makes the names of its rollouts unique.
pub fn run(scenario: &Scenario, target: &Target, site: &mut dyn Site, id: &str) -> Report {
    let mut report = Report {
        scenario: scenario.name.clone(),
        site: target.name.clone(),
        outcome: Outcome::NotApplicable,
        score: 0,
        took_ms: 0,
        rollouts: Vec::new(),
        lacks: scenario.lacks(target),
        lines: Vec::new(),
    };
    if !report.lacks.is_empty() {
        return report;
    }
    let began = site.clock();
    let mut drill = Drill {
        scenario,
        target,
        site,
        id,
        rollouts: Vec::new(),
        current: String::new(),
        faults: Vec::new(),
        chain: (scenario.expect.needs_chain() && target.has_consensus).then(Chain::default),
        next_sample: began,
        is_cleaning_up: false,
        lines: Vec::new(),
    };
    drill.take_steps();
    drill.check_expectations();
    let is_interrupted = drill.site.is_interrupted();
    drill.clean_up();
    report.outcome = match all_pass(&drill.lines) {
        true => Outcome::Passed,
        false if is_interrupted => Outcome::Interrupted,
        false => Outcome::Failed,
    };
    report.score = mean(drill.lines.iter().filter_map(|line| line.score));
    report.took_ms = millis(drill.site.clock().saturating_sub(began));
    Report { rollouts: drill.rollouts, lines: drill.lines, ..report }
}

impl Drill<'_> {
    fn add(&mut self, line: Line) {
        self.site.tell(&line);
        self.lines.push(line);
    }

    fn take_steps(&mut self) {
        let mut goes_on = true;
        if self.chain.is_some() {
            // A drill doesn't add harm to a chain that stands already.
            let result = self.await_height();
            goes_on = result.is_ok();
            self.add(judged(Part::Step, "the chain runs before the drill", result));
        }
        for step in &self.scenario.steps {
            if !goes_on || self.site.is_interrupted() {
                self.add(marked(Part::Step, &step.name, Mark::Skipped, ""));
                continue;
            }
            let began = self.site.clock();
            let result = self.take(step);
            let took = self.site.clock().saturating_sub(began);
            goes_on = result.is_ok();
            self.add(timed(judged(Part::Step, &step.name, result), Some(took), step.within));
        }
    }

    /// Looks until it is done, for `timeout` at most, and samples the chain meanwhile.
    fn until<T>(
        &mut self,
        timeout: Duration,
        mut look: impl FnMut(&mut Self) -> Look<T>,
    ) -> Result<T, String> {
        let end = self.site.clock() + timeout;
        loop {
            match look(self) {
                Look::Done(seen) => return Ok(seen),
                Look::Never(seen) => return Err(seen),
                Look::NotYet(_) if self.site.is_interrupted() && !self.is_cleaning_up => {
                    return Err(INTERRUPTED.to_owned());
                }
                Look::NotYet(seen) if self.site.clock() >= end => {
                    return Err(format!("not within {timeout:?}: {seen}"));
                }
                Look::NotYet(_) => {}
            }
            self.site.pause();
            if self.site.clock() >= self.next_sample {
                // The next sample asks for the same heights, and the last one must succeed.
                let _ = self.sample();
            }
        }
    }

    /// Returns the highest height, if the chain is sampled.
    fn sample(&mut self) -> Result<Option<u64>, String> {
        let (Some(chain), Some(probe)) = (&mut self.chain, self.target.probes.get(CHAIN)) else {
            return Ok(None);
        };
        let command = probe.fill(&Values::from([(FROM.to_owned(), chain.from().to_string())]));
        let began = self.site.clock();
        let output = self.site.run(&command, SAMPLE_TIMEOUT.min(self.target.timeout));
        let ended = self.site.clock();
        self.next_sample = ended + self.target.sample_every;
        let added = output.map_err(|why| why.to_string()).and_then(|text| chain.add(&text, began, ended));
        added.map(|()| chain.top()).map_err(|why| format!("the probe `chain` failed: {why}"))
    }

    /// Waits until the chain decides one more height.
    fn await_height(&mut self) -> Result<String, String> {
        let mut first = None;
        self.until(self.target.timeout, |drill| match drill.sample() {
            Ok(Some(top)) if *first.get_or_insert(top) < top => Look::Done(format!("at height {top}")),
            Ok(top) => Look::NotYet(format!("the chain stands at height {}", top.unwrap_or_default())),
            Err(why) => Look::NotYet(why),
        })
    }
}
