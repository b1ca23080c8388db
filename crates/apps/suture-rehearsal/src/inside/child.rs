//! A command in the sandbox, whose errors are sentences that name it.

use std::process::{Command, ExitStatus};
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use suture_os::command::{Error, Leftovers, Run};

use crate::messages::SNAPSHOT;
use crate::settings::Settings;

pub(super) struct Child {
    pub(super) name: &'static str,
    pub(super) run: Run,
}

impl Child {
    /// Starts the command `line` of the rehearsal file.
    pub(super) fn shell(name: &'static str, line: &str, settings: &Settings) -> Result<Self, String> {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-ec", line]).envs(&settings.environment);
        if settings.has_snapshot() {
            shell.env("SNAPSHOT", SNAPSHOT);
        }
        Self::start(name, &mut shell, settings.timeout())
    }

    /// What it leaves behind ends with the sandbox.
    pub(super) fn start(
        name: &'static str,
        command: &mut Command,
        timeout: Duration,
    ) -> Result<Self, String> {
        let run = Run::start(command, timeout, Leftovers::Keep);
        Ok(Self { name, run: run.map_err(|error| format!("`{name}` {error}"))? })
    }

    pub(super) fn wait(&mut self) -> Result<ExitStatus, String> {
        self.run.wait().map_err(|error| format!("`{}` {error}", self.name))
    }

    pub(super) fn succeed(mut self) -> Result<Self, String> {
        let status = self.wait()?;
        if status.success() { Ok(self) } else { Err(self.ended(status)) }
    }

    pub(super) fn ended(&self, status: ExitStatus) -> String {
        format!("`{}` {}", self.name, Error::Failed(status, self.run.last_words()))
    }

    /// SHA-256 of `prefix` and all its standard output.
    pub(super) fn digest(&self, prefix: &[u8]) -> [u8; 32] {
        Sha256::new_with_prefix(prefix).chain_update(self.run.stdout.bytes()).finalize().into()
    }
}
