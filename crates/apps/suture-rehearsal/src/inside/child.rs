//! A command in the sandbox, with its output in files and a limit on its time.

use std::fs::File;
use std::io::{self, Seek as _};
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::{self, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use sha2::{Digest as _, Sha256};

use crate::messages::SNAPSHOT;
use crate::settings::Settings;

const POLL: Duration = Duration::from_millis(2);
/// How much of the output an error quotes, in bytes.
const QUOTED_MAX: u64 = 400;

/// A started command. Errors are sentences that name it.
pub(super) struct Child {
    pub(super) name: &'static str,
    process: process::Child,
    stdout: File,
    stderr: File,
    pub(super) begun: Instant,
    timeout: Duration,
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

    pub(super) fn start(
        name: &'static str,
        command: &mut Command,
        timeout: Duration,
    ) -> Result<Self, String> {
        let mut start = || -> io::Result<Self> {
            let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
            command
                .stdin(Stdio::null())
                .stdout(stdout.try_clone()?)
                .stderr(stderr.try_clone()?)
                .process_group(0);
            Ok(Self { name, begun: Instant::now(), process: command.spawn()?, stdout, stderr, timeout })
        };
        start().map_err(|error| format!("`{name}` can't be started: {error}"))
    }

    pub(super) fn status(&mut self) -> Option<ExitStatus> {
        self.process.try_wait().ok().flatten()
    }

    /// Whether it runs, and has time left.
    pub(super) fn is_at_work(&mut self) -> bool {
        self.status().is_none() && self.begun.elapsed() < self.timeout
    }

    /// Waits while `condition` holds. Returns whether the command is still at work.
    pub(super) fn wait_while(&mut self, condition: impl Fn() -> bool) -> bool {
        while self.is_at_work() && condition() {
            std::thread::sleep(POLL);
        }
        self.is_at_work()
    }

    pub(super) fn wait(&mut self) -> Result<ExitStatus, String> {
        self.wait_while(|| true);
        self.status().ok_or_else(|| {
            // Whatever survives this ends with the sandbox.
            let _ = killpg(Pid::from_raw(self.process.id() as i32), Signal::SIGKILL);
            format!("`{}` did not end within {} s{}", self.name, self.timeout.as_secs(), self.last_words())
        })
    }

    pub(super) fn succeed(mut self) -> Result<Self, String> {
        let status = self.wait()?;
        if status.success() { Ok(self) } else { Err(self.ended(status)) }
    }

    pub(super) fn ended(&self, status: ExitStatus) -> String {
        format!("`{}` ended with {}{}", self.name, status.to_string().replace(':', ""), self.last_words())
    }

    /// The beginning of its standard output.
    pub(super) fn output(&self, len: u64) -> String {
        text(&self.stdout, 0, len)
    }

    /// SHA-256 of `prefix` and all its standard output.
    pub(super) fn digest(&mut self, prefix: &[u8]) -> Result<[u8; 32], String> {
        let mut digest = Sha256::new_with_prefix(prefix);
        let read = self.stdout.rewind().and_then(|()| io::copy(&mut self.stdout, &mut digest));
        read.map_err(|error| format!("the output of `{}` can't be read: {error}", self.name))?;
        Ok(digest.finalize().into())
    }

    /// The end of its output, to be appended to a sentence.
    pub(super) fn last_words(&self) -> String {
        let ends = [&self.stdout, &self.stderr].map(|file| {
            let len = file.metadata().map_or(0, |file| file.len());
            text(file, len.saturating_sub(QUOTED_MAX), QUOTED_MAX)
        });
        let lines: Vec<&str> = ends.iter().flat_map(|end| end.trim().lines()).collect();
        if lines.is_empty() {
            String::new()
        } else {
            format!(": {}", lines[lines.len().saturating_sub(4)..].join(" / "))
        }
    }
}

fn text(file: &File, from: u64, len: u64) -> String {
    let mut bytes = vec![0; len as usize];
    let len = file.read_at(&mut bytes, from).unwrap_or(0);
    String::from_utf8_lossy(&bytes[..len]).into_owned()
}
