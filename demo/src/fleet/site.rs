//! The directory of the fleet, and the commands that run in it.

use std::cell::RefCell;
use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use crate::Failure;
use crate::server::{self, Running};

/// The longest wait for anything but a person.
pub(super) const WAIT_MAX: Duration = Duration::from_mins(5);
const POLL: Duration = Duration::from_millis(500);

/// Dropping it ends the daemons, and then deletes the directory.
pub(super) struct Site {
    daemons: RefCell<Vec<(PathBuf, Running)>>,
    directory: tempfile::TempDir,
    interrupted: Arc<AtomicBool>,
    suture: PathBuf,
    /// The directory of `demo/build-redis`.
    pub(super) redis: PathBuf,
    /// Where reports and logs stay.
    pub(super) out: PathBuf,
    /// The address of `suture server`.
    pub(super) server: String,
}

impl Site {
    pub(super) fn new(suture: &Path, redis: &Path, out: &Path) -> Result<Self, Failure> {
        let interrupted = Arc::default();
        for signal in [SIGHUP, SIGINT, SIGTERM] {
            signal_hook::flag::register(signal, Arc::clone(&interrupted))?;
        }
        fs::create_dir_all(out.join("logs"))?;
        Ok(Self {
            daemons: RefCell::default(),
            directory: tempfile::tempdir()?,
            interrupted,
            suture: suture.canonicalize()?,
            redis: redis.canonicalize()?,
            out: out.canonicalize()?,
            server: format!("127.0.0.1:{}", server::free_port()?),
        })
    }

    pub(super) fn url(&self) -> String {
        format!("https://{}", self.server)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(super) fn read(&self, name: &str) -> Result<String, Failure> {
        Ok(fs::read_to_string(self.path(name))?)
    }

    pub(super) fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        Ok(fs::write(self.path(name), text)?)
    }

    /// A program with the words of `line`. It gets no Ctrl-C, so that the demo ends it in order.
    pub(super) fn command(&self, program: impl AsRef<Path>, line: &str) -> Command {
        let mut command = server::ending_with_us(program.as_ref());
        command.args(line.split(' ')).current_dir(&self.directory).process_group(0);
        command
    }

    /// `suture`, without the settings that the user or the machine has for a real fleet.
    pub(super) fn suture(&self, line: &str) -> Command {
        let mut command = self.command(&self.suture, line);
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.env("SUTURE_SERVER", self.url()).env("SUTURE_SERVER_CA", self.path("server/ca.pem"));
        command.env("SUTURE_STATE_DIR", self.path("state")).env("SUTURE_TRUST_DIR", "");
        command
    }

    /// Runs `suture`, which must succeed. Returns what it printed.
    pub(super) fn run(&self, line: &str) -> Result<String, Failure> {
        self.run_with(line, &[])
    }

    /// The same, with further arguments that may contain spaces.
    pub(super) fn run_with(&self, line: &str, more: &[&str]) -> Result<String, Failure> {
        let output = self.suture(line).args(more).output()?;
        let said = String::from_utf8(output.stdout)?;
        if output.status.success() {
            Ok(said)
        } else {
            Err(format!("`suture {line}` failed: {said}{}", String::from_utf8_lossy(&output.stderr)).into())
        }
    }

    pub(super) fn json(&self, line: &str) -> Result<Value, Failure> {
        Ok(serde_json::from_str(&self.run_with(line, &["--json"])?)?)
    }

    /// Starts a daemon that must run until the demo ends.
    pub(super) fn spawn(&self, name: &str, command: &mut Command) -> Result<(), Failure> {
        let path = self.out.join(format!("logs/{name}.log"));
        let log = File::create(&path)?;
        let child = command.stdout(log.try_clone()?).stderr(log).spawn()?;
        self.daemons.borrow_mut().push((path, child.into()));
        Ok(())
    }

    /// Waits for a condition. A signal or the end of a daemon is an error.
    pub(super) fn until(
        &self,
        what: &str,
        patience: Duration,
        mut holds: impl FnMut() -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let begun = Instant::now();
        while !self.interrupted.load(Ordering::Relaxed) {
            for (log, daemon) in self.daemons.borrow_mut().iter_mut() {
                if !daemon.runs() {
                    return Err(format!("a daemon has ended; read {}", log.display()).into());
                }
            }
            if holds()? {
                return Ok(());
            }
            if begun.elapsed() > patience {
                return Err(format!("{what} did not come; read {}/logs", self.out.display()).into());
            }
            std::thread::sleep(POLL);
        }
        Err("interrupted".into())
    }
}
