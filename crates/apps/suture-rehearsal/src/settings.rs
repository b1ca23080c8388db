//! The rehearsal file: how to start, load, test and probe a service.

use std::collections::BTreeMap;
use std::path::{Component, PathBuf};
use std::time::Duration;

use jiff::SignedDuration;
use serde::{Deserialize, Serialize};
use suture_text::page::clean;

/// The content of a rehearsal file. A shell runs its commands.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    version: u32,
    #[serde(default)]
    pub(crate) copy: Vec<PathBuf>,
    /// With these, the copies see a system that has them, in place of this machine's.
    #[serde(default)]
    pub packages: Vec<String>,
    pub(crate) start: Option<String>,
    pub(crate) unit: Option<String>,
    #[serde(default = "connections")]
    pub(crate) ready: String,
    pub(crate) warm_up: Option<String>,
    #[serde(default = "connections")]
    pub(crate) load: String,
    pub(crate) tests: Option<String>,
    pub(crate) probe: Option<String>,
    /// The vulnerabilities that the probe tests.
    #[serde(default)]
    pub(crate) verifies: Vec<String>,
    pub(crate) snapshot: Option<Snapshot>,
    /// Whether processes of the service, other than the first, end in normal use.
    #[serde(default)]
    pub(crate) short_lived_workers: bool,
    /// Whether a hook repairs data for good, so that a revert need not bring the vulnerability back.
    #[serde(default)]
    pub(crate) lasting_repair: bool,
    #[serde(default)]
    pub(crate) environment: BTreeMap<String, String>,
    #[serde(default)]
    pub(crate) compare: Compare,
    #[serde(default)]
    pub(crate) limits: Limits,
}

/// This program in a sandbox.
pub(crate) const SUTURE: &str = "/run/rehearsal/suture";
/// The command of this program that must call [`connect`](crate::connect).
pub const CONNECT_COMMAND: &str = "rehearsal-connections";

fn connections() -> String {
    format!("{SUTURE} {CONNECT_COMMAND}")
}

/// The commands for the state of the running service. `$SNAPSHOT` names the file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Snapshot {
    pub(crate) save: String,
    pub(crate) load: String,
    /// Prints the same for the same state.
    pub(crate) fingerprint: String,
}

/// How the patched copy is compared with the unpatched one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Compare {
    pub(crate) output: bool,
    /// How often the load is timed.
    pub(crate) runs: u32,
    pub(crate) time_ratio: f64,
    pub(crate) memory_ratio: f64,
}

impl Default for Compare {
    fn default() -> Self {
        Self { output: true, runs: 3, time_ratio: 1.5, memory_ratio: 1.25 }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Limits {
    /// For each command.
    #[serde(deserialize_with = "duration")]
    timeout: SignedDuration,
    /// For all files of a sandbox.
    pub(crate) space_mib: u32,
}

fn duration<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<SignedDuration, D::Error> {
    let time = suture_text::duration::parse(&String::deserialize(deserializer)?);
    Ok(time.map_err(serde::de::Error::custom)?.try_into().unwrap_or(SignedDuration::MAX))
}

impl Default for Limits {
    fn default() -> Self {
        Self { timeout: SignedDuration::from_mins(5), space_mib: 1024 }
    }
}

impl Settings {
    /// Parses a rehearsal file. The error is one line, which names the place or the key.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut settings: Self = toml::from_str(text).map_err(|error| {
            let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
            let what = suture_text::mistake(error.message());
            clean(&format!("line {}: {what:.300}", before.matches('\n').count() + 1))
        })?;
        // Connections print nothing, and a check of that would claim too much.
        settings.compare.output &= settings.load != connections();
        settings.mistake().map_or(Ok(settings), Err)
    }

    /// Whether a rehearsal shows the vulnerability and its cure.
    pub fn has_probe(&self) -> bool {
        self.probe.is_some()
    }

    /// Whether a rehearsal checks snapshots.
    pub fn has_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.limits.timeout.unsigned_abs()
    }

    fn mistake(&self) -> Option<String> {
        const COMMAND: &str = "be a command";
        const RATIO: &str = "be from 1 to 1000";
        let is_command = |text: &String| !text.trim().is_empty() && !text.contains('\0');
        let is_ratio = |ratio| (1.0..=1000.0).contains(&ratio);
        let is_path = |path: &PathBuf| {
            path.parent().is_some() && path.components().all(|part| part != Component::ParentDir)
        };
        let is_variable = |(name, value): (&String, &String)| {
            is_command(name) && !name.contains('=') && !value.contains('\0')
        };
        let rules = [
            ("version", self.version == 1, "be 1"),
            ("copy", self.copy.iter().all(is_path), "name files or directories other than `/`, without `..`"),
            (
                "start",
                self.start.iter().all(is_command) && self.start.is_some() != self.unit.is_some(),
                "be a command, unless there is a `unit`",
            ),
            (
                "unit",
                self.unit.iter().all(|name| {
                    is_command(name)
                        && name.chars().all(|own| own.is_ascii_alphanumeric() || "-_.".contains(own))
                }),
                "be the name of a service",
            ),
            ("ready", is_command(&self.ready), COMMAND),
            ("warm_up", self.warm_up.iter().all(is_command), COMMAND),
            ("load", is_command(&self.load), COMMAND),
            ("tests", self.tests.iter().all(is_command), COMMAND),
            ("probe", self.probe.iter().all(is_command), COMMAND),
            ("verifies", self.verifies.is_empty() || self.has_probe(), "come with a `probe`"),
            ("snapshot.save", self.snapshot.iter().all(|keys| is_command(&keys.save)), COMMAND),
            ("snapshot.load", self.snapshot.iter().all(|keys| is_command(&keys.load)), COMMAND),
            ("snapshot.fingerprint", self.snapshot.iter().all(|keys| is_command(&keys.fingerprint)), COMMAND),
            ("environment", self.environment.iter().all(is_variable), "have names without `=`, and no NUL"),
            ("compare.runs", (1..=100).contains(&self.compare.runs), "be from 1 to 100"),
            ("compare.time_ratio", is_ratio(self.compare.time_ratio), RATIO),
            ("compare.memory_ratio", is_ratio(self.compare.memory_ratio), RATIO),
            ("limits.timeout", (1..=86_400).contains(&self.limits.timeout.as_secs()), "be from 1s to 24h"),
            ("limits.space_mib", self.limits.space_mib > 0, "be at least 1"),
        ];
        rules.iter().find(|(_, holds, _)| !holds).map(|(key, _, rule)| format!("`{key}` must {rule}"))
    }
}
