//! What an agent and the server tell each other.
//!
//! The server names bundles and states, never commands, paths or addresses. Those come from the
//! node's own settings, so a stolen server can't make a node run anything.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use suture_rollout::{Activation, Generation, Membership, Observed, Order, Point, Standing, Term};
use utoipa::ToSchema;

use crate::act::Act;
use crate::classes::{VulnerableCode, VulnerableJar};
use crate::exposure::ProcessGroup;
use crate::instance::Incarnation;
use crate::listing::Listing;
use crate::rule::{History, StandingRule};
use crate::signal::Sample;
use crate::software::{Linked, Service};

/// Asks for the first certificate of a node. It may be repeated with the same key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JoinRequest {
    /// The secret of the token, which decides the node's name and labels.
    pub token: String,
    /// A certificate signing request in PEM. Only its key is used.
    pub csr: String,
    /// The machine's host name. In the pool [`BY_HOST`], the node's name begins with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}

/// The pool whose nodes are named after their machines.
pub const BY_HOST: &str = "by-host";

/// Asks for the next certificate of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RenewRequest {
    /// A certificate signing request in PEM. Only its key is used.
    pub csr: String,
}

/// A node's new certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Issued {
    /// The node's name.
    pub node: String,
    /// The certificate in PEM.
    pub certificate: String,
}

/// What the certificate of a node says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The node's name.
    pub node: String,
    /// Names the join token. Renewals keep it, so a revocation covers all of them.
    pub enrollment: String,
}

/// How far the log was when a leader sent a message.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Position {
    /// The leader.
    pub term: Term,
    /// The number of entries.
    pub size: u64,
    /// In a receipt: proves to later leaders that a server gave out this position.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seal: Option<[u8; 16]>,
}

/// All that the server wants of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct DesiredState {
    /// Changes with the content. The next request names it, and waits for another.
    pub version: String,
    /// The time between two reports. A change is reported at once.
    pub report_every_ms: u32,
    /// At most one for each bundle, the oldest first. A patch that isn't listed stays as it is.
    pub assignments: Vec<Assignment>,
    /// The id of an audit of the node's memory that is due.
    pub audit: Option<String>,
    /// How many signatures on changes of the trust root the server has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amendments: Option<u64>,
    /// The standing rules for the machine and its instances, the oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<StandingRule>,
    /// The position of the server's deposit. A node that has another one offers that, before it obeys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deposit: Option<Position>,
    /// The build-ids of the listed files that the node is to hand over, by the id of each request.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub programs: BTreeMap<String, String>,
    /// By the build-ids of the node's jars, the classes that have an open vulnerability.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, BTreeMap<String, VulnerableCode>>)]
    pub classes: BTreeMap<String, VulnerableJar>,
    /// The same for each instance that the server has placed on this machine, by the agent's name for it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(no_recursion)]
    pub instances: BTreeMap<String, DesiredState>,
}

/// The part of a node in one rollout.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Assignment {
    /// The name of the rollout.
    pub rollout: String,
    /// The SHA-256 of the bundle.
    pub bundle: String,
    /// The SHA-256 of its statements. It changes when more arrive.
    pub statements: String,
    /// Without an order, the node only fetches and checks the bundle, or keeps to its last order.
    pub order: Option<Order>,
    /// Whether an operator has stopped the rollout before its end. A later patch may then take the place
    /// of this one without having its fix.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub yields: bool,
    /// Present from the start if the plan has an activation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activation: Option<Box<Directive>>,
    /// Whether an operator has sent the patch although the node's checks fail without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rescue: bool,
}

/// What a node is to do about an activation. The node checks the acts against its own trust root.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Directive {
    /// As in the plan. It tells the node what to ask its program, also before there is a point.
    pub activation: Activation,
    /// The last point, and how far it is.
    pub point: Option<Point>,
    /// The signed `arm` of that point, and then its signed `activate` if there is one.
    pub acts: Vec<Act>,
}

