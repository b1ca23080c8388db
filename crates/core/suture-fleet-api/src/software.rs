//! Which packages, modules, crates and jars the processes of a node are made of.

mod linked;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use suture_trust::Digest;
use utoipa::ToSchema;

pub use self::linked::{Linked, LinkedNames};
use crate::profile::PackageManager;

/// Where a component is published.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Ecosystem {
    /// As a package of Debian or Ubuntu.
    Debian,
    /// As a module of Go. The standard library is `stdlib`.
    Go,
    /// In a Maven repository, as `GROUP:ARTIFACT`.
    Maven,
    /// As a crate.
    Cargo,
    /// By the vendor of a JDK, whose name it has.
    Jdk,
    /// As an RPM package.
    Rpm,
    /// As a package of Alpine or Wolfi.
    Apk,
    /// In one that a later release knows.
    #[serde(other)]
    Other,
}

impl Ecosystem {
    /// The package manager, if its components are packages of a distribution.
    pub fn manager(self) -> Option<PackageManager> {
        match self {
            Self::Debian => Some(PackageManager::Apt),
            Self::Rpm => Some(PackageManager::Dnf),
            Self::Apk => Some(PackageManager::Apk),
            Self::Go | Self::Maven | Self::Cargo | Self::Jdk | Self::Other => None,
        }
    }

    /// Whether its components are packages of a distribution.
    pub fn is_package(self) -> bool {
        self.manager().is_some()
    }
}

/// Who has made a package, if its record doesn't name the distribution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Packager {
    /// The record names another vendor.
    Vendor,
    /// The record doesn't tell.
    #[serde(other)]
    Unknown,
}

/// One version of something published.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Component {
    /// Where it is published.
    pub ecosystem: Ecosystem,
    /// Its name there.
    pub name: String,
    /// Its version.
    pub version: String,
    /// The name of its source package, or `java` for a JDK.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub source: String,
}

impl Component {
    /// Whether a word is its name, its source package, or its artifact with or without the version of Scala.
    pub fn is_called(&self, word: &str) -> bool {
        let artifact = self.name.rsplit(':').next().unwrap_or_default();
        let scala = artifact.rsplit_once('_').filter(|(_, version)| version.starts_with(['2', '3']));
        [&self.name, &self.source, artifact, scala.unwrap_or_default().0]
            .iter()
            .any(|name| !name.is_empty() && name.eq_ignore_ascii_case(word))
    }
}

/// A program, a library or a jar in a process.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct LoadedFile {
    /// Its path, as the process sees it.
    pub path: String,
    /// Its build-id.
    pub build: String,
    /// Its package, if it has one, and the modules, crates or artifacts that it contains.
    pub components: Vec<Component>,
    /// The versions to which live patches in its processes have raised components.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub raised: Vec<Component>,
    /// For each vulnerability that those patches close, the release from which they have its fix.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub ported: BTreeMap<String, BTreeSet<Component>>,
    /// The parts of it that could not be identified.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<Gap>,
    /// The code that a Go program links. Without it, all code of its modules counts as linked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub linked: Option<Linked>,
    /// The version of its package that is on disk, if the process still runs an earlier file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<String>,
    /// The version of the source of its package, if that differs from the version of the package.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_version: Option<String>,
    /// The source packages of the Go or Rust toolchain and libraries that its package has linked statically.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub built_using: Vec<Component>,
    /// Who has made its package, unless that package's record names the distribution.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub packager: Option<Packager>,
    /// The stream of its RPM package, if that is a part of a module.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream: Option<String>,
    /// The CVEs in the changelog of its RPM package. Only a file with further components has them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub changelog_cves: BTreeSet<String>,
}

/// Something that could not be checked for vulnerabilities.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Gap {
    /// The path, module, package, process or node.
    pub subject: String,
    /// Why it was not checked.
    pub reason: String,
    /// What the operator can do about it.
    pub remedy: String,
}

impl Gap {
    /// A gap always has a reason and a remedy.
    pub fn new(subject: impl Into<String>, reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { subject: subject.into(), reason: reason.into(), remedy: remedy.into() }
    }
}

