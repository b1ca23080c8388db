//! Where a rollout stands, and what it waits for.

use std::fmt;
use std::time::Duration;

/// A rollout as an operator sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// The state in one word.
    pub summary: Summary,
    /// The current stage, from 0.
    pub stage: usize,
    /// What keeps the rollout, or a node that it needs, from going on.
    pub blockers: Vec<Blocker>,
    /// The nodes that count against the plan's `max_unavailable`.
    pub unavailable: Vec<String>,
    /// How many nodes have confirmed the patch, and not reported otherwise since.
    pub patched: usize,
    /// How many are to have it.
    pub targets: usize,
}

/// The state of a rollout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Summary {
    /// Nobody has started it.
    Planned,
    /// Only closed change windows are in the way.
    WaitingForWindow,
    /// Nodes are being patched.
    Running,
    /// The nodes of the stage are watched, for this much longer.
    Soaking(Duration),
    /// An operator has paused it.
    Paused,
    /// It can't go on. The blockers say why.
    Blocked,
    /// The patch is being taken back.
    RollingBack,
    /// No node has the patch.
    RolledBack,
    /// All stages have passed.
    Completed,
    /// An operator has stopped it for good.
    Aborted,
}

/// Something that a rollout waits for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Blocker {
    /// This operator paused or holds, for this reason.
    Operator(String, String),
    /// An alarm with this explanation has not been acknowledged.
    Alarm(String),
    /// The stage needs a promotion.
    Approval,
    /// This gate has not passed, for this reason.
    Gate(String, String),
    /// This node has no fresh report.
    Silent(String),
    /// The patch on this node isn't as ordered.
    Differs(String),
    /// This node has not shown that it could take the patch back.
    CannotRollBack(String),
    /// This node has used up its attempts. The last failed for this reason.
    Exhausted(String, String),
    /// This region has no open change window.
    Window(String),
    /// The plan's `max_unavailable` is reached.
    FleetLimit,
    /// The limit of this group is reached by these nodes.
    GroupLimit(String, Vec<String>),
    /// The first stage has no node, or all of them.
    NoCanary,
    /// No node fits this later stage.
    EmptyStage,
}

impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Operator(by, reason) if reason.is_empty() => write!(f, "{by} has stopped it; resume it"),
            Self::Operator(by, reason) => write!(f, "{by} has stopped it ({reason}); resume it"),
            Self::Alarm(text) => write!(f, "{text}; resume or roll back"),
            Self::Approval => write!(f, "the stage needs an approval; promote it"),
            Self::Gate(gate, reason) => write!(f, "gate {gate} has not passed: {reason}"),
            Self::Silent(node) => write!(f, "{node} doesn't report; repair or retire it"),
            Self::Differs(node) => write!(f, "the patch on {node} isn't as ordered; look at its agent"),
            Self::CannotRollBack(node) => write!(f, "{node} couldn't take the patch back; repair or skip it"),
            Self::Exhausted(node, reason) => {
                write!(f, "{node} failed too often ({reason}); retry or skip it")
            }
            Self::Window(region) => write!(f, "region {region} has no open change window"),
            Self::FleetLimit => write!(f, "as many nodes are unavailable as the plan allows"),
            Self::GroupLimit(group, nodes) => write!(f, "group {group} waits for {}", nodes.join(", ")),
            Self::NoCanary => write!(f, "the first stage has no node or all of them; replace the plan"),
            Self::EmptyStage => write!(f, "no node fits the stage; promote it or replace the plan"),
        }
    }
}
