//! This machine: its daemons, its units, and the commands of the long way.

pub mod footprint;
pub(crate) mod locks;
pub(crate) mod long_way;
pub(crate) mod scripts;
pub(crate) mod units;

use std::fs::{DirBuilder, Permissions};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;
use std::time::{Duration, Instant};

use suture_host::{Failure, files};
pub(crate) use suture_node::daemons;
use tempfile::TempDir;

const LOOK_EVERY: Duration = Duration::from_millis(200);

pub(crate) fn is_root() -> bool {
    suture_os::process::effective_uid() == 0
}

pub(crate) fn require_root(command: &str) -> Result<(), Failure> {
    if is_root() {
        Ok(())
    } else {
        Err(Failure::usage(format!("`suture {command}` needs root")).help("run it with sudo"))
    }
}

/// Writes a file and its directories. The agent refuses settings that a umask has left open to a group.
pub(crate) fn write(path: &Path, mode: u32, content: impl AsRef<[u8]>) -> Result<(), Failure> {
    let parents = DirBuilder::new().recursive(true).mode(0o755).create(suture_os::files::directory_of(path));
    let fill = |file: &mut std::fs::File| {
        file.set_permissions(Permissions::from_mode(mode)).and_then(|()| file.write_all(content.as_ref()))
    };
    parents
        .and_then(|()| suture_os::files::replace(path, fill))
        .map_err(|error| files::unwritable(path, &error))
}

/// Closes a directory to other users, if it exists. Earlier releases left some open.
pub(crate) fn close(directory: &Path) -> Result<(), Failure> {
    match std::fs::set_permissions(directory, Permissions::from_mode(0o700)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(files::unwritable(directory, &error)),
        _ => Ok(()),
    }
}

/// A directory that only this user and root can enter.
pub(crate) fn scratch() -> Result<TempDir, Failure> {
    suture_os::files::private_directory()
        .map_err(|error| Failure::unexpected("no temporary directory can be made").why(&error))
}

/// Repeats `look` until it succeeds. After the `limit`, its last error is the result.
pub(crate) fn wait<T>(limit: Duration, mut look: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    let began = Instant::now();
    loop {
        match look() {
            Err(_) if began.elapsed() < limit => std::thread::sleep(LOOK_EVERY),
            result => return result,
        }
    }
}