/// The whole state of a node. Each report replaces the earlier ones.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct NodeReport {
    /// Rises with each report, also over restarts of the agent and jumps of its clock.
    pub sequence: u64,
    /// The version of the agent.
    pub version: String,
    /// Tells people which machine this is: its host name, its boot, and the process of the agent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// The number of the last receipt. Two machines with one identity name theirs out of turn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receipt: Option<u64>,
    /// The highest position in a receipt so far. It shows a new leader whether the database lost entries.
    pub seen: Position,
    /// One for each assignment, and for each patch of an earlier assignment that is still applied.
    pub patches: Vec<PatchReport>,
    /// One for each `[[group]]` of the node's settings.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Membership>,
    /// The `consensus` keys of the node's settings, by process name or unit.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub consensus: BTreeMap<String, bool>,
    /// The names of all signals of the node's settings, also of those that can't be measured now.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub signals: Vec<String>,
    /// The processes that the node's settings name or its bundles concern. Agents of older releases
    /// don't send them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub processes: Option<Vec<ProcessGroup>>,
    /// What those processes and other daemons are made of. It is sent after a change, and to each new leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub software: Option<Vec<Service>>,
    /// It comes with `software`. Agents of older releases don't send it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listing: Option<Box<Listing>>,
    /// Whether the agent keeps `software` and `listing` up to date.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lists_software: bool,
    /// The filter that the last receipt has asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub linked: Option<Box<Linked>>,
    /// The keys of the code in [`DesiredState::classes`] that none of the node's JVMs has loaded.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unloaded: BTreeSet<String>,
    /// The samples since the last receipt, the oldest first.
    pub samples: Vec<Sample>,
    /// The result of the audit that is due.
    pub audit: Option<MemoryAudit>,
    /// All instances, if the agent's settings have any. One whose state is unknown has no report.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub instances: Option<BTreeMap<String, Option<NodeReport>>>,
    /// In the report of a pod's container, which one that is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<Box<Incarnation>>,
}

/// The answer to a report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Receipt {
    /// How far the log is.
    pub position: Position,
    /// Counts the receipts of this node. The next report names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// Present while another machine reports with the same identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cloned: Option<Remedy>,
    /// The index in [`Listing::linked`] of a filter that the server lacks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wants_linked: Option<usize>,
    /// The instances whose lists of software the server has, each with the filter that it lacks. Older servers know no instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub instances: Option<BTreeMap<String, Option<usize>>>,
}

/// How a machine gets an identity of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Remedy {
    /// It joins its pool again, with a new key.
    Rejoin,
    /// It waits for a new token, or for the other machine to leave the name.
    #[serde(other)]
    Wait,
}

/// The state of one patch on a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct PatchReport {
    /// The name of the rollout.
    pub rollout: String,
    /// The last order that the node has finished working on, with or without success.
    pub generation: Generation,
    /// What the processes run. A patch counts as on where another patch or the build has its fix.
    pub observed: Observed,
    /// Whether the node has the bundle, its policy allows it, and it could take the patch back.
    pub ready: bool,
    /// Why the node isn't ready, or why the last order failed.
    pub error: Option<String>,
    /// The last incident under this patch, such as a crash or a failed check. Each has another text. It
    /// is repeated until the patch is removed on order.
    pub harm: Option<String>,
    /// How many processes the bundle concerns.
    pub processes: u32,
    /// Whether all of them run a build that has the fix.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fixed: bool,
    /// A process that runs another build of the program, which isn't known to have the fix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_build: Option<String>,
    /// The longest time for which the last order stopped a process, in microseconds.
    pub pause_us: Option<u32>,
    /// What else the last order did, for the log: checkpoints with their digests, restores, comparisons.
    pub notes: Vec<String>,
    /// The build-ids whose code the processes run once the patch is on, sorted and joined by `+`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<String>,
    /// What the program says, if the assignment has an activation and the program has just answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub activation: Option<Standing>,
    /// Present if the node has a standing rule for the bundle.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history: Option<History>,
    /// Whether a process lacks the patch of a standing rule, and gets it only on a new order.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaits_order: bool,
}

/// A comparison of the code in a node's processes with their builds and patches.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MemoryAudit {
    /// The id of the act that asked for it.
    pub id: String,
    /// How many processes were compared.
    pub processes: u32,
    /// One sentence for each difference.
    pub drift: Vec<String>,
    /// One sentence for each thing that couldn't be compared.
    pub unchecked: Vec<String>,
}
