//! The result of a scan, and the one verdict for each pair of a process and a vulnerability.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::classes::{VulnerableCode, VulnerableJar};
use crate::software::{Acceptance, Component, Ecosystem, Gap, LoadedFile, Service};

/// What a scan has found in a set of services.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Scan {
    /// The scanned files, by [`Service::key_of`].
    pub files: BTreeMap<String, FileScan>,
    /// The vulnerabilities of all findings, by their CVE id, or else by the best id that they have.
    pub vulnerabilities: BTreeMap<String, Vulnerability>,
    /// The gaps that concern every service, such as an advisory that can't be read.
    pub gaps: BTreeSet<Gap>,
    /// The advisories that were consulted.
    pub sources: Vec<AdvisorySource>,
    /// If a builder has made it, the seconds between that builder's scans.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval_seconds: Option<u32>,
    /// By the SHA-256 of a bundle, the vulnerabilities whose advisory or recipe has changed since it was made.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub stale: BTreeMap<String, BTreeSet<String>>,
    /// By the build-ids of jars, the classes of each vulnerability that has no patch.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, BTreeMap<String, VulnerableCode>>)]
    pub classes: BTreeMap<String, VulnerableJar>,
}

/// The result for one program, library or jar.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FileScan {
    /// The vulnerabilities that the versions of its components have.
    pub findings: Vec<ComponentFinding>,
    /// What was not checked in it. These take the place of [`LoadedFile::gaps`].
    pub gaps: BTreeSet<Gap>,
}

/// One vulnerability in one component.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct ComponentFinding {
    /// Its key in [`Scan::vulnerabilities`].
    pub id: String,
    /// The component.
    pub component: Component,
    /// What it means for this build.
    pub impact: Impact,
}

/// What a vulnerability means for a build without patches.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Impact {
    /// The build has it, and this version of the component has the fix.
    FixedIn(String),
    /// The build has it, and no version has a fix.
    Unfixed,
    /// The distribution tracks it, and has published no fix for this release.
    Deferred,
    /// The build lacks the vulnerable code, for this reason.
    NotAffected(String),
}

/// What is published about a vulnerability.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Vulnerability {
    /// The summary of its advisory, or its item in a changelog.
    pub title: String,
    /// Its rating, such as `high`, or else the urgency of the changelog, such as `urgency high`.
    pub severity: String,
    /// Its CVSS vectors.
    pub vectors: Vec<String>,
    /// Its other ids.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub aliases: BTreeSet<String>,
    /// Whether CISA's catalog of known exploited vulnerabilities has it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub known_exploited: bool,
}

impl Vulnerability {
    /// A higher rank is worse. A vulnerability without a rating ranks between low and medium.
    pub fn rank(&self) -> u8 {
        match self.severity.trim_start_matches("urgency ") {
            _ if self.known_exploited => 6,
            "critical" | "emergency" => 5,
            "high" => 4,
            "medium" => 3,
            "low" => 1,
            "none" | "unimportant" => 0,
            _ => 2,
        }
    }
}

/// The advisories of one ecosystem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdvisorySource {
    /// The name of the ecosystem in OSV.
    pub ecosystem: String,
    /// How many advisories there are.
    pub count: u64,
    /// When the newest was modified.
    pub newest: Option<Timestamp>,
    /// When they were last fetched.
    pub fetched: Timestamp,
}

/// The state of one vulnerability in one process, from the worst to the best.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case", tag = "state", content = "why")]
pub enum ScanVerdict {
    /// The process runs the vulnerable code.
    Open,
    /// It is open, and the operator has accepted that.
    Accepted(Acceptance),
    /// The distribution has published no fix. That fails a scan only if the user has asked for this vulnerability.
    Deferred,
    /// The process runs a live patch with the fix.
    Patched,
    /// The process lacks the vulnerable code, for this reason.
    NotAffected(String),
}

/// A verdict, with the finding that decides it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Judged<'a> {
    /// The verdict.
    pub verdict: ScanVerdict,
    /// The file in which the process fares worst.
    pub file: &'a LoadedFile,
    /// The finding in that file.
    pub finding: &'a ComponentFinding,
}

