//! What a sandbox is asked to do, and what it answers.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_host::engine::coverage::Reached;

use crate::settings::Settings;

/// The working directory in a sandbox.
pub(crate) const DIRECTORY: &str = "/rehearsal";

/// The snapshot in a sandbox.
pub(crate) const SNAPSHOT: &str = "/run/rehearsal/snapshot";

/// The file of a patch in a sandbox. The bundle follows its base patches.
pub(crate) fn patch_path(index: usize) -> PathBuf {
    format!("/run/rehearsal/patch-{index}").into()
}

/// The file in a sandbox with one version of the build that a full update replaces.
pub(crate) fn build_path(old: &str, is_new: bool) -> PathBuf {
    format!("/run/rehearsal/{}-{old}", if is_new { "after" } else { "before" }).into()
}

/// For each build-id that the bundle patches, the file from which the service has loaded it.
pub(crate) type Paths = BTreeMap<String, String>;

#[derive(Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) settings: Settings,
    /// The number of base patches.
    pub(crate) bases: usize,
    pub(crate) trial: Trial,
}

/// What happens to one copy of the service. The probe has its own copies, because it may damage them.
#[derive(Serialize, Deserialize)]
pub(crate) enum Trial {
    /// The probe, without the patch.
    Exposed,
    /// The probe, with the patch and after its revert.
    Protected { probe_holds: bool },
    /// The load as in [`Self::Control`], and the probe, with the fixed builds in place of these files.
    Fixed { paths: Paths, runs: Vec<u32> },
    /// Load, tests and probe without the patch, with breakpoints in the functions that it replaces.
    Traced(Paths),
    /// Load and tests, while the patch comes and goes.
    Patched,
    /// The same without the patch. It repeats the number of runs in each phase of the load, so that
    /// a service with state gives the same answers.
    Control(Vec<u32>),
    /// Before a full update of these builds: the load, the tests and the probe, and a restart.
    Outdated(Vec<String>),
    /// The same data under the old files at these paths, the new ones, and the old ones again.
    Updated(Paths),
    /// One run of the load, and a snapshot.
    Save { is_patched: bool },
    /// Loads the snapshot of another copy, and expects the state that it had.
    Restore { is_patched: bool, state: Fingerprint },
}

/// What `snapshot.fingerprint` has printed.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fingerprint {
    /// SHA-256 of all of it.
    pub(crate) digest: [u8; 32],
    pub(crate) beginning: String,
}

/// A snapshot that a copy has taken. Its content follows the line of the answer.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Saved {
    pub(crate) state: Fingerprint,
    pub(crate) len: u64,
    #[serde(skip)]
    pub(crate) content: Vec<u8>,
}

/// One thing that a rehearsal has checked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// Its name in the statement.
    pub name: String,
    /// Whether it passed.
    pub passed: bool,
    /// What was seen. It may quote the service, so clean it before printing.
    pub detail: String,
}

impl Check {
    pub(crate) fn new(name: &str, passed: bool, detail: impl Into<String>) -> Self {
        Self { name: name.to_owned(), passed, detail: detail.into() }
    }
}

/// What one copy showed. A failed check is its last.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Observed {
    /// The ids of the deltas whose builds the service runs.
    pub(crate) deltas: Vec<String>,
    pub(crate) paths: Paths,
    pub(crate) checks: Vec<Check>,
    /// Whether the probe calls `$HOLD`.
    pub(crate) probe_holds: bool,
    /// Why the service doesn't count as protected with the patch.
    pub(crate) obstacle: Option<String>,
    pub(crate) reached: Vec<Reached>,
    /// One for each of [`PHASES`] that was begun.
    pub(crate) phases: Vec<Phase>,
    /// Resident memory of the service after the timed phase, in bytes.
    pub(crate) memory: u64,
    /// The longest stop of a process by an apply or revert of the bundle, in microseconds.
    pub(crate) pause_us: Option<u64>,
    /// For a JVM, how long the load was slower after the patch than later.
    pub(crate) warm_up: Option<Duration>,
    pub(crate) saved: Option<Saved>,
}

impl Observed {
    pub(crate) fn failure(&self) -> Option<&Check> {
        self.checks.iter().find(|check| !check.passed)
    }
}

pub(crate) const PHASES: [&str; 4] =
    ["while the patch is applied", "with the patch", "during the revert", "after the revert"];
/// The phase whose times are compared.
pub(crate) const TIMED: usize = 1;

/// Consecutive runs of the load.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Phase {
    pub(crate) runs: u32,
    pub(crate) fastest: Duration,
    /// SHA-256 of what the last one printed, after the digest of those before.
    pub(crate) digest: [u8; 32],
    /// The beginning of what the last one printed.
    pub(crate) output: String,
}

/// Why a copy says nothing about the patch.
#[derive(Serialize, Deserialize)]
pub(crate) enum Broken {
    OtherBuild(String),
    Setup(String),
}

pub(crate) type Answer = Result<Observed, Broken>;
