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
}