/// All that a scan says about one process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assessment<'a> {
    /// By the id of the vulnerability.
    pub verdicts: BTreeMap<&'a str, Judged<'a>>,
    /// What was not checked, each with its acceptance.
    pub gaps: BTreeMap<Gap, Option<&'a Acceptance>>,
}

impl Scan {
    /// The id of a vulnerability and its aliases.
    pub fn names<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a str> {
        let aliases = self.vulnerabilities.get(id).into_iter().flat_map(|known| &known.aliases);
        std::iter::once(id).chain(aliases.map(String::as_str))
    }

    /// The build-ids of the files in which a vulnerability is open, if all of them are jars that have it in their own classes.
    pub fn open_jars<'a>(
        &self,
        service: &'a Service,
        id: &str,
        is_patched: &dyn Fn(&LoadedFile, &str) -> bool,
    ) -> Option<Vec<&'a str>> {
        let mut all = Vec::new();
        for file in &service.files {
            let findings = self.files.get(&service.key_of(file)).into_iter().flat_map(|own| &own.findings);
            for finding in
                findings.filter(|own| own.id == id && !matches!(own.impact, Impact::NotAffected(_)))
            {
                if finding.component.ecosystem != Ecosystem::Maven
                    || file.patched_from().contains(&finding.component)
                {
                    return None;
                } else if !self.names(id).any(|name| is_patched(file, name)) {
                    all.push(&*file.build);
                }
            }
        }
        Some(all)
    }

    /// Judges one process of a service. A file that the scan lacks is a gap.
    ///
    /// `is_patched` says whether a patch that protects the process now has the fix for that id in that file.
    pub fn assess<'a>(
        &'a self,
        service: &'a Service,
        is_patched: &dyn Fn(&LoadedFile, &str) -> bool,
        now: Timestamp,
    ) -> Assessment<'a> {
        let mut verdicts = BTreeMap::<&str, Judged<'_>>::new();
        let mut gaps: BTreeSet<_> = self.gaps.iter().chain(&service.gaps).cloned().collect();
        if service.files.is_empty() {
            gaps.insert(Gap::new(&service.name, "the process can't be examined", "`suture ps` says why"));
        }
        for file in &service.files {
            let Some(scanned) = self.files.get(&service.key_of(file)) else {
                let remedy = "wait for the builder, or run `suture propose`";
                gaps.insert(Gap::new(&service.name, "the last scan did not cover it", remedy));
                continue;
            };
            gaps.extend(scanned.gaps.iter().cloned());
            let patched_from = file.patched_from();
            for finding in &scanned.findings {
                let accepted = self.names(&finding.id).find_map(|name| service.acceptance(name, now));
                // A patch doesn't close what the version that it brings has too.
                let is_closed = !patched_from.contains(&finding.component)
                    && self.names(&finding.id).any(|name| is_patched(file, name));
                let verdict = match (&finding.impact, accepted) {
                    (Impact::NotAffected(why), _) => ScanVerdict::NotAffected(why.clone()),
                    _ if is_closed => ScanVerdict::Patched,
                    (_, Some(acceptance)) => ScanVerdict::Accepted(acceptance.clone()),
                    (Impact::Deferred, None) => ScanVerdict::Deferred,
                    (Impact::FixedIn(_) | Impact::Unfixed, None) => ScanVerdict::Open,
                };
                if verdicts.get(&*finding.id).is_none_or(|known| verdict < known.verdict) {
                    verdicts.insert(&finding.id, Judged { verdict, file, finding });
                }
            }
        }
        let with_acceptance = |gap: Gap| {
            let acceptance = service.acceptance(&gap.subject, now);
            (gap, acceptance)
        };
        Assessment { verdicts, gaps: gaps.into_iter().map(with_acceptance).collect() }
    }
}

impl Assessment<'_> {
    /// Whether nothing is open and nothing is unchecked, apart from what the operator has accepted.
    pub fn is_clean(&self) -> bool {
        self.verdicts.values().all(|judged| judged.verdict != ScanVerdict::Open)
            && self.gaps.values().all(Option::is_some)
    }
}
