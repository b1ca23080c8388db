//! The consensus groups and the activation of a rollout.

use serde::{Deserialize, Serialize};
use suture_rollout::{Activation, Progress, Quorum};
use utoipa::ToSchema;

/// A consensus group. Its numbers are voting power.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GroupView {
    /// Its name.
    pub name: String,
    /// What it needs.
    pub quorum: Quorum,
    /// All of it.
    pub power: u64,
    /// The most that may be away.
    pub tolerated: u64,
    /// What counts as away now.
    pub away: u64,
    /// What runs the patch.
    pub patched: u64,
    /// The shortest timeout of its consensus.
    pub timeout_ms: Option<u64>,
    /// Its members. It has none while they are unknown.
    pub members: Vec<VoterView>,
    /// For a BFT group: what patched power achieves, from the least.
    pub bands: Vec<BandView>,
}

/// One member of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VoterView {
    /// Its node, or else the name that the group knows it by.
    pub name: String,
    /// Its voting power.
    pub power: u64,
    /// Whether it leads, or proposes next.
    pub leads: bool,
    /// Why it counts as away, such as "has not caught up".
    pub away: Option<String>,
}

/// A range of patched voting power.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BandView {
    /// The least power in it.
    pub from: u64,
    /// What it means for an attack that patched members reject.
    pub meaning: String,
}

/// How far an activation is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ActivationView {
    /// As in the plan.
    pub activation: Activation,
    /// The last point that an operator has named.
    pub at: Option<u64>,
    /// How far that is.
    pub progress: Option<Progress>,
    /// Where the group is now.
    pub position: Option<u64>,
    /// The share of the voting power that is armed for the point, rounded down.
    pub armed_percent: Option<u8>,
}
