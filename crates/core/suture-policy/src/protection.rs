//! How far the rollouts of a case protect the fleet: the facts that rules about disclosure see.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::error::RequestError;

/// The nodes and the voting power that run the patch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Protection {
    /// How many nodes run the patch.
    pub patched: u64,
    /// How many are to run it.
    pub targets: u64,
    /// The consensus groups of those nodes.
    #[serde(default)]
    pub groups: Vec<Group>,
}

/// A consensus group. Its numbers are voting power.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// Its name.
    pub name: String,
    /// What it needs to go on.
    pub quorum: Quorum,
    /// What runs the patch.
    #[serde(default)]
    pub patched: u64,
    /// All of it.
    #[serde(default)]
    pub power: u64,
}

/// What a group needs to go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Quorum {
    /// More than two thirds.
    Bft,
    /// More than half.
    Majority,
    /// Its members are unknown. It counts as an unprotected group of either kind.
    Unknown,
}

impl Group {
    /// The patched and the whole power, as rules see them.
    pub(crate) fn share(&self) -> (u64, u64) {
        if self.quorum == Quorum::Unknown || self.power == 0 { (0, 1) } else { (self.patched, self.power) }
    }
}

impl Protection {
    /// The group of a kind with the least share of patched power.
    pub(crate) fn least(&self, quorum: Quorum) -> Option<&Group> {
        let scaled = |one: &Group, other: &Group| u128::from(one.share().0) * u128::from(other.share().1);
        let fitting = self.groups.iter().filter(|group| [quorum, Quorum::Unknown].contains(&group.quorum));
        fitting.min_by(|one, other| scaled(one, other).cmp(&scaled(other, one)))
    }

    pub(crate) fn check(&self) -> Result<(), RequestError> {
        if self.patched > self.targets || self.groups.iter().any(|group| group.patched > group.power) {
            return Err(RequestError::Protection);
        }
        Ok(())
    }
}

/// Names the groups that rules see, and the nodes.
impl fmt::Display for Protection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bft = self.least(Quorum::Bft);
        let majority = self.least(Quorum::Majority).filter(|group| Some(*group) != bft);
        for Group { name, quorum, patched, power } in bft.into_iter().chain(majority) {
            match quorum {
                Quorum::Unknown => write!(f, "the members of the group {name} are unknown; ")?,
                _ => write!(f, "group {name} has {patched} of its voting power of {power} patched; ")?,
            }
        }
        write!(f, "the patch is in effect on {} of {} nodes", self.patched, self.targets)
    }
}
