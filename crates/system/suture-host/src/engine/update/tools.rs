//! What the installers of Debian and RPM packages share.

use std::fs::File;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use suture_bundle::update::{Side, Update};

use super::{Installation, Installed};

pub(super) const QUERY_TIMEOUT: Duration = Duration::from_mins(1);
const LOCK_POLL: Duration = Duration::from_millis(200);
/// The scripts of packages expect these.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A package of the update that the node has.
pub(super) struct Package {
    /// Its place among the files of the update.
    pub(super) index: usize,
    pub(super) version: String,
    pub(super) is_whole: bool,
    pub(super) is_held: bool,
}

pub(super) fn tool(name: &str) -> Command {
    let mut command = Command::new(name);
    command.env("PATH", PATH).env("LC_ALL", "C").env("DEBIAN_FRONTEND", "noninteractive");
    // It would restart other services, whose turn it isn't.
    command.env("NEEDRESTART_SUSPEND", "1");
    command
}

pub(super) fn installed(update: &Update, packages: &[Package]) -> Installed {
    let has = |package: &Package, side| package.version == update.files[package.index].release(side).version;
    if packages.is_empty() {
        return Installed::Other(format!("the node doesn't have {}", update.name_of(Side::Old)));
    }
    if let Some(other) = packages.iter().find(|package| !has(package, Side::Old) && !has(package, Side::New))
    {
        let file = &update.files[other.index];
        return Installed::Other(format!(
            "the node has {} {}, and not {}",
            file.name, other.version, file.old.version
        ));
    }
    let side = Side::BOTH
        .into_iter()
        .find(|side| packages.iter().all(|package| package.is_whole && has(package, *side)));
    side.map_or(Installed::Between, Installed::Version)
}

/// The staged file of each package, once.
pub(super) fn files(installation: &Installation<'_>, packages: &[Package], side: Side) -> Vec<PathBuf> {
    let indexes: std::collections::BTreeSet<_> = packages.iter().map(|package| package.index).collect();
    indexes.into_iter().map(|index| installation.staged(index, side)).collect()
}

pub(super) fn await_locks(program: &str, locks: &[PathBuf], timeout: Duration) -> Result<(), String> {
    let holder = |path: &PathBuf| {
        let mut lock =
            libc::flock { l_type: libc::F_WRLCK as _, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 };
        fcntl(File::open(path).ok()?, FcntlArg::F_GETLK(&mut lock)).ok()?;
        (i32::from(lock.l_type) != libc::F_UNLCK).then_some(lock.l_pid)
    };
    let begun = Instant::now();
    while let Some(pid) = locks.iter().find_map(holder) {
        if begun.elapsed() >= timeout {
            return Err(format!(
                "process {pid} ({}) has held the lock of {program} for {timeout:?}",
                suture_os::process::name(pid)
            ));
        }
        std::thread::sleep(LOCK_POLL);
    }
    Ok(())
}
