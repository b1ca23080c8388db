//! The content of a report, which is also its JSON. Stages count from 1.

use jiff::Timestamp;
use serde::Serialize;
use suture_fleet_api::view::{LogLine, RolloutState};
use suture_rollout::Desired;

/// What happened in one rollout. All times are those at which the server recorded something.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Report {
    /// The name of the rollout.
    pub name: String,
    /// The title of its bundle.
    pub title: String,
    /// Whether it carries a full update, and of which kind.
    #[serde(skip_serializing_if = "suture_rollout::Method::is_live")]
    pub method: suture_rollout::Method,
    /// The SHA-256 of the bundle.
    pub bundle: String,
    /// The digest of the last plan.
    pub plan: String,
    /// Where it stands. The log doesn't show what a stage waits for, so a stage is running or paused.
    pub state: RolloutState,
    /// When it was started.
    pub started: Option<Timestamp>,
    /// When it completed, was rolled back or was aborted.
    pub ended: Option<Timestamp>,
    /// Up to when times are counted: the last change of a rollout that has ended, or the end of the log.
    pub until: Timestamp,
    /// Whether the signatures of the log were checked.
    pub verified: bool,
    /// How long it took until 50, 90 and 100 % of the nodes ran the patch.
    pub time_to_protect: [Protection; 3],
    /// Each run of a stage.
    pub stages: Vec<StageRun>,
    /// What operators and the server decided.
    pub decisions: Vec<Decision>,
    /// What differed from the plan.
    pub deviations: Vec<Deviation>,
    /// The rollbacks, aborts and alarms that kept the patch from going on.
    pub prevented: Vec<Prevention>,
    /// The requests about it that the server refused.
    pub refused: Vec<LogLine>,
    /// The nodes of the plan, by name.
    pub nodes: Vec<NodeHistory>,
    /// Each change of the number of patched nodes since the start.
    pub progress: Vec<Coverage>,
    /// Everything in order.
    pub timeline: Vec<LogLine>,
}

/// When a share of the nodes first ran the patch. Skipped nodes count, and retired ones don't.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Protection {
    /// The share.
    pub percent: usize,
    /// The time since the start, if it was reached.
    pub after_ms: Option<u64>,
}

/// How many nodes ran the patch from one moment on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Coverage {
    /// The time since the start.
    pub after_ms: u64,
    /// The nodes with the patch.
    pub patched: usize,
    /// All nodes of the plan.
    pub targets: usize,
}

/// One run of a stage. A partial rollback or a new plan begins another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct StageRun {
    /// Its number.
    pub stage: usize,
    /// Its nodes in words.
    pub scope: String,
    /// The soak that the plan asks for.
    pub planned_soak_ms: u64,
    /// When it began.
    pub began: Timestamp,
    /// When it had all of its nodes.
    pub soak_began: Option<Timestamp>,
    /// When it ended.
    pub ended: Option<Timestamp>,
    /// How it ended, in words.
    pub outcome: String,
    /// The verdicts of the gates that failed in it, or with which it ended.
    pub verdicts: Vec<String>,
}

/// One decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Decision {
    /// The principal, or the server.
    pub by: String,
    /// The fingerprint of the key that signed. Absent for a token, and for the server.
    pub key: Option<String>,
    /// When and what, with the role and the reason.
    #[serde(flatten)]
    pub line: LogLine,
}

/// One thing that didn't go as planned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Deviation {
    /// When it first happened.
    pub at: Timestamp,
    /// One sentence.
    pub text: String,
    /// The nodes to which it happened, once for each time.
    pub nodes: Vec<String>,
}

/// Something that kept the patch from going on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Prevention {
    /// When.
    pub at: Timestamp,
    /// The decision, in one sentence.
    pub cause: String,
    /// How many nodes had been told to apply the patch.
    pub touched: usize,
    /// How many had not.
    pub spared: usize,
    /// The time since the first node was told to.
    pub noticed_after_ms: Option<u64>,
    /// How long the rollback took, if there was one and it has finished.
    pub rollback_ms: Option<u64>,
}

/// One node in the rollout.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct NodeHistory {
    /// Its name.
    pub name: String,
    /// The stage in which it was last told to apply the patch.
    pub stage: Option<usize>,
    /// Its state in the end.
    pub outcome: NodeOutcome,
    /// How long it ran without the patch since the start, or since it joined.
    pub exposed_ms: u64,
    /// How long it ran with the patch.
    pub patched_ms: u64,
    /// The orders that it carried out.
    pub operations: Vec<Operation>,
}

/// The state of a node in the end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeOutcome {
    /// It hasn't confirmed its last order, so it may run the patch or not.
    Unconfirmed,
    /// An operator left it out.
    Skipped,
    /// It was told to apply the patch, and doesn't run it.
    TakenBack,
    /// It was never told to.
    #[default]
    Untouched,
    /// It has the patch dark, or waits for the activation.
    Installed,
    /// It runs the patch.
    Patched,
    /// It was retired, or lost the labels of the plan.
    Left,
}

/// One order that a node carried out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Operation {
    /// When.
    pub at: Timestamp,
    /// The order.
    pub desired: Desired,
    /// The longest stop of a process.
    pub pause_us: Option<u32>,
    /// Checkpoints, restores and comparisons.
    pub notes: Vec<String>,
}

/// The milliseconds from one time to a later one.
pub(crate) fn between(from: Timestamp, to: Timestamp) -> u64 {
    u64::try_from(to.as_millisecond() - from.as_millisecond()).unwrap_or(0)
}
