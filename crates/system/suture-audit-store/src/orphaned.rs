//! Finds the records that exited processes left in `pending/`.
//!
//! Only valid records of this log become entries. Other files are reported and kept, and block
//! nothing.

use std::fmt;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use nix::fcntl::OFlag;

use crate::batch;
use crate::disk;
use crate::error::Error;
use crate::layout::Layout;
use crate::pending_record::{Content, Noted, RecordId};
use crate::reader::Reader;
use crate::settings::{LogLocation, Settings};

/// Longest file, in bytes: the largest batch, with entries of a few kilobytes.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// A file in `pending/` that is not a usable record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unusable {
    /// The affected path.
    pub path: PathBuf,
    /// Why it can't be added.
    pub why: String,
}

/// The orphaned records that are not yet in the log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Waiting {
    /// Operations whose processes are gone.
    pub acts: Vec<Noted>,
    /// Files that cannot be read or appended.
    pub unusable: Vec<Unusable>,
}

/// An orphaned record file, held under a shared lock.
pub(crate) struct LockedRecord {
    file: File,
    path: PathBuf,
}

/// The classification of an orphaned file.
pub(crate) enum Found {
    NotBegun(LockedRecord),
    Operation(LockedRecord, Noted),
    Unusable(Unusable),
}

impl fmt::Display for Unusable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` is not a note that can be added to the log: {}", self.path.display(), self.why)
    }
}

impl LockedRecord {
    pub(crate) fn remove(&self) -> Result<(), Error> {
        disk::remove_own(&self.file, &self.path)
    }

    pub(crate) fn unusable(self, why: impl fmt::Display) -> Unusable {
        Unusable { path: self.path, why: why.to_string() }
    }
}

/// Returns the unlocked files in `pending/` of this log and its predecessors.
pub(crate) fn scan(own: &LogLocation, before: &[LogLocation]) -> Result<Vec<Found>, Error> {
    let mut found = scan_log(own)?;
    for location in before {
        match scan_log(location) {
            Ok(more) => found.extend(more),
            // An unreadable predecessor is reported and does not block this log.
            Err(error) => {
                let path = location.layout.pending();
                found.push(Found::Unusable(Unusable { path, why: error.to_string() }));
            }
        }
    }
    Ok(found)
}

/// Operations whose processes are gone, and which the log in `directory` does not have yet. Nothing
/// is changed.
///
/// # Errors
/// The log, or the directory of what is pending, can't be read.
pub fn cut_short(directory: &Path) -> Result<Waiting, Error> {
    let layout = Layout::new(directory);
    let mut waiting = Waiting::default();
    // An export or a copy of the public part has no pending records.
    if !layout.settings().is_file() {
        return Ok(waiting);
    }
    let settings = Settings::read_from(&layout)?;
    let before = settings.predecessors();
    let own = LogLocation { layout, origin: settings.vkey.name().to_owned() };
    for found in scan(&own, &before)? {
        match found {
            Found::NotBegun(_) => {}
            Found::Unusable(unusable) => waiting.unusable.push(unusable),
            Found::Operation(held, noted) => {
                let committed = batch::committed(&own.layout, Reader::open(directory)?.size())?;
                // It may have been added and removed since it was found.
                if !committed.contains(&noted.mark) && disk::is_at(&held.file, &held.path) {
                    waiting.acts.push(noted);
                }
            }
        }
    }
    Ok(waiting)
}

/// Removes any remaining pending records whose entries are committed.
pub(crate) fn remove_committed(locations: &[&LogLocation], committed: &[RecordId]) -> Result<(), Error> {
    for mark in committed {
        let Some(location) = locations.iter().find(|location| location.origin == mark.log) else { continue };
        let path = location.layout.pending().join(&mark.name);
        let Ok(Some(file)) = open(&path, File::options().read(true)) else { continue };
        if let Ok(Content::Noted(noted)) = read(&file, &location.origin, &mark.name)
            && noted.mark == *mark
        {
            disk::remove_own(&file, &path)?;
        }
    }
    Ok(())
}

fn scan_log(location: &LogLocation) -> Result<Vec<Found>, Error> {
    let paths = files(&location.layout)?;
    Ok(paths.iter().filter_map(|path| classify(path, &location.origin).transpose()).map(into_found).collect())
}

fn into_found(found: Result<Found, Unusable>) -> Found {
    found.unwrap_or_else(Found::Unusable)
}

/// Classifies a file. Returns `None` if its operation is still running or the file is gone.
fn classify(path: &Path, origin: &str) -> Result<Option<Found>, Unusable> {
    let unusable = |why: &dyn fmt::Display| Unusable { path: path.to_owned(), why: why.to_string() };
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(unusable(&"its name is not a number"));
    }
    let opened = open(path, File::options().read(true)).map_err(|error| unusable(&error))?;
    let Some(file) = opened else { return Ok(None) };
    // A shared lock does not exclude other readers.
    match file.try_lock_shared() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Ok(None),
        Err(TryLockError::Error(error)) => return Err(unusable(&error)),
    }
    let content = read(&file, origin, name).map_err(|error| unusable(&error))?;
    let held = LockedRecord { file, path: path.to_owned() };
    Ok(Some(match content {
        Content::NotBegun => Found::NotBegun(held),
        Content::Noted(noted) => Found::Operation(held, noted),
        Content::Unusable(why) => return Err(held.unusable(why)),
    }))
}

/// Opens a regular file without blocking or following a symlink. Returns `None` if it is missing.
fn open(path: &Path, options: &mut fs::OpenOptions) -> io::Result<Option<File>> {
    let flags = OFlag::O_NONBLOCK | OFlag::O_NOFOLLOW;
    let file = match options.custom_flags(flags.bits()).open(path) {
        Ok(file) => file,
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(None);
        }
        Err(error) => return Err(error),
    };
    if file.metadata()?.is_file() {
        Ok(Some(file))
    } else {
        Err(io::Error::other("it is not a regular file"))
    }
}

fn read(file: &File, origin: &str, name: &str) -> io::Result<Content> {
    let mut content = Vec::new();
    file.take(FILE_BYTES_MAX + 1).read_to_end(&mut content)?;
    if content.len() as u64 > FILE_BYTES_MAX {
        return Ok(Content::Unusable(format!("it is longer than {FILE_BYTES_MAX} bytes")));
    }
    Ok(Noted::read(&content, origin, name))
}

/// Returns the sorted paths in `pending/`.
fn files(layout: &Layout) -> Result<Vec<PathBuf>, Error> {
    let directory = layout.pending();
    let failed = |source| Error::Io { what: "read", path: directory.clone(), source };
    let entries = match fs::read_dir(&directory) {
        Ok(entries) => entries,
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        Err(error) => return Err(failed(error)),
    };
    let paths: Result<Vec<PathBuf>, Error> =
        entries.map(|entry| entry.map(|entry| entry.path()).map_err(failed)).collect();
    let mut paths = paths?;
    paths.sort();
    Ok(paths)
}
