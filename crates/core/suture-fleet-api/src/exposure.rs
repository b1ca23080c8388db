//! Which processes a vulnerability is open in: what nodes report about that, and what people are shown.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::AddAssign;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::scan::AdvisorySource;

/// Whether a process has a fix, from the worst to the best.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Protection {
    /// It runs the vulnerable code.
    Exposed,
    /// Nobody can tell.
    #[default]
    Unknown,
    /// It runs a live patch with the fix.
    Patched,
    /// Its build has the fix.
    Fixed,
}

impl Protection {
    /// Whether the vulnerability is open, or may be.
    pub fn is_open(self) -> bool {
        self <= Self::Unknown
    }
}

/// What is known about the effect of a live patch, from the worst to the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum PatchEvidence {
    /// It is on, but old code or its results are still in effect.
    NotProtected,
    /// It is on, and no obstacle is known.
    Applied,
    /// A test has also shown that it closes the vulnerability in a warm program of tests, which is not the daemon.
    Tested,
    /// A probe has also shown that it closes the vulnerability in a copy that had served requests.
    Verified,
}

impl PatchEvidence {
    /// That of a patch without a known obstacle.
    pub fn of_probe(has_passed: bool) -> Self {
        if has_passed { Self::Verified } else { Self::Applied }
    }

    /// For people.
    pub fn words(self) -> &'static str {
        match self {
            Self::NotProtected => "not protected",
            Self::Applied => "applied with no known obstacle, but not verified by a probe",
            Self::Tested => "tested in a program of tests, but not verified by a probe of the daemon",
            Self::Verified => "verified by a probe",
        }
    }
}

/// What a node has found out about one bundle in one process.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Finding {
    /// Whether the process has the fix.
    pub state: Protection,
    /// The build-id of the program or library that this is about.
    pub build: String,
    /// How the node knows, if the bundle doesn't name that build.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

/// The processes of a node that have the same name, builds and fixes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ProcessGroup {
    /// Their name.
    pub name: String,
    /// How many there are.
    pub count: u32,
    /// The lowest of their ids.
    pub pids: Vec<i32>,
    /// The build-ids of their program and libraries. There are none if they can't be examined.
    pub builds: Vec<String>,
    /// For each bundle of the node that concerns them, by its SHA-256.
    pub fixes: BTreeMap<String, Finding>,
}

impl ProcessGroup {
    /// How many groups a report has at most.
    pub const MAX: usize = 256;
    /// How many ids a group has at most.
    pub const PIDS_MAX: usize = 8;

    /// Keeps a list within [`Self::MAX`]. Those that are left out become one group about which nothing is known.
    pub fn limit(groups: &mut Vec<Self>) {
        if groups.len() > Self::MAX {
            groups.sort_by_key(|group| {
                group.fixes.values().map(|own| own.state).min().unwrap_or(Protection::Fixed)
            });
            let count = groups.drain(Self::MAX - 1..).map(|group| group.count).fold(0, u32::saturating_add);
            groups.push(Self { name: "others".to_owned(), count, ..Self::default() });
        }
    }
}

/// Where vulnerabilities are open.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExposureView {
    /// Those that the last scan has found, or that bundles on the server close. The worst come first.
    pub vulnerabilities: Vec<VulnerabilityView>,
    /// One sentence for each gap. Absent in a fleet that uses only the manual workflow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchecked: Option<Vec<String>>,
    /// The last scan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scan: Option<ScanSummary>,
    /// One sentence for each problem of the server that needs a person. Commands are in backquotes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The workloads of Kubernetes in which a vulnerability is open or may be, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub workloads: BTreeMap<String, OpenCounts>,
}

/// The vulnerabilities of one workload, each by its worst process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OpenCounts {
    /// A process runs their code.
    pub exposed: u64,
    /// Nobody can tell.
    pub unknown: u64,
}

impl ExposureView {
    /// Whether a vulnerability may be open that the view doesn't show.
    pub fn is_incomplete(&self) -> bool {
        self.unchecked.as_ref().map_or(self.vulnerabilities.is_empty(), |gaps| !gaps.is_empty())
    }
}

