//! Which program a process comes from, and from which root directory.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use suture_identify::packages::DATABASES;
use suture_os::process;

/// The suffix that the kernel adds to the path of a removed or replaced file.
pub(crate) const DELETED: &str = " (deleted)";

/// The name by which settings choose a process. A service may rename its processes, but not their file.
pub fn name(pid: i32) -> String {
    let own = process::name(pid);
    let file =
        process::program(pid).ok().and_then(|path| Some(path.file_name()?.to_str()?.replace(DELETED, "")));
    // Debian's redis-server is a link to a file with another name.
    let is_command =
        ["/usr/bin", "/usr/sbin"].iter().any(|place| root(pid).join(&place[1..]).join(&own).is_symlink());
    file.filter(|_| !is_command).unwrap_or(own)
}

/// Whether a process runs this system's packages. A container has its own. A chrooted daemon, such
/// as haproxy or postfix, runs the system's.
pub fn is_of_system(pid: i32) -> bool {
    let root = root(pid);
    let is_outside = |program: PathBuf| {
        root.join(program.to_string_lossy().trim_start_matches('/').trim_end_matches(DELETED))
            .symlink_metadata()
            .is_err()
    };
    identity(&root) == identity(Path::new("/"))
        || !DATABASES.iter().any(|(_, path)| root.join(path).exists())
            && process::program(pid).is_ok_and(is_outside)
}

pub(crate) fn root(pid: i32) -> PathBuf {
    format!("/proc/{pid}/root").into()
}

pub(crate) fn identity(path: &Path) -> Option<(u64, u64)> {
    fs::metadata(path).map(|file| (file.dev(), file.ino())).ok()
}
