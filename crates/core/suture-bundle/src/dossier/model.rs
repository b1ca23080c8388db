//! The data model of `dossier.toml`. A missing answer is a lint finding, not a parse error.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use suture_patch::Method;

use crate::dossier::Stated;

/// Version of the file format.
pub const SCHEMA: u32 = 1;

/// Everything that the file says.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answers {
    /// Version; now [`SCHEMA`].
    pub schema: u32,
    /// The patch in a line.
    #[serde(default)]
    pub title: String,
    /// The vulnerability.
    #[serde(default)]
    pub case: Case,
    /// The change and its rationale.
    #[serde(default)]
    pub change: Change,
    /// The risk assessment.
    #[serde(default)]
    pub risk: Risk,
    /// Compatibility between patched and unpatched nodes.
    #[serde(default)]
    pub compatibility: Compatibility,
    /// The effect on stored data.
    #[serde(default)]
    pub data: Data,
    /// The rollout plan.
    #[serde(default)]
    pub deployment: Deployment,
    /// The rollback plan.
    #[serde(default)]
    pub rollback: Rollback,
    /// The monitoring plan.
    #[serde(default)]
    pub monitoring: Monitoring,
    /// The deltas, as they were when the dossier was drafted. Computed; `lint` compares.
    #[serde(default)]
    pub delta: Vec<Stated>,
}

impl Answers {
    /// Whether it is about a full update.
    pub fn is_update(&self) -> bool {
        self.delta.iter().any(Stated::is_update)
    }

    /// The CVEs of an update that one of the deltas leaves open.
    pub fn left_open(&self) -> BTreeSet<String> {
        self.delta
            .iter()
            .flat_map(|stated| &stated.origin.leaves_open)
            .map(|id| id.trim().to_ascii_uppercase())
            .collect()
    }

    /// The vulnerabilities whose backport is unconfirmed.
    pub fn unconfirmed(&self) -> BTreeSet<String> {
        self.delta.iter().flat_map(|stated| stated.origin.unconfirmed.clone()).collect()
    }

    /// How the fix gets into a service. An update says by its answers whether it can be taken back.
    pub fn method(&self) -> Method {
        let is_some = |answer: &String| !["", "none"].contains(&answer.trim().to_ascii_lowercase().as_str());
        let Compatibility { state_before, state_after, activates_at, .. } = &self.compatibility;
        if !self.is_update() {
            Method::Live
        } else if is_some(activates_at) {
            Method::UpdateAtPoint
        } else if state_before.trim() != state_after.trim() || self.data.modified.iter().any(is_some) {
            Method::Migration
        } else {
            Method::Update
        }
    }
}

/// The vulnerability, as its record has it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "the questions in `question` say what each answers")]
pub struct Case {
    pub id: String,
    /// The CVE and GHSA ids that the patch closes. Not every vulnerability has one.
    pub vulnerabilities: Vec<String>,
    pub severity: String,
    pub due: String,
    pub consensus_class: String,
    pub forensics: String,
}

/// The change and its rationale.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "the questions in `question` say what each answers")]
pub struct Change {
    pub summary: String,
    pub log: Vec<String>,
    pub rationale: String,
}

/// The risk assessment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "the questions in `question` say what each answers")]
pub struct Risk {
    pub assessment: String,
    pub worst_case: String,
    pub without_patch: String,
    pub consensus: String,
    pub live_data: String,
    pub hooks: String,
}

/// Compatibility between patched and unpatched nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "the questions in `question` say what each answers")]
pub struct Compatibility {
    pub protocol_before: String,
    pub protocol_after: String,
    pub state_before: String,
    pub state_after: String,
    pub mixed_versions: String,
    pub mixed_for: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub activates_at: String,
}

/// The effect on stored data, by paths and key spaces.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "the questions in `question` say what each answers")]
pub struct Data {
    pub modified: Vec<String>,
    pub archived: Vec<String>,
    pub untouched: Vec<String>,
    pub traces: String,
}

/// The rollout plan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "the questions in `question` say what each answers")]
pub struct Deployment {
    pub steps: Vec<String>,
    pub full_update: String,
}

/// The rollback plan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "the questions in `question` say what each answers")]
pub struct Rollback {
    pub steps: Vec<String>,
    pub verify: String,
}

/// The monitoring plan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[expect(missing_docs, reason = "the questions in `question` say what each answers")]
pub struct Monitoring {
    pub soak: String,
    pub signals: Vec<Signal>,
}

/// One monitored signal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Signal {
    /// Its name.
    pub name: String,
    /// Where it is read.
    pub source: String,
    /// The value that indicates harm.
    pub threshold: String,
    /// The action to take at the threshold.
    pub action: String,
}
