//! Which packages, modules, crates and jars the processes of a node are made of.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Where a component is published.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Ecosystem {
    /// In the archive of the distribution.
    Debian,
    /// As a module of Go. The standard library is `stdlib`.
    Go,
    /// In a Maven repository, as `GROUP:ARTIFACT`.
    Maven,
    /// As a crate.
    Cargo,
    /// In one that a later release knows.
    #[serde(other)]
    Other,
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
    /// The name of its source package, in Debian.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub source: String,
}

/// A program, a library or a jar in a process.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct LoadedFile {
    /// Its path, as the process sees it.
    pub path: String,
    /// Its build-id.
    pub build: String,
    /// Its package, or else what it contains. There is none if nobody can tell.
    pub components: Vec<Component>,
}

impl LoadedFile {
    /// The last part of its path.
    pub fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    /// Its package of the distribution.
    pub fn package(&self) -> Option<&Component> {
        self.components.iter().find(|own| own.ecosystem == Ecosystem::Debian)
    }
}

/// Processes with the same name and files.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Service {
    /// Their name.
    pub name: String,
    /// The codename of the distribution that their packages are of.
    pub release: String,
    /// The unit or init script with which the distribution starts such a service.
    pub unit: Option<PackagedUnit>,
    /// The program first.
    pub files: Vec<LoadedFile>,
    /// What they use of `memory`, `threads` and `descriptors`, rounded up to a power of two.
    pub usage: BTreeMap<String, u64>,
}

impl Service {
    /// Whether a word is the name of one of its components or source packages.
    pub fn has(&self, word: &str) -> bool {
        let mut components = self.files.iter().flat_map(|file| &file.components);
        components
            .any(|own| own.name == word || own.source == word || own.name.rsplit(':').next() == Some(word))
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
}

/// A service, and where it runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServiceView {
    /// What runs.
    pub service: Service,
    /// The nodes.
    pub nodes: Vec<String>,
}
