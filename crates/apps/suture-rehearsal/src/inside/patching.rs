//! Runs `suture apply` and `suture revert` on the service, and reads their answers.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde::Deserialize;

use super::child::Child;
use super::service::Service;
use crate::settings::SUTURE;

/// Refusals that come from the sandbox or the command line, not from the patch.
const OF_SETUP: [&str; 7] =
    ["no-permission", "traced", "journal", "no-resources", "system-error", "foreign-code", "starting"];
const ANSWER_BYTES_MAX: u64 = 4 << 20;
/// Longest wait for a moment in which no thread is in the patched code.
const BUSY_MAX: Duration = Duration::from_secs(30);

/// Why a step did not succeed.
pub(super) enum Fault {
    /// It counts against the patch, if the copy has it.
    Check(String),
    /// It says nothing about the patch.
    Setup(String),
}

impl From<String> for Fault {
    fn from(why: String) -> Self {
        Self::Check(why)
    }
}

#[derive(Deserialize)]
struct Document {
    results: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    code: Option<String>,
    reason: Option<String>,
    pause_us: u64,
    #[serde(default)]
    hooks_ms: u64,
}

/// An operation that has begun.
pub(super) struct Operation {
    verb: &'static str,
    pub(super) child: Child,
    /// Whether a process may end meanwhile.
    may_go: bool,
}

impl Operation {
    pub(super) fn begin(verb: &'static str, patch: &Path, service: &Service<'_>) -> Result<Self, Fault> {
        Self::begin_on(&service.pids(), verb, patch, service)
    }

    /// The same for processes that were listed earlier.
    pub(super) fn begin_on(
        pids: &[i32],
        verb: &'static str,
        patch: &Path,
        service: &Service<'_>,
    ) -> Result<Self, Fault> {
        let (timeout, may_go) = (service.settings.timeout(), service.settings.short_lived_workers);
        let mut command = Command::new(SUTURE);
        command
            .arg(verb)
            .arg(patch)
            .arg("--json")
            .arg(format!("--timeout={}ms", BUSY_MAX.min(timeout / 2).as_millis()));
        if may_go {
            command.arg("--all");
        } else {
            command.args(pids.iter().map(|pid| format!("--pid={pid}")));
        }
        Ok(Self { verb, child: Child::start(verb, &mut command, timeout).map_err(Fault::Setup)?, may_go })
    }

    /// Waits for the end, and returns the longest pause of a process in microseconds. Hooks count,
    /// because a process with one busy thread stands still while they run.
    pub(super) fn finish(mut self) -> Result<u64, Fault> {
        let status = self.child.wait()?;
        let Document { mut results } =
            serde_json::from_str(&self.child.run.stdout.beginning(ANSWER_BYTES_MAX))
                .map_err(|_| self.child.ended(status))?;
        results.retain(|row| !self.may_go || row.code.as_deref() != Some("gone"));
        if let Some((row, reason)) = results.iter().find_map(|row| Some((row, row.reason.as_ref()?))) {
            let why = format!("`suture {}` fails: {reason}", self.verb);
            return Err(match row.code.as_deref() {
                Some("order") => Fault::Setup(format!("{why}; --base names the patches that come first")),
                Some(code) if OF_SETUP.contains(&code) => Fault::Setup(why),
                _ => Fault::Check(why),
            });
        }
        let longest = results.iter().map(|row| row.pause_us + 1000 * row.hooks_ms).max();
        Ok(longest.ok_or_else(|| format!("`suture {}` finds no process of the service", self.verb))?)
    }
}
