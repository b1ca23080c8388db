//! The schedules and reports of drills, as the log keeps them.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// When a scenario is to be drilled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DrillSchedule)]
pub struct Schedule {
    /// A cron expression, such as `0 9 * * MON`.
    pub cron: String,
    /// Its time zone, such as `Europe/Berlin`.
    pub zone: String,
    /// The seconds after which a due drill is overdue.
    pub grace: u32,
}

/// What happened in one drill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DrillReport)]
pub struct Report {
    /// The name of the scenario.
    pub scenario: String,
    /// The name of the site in its target file.
    pub site: String,
    /// How it ended.
    pub outcome: Outcome,
    /// The mean score of the lines that have one, rounded down.
    pub score: u8,
    /// How long it took.
    pub took_ms: u64,
    /// The rollouts that it planned.
    pub rollouts: Vec<String>,
    /// What the scenario needs and the target lacks.
    pub lacks: Vec<String>,
    /// The steps, then the expectations, then the clean-up.
    pub lines: Vec<Line>,
}

/// How a drill ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = DrillOutcome)]
pub enum Outcome {
    /// Each line with a score has passed.
    Passed,
    /// A line has failed or was late.
    Failed,
    /// A signal has stopped it.
    Interrupted,
    /// It didn't run, because the target lacks something.
    NotApplicable,
}

/// One step, expectation or part of the clean-up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DrillLine)]
pub struct Line {
    /// Which of the three it is.
    pub part: Part,
    /// What was to happen.
    pub name: String,
    /// Whether it did.
    pub mark: Mark,
    /// From 0 to 100. Absent if the line doesn't apply.
    pub score: Option<u8>,
    /// The measured time.
    pub took_ms: Option<u64>,
    /// The time that was allowed.
    pub budget_ms: Option<u64>,
    /// What was seen.
    pub detail: String,
}

/// The parts of a drill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = DrillPart)]
pub enum Part {
    /// A step of the runbook.
    Step,
    /// An expectation about the whole drill.
    Expectation,
    /// Healing faults and taking rollouts back.
    CleanUp,
}

/// The result of one line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
#[schema(as = DrillMark)]
pub enum Mark {
    /// It happened within its budget.
    Passed,
    /// It happened, and missed its budget.
    Late,
    /// It didn't happen.
    Failed,
    /// The drill had stopped before.
    Skipped,
    /// It is about consensus, and the site has none.
    NotApplicable,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::Interrupted => "interrupted",
            Self::NotApplicable => "not applicable",
        })
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Passed => "passed",
            Self::Late => "late",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
            Self::NotApplicable => "not applicable",
        })
    }
}
