//! Where a rollout stands, and what it waits for.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::activation::Point;
use crate::group::Absence;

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
    /// How many nodes have confirmed the patch, and have a fresh report that all processes run it.
    pub patched: usize,
    /// The same for those that have it dark.
    pub dark: usize,
    /// How many are to have it.
    pub targets: usize,
    /// How many need no patch, by a fresh report that their builds have the fix.
    pub fixed: usize,
    /// How many are no longer waited for.
    pub gone: usize,
}

/// How far an activation is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Arming {
    /// The last point.
    pub point: Option<Point>,
    /// Where the group is now.
    pub position: Option<u64>,
    /// The voting power that is armed for the point, and that of the whole group.
    pub power: Option<(u128, u128)>,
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
    /// The activation is approved, and the group has yet to reach its point.
    Activating,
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
    /// This node isn't with this group, for this reason.
    Away(String, String, Absence),
    /// This group can't spare another member while these are away.
    Margin(String, Vec<(String, Absence)>),
    /// In this group, this member is claimed by all of these nodes.
    SharedSeat(String, String, Vec<String>),
    /// The nodes of one of these groups carry the members that the other one lacks.
    SplitGroup(String, String),
    /// This node leads this group, whose followers are in later stages.
    Leader(String, String),
    /// This group would run these builds, each on this node among others.
    MixedBuilds(String, BTreeMap<String, String>),
    /// The class of the patch needs a consensus group, and this node has none.
    NoGroup(String),
    /// No operator has named a point of activation.
    NoPoint,
    /// This percentage of the voting power is armed, and that one is needed.
    TooFewArmed(u8, u8),
    /// The activation at this point needs its approval.
    Activation(String),
    /// The group has yet to reach this point.
    Point(String),
    /// The group has yet to confirm the call-off.
    CallOff,
}

/// The first few, because the text may become an entry of the log.
pub(crate) fn list<T: AsRef<str>>(names: impl Iterator<Item = T>) -> String {
    const SHOWN: usize = 5;
    let names: Vec<_> = names.map(|name| name.as_ref().to_owned()).collect();
    match names.len().saturating_sub(SHOWN) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names[..SHOWN].join(", ")),
    }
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
            Self::CannotRollBack(node) => write!(f, "{node} couldn't revert the patch; repair or skip it"),
            Self::Exhausted(node, reason) => {
                write!(f, "{node} failed too often ({reason}); retry, rescue or skip it")
            }
            Self::Window(region) => write!(f, "region {region} has no open change window"),
            Self::FleetLimit => write!(f, "as many nodes are unavailable as the plan allows"),
            Self::GroupLimit(group, nodes) => write!(f, "group {group} waits for {}", list(nodes.iter())),
            Self::NoCanary => write!(f, "the first stage has no node or all of them; replace the plan"),
            Self::EmptyStage => write!(f, "no node fits the stage; promote it or replace the plan"),
            Self::Away(node, group, absence) => write!(f, "{node} of group {group} {absence}"),
            Self::Margin(group, away) if away.is_empty() => {
                write!(
                    f,
                    "group {group} is too small to spare a member, or unknown; add members or skip nodes"
                )
            }
            Self::Margin(group, away) => {
                let away = list(away.iter().map(|(name, absence)| format!("{name} {absence}")));
                write!(f, "group {group} can't spare another member: {away}")
            }
            Self::SharedSeat(group, member, nodes) => write!(
                f,
                "several nodes claim to be member {member} of group {group} ({}); give each group its own \
                 `name` in agent.toml, or retire the node that was replaced",
                list(nodes.iter())
            ),
            Self::SplitGroup(first, second) => write!(
                f,
                "groups {first} and {second} list the same members; give them one `name` in agent.toml, or \
                 names of your own if they are different groups"
            ),
            Self::Leader(node, group) => {
                write!(f, "{node} leads group {group}, and goes last; move the lead, or replace the plan")
            }
            Self::MixedBuilds(group, builds) => {
                let builds = list(builds.iter().map(|(build, node)| format!("{build} on {node}")));
                write!(f, "group {group} would run several builds ({builds}); use one")
            }
            Self::NoGroup(node) => {
                write!(f, "{node} is in no consensus group; give it a [[group]], or skip it")
            }
            Self::NoPoint => write!(f, "the activation needs a point; arm the group"),
            Self::TooFewArmed(armed, needed) => {
                write!(f, "{armed} % of the voting power is armed, and {needed} % must be")
            }
            Self::Activation(point) => write!(f, "the activation at {point} needs an approval; activate it"),
            Self::Point(point) => {
                write!(f, "the group has yet to reach {point}; until then it can be called off")
            }
            Self::CallOff => write!(f, "the group has yet to confirm that the activation is called off"),
        }
    }
}
