//! Tells whether other users can change a file that decides which code runs.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use nix::sys::statvfs::{FsFlags, statvfs};

/// Returns the reason if a user other than root or this one can change `path`.
pub fn others_may_write(path: &Path) -> Option<String> {
    const OTHERS_WRITE: u32 = 0o022;
    const STICKY: u32 = 0o1000;
    let metadata = path.metadata().ok()?;
    let mode = metadata.mode();
    let is_open =
        mode & OTHERS_WRITE != 0 && !(metadata.is_dir() && mode & STICKY != 0) && !is_config_map(path);
    other_owner(path, metadata.uid()).or_else(|| {
        is_open.then(|| format!("others may write to `{}` (mode {:04o})", path.display(), mode & 0o7777))
    })
}

/// The same for the directories and links that lead to `path` too, since each of them can put another file there.
pub fn others_may_replace(path: &Path) -> Option<String> {
    let ways = [std::path::absolute(path), path.canonicalize()];
    ways.iter().flatten().flat_map(|way| way.ancestors()).find_map(|step| {
        others_may_write(step).or_else(|| other_owner(step, step.symlink_metadata().ok()?.uid()))
    })
}

fn other_owner(path: &Path, owner: u32) -> Option<String> {
    (owner != 0 && owner != crate::process::effective_uid())
        .then(|| format!("`{}` belongs to the user with the id {owner}", path.display()))
}

/// Whether a directory is a volume that the kubelet fills. It has mode 0777, but containers can only mount it read-only.
fn is_config_map(directory: &Path) -> bool {
    // A read-only mount alone proves nothing, since others may have a writable one. Only root can make this link.
    directory.join("..data").symlink_metadata().is_ok_and(|link| link.is_symlink() && link.uid() == 0)
        && statvfs(directory).is_ok_and(|mount| mount.flags().contains(FsFlags::ST_RDONLY))
}