/// An operator's decision to tolerate a vulnerability or a gap for some time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct Acceptance {
    /// An id of the vulnerability, or the subject of the gap.
    pub subject: String,
    /// The operator's reason.
    pub reason: String,
    /// When it expires.
    pub until: Timestamp,
}

impl LoadedFile {
    /// The versions from which live patches have code.
    pub fn patched_from(&self) -> BTreeSet<&Component> {
        self.raised.iter().chain(self.ported.values().flatten()).collect()
    }

    /// The last part of its path.
    pub fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    /// Its package of the distribution.
    pub fn package(&self) -> Option<&Component> {
        self.components.iter().find(|own| own.ecosystem.is_package())
    }
}

/// Processes with the same name and files.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Service {
    /// Their name.
    pub name: String,
    /// The main class of a JVM, or the file name of its main jar.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub main: String,
    /// The release that their packages are of: a codename of Debian or Ubuntu, or else `ID:RELEASE`.
    pub release: String,
    /// The unit or init script with which the distribution starts such a service.
    pub unit: Option<PackagedUnit>,
    /// The program first.
    pub files: Vec<LoadedFile>,
    /// What they use of `memory`, `threads` and `descriptors`, rounded up to a power of two.
    pub usage: BTreeMap<String, u64>,
    /// What could not be found out about them, apart from the gaps of their files.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<Gap>,
    /// What the operator of their machine has accepted for them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accepted: Vec<Acceptance>,
}

impl Service {
    /// Identifies all that the scan of one of its files depends on. Files with the same key have the same findings.
    pub fn key_of(&self, file: &LoadedFile) -> String {
        let release = file.package().map(|_| &self.release);
        let name = if file.build.is_empty() { &file.path } else { &file.build };
        let inputs = serde_json::json!([
            release,
            name,
            file.components,
            file.raised,
            file.replaced_by,
            file.gaps,
            file.linked.is_some()
        ]);
        let inputs = if file.ported.is_empty() { inputs } else { serde_json::json!([inputs, file.ported]) };
        format!("{:.20}", Digest::of(inputs.to_string().as_bytes()).to_string())
    }

    /// The acceptance of a subject, unless it has expired.
    pub fn acceptance(&self, subject: &str, now: Timestamp) -> Option<&Acceptance> {
        self.accepted.iter().find(|entry| now < entry.until && entry.subject.eq_ignore_ascii_case(subject))
    }

    /// Whether a word is the name of one of its components or source packages.
    pub fn has(&self, word: &str) -> bool {
        self.files.iter().flat_map(|file| &file.components).any(|component| component.is_called(word))
    }

    /// Whether a word names the daemon itself: its process, its unit, or a part of its main class or jar.
    pub fn is_called(&self, word: &str) -> bool {
        let is_main = |part: &str| !part.is_empty() && part.eq_ignore_ascii_case(word);
        self.name == word
            || self.unit.as_ref().is_some_and(|unit| unit.name == word)
            || self.main.split('.').chain([self.main.as_str()]).any(is_main)
            || self.main.match_indices('-').any(|(at, _)| is_main(&self.main[..at]))
    }
}

/// A systemd unit or an init script.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct PackagedUnit {
    /// Its name, without `.service`.
    pub name: String,
    /// The package that has it.
    pub package: String,
}

/// What a fleet runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SoftwareView {
    /// Each service once.
    pub services: Vec<ServiceView>,
    /// The nodes that have sent no list.
    pub unlisted: Vec<String>,
    /// For each signal that counts requests, the nodes on which it has had none of late.
    pub idle: BTreeMap<String, Vec<String>>,
    /// The keys of the code in the last scan that no JVM of the fleet has loaded.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unloaded: BTreeSet<String>,
}

/// A service, and where it runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServiceView {
    /// What runs.
    pub service: Service,
    /// The nodes whose settings cover it. There are none for a daemon that no node can patch.
    pub nodes: Vec<String>,
    /// The images that it runs from, as `NAME@DIGEST`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub images: BTreeSet<String>,
}
