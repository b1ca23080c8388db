//! The TUF roles of a channel.

use std::fmt;

use serde::{Deserialize, Serialize};
use tough::schema::RoleType;

/// A TUF role of a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Names the keys of the other roles. Its own keys stay offline.
    Root,
    /// Signs the trust policy, and delegates the bundles.
    Targets,
    /// Signs which versions belong together.
    Snapshot,
    /// Names the newest snapshot, and is signed often.
    Timestamp,
    /// The patch team: signs the bundles, by delegation from `targets`.
    Patches,
}

impl Role {
    /// All of them.
    pub const ALL: [Self; 5] = [Self::Root, Self::Targets, Self::Snapshot, Self::Timestamp, Self::Patches];
    /// The top-level roles, whose keys root names.
    pub const TOP: [Self; 4] = [Self::Root, Self::Targets, Self::Snapshot, Self::Timestamp];

    /// Its name in metadata and in file names.
    pub fn name(self) -> &'static str {
        match self {
            Self::Root => "root",
            Self::Targets => "targets",
            Self::Snapshot => "snapshot",
            Self::Timestamp => "timestamp",
            Self::Patches => "patches",
        }
    }

    /// TUF's word for it; the patch team is a delegated role.
    pub(crate) fn tuf(self) -> RoleType {
        match self {
            Self::Root => RoleType::Root,
            Self::Targets => RoleType::Targets,
            Self::Snapshot => RoleType::Snapshot,
            Self::Timestamp => RoleType::Timestamp,
            Self::Patches => RoleType::DelegatedTargets,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
