//! Keeps the votes of a member out of checkpoints, and out of the reach of a restore.
//!
//! A member that forgets a vote can vote twice. So a restore runs in a mount namespace in which the
//! voting state is read-only, and the directories above it can't be renamed.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use walkdir::WalkDir;

use super::{Attempt, remove};

/// The offsets and marks of tar, gzip, zstd, xz, bzip2 and zip.
const ARCHIVES: [(usize, &[u8]); 6] = [
    (257, b"ustar"),
    (0, b"\x1f\x8b"),
    (0, b"\x28\xb5\x2f\xfd"),
    (0, b"\xfd7zXZ"),
    (0, b"BZh"),
    (0, b"PK\x03\x04"),
];

/// Deletes the copies of the voting state from a new checkpoint.
pub(super) fn leave_out(checkpoint: &Path, state: &[PathBuf]) -> Attempt<()> {
    let identity = |path: Option<&Path>| path?.metadata().ok().map(|file| (file.dev(), file.ino()));
    for (copy, original) in copies(checkpoint, state)? {
        let is_directory = copy.is_dir() && !copy.is_symlink();
        if identity(copy.parent()) == identity(original.parent())
            || is_directory && identity(Some(&copy)) == identity(Some(original))
        {
            return Err(format!("`{}` is the voting state itself; make a copy", copy.display()).into());
        }
        remove(&copy)?;
    }
    Ok(())
}

pub(super) fn require_absent(checkpoint: &Path, state: &[PathBuf]) -> Attempt<()> {
    let Some((copy, original)) = copies(checkpoint, state)?.pop() else { return Ok(()) };
    Err(format!("`{}` is a copy of the voting state `{}`", copy.display(), original.display()).into())
}

/// Finds files by their name. A directory must also have the same parents, as far as the checkpoint
/// has them, because names such as `wal` are context.
fn copies<'a>(checkpoint: &Path, state: &'a [PathBuf]) -> Attempt<Vec<(PathBuf, &'a Path)>> {
    if !state.is_empty() && (checkpoint.is_symlink() || is_archive(checkpoint)) {
        let why = "it is an archive or a link, and may hold voting state; have the command write a directory";
        return Err(why.into());
    }
    let mut found = Vec::new();
    let mut entries = WalkDir::new(checkpoint).follow_root_links(false).min_depth(1).into_iter();
    while let Some(entry) = entries.next().transpose()? {
        let (inside, is_directory) = (entry.path().strip_prefix(checkpoint)?, entry.file_type().is_dir());
        // The command may have given the copy of a directory another name.
        let below_top: PathBuf = inside.components().skip(1).collect();
        let is_copy = |original: &&PathBuf| {
            original.file_name() == Some(entry.file_name())
                && (!is_directory
                    || original.ends_with(inside)
                    || entry.depth() > 2 && original.ends_with(&below_top))
        };
        if let Some(original) = state.iter().find(is_copy) {
            found.push((entry.path().to_owned(), original.as_path()));
            if is_directory {
                entries.skip_current_dir();
            }
        }
    }
    Ok(found)
}

fn is_archive(path: &Path) -> bool {
    let mut head = Vec::new();
    path.is_file()
        && File::open(path).and_then(|file| file.take(512).read_to_end(&mut head)).is_ok()
        && ARCHIVES
            .iter()
            .any(|(offset, mark)| head.get(*offset..).is_some_and(|rest| rest.starts_with(mark)))
}

/// Does `work` in a thread whose commands can't change the voting state.
pub(super) fn sealed(state: &[PathBuf], work: impl FnOnce() -> Attempt<()> + Send) -> Attempt<()> {
    let in_thread = || {
        seal(state).map_err(|why| {
            format!(
                "the voting state can't be made read-only ({why}); the agent needs CAP_SYS_ADMIN for that"
            )
        })?;
        work().map_err(|why| why.to_string())
    };
    let done = std::thread::scope(|scope| scope.spawn(in_thread).join());
    Ok(done.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?)
}

fn seal(state: &[PathBuf]) -> Attempt<()> {
    let paths: BTreeSet<PathBuf> = state.iter().filter_map(|path| path.canonicalize().ok()).collect();
    if paths.is_empty() {
        return Ok(());
    }
    let (here, none) = (std::env::current_dir()?, None::<&str>);
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none)?;
    // A mount point can't be renamed or removed. Parents sort first.
    let pinned: BTreeSet<&Path> = paths.iter().flat_map(|path| path.ancestors()).collect();
    for path in pinned.into_iter().filter(|path| path.parent().is_some()) {
        mount(Some(path), path, none, MsFlags::MS_BIND | MsFlags::MS_REC, none)?;
    }
    for path in &paths {
        mount(none, path, none, MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY, none)?;
    }
    // The old working directory lies under the new mounts.
    Ok(std::env::set_current_dir(here)?)
}

/// When each path was last written. A path that is missing sorts first.
pub(super) fn ages(state: &[PathBuf]) -> Vec<Option<SystemTime>> {
    state.iter().map(|path| path.metadata().and_then(|file| file.modified()).ok()).collect()
}

/// A path that is missing or older now. A member that replaces a file by renaming lifts its seal.
pub(super) fn gone_back<'a>(state: &'a [PathBuf], before: &[Option<SystemTime>]) -> Option<&'a PathBuf> {
    state
        .iter()
        .zip(ages(state))
        .zip(before)
        .find(|((_, now), before)| now < before)
        .map(|((path, _), _)| path)
}
