//! A bundle as the fix of vulnerabilities, with one part for each build.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::method::Method;

/// What a bundle fixes, and in which builds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fix {
    /// The id of its case.
    pub case: Option<String>,
    /// How it gets into a service.
    pub method: Method,
    /// The ids of the other vulnerabilities of its update, which it leaves open.
    pub left_open: BTreeSet<String>,
    /// The ids of those whose backport is unconfirmed.
    pub unconfirmed: BTreeSet<String>,
    /// Whether the search for results of the old code has left a doubt.
    pub has_unknown_state: bool,
    /// Whether it changes only jars.
    pub has_only_jars: bool,
    /// What it does to each build.
    pub parts: Vec<Part>,
}

impl Fix {
    /// The ids of the vulnerabilities that it closes.
    pub fn vulnerabilities(&self) -> BTreeSet<&str> {
        self.parts.iter().flat_map(|part| &part.footprint.closes).map(String::as_str).collect()
    }
}

/// The patch for one build.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// SHA-256 of its payload.
    pub id: String,
    /// The build-id that it patches.
    pub old: String,
    /// The build-id that has its fix.
    pub new: String,
    /// The file name of the program, without extensions. A library has none, since any process may load it.
    #[serde(default)]
    pub program: Option<String>,
    /// The ids of its base patches.
    pub bases: Vec<String>,
    /// What it does to the build. An empty one is unknown, and overlaps with every other.
    #[serde(default)]
    pub footprint: Footprint,
}

/// What a patch changes in a build, and what it needs to stay as it is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Footprint {
    /// The ids of the vulnerabilities that its signed dossier says it closes.
    pub closes: BTreeSet<String>,
    /// What it replaces or adds, by a key that is the same in all patches of the build.
    pub changes: BTreeMap<String, Change>,
    /// The names of all that is no longer as the build's compiler has seen it.
    pub affects: BTreeSet<String>,
    /// The names of all that must be as the build's compiler has seen it.
    pub relies_on: BTreeSet<String>,
    /// Whether it may change live state in ways that other patches don't know.
    pub has_hooks: bool,
}

/// One function or object that a patch replaces or adds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// Its name, for people.
    pub name: String,
    /// A digest of its new content, and of all new content that it refers to.
    pub digest: String,
}
