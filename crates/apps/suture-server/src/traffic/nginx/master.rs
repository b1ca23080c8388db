//! Tests and reloads nginx, and watches its workers.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use suture_os::command::{self, Leftovers};

const TIMEOUT: Duration = Duration::from_secs(15);
const ACCEPTING: &str = "nginx: worker process";
const FINISHING: &str = "nginx: worker process is shutting down";

pub(super) struct Master<'a> {
    /// It is not empty.
    pub(super) command: &'a [String],
    pub(super) pid_file: &'a Path,
}

impl Master<'_> {
    /// Tests the configuration, and returns the text of all its files.
    pub(super) fn test(&self) -> io::Result<String> {
        self.run(&["-q", "-T"])
    }

    /// Returns when only new workers accept requests. `nginx -s reload` alone just sends a signal.
    pub(super) fn reload(&self) -> io::Result<()> {
        let old = self.workers(ACCEPTING)?;
        self.run(&["-s", "reload"])?;
        wait("it didn't reload; see its error log", || {
            let now = self.workers(ACCEPTING)?;
            Ok((!now.is_empty() && now.iter().all(|pid| !old.contains(pid))).then_some(()))
        })
    }

    /// Whether requests from before a reload still run.
    pub(super) fn has_old_workers(&self) -> io::Result<bool> {
        Ok(!self.workers(FINISHING)?.is_empty())
    }

    fn workers(&self, title: &str) -> io::Result<Vec<String>> {
        let children = File::open(self.pid_file).and_then(|file| {
            let pid: u32 = io::read_to_string(file.take(32))?.trim().parse().map_err(io::Error::other)?;
            fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))
        });
        let children = children.map_err(|error| {
            io::Error::other(format!("`{}` names no running process: {error}", self.pid_file.display()))
        })?;
        let has_title = |pid: &&str| {
            fs::read_to_string(format!("/proc/{pid}/cmdline"))
                .is_ok_and(|line| line.trim_end_matches(['\0', ' ']) == title)
        };
        Ok(children.split_whitespace().filter(has_title).map(str::to_owned).collect())
    }

    fn run(&self, arguments: &[&str]) -> io::Result<String> {
        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]).args(arguments);
        command::succeed(&mut command, TIMEOUT, Leftovers::Keep).map(|run| run.stdout.text()).map_err(
            |error| io::Error::other(format!("`{} {}` {error}", self.command.join(" "), arguments.join(" "))),
        )
    }
}

fn wait<T>(failure: &str, mut poll: impl FnMut() -> io::Result<Option<T>>) -> io::Result<T> {
    let start = Instant::now();
    while start.elapsed() < TIMEOUT {
        if let Some(value) = poll()? {
            return Ok(value);
        }
        thread::sleep(Duration::from_millis(10));
    }
    Err(io::Error::other(failure))
}
