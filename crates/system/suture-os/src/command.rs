//! Runs a command with a timeout.
//!
//! It gets a process group of its own, which Ctrl-C doesn't reach, and no input. Its output goes to
//! files in memory: unlike a pipe, they need no reader, and a daemon that keeps them open delays nothing.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;

/// A command that prints more than this on one stream is ended.
const OUTPUT_BYTES_MAX: u64 = 256 << 20;
/// How much of each stream an error quotes.
const QUOTED_BYTES_MAX: u64 = 400;
const QUOTED_LINES_MAX: usize = 4;

/// What becomes of the processes that a command leaves behind when it ends in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leftovers {
    /// They are killed.
    Kill,
    /// They go on, such as a server that the command has started.
    Keep,
}

/// Why a command has not succeeded. The text follows its name.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The system has refused.
    #[error("can't be run: {0}")]
    System(#[from] io::Error),
    /// It was killed after this time. The text is the end of its output.
    #[error("didn't end within {0:?}{1}")]
    Timeout(Duration, String),
    /// It was killed for its output.
    #[error("printed more than {} MiB", OUTPUT_BYTES_MAX >> 20)]
    Output,
    /// It has failed. The text is the end of its output.
    #[error("failed with {}{}", .0.to_string().replace(':', ""), .1)]
    Failed(ExitStatus, String),
}

/// What a command has written to one stream.
#[derive(Debug)]
pub struct Stream(File);

impl Stream {
    fn new() -> io::Result<Self> {
        Ok(Self(memfd_create("output", MFdFlags::MFD_CLOEXEC)?.into()))
    }

    fn len(&self) -> u64 {
        self.0.metadata().map_or(0, |file| file.len())
    }

    /// All of it.
    pub fn bytes(&self) -> Vec<u8> {
        self.part(0, OUTPUT_BYTES_MAX)
    }

    /// Its first `len` bytes.
    pub fn beginning(&self, len: u64) -> String {
        String::from_utf8_lossy(&self.part(0, len)).into_owned()
    }

    /// All of it, as text.
    pub fn text(&self) -> String {
        self.beginning(OUTPUT_BYTES_MAX)
    }

    fn part(&self, from: u64, len: u64) -> Vec<u8> {
        let mut bytes = vec![0; len.min(self.len().saturating_sub(from)) as usize];
        let read = self.0.read_at(&mut bytes, from).unwrap_or(0);
        bytes.truncate(read);
        bytes
    }
}

/// A command that has been started.
#[derive(Debug)]
pub struct Run {
    /// Its standard output.
    pub stdout: Stream,
    /// Its standard error.
    pub stderr: Stream,
    /// When it was started.
    pub begun: Instant,
    child: Child,
    status: Option<ExitStatus>,
    timeout: Duration,
    leftovers: Leftovers,
}

/// Runs a command that must succeed.
pub fn succeed(command: &mut Command, timeout: Duration, leftovers: Leftovers) -> Result<Run, Error> {
    Run::start(command, timeout, leftovers)?.succeed()
}

/// The command with these words. The first is the program.
pub fn of_words(words: &[String]) -> Result<Command, String> {
    let (program, arguments) = words.split_first().ok_or("the command is empty")?;
    let mut command = Command::new(program);
    command.args(arguments);
    Ok(command)
}

impl Run {
    /// Starts a command, and doesn't wait for it.
    pub fn start(command: &mut Command, timeout: Duration, leftovers: Leftovers) -> Result<Self, Error> {
        let (stdout, stderr) = (Stream::new()?, Stream::new()?);
        command.stdin(Stdio::null()).stdout(stdout.0.try_clone()?).stderr(stderr.0.try_clone()?);
        let (begun, child) = (Instant::now(), command.process_group(0).spawn()?);
        Ok(Self { stdout, stderr, begun, child, status: None, timeout, leftovers })
    }

    /// Its process group.
    pub fn group(&self) -> Pid {
        Pid::from_raw(self.child.id().cast_signed())
    }

    /// How it has ended, if it has.
    pub fn status(&mut self) -> Option<ExitStatus> {
        // The child is reaped last, so that its PID can't be reused before the group is killed.
        let peek = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT | WaitPidFlag::WNOHANG;
        if self.status.is_none() && waitid(Id::Pid(self.group()), peek) != Ok(WaitStatus::StillAlive) {
            if self.leftovers == Leftovers::Kill {
                let _ = killpg(self.group(), Signal::SIGKILL);
            }
            self.status = self.child.try_wait().ok().flatten();
        }
        self.status
    }