/// The scan that a view rests on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScanSummary {
    /// When the server received it.
    pub at: Timestamp,
    /// The advisories that were consulted.
    pub sources: Vec<AdvisorySource>,
    /// How many vulnerabilities are not listed, because the distribution has deferred their fixes.
    pub deferred: u64,
    /// One sentence for each gap that an operator has accepted.
    pub accepted: Vec<String>,
}

/// One vulnerability.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VulnerabilityView {
    /// Its CVE or GHSA id, or else the id of its advisory or its case.
    pub id: String,
    /// The title of its advisory, or else of its newest bundle.
    pub title: String,
    /// Its rating, if one is published.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub severity: String,
    /// Its other ids.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub aliases: BTreeSet<String>,
    /// The next steps for the exposed processes. Commands are in backquotes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub next: BTreeSet<String>,
    /// The number of processes in which an operator has accepted it, by expiry date and reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub accepted: BTreeMap<String, u64>,
    /// The number of processes that have an affected version without the vulnerable code, by reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub not_affected: BTreeMap<String, u64>,
    /// The SHA-256 of each bundle that closes it.
    pub bundles: Vec<String>,
    /// Their rollouts, the oldest first.
    pub rollouts: Vec<String>,
    /// How many processes there are in each state.
    #[serde(flatten)]
    pub counts: Counts,
    /// How many processes with its patch there are for each kind of evidence.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, u64>)]
    pub evidence: BTreeMap<PatchEvidence, u64>,
    /// How many of the patched processes have an unconfirmed backport.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconfirmed: Option<u64>,
    /// In how many of them, without a probe, it is unknown whether results of the old code stay in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unknown_state: Option<u64>,
    /// How many of the exposed processes have loaded none of its classes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_loaded: Option<u64>,
    /// The images that have it, and whose pods in the whole cluster all run its patch.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub protected_images: BTreeSet<String>,
    /// The open ones first. Unless one vulnerability was asked for, these are only the first open ones.
    pub processes: Vec<ProcessView>,
}

impl VulnerabilityView {
    /// Whether it is open only in classes that no JVM has loaded.
    pub fn is_not_loaded(&self) -> bool {
        self.not_loaded == Some(self.counts.exposed + self.counts.unknown)
    }
}

/// Processes by their protection. A node about which nothing is known counts as one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Counts {
    /// They run the vulnerable code.
    pub exposed: u64,
    /// Nobody can tell.
    pub unknown: u64,
    /// They run a live patch.
    pub patched: u64,
    /// Their build has the fix.
    pub fixed: u64,
}

impl Counts {
    /// Whether the vulnerability is open in a process, or may be.
    pub fn is_open(self) -> bool {
        self.exposed + self.unknown > 0
    }

    /// Each number with the name of its state.
    pub fn by_name(self) -> [(&'static str, u64); 4] {
        [
            ("exposed", self.exposed),
            ("unknown", self.unknown),
            ("patched", self.patched),
            ("fixed", self.fixed),
        ]
    }
}

impl AddAssign<(Protection, u32)> for Counts {
    fn add_assign(&mut self, (state, count): (Protection, u32)) {
        *match state {
            Protection::Exposed => &mut self.exposed,
            Protection::Unknown => &mut self.unknown,
            Protection::Patched => &mut self.patched,
            Protection::Fixed => &mut self.fixed,
        } += u64::from(count);
    }
}

/// Equal processes of one node, or a node about whose processes nothing is known.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProcessView {
    /// The node.
    pub node: String,
    /// Their name, if it is known.
    pub name: Option<String>,
    /// How many there are.
    pub count: u32,
    /// The lowest of their ids.
    pub pids: Vec<i32>,
    /// The build-id of the program or library with the vulnerability or its fix.
    pub build: Option<String>,
    /// Whether they have the fix.
    pub state: Protection,
    /// What is known about the effect of their patch, if they have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<PatchEvidence>,
    /// Since when the fleet knows that they are exposed.
    pub since: Option<Timestamp>,
    /// Why they are in that state.
    pub why: Option<String>,
}
