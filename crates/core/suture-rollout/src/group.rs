//! Consensus groups: what a plan declares about one, and what its members report.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// `suture join` names a group `PRESET-DIGEST`, with eight digits, or `PRESET` if it has no identity to go by.
pub(crate) fn preset_of(group: &str) -> &str {
    let is_digest = |text: &str| text.len() == 8 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    group.rsplit_once('-').filter(|(_, digest)| is_digest(digest)).map_or(group, |(preset, _)| preset)
}

/// How much of a group's voting power must take part.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Quorum {
    /// More than half, as in Raft and corosync.
    Majority,
    /// More than two thirds.
    #[default]
    Bft,
}

impl Quorum {
    /// Whether a group with `total` power goes on without `away` of it.
    pub fn tolerates(self, away: u128, total: u128) -> bool {
        match self {
            Self::Majority => 2 * away < total,
            Self::Bft => 3 * away < total,
        }
    }
}

/// What a plan says about a group. It adds to what the members report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The quorum of `members`.
    pub quorum: Quorum,
    /// The voting power of each node. It is empty if the agents discover the members.
    pub members: BTreeMap<String, u64>,
    /// The node that is patched last.
    pub leader: Option<String>,
    /// How long a member may stand still before a round or an election fails.
    pub timeout: Option<Duration>,
    /// The one build of each version, for a group that runs several versions.
    pub versions: BTreeMap<String, String>,
    /// Whether the chain stops a program that has a new rule too early, as Cosmos chains do.
    pub has_upgrade_module: bool,
}

/// One member of a group, and the group as that member sees it.
///
/// A node reports none that it has read before its last operation on a process ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Membership {
    /// The name of the group.
    pub group: String,
    /// Why the member couldn't be asked, or hasn't been yet. Only the two names count then.
    pub problem: Option<String>,
    /// The name that the group knows it by.
    pub member: String,
    /// What the group needs.
    pub quorum: Quorum,
    /// All members, itself and those without a vote included.
    pub peers: BTreeMap<String, Peer>,
    /// Whether it leads, or proposes next.
    pub leads: bool,
    /// Whether it is part of a quorum, and has what the group has decided.
    pub caught_up: bool,
    /// How long a member may stand still before a round or an election fails.
    pub timeout_ms: Option<u32>,
    /// What the group would lose with this member, although its quorum can spare it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// A member as another one sees it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = GroupPeer)]
pub struct Peer {
    /// Its voting power.
    pub power: u64,
    /// Whether it takes part. It is absent if the reporting member can't tell.
    pub is_up: Option<bool>,
}

/// The place of a node in a group that it has discovered.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Seat {
    /// The name of the group.
    pub group: String,
    /// The name that the group knows it by. It is empty until the member has answered once.
    pub member: String,
}

/// Why a member can't be counted on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Absence {
    /// A rollout works on its node.
    AtWork,
    /// Its node has no fresh report, or no member can tell whether it is up.
    OutOfContact,
    /// Its node can't ask it, for this reason.
    Unknown(String),
    /// It has not caught up.
    Behind,
    /// This member sees it as down.
    Suspected(String),
}

/// The members of a group, as the plan or one of them lists them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Roster {
    /// What the group needs.
    pub quorum: Quorum,
    /// By name.
    pub voters: Vec<Voter>,
}

/// One member in a roster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voter {
    /// The name that the roster knows it by.
    pub member: String,
    /// The node that carries it, if that is in the fleet.
    pub node: Option<String>,
    /// Its voting power.
    pub power: u64,
    /// Why it counts as away.
    pub absence: Option<Absence>,
}

impl Voter {
    /// The name of its node, or else its own.
    pub fn name(&self) -> &str {
        self.node.as_deref().unwrap_or(&self.member)
    }

    pub(crate) fn is_on(&self, node: &str) -> bool {
        self.node.as_deref() == Some(node)
    }
}

impl Roster {
    /// The voting power of the chosen members.
    pub fn power(&self, chosen: impl Fn(&Voter) -> bool) -> u128 {
        self.voters.iter().filter(|voter| chosen(voter)).map(|voter| u128::from(voter.power)).sum()
    }

    /// The voting power of all members.
    pub fn total(&self) -> u128 {
        self.power(|_| true)
    }

    /// Whether the group goes on without the chosen members.
    pub(crate) fn goes_on_without(&self, chosen: impl Fn(&Voter) -> bool) -> bool {
        self.quorum.tolerates(self.power(chosen), self.total())
    }
}

impl Absence {
    /// Whether the group itself shows it.
    pub(crate) fn is_fault(&self) -> bool {
        matches!(self, Self::Behind | Self::Suspected(_))
    }
}

impl fmt::Display for Absence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AtWork => write!(f, "is being worked on"),
            Self::OutOfContact => write!(f, "is out of contact"),
            Self::Unknown(why) => write!(f, "can't be asked ({why})"),
            Self::Behind => write!(f, "has not caught up"),
            Self::Suspected(by) => write!(f, "is down as {by} sees it"),
        }
    }
}
