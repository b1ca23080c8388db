//! The request of a build: the program, its fix, and the settings of the comparison.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_advisory::incoming::FixLocation;
use suture_builder::ModuleChange;

use crate::comparison::Settings;
use crate::processes::Selection;

/// One run of the pipeline.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Request {
    /// The program and its fix.
    pub subject: Subject,
    /// How the builds are compared.
    pub comparison: Settings,
    /// Whether a version that leaves the file as it is gives an outcome instead of a failure.
    pub if_changed: bool,
    /// Whether the members of a group get the patch one by one. Advised fixes of consensus code are then left out.
    pub is_staged: bool,
}

impl From<Subject> for Request {
    fn from(subject: Subject) -> Self {
        Self { subject, comparison: Settings::default(), if_changed: true, is_staged: false }
    }
}

/// What is built.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Subject {
    /// It is built from a source tree, or from the record in a Go program.
    Project(Project),
    /// It was published by a distribution or in a Maven repository.
    Package(Package),
    /// A full update, which needs no comparison.
    Release(suture_builder::update::release::Order),
}

/// A program outside the distribution. A running Go program supplies the values that are missing.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Project {
    /// The source tree, without the fix.
    pub source: Option<PathBuf>,
    /// The build command.
    pub run: Option<String>,
    /// The file that the command builds, relative to the tree.
    pub artifact: Option<PathBuf>,
    /// The file or the process id that the build without the fix must match.
    pub running: Option<PathBuf>,
    /// The versions of Go modules that a scan has used. They count for those that the program doesn't record.
    pub versions: BTreeMap<String, String>,
    /// The fix.
    pub fix: ProjectFix,
}

/// The fix of a project.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ProjectFix {
    /// Patches, or directories of patches.
    Patches(Vec<PathBuf>),
    /// A range of commits.
    Commits(String),
    /// The fixes of a Go program. One that is refused is left out.
    Advised {
        /// Each with its module.
        fixes: Vec<(String, FixLocation)>,
        /// The processes that each fix must protect.
        witnesses: Vec<i32>,
    },
    /// Other versions of Go modules or crates.
    Modules {
        /// The versions.
        changes: Vec<ModuleChange>,
        /// The files and directories to take, or none for all.
        only: Vec<PathBuf>,
    },
}

/// A published program, library or jar.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Package {
    /// `NAME`, `NAME=VERSION`, or `GROUP:ARTIFACT:VERSION`.
    pub name: Option<String>,
    /// The path of the file.
    pub installed: Option<PathBuf>,
    /// The processes from which the file is read.
    pub processes: Selection,
    /// The fix.
    pub fix: PackageFix,
    /// The names in which the twin may differ from the shipped program.
    pub accepted: Vec<String>,
    /// A directory with packages that the archives lack.
    pub sources: Option<PathBuf>,
    /// More archives.
    pub archives: Vec<String>,
    /// The distribution's record of the build.
    pub buildinfo: Option<PathBuf>,
    /// Whether that record and its old build dependencies are fetched when the twin differs.
    #[serde(default)]
    pub fetches_history: bool,
    /// The time limit of each build.
    pub timeout: Duration,
    /// Where builds are kept. Defaults to the user's cache.
    pub cache: Option<PathBuf>,
    /// Whether the rest of a jar's release is examined too, which takes more downloads.
    pub checks_release: bool,
}

/// The fix of a package.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum PackageFix {
    /// None yet: only the twin is built.
    Prepare,
    /// Patches, or directories of patches.
    Patches(Vec<PathBuf>),
    /// Another version.
    Version(String),
    /// Another version of a distribution's package. If it is more than new patches, its fixes are ported one by one.
    Update {
        /// That version.
        version: String,
        /// Where upstream has fixed each vulnerability.
        fixes: BTreeMap<String, FixLocation>,
        /// Upstream's names for the running and the fixed release.
        releases: [String; 2],
        /// Whether it is built even if none of its fixes can be located.
        tries_whole: bool,
    },
    /// The fixes of a jar from Maven. One that is refused is left out.
    Advised {
        /// Where each is.
        fixes: Vec<FixLocation>,
        /// The JVMs that each fix must protect.
        witnesses: Vec<i32>,
        /// Without those, the coordinates of the jars that run beside it, by their build-ids.
        beside: BTreeMap<String, String>,
    },
}

/// The only patch, unless the paths are a series.
pub fn single_patch(paths: &[PathBuf]) -> Option<&Path> {
    paths.first().filter(|patch| paths.len() == 1 && !patch.is_dir()).map(PathBuf::as_path)
}
