//! Starts the daemons of Suture: as units of systemd, or else in the background.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use suture_host::{Failure, files};
use suture_os::command::{Leftovers, succeed};

use super::write;

const PACKAGED: &str = "/usr/bin/suture";
/// A unit must not run a file that a user can change or remove.
const INSTALLED: &str = "/usr/local/bin/suture";
const TIMEOUT: Duration = Duration::from_mins(2);

pub(crate) struct Unit {
    name: &'static str,
    arguments: &'static str,
    text: &'static str,
}

pub(crate) const AGENT: Unit = Unit {
    name: "suture-agent",
    arguments: "agent",
    text: include_str!("../../../../../deploy/suture-agent.service"),
};
pub(crate) const SERVER: Unit = Unit {
    name: "suture-server",
    arguments: "server",
    text: include_str!("../../../../../deploy/suture-server.service"),
};
pub(crate) const BUILDER: Unit = Unit {
    name: "suture-builder",
    arguments: "builder",
    text: include_str!("../../../../../deploy/suture-builder.service"),
};
pub(crate) const FIX: Unit = Unit {
    name: "suture-fix",
    arguments: "agent --settings /var/lib/suture/fix/agent.toml --state /var/lib/suture/fix/state",
    ..AGENT
};

/// As `sd_booted(3)` finds it out.
fn has_systemd() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

impl Unit {
    /// Starts it, or starts it again with its present settings.
    pub(crate) fn start(&self) -> Result<(), Failure> {
        let (name, program) = (self.name, program()?);
        if !has_systemd() {
            self.stop()?;
            let spawn = || {
                let log = File::options().append(true).create(true).mode(0o600).open(self.log())?;
                let mut command = Command::new("setsid");
                command.arg(program).args(self.arguments.split(' ')).current_dir("/");
                command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()
            };
            let child = spawn().map_err(|error| self.failed(&error))?;
            return write(&self.pid_file(), 0o644, child.id().to_string());
        }
        if program != PACKAGED || !Path::new(&format!("/lib/systemd/system/{name}.service")).exists() {
            let start = format!("ExecStart={program} {}", self.arguments);
            let lines: Vec<_> = self
                .text
                .lines()
                .map(|line| if line.starts_with("ExecStart=") { &start } else { line })
                .collect();
            write(Path::new(&format!("/etc/systemd/system/{name}.service")), 0o644, lines.join("\n") + "\n")?;
        }
        self.systemctl(&["enable"]).and_then(|()| self.systemctl(&["restart"]))
    }

    pub(crate) fn stop(&self) -> Result<(), Failure> {
        if has_systemd() {
            return self.systemctl(&["disable", "--now"]);
        }
        let is_it = |pid: &i32| {
            let line =
                fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default().replace('\0', " ");
            line.trim_end().ends_with(&format!("/suture {}", self.arguments))
        };
        let Some(pid) =
            fs::read_to_string(self.pid_file()).ok().and_then(|text| text.parse().ok()).filter(is_it)
        else {
            return Ok(());
        };
        // It may just have ended.
        let _ = kill(Pid::from_raw(pid), Signal::SIGTERM);
        super::wait(TIMEOUT, || if is_it(&pid) { Err("it doesn't end".to_owned()) } else { Ok(()) })
            .map_err(|why| self.failed(&why))
    }

    /// What the user has to see to on a machine without systemd.
    pub(crate) fn caveat(&self) -> Option<String> {
        (!has_systemd()).then(|| {
            format!(
                "this machine has no systemd, so start `suture {}` yourself after a reboot; its log is {}",
                self.arguments,
                self.log()
            )
        })
    }

    pub(crate) fn failed(&self, why: &dyn std::fmt::Display) -> Failure {
        let log = if has_systemd() { format!("`journalctl -u {}`", self.name) } else { self.log() };
        Failure::unexpected(format!("{} doesn't work", self.name)).why(why).help(format!("{log} says more"))
    }

    fn log(&self) -> String {
        format!("/var/log/{}.log", self.name)
    }

    fn pid_file(&self) -> PathBuf {
        format!("/run/{}.pid", self.name).into()
    }

    fn systemctl(&self, words: &[&str]) -> Result<(), Failure> {
        let done = succeed(Command::new("systemctl").args(words).arg(self.name), TIMEOUT, Leftovers::Kill);
        done.map(drop).map_err(|why| self.failed(&format!("`systemctl` {why}")))
    }
}

fn program() -> Result<&'static str, Failure> {
    let own = files::read(Path::new("/proc/self/exe"), "this program")?;
    let found = [PACKAGED, INSTALLED]
        .into_iter()
        .find(|path| !Path::new(path).is_symlink() && fs::read(path).is_ok_and(|file| file == own));
    found.map_or_else(|| write(Path::new(INSTALLED), 0o755, own).map(|()| INSTALLED), Ok)
}
