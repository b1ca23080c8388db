//! Moves files into and out of a sandbox, while no process runs in it. No link that a build has left is followed.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Read as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::path::{Path, PathBuf};

use walkdir::WalkDir;

use super::build_user;
use crate::interrupt::Watch;

const FILE_BYTES_MAX: u64 = 4 << 30;
const TREE_BYTES_MAX: u64 = 32 << 30;
const KEY_HEADER: &[u8] = b"-----BEGIN OPENSSH PRIVATE KEY";

/// Makes a directory if it is missing, and gives it a mode whatever the umask is.
pub(crate) fn directory(path: &Path, mode: u32) -> io::Result<()> {
    fs::create_dir_all(path)?;
    fs::set_permissions(path, Permissions::from_mode(mode))
}

/// Gives a file, or a directory with its content, to the user of the sandbox.
pub(crate) fn hand_over(path: &Path) -> io::Result<()> {
    let user @ Some(_) = build_user() else { return Ok(()) };
    for entry in WalkDir::new(path).follow_root_links(false) {
        let entry = entry?;
        // Most files of a module are handed over for each of its builds, and reading costs less than writing.
        if Some(entry.path().symlink_metadata()?.uid()) != user {
            lchown(entry.path(), user, user)?;
        }
    }
    Ok(())
}

/// Makes a directory in which a build can write, unless it is there.
pub(crate) fn writable(path: PathBuf) -> io::Result<PathBuf> {
    directory(&path, 0o755)?;
    lchown(&path, build_user(), build_user()).map(|()| path)
}

/// Reads a regular file below `top`.
pub(crate) fn read(top: &Path, relative: &Path) -> io::Result<Vec<u8>> {
    let path = top.join(relative).canonicalize()?;
    let found = path.metadata()?;
    let is_readable = build_user().is_none_or(|user| found.uid() == user || found.mode() & 0o004 != 0);
    if !path.starts_with(top.canonicalize()?) || !found.is_file() || !is_readable {
        return Err(io::Error::other("it is not a regular file of the build"));
    }
    if found.len() > FILE_BYTES_MAX {
        return Err(too_large());
    }
    fs::read(path)
}

fn too_large() -> io::Error {
    let (file, all) = (FILE_BYTES_MAX >> 30, TREE_BYTES_MAX >> 30);
    io::Error::other(format!("the output of a build may have {file} GiB in one file, and {all} GiB in all"))
}

/// Copies the content and the time of each regular file, and nothing else.
pub(crate) fn copy_regular(watch: &Watch, from: &Path, to: &Path) -> io::Result<()> {
    let mut total = 0;
    fs::create_dir_all(to)?;
    for entry in WalkDir::new(from).follow_root_links(false).min_depth(1) {
        watch.check()?;
        let entry = entry?;
        let target = to.join(entry.path().strip_prefix(from).map_err(io::Error::other)?);
        if entry.file_type().is_dir() {
            fs::create_dir_all(target)?;
        } else if entry.file_type().is_file() {
            let found = entry.metadata()?;
            total += found.len();
            if found.len() > FILE_BYTES_MAX || total > TREE_BYTES_MAX {
                return Err(too_large());
            }
            let mut copy = File::create(target)?;
            io::copy(&mut File::open(entry.path())?, &mut copy)?;
            copy.set_modified(found.modified()?)?;
        }
    }
    Ok(())
}

/// Carries the changes of a clean tree over to the copy in which a build works.
#[derive(Debug, Default)]
pub(crate) struct Mirror {
    /// The inode and the time of change of each file, when it was copied.
    copied: BTreeMap<PathBuf, (u64, i64, i64)>,
}

impl Mirror {
    /// Copies the `wanted` entries that have changed since the last call, and removes files that are gone.
    pub(crate) fn update(
        &mut self,
        watch: &Watch,
        from: &Path,
        to: &Path,
        wanted: impl Fn(&Path) -> bool,
    ) -> io::Result<()> {
        let (mut before, user) = (std::mem::take(&mut self.copied), build_user());
        let entries = WalkDir::new(from).min_depth(1).sort_by_file_name().into_iter();
        // A directory comes before its entries, so each parent is known to be no link.
        for entry in entries.filter_entry(|entry| entry.path().strip_prefix(from).is_ok_and(&wanted)) {
            watch.check()?;
            let entry = entry?;
            let relative = entry.path().strip_prefix(from).map_err(io::Error::other)?;
            let (found, target) = (entry.path().symlink_metadata()?, to.join(relative));
            let (last, stamp) = (before.remove(relative), (found.ino(), found.ctime(), found.ctime_nsec()));
            let is_current = if found.is_dir() {
                is_directory(&target)
            } else {
                self.copied.insert(relative.to_owned(), stamp);
                last == Some(stamp)
            };
            if !is_current && !is_key(entry.path(), &found)? {
                remove(&target)?;
                copy(entry.path(), &found, &target)?;
                lchown(&target, user, user)?;
            }
        }
        let is_inside = |gone: &&PathBuf| gone.ancestors().skip(1).all(|above| is_directory(&to.join(above)));
        before.keys().filter(is_inside).try_for_each(|gone| remove(&to.join(gone)))
    }
}

fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|found| found.is_dir())
}

fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

/// Whether somebody's signing key lies in the tree. The keys of a project's tests are readable by others.
fn is_key(path: &Path, found: &Metadata) -> io::Result<bool> {
    let mut start = Vec::new();
    if found.is_file() && found.mode() & 0o044 == 0 {
        File::open(path)?.take(KEY_HEADER.len() as u64).read_to_end(&mut start)?;
    }
    Ok(start == KEY_HEADER)
}

fn copy(path: &Path, found: &Metadata, target: &Path) -> io::Result<()> {
    if found.is_dir() {
        return directory(target, 0o755);
    }
    if found.is_symlink() {
        return symlink(fs::read_link(path)?, target);
    }
    let mut copy = File::create_new(target)?;
    if found.is_file() && path.ends_with("config") && path.iter().any(|name| name == ".git") {
        fs::write(target, without_remotes(&String::from_utf8_lossy(&fs::read(path)?)))?;
    } else if found.is_file() {
        io::copy(&mut File::open(path)?, &mut copy)?;
    }
    copy.set_permissions(Permissions::from_mode(found.mode() & 0o777))?;
    copy.set_modified(found.modified()?)
}

/// The sections of git's settings that describe the repository. Others may hold tokens.
fn without_remotes(settings: &str) -> String {
    let mut is_kept = false;
    let kept = settings.split_inclusive('\n').filter(|line| {
        if line.trim().starts_with('[') {
            is_kept = ["[core]", "[extensions]"].contains(&line.trim());
        }
        is_kept
    });
    kept.collect()
}
