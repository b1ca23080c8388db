//! The point at which a new rule takes effect in a whole group, and how far the nodes are with it.

use serde::{Deserialize, Serialize};
pub use suture_patch::Class;
use utoipa::ToSchema;

use crate::generation::Generation;

/// How a plan activates its patch. An operator names the point later.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Activation {
    /// The group that changes its rule.
    pub group: String,
    /// The name under which the patch asks `suture-activation`.
    pub feature: String,
    /// The version of that feature.
    pub version: u32,
    /// What the point counts.
    pub unit: Unit,
    /// The percentage of the voting power that must be armed.
    pub threshold: u8,
    /// The waiting period between the approval and the point, in `unit`.
    pub wait: u64,
    /// Who says whether the rule changes at a point.
    #[serde(default, skip_serializing_if = "Decider::is_group")]
    pub decided_by: Decider,
}

/// Who decides the outcome of an activation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Decider {
    /// The members, in their blocks. The program links `suture-activation`.
    #[default]
    Group,
    /// The server, when half of the waiting period is over. The patch asks its agent for the outcome.
    Server,
}

impl Decider {
    /// Whether it is the default.
    pub fn is_group(&self) -> bool {
        *self == Self::Group
    }
}

/// What a point of activation counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Unit {
    /// Blocks, or entries of a log.
    Height,
    /// Terms or epochs.
    Term,
    /// Unix seconds of the time that the group has agreed on.
    Time,
}

impl Unit {
    /// A position in words, such as "height 1200".
    pub fn describe(self, position: u64) -> String {
        let time =
            i64::try_from(position).ok().and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
        match (self, time) {
            (Self::Height, _) => format!("height {position}"),
            (Self::Term, _) => format!("term {position}"),
            (Self::Time, Some(time)) => time.to_string(),
            (Self::Time, None) => format!("second {position}"),
        }
    }
}

/// The last point that an operator has named.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ActivationPoint)]
pub struct Point {
    /// The first position with the new rule.
    pub at: u64,
    /// How far it is.
    pub progress: Progress,
    /// Rises with each change. A node ignores a lower one.
    pub generation: Generation,
}

/// How far an activation is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Progress {
    /// Nodes are being armed. Nothing activates yet.
    Arming,
    /// It is approved, and happens unless it is called off in time.
    Committed,
    /// The server has decided that it happens, and it can't be called off.
    Decided,
    /// It was approved, and the group has yet to confirm the call-off.
    CallingOff,
    /// It doesn't happen.
    CalledOff,
    /// The group applies the new rule.
    Active,
}

impl Progress {
    /// Whether the group applies the new rule, or may come to.
    pub fn may_activate(self) -> bool {
        matches!(self, Self::Committed | Self::Decided | Self::CallingOff | Self::Active)
    }

    /// Whether nothing can keep the new rule from taking effect.
    pub fn is_certain(self) -> bool {
        matches!(self, Self::Decided | Self::Active)
    }
}

/// What the program on a node says about the activation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Standing {
    /// Where it is now, in the unit of the activation.
    pub position: u64,
    /// The last point that it knows.
    pub at: Option<u64>,
    /// How far it is with that point.
    pub readiness: Readiness,
}

/// How far one node is with a point.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Readiness {
    /// It has no point, or its code lacks the rule.
    #[default]
    Unarmed,
    /// It has stored the point, and its code has the rule.
    Armed,
    /// It has stored the approval too.
    Committed,
    /// It knows that the rule doesn't change at this point.
    CalledOff,
    /// It applies the new rule.
    Active,
    /// It has stopped taking part, because its code lacks the rule.
    Stopped,
}
