//! Starts the daemons of Suture: as units of systemd, or else in the background.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use suture_host::{Failure, files};
use suture_os::command::{Leftovers, succeed};

use super::write;

const THIS_PROGRAM: &str = "/proc/self/exe";
const PACKAGED: &str = "/usr/bin/suture";
/// A unit must not run a file that a user can change or remove.
pub(crate) const INSTALLED: &str = "/usr/local/bin/suture";
/// The size and the time of the copy at [`INSTALLED`]. An operator may have installed the program there too.
pub(crate) const COPY_RECORD: &str = "/var/lib/suture/copied-program";
pub(crate) const UNIT_DIRECTORY: &str = "/etc/systemd/system";
const TIMEOUT: Duration = Duration::from_mins(2);

pub(crate) struct Unit {
    pub(crate) name: &'static str,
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
pub(crate) fn has_systemd() -> bool {
    Path::new("/run/systemd/system").is_dir()
}

impl Unit {
    /// Starts it, or starts it again with its present settings.
    pub(crate) fn start(&self) -> Result<(), Failure> {
        let program = program()?;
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
        if self.file_for(Some(program)) == self.file() {
            write(&self.file(), 0o644, self.text_for(program))?;
        }
        self.systemctl(&["enable"]).and_then(|()| self.systemctl(&["restart"]))
    }

    /// Undoes [`Self::stop`], and leaves the unit's file as it is.
    pub(crate) fn resume(&self) -> Result<(), Failure> {
        if has_systemd() { self.systemctl(&["enable", "--now"]) } else { self.start() }
    }

    /// The file that is written for it.
    pub(crate) fn file(&self) -> PathBuf {
        format!("{UNIT_DIRECTORY}/{}.service", self.name).into()
    }

    fn packaged_file(&self) -> PathBuf {
        format!("/lib/systemd/system/{}.service", self.name).into()
    }

    /// The file by which it runs this program. The packaged program may have a packaged unit.
    pub(crate) fn file_for(&self, program: Option<&str>) -> PathBuf {
        Some(self.packaged_file())
            .filter(|file| program == Some(PACKAGED) && file.exists())
            .unwrap_or(self.file())
    }

    /// Whether systemd has a file for it.
    pub(crate) fn is_known(&self) -> bool {
        has_systemd() && (self.file().is_file() || self.packaged_file().is_file())
    }

    fn text_for(&self, program: &str) -> String {
        let start = format!("ExecStart={program} {}", self.arguments);
        let lines = self.text.lines().map(|line| if line.starts_with("ExecStart=") { &start } else { line });
        lines.collect::<Vec<_>>().join("\n") + "\n"
    }

    /// Whether its file has the directives that [`Self::start`] writes. Releases may differ in their wording.
    pub(crate) fn is_unedited(&self) -> bool {
        let directives = |text: &str| -> Vec<String> {
            let counts =
                |line: &&str| !(line.is_empty() || line.starts_with('#') || line.starts_with("Description="));
            text.lines().filter(counts).map(str::to_owned).collect()
        };
        fs::read_to_string(self.file()).is_ok_and(|text| {
            [PACKAGED, INSTALLED]
                .iter()
                .any(|program| directives(&self.text_for(program)) == directives(&text))
        })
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

    pub(crate) fn log(&self) -> String {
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

/// Has systemd forget the units whose files are gone.
pub(crate) fn reload() -> Result<(), Failure> {
    let done = succeed(Command::new("systemctl").arg("daemon-reload"), TIMEOUT, Leftovers::Kill);
    done.map(drop).map_err(|why| {
        Failure::unexpected("systemd can't reload its units")
            .why(&format!("`systemctl` {why}"))
            .help("run `systemctl daemon-reload`")
    })
}

/// The place from which services can run this program without a new copy.
pub(crate) fn present_program() -> Option<&'static str> {
    let is_this =
        |path: &&str| !Path::new(path).is_symlink() && are_equal([path, THIS_PROGRAM]).unwrap_or(false);
    [PACKAGED, INSTALLED].into_iter().find(is_this)
}

fn are_equal(paths: [&str; 2]) -> io::Result<bool> {
    const PIECE: usize = 1 << 17;
    let [one, other] = [File::open(paths[0])?, File::open(paths[1])?];
    let [first, second] = [one.metadata()?, other.metadata()?];
    if (first.dev(), first.ino()) == (second.dev(), second.ino()) || first.len() != second.len() {
        return Ok(first.len() == second.len());
    }
    let [mut left, mut right] = [vec![0; PIECE], vec![0; PIECE]];
    for start in (0..first.len()).step_by(PIECE) {
        let len = usize::try_from(first.len() - start).map_or(PIECE, |rest| rest.min(PIECE));
        one.read_exact_at(&mut left[..len], start)?;
        other.read_exact_at(&mut right[..len], start)?;
        if left[..len] != right[..len] {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Changes whenever somebody installs another file at [`INSTALLED`], even with the same content.
fn stamp() -> Option<String> {
    let file = fs::symlink_metadata(INSTALLED).ok()?;
    Some(format!("{} {}.{:09}\n", file.len(), file.mtime(), file.mtime_nsec()))
}

/// Whether the file at [`INSTALLED`] is the copy that Suture has made.
pub(crate) fn is_copy() -> bool {
    fs::read_to_string(COPY_RECORD).is_ok_and(|record| stamp() == Some(record))
}

fn program() -> Result<&'static str, Failure> {
    if let Some(program) = present_program() {
        return Ok(program);
    }
    let this = files::read(Path::new(THIS_PROGRAM), "this program")?;
    write(Path::new(INSTALLED), 0o755, this)?;
    write(Path::new(COPY_RECORD), 0o644, stamp().unwrap_or_default()).map(|()| INSTALLED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_files_are_equal_only_up_to_their_last_byte() {
        let here = tempfile::tempdir().unwrap();
        let file = |name: &str, end: &[u8]| {
            let path = here.path().join(name);
            fs::write(&path, [&vec![7; 300_000], end].concat()).unwrap();
            path.to_str().unwrap().to_owned()
        };
        let own = file("own", b"a");
        let others = [own.clone(), file("copy", b"a"), file("changed", b"b"), file("longer", b"ab")];
        assert_eq!(others.map(|other| are_equal([&own, &other]).unwrap()), [true, true, false, false]);
    }
}
