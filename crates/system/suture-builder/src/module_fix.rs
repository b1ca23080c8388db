//! A diff that was derived from published versions.

use std::collections::BTreeMap;

use suture_fleet_api::software::Component;

use crate::error::GoError;

/// The fix that takes modules or crates to other versions.
#[derive(Debug, Default)]
pub struct ModuleFix {
    /// Its diff.
    pub diff: Vec<u8>,
    /// The versions that it contains in full, including the dependencies that they require.
    pub raised: Vec<Component>,
    /// The required versions of the Go modules that the program doesn't link so far.
    pub unlinked: BTreeMap<String, String>,
    /// What its Go modules require in vain.
    pub unmet: Unmet,
}

/// What some releases ask for in their `go.mod`, and no patch can give: each reason with the wanted value, and the release.
#[derive(Debug, Clone, Default)]
pub struct Unmet(pub(crate) BTreeMap<(String, String), String>);

impl Unmet {
    /// Whether a patch can follow all of it.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Refuses the change from an `earlier` release, unless that asks for the same.
    pub fn check_since(&self, earlier: &Self) -> Result<(), GoError> {
        let mut all = self.0.iter().chain(&earlier.0);
        let changed = all.find(|(key, _)| self.0.contains_key(*key) != earlier.0.contains_key(*key));
        changed.map_or(Ok(()), |((why, _), release)| {
            Err(GoError::Requirement { release: release.clone(), why: why.clone() })
        })
    }
}
