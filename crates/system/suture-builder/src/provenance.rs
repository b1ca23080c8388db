//! Where two builds come from: what a reviewer needs to make them again.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use suture_bundle::dossier::Origin;

use crate::environment;
use crate::package_file::PackageFile;
use crate::scratch::Scratch;

/// Where two builds come from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// Revision of the source tree in its repository, for people; empty if it is not known.
    #[serde(default)]
    pub source_revision: String,
    /// SHA-256 of the source tree without the fix: over paths, modes and contents, without `.git`
    /// and caches.
    pub source_sha256: String,
    /// The path at which the tree was built. Compilers write it into debug information.
    #[serde(default)]
    pub directory: String,
    /// SHA-256 of the patch.
    pub patch_sha256: String,
    /// SHA-256 of the build without the fix.
    pub old_sha256: String,
    /// SHA-256 of the build with it.
    pub new_sha256: String,
    /// The build command.
    pub command: String,
    /// The file that the command builds, relative to the source tree.
    pub artifact: String,
    /// The flags that the wrappers add, if missing, for C and C++ compilers, the linker and rustc.
    pub flags: Vec<String>,
    /// The build variables that were set.
    pub environment: BTreeMap<String, String>,
    /// The installed tools and their versions.
    pub tools: Vec<Tool>,
    /// The package that was built, if it was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub package: Option<Shipped>,
}

/// A package of a distribution.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shipped {
    /// Its name.
    pub package: String,
    /// Name of its source.
    pub source: String,
    /// Version of its source.
    pub version: String,
    /// The version of its source that is the fix, unless that is a patch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update: Option<String>,
    /// Accepted differences between the rebuilt and the shipped program.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted: Vec<String>,
    /// Other programs and libraries that the fix changes. Each needs a delta of its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub also_changed: Vec<PackageFile>,
}

/// A tool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tool {
    /// The name by which builds call it.
    pub name: String,
    /// The first line that it prints of its version.
    pub version: String,
}

/// The tools that affect build output.
const TOOLS: [&str; 8] = ["cc", "c++", "clang", "ld", "ld.lld", "rustc", "cargo", "make"];

impl Provenance {
    pub(crate) fn capture(scratch: &Scratch, revision: String, command: &str, artifact: &Path) -> Self {
        Self {
            source_revision: revision,
            source_sha256: scratch.source_sha256().to_owned(),
            directory: scratch.build_path().display().to_string(),
            patch_sha256: String::new(),
            old_sha256: String::new(),
            new_sha256: String::new(),
            command: command.to_owned(),
            artifact: artifact.display().to_string(),
            flags: scratch.flag_mode().flags(),
            environment: scratch.environment().clone(),
            tools: TOOLS.iter().filter_map(|name| tool(name, scratch)).collect(),
            package: None,
        }
    }

    /// For a package. `ask` runs a command in its build root, and `description` has the digests of
    /// its source.
    pub(crate) fn of_package(
        ask: &dyn Fn(&str) -> Option<String>,
        (package, description): (Shipped, &[u8]),
        (command, directory, artifact): (&str, &Path, &Path),
        fix: &[u8],
        (old, new): (&[u8], &[u8]),
    ) -> Self {
        let tool = |name: &&str| {
            let text = ask(&format!("{name} --version"))?;
            Some(Tool { name: (*name).to_owned(), version: text.lines().next()?.to_owned() })
        };
        Self {
            source_revision: format!("{} {}", package.source, package.version),
            source_sha256: sha256(description),
            directory: directory.display().to_string(),
            patch_sha256: sha256(fix),
            old_sha256: sha256(old),
            new_sha256: sha256(new),
            command: command.to_owned(),
            artifact: artifact.display().to_string(),
            flags: vec!["--emit-relocs".to_owned()],
            environment: BTreeMap::new(),
            tools: TOOLS.iter().filter_map(tool).collect(),
            package: Some(package),
        }
    }

    /// Adds the digests of both builds.
    pub(crate) fn with_builds(&self, fix: &[u8], old: &[u8], new: &[u8]) -> Self {
        Self { patch_sha256: sha256(fix), old_sha256: sha256(old), new_sha256: sha256(new), ..self.clone() }
    }
}

/// Where a delta comes from.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Record {
    /// The two builds.
    #[serde(flatten)]
    pub builds: Provenance,
    /// The comparison options, as they are typed.
    #[serde(default)]
    pub choices: Vec<String>,
    /// SHA-256 of the file of critical marks; empty if there is none.
    #[serde(default)]
    pub critical_sha256: String,
}

impl Record {
    /// Converts the record to the dossier's form.
    pub fn origin(self) -> Origin {
        let Self { builds, choices, critical_sha256 } = self;
        Origin {
            source_revision: builds.source_revision,
            builder: String::new(),
            unrecorded: String::new(),
            source_sha256: builds.source_sha256,
            patch_sha256: builds.patch_sha256,
            update: builds.package.and_then(|package| package.update).unwrap_or_default(),
            old_sha256: builds.old_sha256,
            new_sha256: builds.new_sha256,
            directory: builds.directory,
            command: builds.command,
            artifact: builds.artifact,
            flags: builds.flags,
            tools: builds.tools.into_iter().map(|tool| format!("{}: {}", tool.name, tool.version)).collect(),
            closes: Vec::new(),
            leaves_open: Vec::new(),
            unconfirmed: Vec::new(),
            choices,
            critical_sha256,
            environment: builds.environment,
        }
    }
}

fn sha256(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

fn tool(name: &str, scratch: &Scratch) -> Option<Tool> {
    // Recorded variables can choose the program. The wrappers come first in `PATH`, and are skipped.
    let output = if let Some(sandbox) = scratch.sandbox() {
        let script =
            format!("PATH=${{PATH#*:}} timeout -s KILL 60 {name} --version 2> /dev/null | head -c 4096");
        sandbox.shell(&script).ok()?.output().ok()?
    } else {
        let mut command = Command::new(name);
        environment::apply(&mut command, scratch.environment());
        command.arg("--version").output().ok()?
    };
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let version = text.lines().next().filter(|_| output.status.success())?.to_owned();
    Some(Tool { name: name.to_owned(), version })
}
