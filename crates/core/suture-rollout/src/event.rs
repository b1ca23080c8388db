//! The transitions of a rollout. Store the events of a step together, before sending any order.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::activation::Point;
use crate::generation::Term;
use crate::group::Seat;
use crate::input::Signed;
use crate::node::{Node, Order};
use crate::plan::Action;

/// One change of the state. Stages count from 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Event {
    /// Another server leads.
    LeaderChanged(Term),
    /// A node joined, came back from retirement, or changed.
    Joined(Node),
    /// This node no longer exists.
    Retired(String),
    /// This retired node will never return, as a deleted pod won't. Of its alarms, only warnings end.
    Forgotten(String),
    /// Another machine has the name of this node. Nothing that was known of the last one counts.
    Replaced(String),
    /// The machine that took this name turns out to have what the last one had, which counts again.
    Recognized(String),
    /// This node carries these members of consensus groups.
    Seated(String, BTreeSet<Seat>),
    /// An operator's request was accepted.
    Accepted(Signed),
    /// This node has a new order, which the caller sends.
    Ordered(String, Order),
    /// This node has carried out its order.
    Confirmed(String),
    /// Only the standing rule applies to this node now, because a process needs a new order, or the log has lost the last one.
    OrderExpired(String),
    /// This node didn't get the patch, for this reason.
    AttemptFailed(String, String),
    /// This stage begins, or begins anew.
    StageStarted(usize),
    /// An operator promoted while these gates lacked data. The new stage patches its nodes without them.
    GatesWaived(BTreeSet<String>),
    /// The stage has all of its nodes, and has soaked for this long.
    Soaked(Duration),
    /// This gate failed, for this reason. It stays failed until it passes or the plan is replaced.
    GateFailed(String, String),
    /// This gate passes again.
    GateRecovered(String),
    /// An alarm, the response to it, and its explanation.
    Raised(Alarm, Action, String),
    /// A resume also covers this incident of this node, which came while its alarm was open.
    Acknowledged(String, String),
    /// The rollback of this stage and the later ones begins.
    RollbackStarted(usize),
    /// This node is to lose the patch, as soon as its groups allow it.
    Recalled(String),
    /// The activation has a new point, or has moved on.
    Activation(Point),
    /// Each node of the rollback has confirmed that the patch is gone.
    RollbackFinished,
    /// The last stage has passed.
    Completed,
    /// Whether this node runs only builds that have the fix, and so needs no patch.
    Fixed(String, bool),
    /// Whether this node has been silent for so long that the rollout no longer waits for it.
    Gone(String, bool),
    /// This node should be protected and isn't, with the explanation. It is an alarm that only tells.
    Exposed(String, Lapse, String),
    /// This node is protected again.
    Protected(String),
    /// Whether all nodes run builds that have the fix, so that the patch is no longer needed.
    PatchRetired(bool),
    /// This workload fails without the patch too, so its hold ends.
    Released(String),
}

/// How a node falls short of the protection that it should have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lapse {
    /// A process runs without the patch that the node has confirmed.
    Lost,
    /// A process runs a build that the patch isn't for, and that isn't known to have the fix.
    OtherBuild,
    /// The patch runs, but a process that starts would not get it.
    UntilRestart,
    /// The node has come after the completion, and doesn't get the patch.
    Waits,
    /// The node has long had no process that the patch is for.
    NoProcess,
}

/// A cause for telling, holding or rolling back.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Alarm {
    /// This gate failed.
    Gate(String),
    /// This node reported a crash or a failed health check.
    Harm(String),
    /// Data has been missing for longer than the plan allows.
    MissingData,
    /// The deadline has passed.
    Deadline,
    /// The activation at this point didn't go as ordered.
    Point(u64),
    /// A rollback has waited long for a group.
    Delay,
    /// This node has a [`Lapse`].
    Exposed(String),
    /// This node has fallen silent with a patch that has not passed all stages.
    Gone(String),
    /// A patch that retired in the middle of its stages is needed again.
    Needed,
    /// A rollback concerns both this rollout and the one with this name.
    Rollout(String),
    /// After completion, failures have repeated in this workload. It holds no other.
    Workload(String),
}
