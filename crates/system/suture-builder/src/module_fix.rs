//! A diff that was derived from published versions.

use std::collections::BTreeMap;

use suture_fleet_api::software::Component;

use crate::go::requirements::Unmet;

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
