//! One node of a rollout.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::event::Lapse;
use crate::group::Seat;
use crate::node::{Desired, Node, Order};

/// A node, and what the rollout has done with it. A snapshot has many, so it leaves out what is usual.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Member {
    /// The node.
    pub node: Node,
    /// Its last order.
    pub order: Order,
    /// Whether the order is unconfirmed.
    #[serde(skip_serializing_if = "is_default")]
    pub in_flight: bool,
    /// The stage in which it was last told to apply the patch.
    pub stage: Option<usize>,
    /// Why each attempt failed.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) failures: Vec<String>,
    /// Whether an operator left it out.
    #[serde(skip_serializing_if = "is_default")]
    pub skipped: bool,
    /// Whether an operator has sent it the patch although it is unhealthy.
    #[serde(skip_serializing_if = "is_default")]
    pub is_rescued: bool,
    /// The text of the alarm for its last incident, once an operator has acknowledged that.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) acknowledged: Option<String>,
    /// Whether it no longer exists.
    #[serde(skip_serializing_if = "is_default")]
    pub retired: bool,
    /// Whether it runs only builds that have the fix.
    #[serde(skip_serializing_if = "is_default")]
    pub fixed: bool,
    /// Whether it has been silent for so long that the rollout no longer waits for it.
    #[serde(skip_serializing_if = "is_default")]
    pub gone: bool,
    /// How it falls short of its protection, once that has been recorded.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) lapse: Option<Lapse>,
    /// Whether it is to lose the patch, and waits for its turn.
    #[serde(skip_serializing_if = "is_default")]
    pub recalled: bool,
    /// Whether its order restarts a service that runs an update, to take that back.
    #[serde(skip_serializing_if = "is_default")]
    pub returns: bool,
    /// Its members of discovered groups.
    #[serde(skip_serializing_if = "is_default")]
    pub seats: BTreeSet<Seat>,
    /// The groups that the plan declares it for.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) declared: Vec<String>,
    /// A tick finds its report by this number, and compares no names.
    pub(crate) slot: usize,
    /// Whether it has the labels of the plan, which no child plan changes.
    pub(super) has_labels: bool,
    /// What was known of the last machine with this name, until a decision is made without it.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) former: Option<Box<Member>>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Member {
    /// Whether it is to have the patch in the end.
    pub(crate) fn is_target(&self) -> bool {
        self.is_planned() && !self.fixed && !self.gone
    }

    /// Whether the plan is for it, whatever it runs.
    pub(crate) fn is_planned(&self) -> bool {
        !self.retired && !self.skipped && self.has_labels
    }

    /// Whether it is to run the patch.
    pub fn is_ordered_on(&self) -> bool {
        self.order.desired == Desired::On
    }

    /// Whether it is to have the patch, dark or on.
    pub fn is_ordered_in(&self) -> bool {
        matches!(self.order.desired, Desired::On | Desired::Dark) && !self.recalled
    }

    /// Whether it has confirmed that it runs the patch.
    pub fn is_patched(&self) -> bool {
        self.is_ordered_on() && !self.in_flight
    }

    /// Whether it never got the patch, or has confirmed that it is gone.
    pub fn is_unpatched(&self) -> bool {
        self.order.desired == Desired::Removed && !self.in_flight && !self.recalled
    }
}
