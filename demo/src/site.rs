//! The directory of a fleet, and the commands that run in it.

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
use crate::server::{self, Running, last_words};

/// The longest wait for anything but a person.
pub(crate) const WAIT_MAX: Duration = Duration::from_mins(5);
const POLL: Duration = Duration::from_millis(200);

/// Dropping it ends the daemons, and then deletes the directory.
pub(crate) struct Site {
    daemons: RefCell<Vec<(String, Running)>>,
    directory: tempfile::TempDir,
    interrupted: Arc<AtomicBool>,
    pub(crate) suture: PathBuf,
    /// The directory with the programs to run and to patch.
    pub(crate) builds: PathBuf,
    /// Where reports and logs stay.
    pub(crate) out: PathBuf,
    /// The address of `suture server`.
    pub(crate) server: String,
}

impl Site {
    pub(crate) fn new(suture: &Path, builds: &Path, out: &Path, host: &str) -> Result<Self, Failure> {
        let interrupted = Arc::default();
        for signal in [SIGHUP, SIGINT, SIGTERM] {
            signal_hook::flag::register(signal, Arc::clone(&interrupted))?;
        }
        let _ = fs::remove_dir_all(out.join("logs"));
        fs::create_dir_all(out.join("logs"))?;
        Ok(Self {
            daemons: RefCell::default(),
            directory: tempfile::tempdir()?,
            interrupted,
            suture: suture.canonicalize()?,
            builds: builds.canonicalize()?,
            out: out.canonicalize()?,
            server: format!("{host}:{}", server::free_port()?),
        })
    }

    pub(crate) fn url(&self) -> String {
        format!("https://{}", self.server)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> Result<String, Failure> {
        Ok(fs::read_to_string(self.path(name))?)
    }

    pub(crate) fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        Ok(fs::write(self.path(name), text)?)
    }

    /// A program with the words of `line`. It gets no Ctrl-C, so that the demo ends it in order.
    pub(crate) fn command(&self, program: impl AsRef<Path>, line: &str) -> Command {
        let mut command = server::ending_with_us(program.as_ref());
        command.args(line.split(' ')).current_dir(&self.directory).process_group(0);
        command
    }

    /// `suture` with the words of `line`.
    pub(crate) fn suture(&self, line: &str) -> Command {
        let mut command = self.command(&self.suture, line);
        self.isolate(&mut command);
        command
    }

    /// Keeps from a command the settings that the user or the machine has for a real fleet.
    pub(crate) fn isolate<'c>(&self, command: &'c mut Command) -> &'c mut Command {
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.env("SUTURE_SERVER", self.url()).env("SUTURE_SERVER_CA", self.path("server/ca.pem"));
        command.env("SUTURE_STATE_DIR", self.path("state")).env("SUTURE_TRUST_DIR", "")
    }

    /// Runs `suture`, which must succeed. Returns what it printed.
    pub(crate) fn run(&self, line: &str) -> Result<String, Failure> {
        self.run_with(line, &[])
    }

    /// The same, with further arguments that may contain spaces.
    pub(crate) fn run_with(&self, line: &str, more: &[&str]) -> Result<String, Failure> {
        let output = self.suture(line).args(more).output()?;
        let said = String::from_utf8(output.stdout)?;
        if output.status.success() {
            Ok(said)
        } else {
            Err(format!("`suture {line}` failed: {said}{}", String::from_utf8_lossy(&output.stderr)).into())
        }
    }

    pub(crate) fn json(&self, line: &str) -> Result<Value, Failure> {
        Ok(serde_json::from_str(&self.run_with(line, &["--json"])?)?)
    }

    pub(crate) fn log(&self, daemon: &str) -> PathBuf {
        self.out.join(format!("logs/{daemon}.log"))
    }

    /// Starts a daemon that must run until it is stopped. It replaces one of the same name.
    pub(crate) fn spawn(&self, name: &str, command: &mut Command) -> Result<(), Failure> {
        self.stop(name);
        let log = File::options().create(true).append(true).open(self.log(name))?;
        let child = command.stdout(log.try_clone()?).stderr(log).spawn()?;
        self.daemons.borrow_mut().push((name.to_owned(), child.into()));
        Ok(())
    }

    /// The pid of a daemon that still runs.
    pub(crate) fn pid(&self, name: &str) -> Result<u32, Failure> {
        let mut daemons = self.daemons.borrow_mut();
        let daemon = daemons.iter_mut().find(|(daemon, _)| daemon == name).map(|(_, daemon)| daemon);
        let pid = daemon.and_then(|daemon| daemon.runs().then(|| daemon.pid()));
        Ok(pid.ok_or_else(|| format!("{name} doesn't run"))?)
    }

    /// Kills a daemon, if it runs.
    pub(crate) fn stop(&self, name: &str) {
        self.daemons.borrow_mut().retain(|(own, _)| own != name);
    }

    /// Asks a daemon to end, as a service manager does, and waits for that.
    pub(crate) fn shut_down(&self, name: &str) -> Result<(), Failure> {
        let found = self.daemons.borrow_mut().extract_if(.., |(own, _)| own == name).next();
        let Some((_, mut daemon)) = found else { return Ok(()) };
        nix::sys::signal::kill(
            nix::unistd::Pid::from_raw(daemon.pid().cast_signed()),
            nix::sys::signal::SIGTERM,
        )?;
        self.until(&format!("the end of {name}"), WAIT_MAX, || Ok(!daemon.runs()))
    }

    /// Waits for a condition. A signal or the end of a daemon is an error.
    pub(crate) fn until(
        &self,
        what: &str,
        timeout: Duration,
        mut holds: impl FnMut() -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let begun = Instant::now();
        while !self.interrupted.load(Ordering::Relaxed) {
            for (name, daemon) in self.daemons.borrow_mut().iter_mut() {
                if !daemon.runs() {
                    return Err(format!("{name} has ended{}", last_words(&self.log(name))).into());
                }
            }
            if holds()? {
                return Ok(());
            }
            if begun.elapsed() > timeout {
                let daemons = self.daemons.borrow();
                let words: String = daemons.iter().map(|(name, _)| last_words(&self.log(name))).collect();
                return Err(format!("{what} did not come{words}").into());
            }
            std::thread::sleep(POLL);
        }
        Err("interrupted".into())
    }
}
