//! A running daemon of `benches/updates`.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use crate::Failure;

/// The rounds that each thread must do before a probe, and the time after which it counts as stuck.
const ROUNDS: u64 = 100;
const TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct Daemon {
    child: Child,
    line: BufReader<UnixStream>,
}

impl Daemon {
    /// Its panics go to `daemon.log` beside the program.
    pub(super) fn start(program: &Path) -> Result<Self, Failure> {
        let (near, far) = UnixStream::pair()?;
        near.set_read_timeout(Some(TIMEOUT))?;
        let log = File::options().create(true).append(true).open(program.with_extension("log"))?;
        let mut command = Command::new(program);
        command.env("RUST_BACKTRACE", "0").stdin(OwnedFd::from(far.try_clone()?)).stdout(OwnedFd::from(far));
        Ok(Self { child: command.stderr(log).spawn()?, line: BufReader::new(near) })
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The answer to the probe, once the ordinary work has been seen to go on.
    pub(super) fn probe(&mut self) -> Result<String, Failure> {
        let (first, begun) = (self.ask("rounds")?.parse::<u64>()?, Instant::now());
        while self.ask("rounds")?.parse::<u64>()? < first + ROUNDS {
            if begun.elapsed() > TIMEOUT {
                return Err("the work has stopped".into());
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        self.ask("probe")
    }

    fn ask(&mut self, question: &str) -> Result<String, Failure> {
        let mut answer = String::new();
        writeln!(self.line.get_mut(), "{question}")?;
        match self.line.read_line(&mut answer)? {
            0 => Err(format!("the daemon ended with {}", self.child.wait()?).into()),
            _ => Ok(answer.trim_end().to_owned()),
        }
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
