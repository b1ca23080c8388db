//! The facts that a dossier takes from the case.

use serde::{Deserialize, Serialize};

/// A summary of the case. Unknown values are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaseFacts {
    /// Its id.
    pub id: String,
    /// Its CVE and GHSA ids.
    pub vulnerabilities: Vec<String>,
    /// Its one-line title.
    pub title: String,
    /// How bad it is, such as `critical (CVSS 4.0: 9.3)`.
    pub severity: String,
    /// When the fleet has to be protected.
    pub due: String,
    /// `local`, `wire` or `replicated`.
    pub consensus_class: String,
    /// Whether evidence has to be secured before anything is changed.
    pub forensics: bool,
}