    fn has_flooded(&self) -> bool {
        self.stdout.len().max(self.stderr.len()) > OUTPUT_BYTES_MAX
    }

    /// Whether it runs, and is within its limits.
    pub fn is_at_work(&mut self) -> bool {
        self.status().is_none() && self.begun.elapsed() < self.timeout && !self.has_flooded()
    }

    /// Waits while `condition` holds. Returns whether the command is still at work.
    pub fn wait_while(&mut self, condition: impl Fn() -> bool) -> bool {
        while self.is_at_work() && condition() {
            // Probes and rehearsals time their commands, so the error stays near one percent.
            let pause = self.begun.elapsed() / 100;
            std::thread::sleep(pause.clamp(Duration::from_millis(1), Duration::from_millis(20)));
        }
        self.is_at_work()
    }

    /// Waits for its end. Past a limit, it is killed with all that it has started.
    pub fn wait(&mut self) -> Result<ExitStatus, Error> {
        self.wait_while(|| true);
        let status = self.status();
        if status.is_none() {
            let _ = killpg(self.group(), Signal::SIGKILL);
            // It may have left its group.
            self.child.kill()?;
            self.status = Some(self.child.wait()?);
        }
        match status {
            _ if self.has_flooded() => Err(Error::Output),
            Some(status) => Ok(status),
            None => Err(Error::Timeout(self.timeout, self.last_words())),
        }
    }

    /// Waits for its end, which must be a success.
    pub fn succeed(mut self) -> Result<Self, Error> {
        let status = self.wait()?;
        if status.success() { Ok(self) } else { Err(Error::Failed(status, self.last_words())) }
    }

    /// The end of its output, to be appended to a sentence.
    pub fn last_words(&self) -> String {
        let ends = [&self.stdout, &self.stderr].map(|stream| {
            let end = stream.part(stream.len().saturating_sub(QUOTED_BYTES_MAX), QUOTED_BYTES_MAX);
            String::from_utf8_lossy(&end).into_owned()
        });
        let lines: Vec<&str> = ends.iter().flat_map(|end| end.trim().lines()).collect();
        let last = &lines[lines.len().saturating_sub(QUOTED_LINES_MAX)..];
        if last.is_empty() { String::new() } else { format!(": {}", last.join(" / ")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process;

    const LONG: Duration = Duration::from_mins(5);

    fn shell(script: &str, timeout: Duration, leftovers: Leftovers) -> Run {
        Run::start(Command::new("sh").args(["-c", script]), timeout, leftovers).unwrap()
    }

    fn await_end(pid: i32) {
        let begun = Instant::now();
        while process::runs_a_program(pid) {
            assert!(begun.elapsed() < LONG / 5, "process {pid} lives on");
            std::thread::yield_now();
        }
    }

    #[test]
    fn much_output_needs_no_reader() {
        let run = shell("head -c 1000000 /dev/zero >&2", LONG, Leftovers::Kill).succeed().unwrap();
        assert_eq!(run.stderr.bytes().len(), 1_000_000);
    }

    #[test]
    fn a_failure_is_quoted_although_a_background_job_keeps_the_output_open() {
        let error = shell("sleep 1000 & echo why >&2; exit 3", LONG, Leftovers::Kill).succeed().unwrap_err();
        assert_eq!(error.to_string(), "failed with exit status 3: why");
    }

    #[test]
    fn leftovers_are_killed_or_kept() {
        let leave = |leftovers| -> i32 {
            let run = shell("sleep 1000 & echo $!", LONG, leftovers).succeed().unwrap();
            run.stdout.text().trim().parse().unwrap()
        };
        let kept = leave(Leftovers::Keep);
        await_end(leave(Leftovers::Kill));
        assert!(process::runs_a_program(kept));
        nix::sys::signal::kill(Pid::from_raw(kept), Signal::SIGKILL).unwrap();
    }

    #[test]
    fn a_timeout_ends_all_that_the_command_has_started() {
        let mut run = shell("sleep 1000 & echo $!; wait", LONG, Leftovers::Keep);
        let stdout = Stream(run.stdout.0.try_clone().unwrap());
        assert!(run.wait_while(|| stdout.len() == 0));
        run.timeout = Duration::ZERO;
        assert!(matches!(run.wait(), Err(Error::Timeout(..))));
        await_end(run.stdout.text().trim().parse().unwrap());
    }

    #[test]
    fn endless_output_ends_the_command() {
        assert!(matches!(shell("cat /dev/zero", LONG, Leftovers::Kill).wait(), Err(Error::Output)));
    }
}
