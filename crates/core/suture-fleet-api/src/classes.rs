//! The classes that have a vulnerability. The server names them, and each agent says which of them no JVM has loaded.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The code of one jar that has a vulnerability.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
pub struct VulnerableCode {
    /// The build-id of the jar.
    pub build: String,
    /// Top-level classes, such as `org/example/Gate`, which stand for their nested ones too. Without any, it is the whole jar.
    pub classes: BTreeSet<String>,
}

/// The code of one jar, by the ids of its vulnerabilities.
pub type VulnerableJar = BTreeMap<String, VulnerableCode>;

impl VulnerableCode {
    /// Its name in an answer, which therefore never counts for other classes.
    pub fn key(&self) -> String {
        format!("{:.16}", crate::act::digest(serde_json::json!(self).to_string().as_bytes()))
    }
}
