//! Pending records: one file in `pending/` per operation that is not yet in the log.
//!
//! The file exists from before the operation starts until its entry is committed. The operation is
//! therefore logged even if its process is killed.
//!
//! ```text
//! begin:     create, lock and sync the file
//! progress:  append a line
//! finish:    sync a line in `batch` ─► append to the log ─► remove the file
//! if killed: the next writer calls Log::settle
//! ```
//!
//! The process holds an `flock` on the file, which the kernel releases on exit. An unlocked file
//! thus belongs to an operation that has ended. `pending_record` defines the format, and `orphaned`
//! finds such files.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use suture_audit_log::{Draft, Entry, Time};

use crate::disk;
use crate::error::Error;
use crate::layout::Layout;
use crate::pending_record::{RecordId, first_line, later_line};
use crate::settings::Settings;
use crate::split_entries::split_to_fit;

/// Beyond this size, only the end of the operation is recorded. It fits about 200,000 subjects.
const NOTED_BYTES_MAX: u64 = 32 << 20;

/// An operation that this process is doing.
pub struct Pending {
    /// Locked until this is dropped, or the process ends in whatever way.
    file: File,
    path: PathBuf,
    mark: RecordId,
    begun: Time,
    written: Mutex<Written>,
}

/// The state written to the file so far.
struct Written {
    /// Number of attempted writes after the first line.
    lines: u64,
    /// The entries that the lines add up to. `None` if the last line may be torn.
    entries: Option<Vec<Entry>>,
}

impl Pending {
    /// Durably records the start of an operation, described by `drafts`. Works even if the log in
    /// `directory` is locked or cannot be appended to.
    ///
    /// # Errors
    /// It can't be written, or the operation can't be an entry.
    pub fn begin(directory: &Path, now: Time, drafts: &[Draft]) -> Result<Self, Error> {
        let layout = Layout::new(directory);
        let origin = Settings::read_from(&layout)?.vkey.name().to_owned();
        Self::begin_in(&layout, &origin, now, drafts)
    }

    pub(crate) fn begin_in(
        layout: &Layout,
        origin: &str,
        now: Time,
        drafts: &[Draft],
    ) -> Result<Self, Error> {
        let entries = entries(drafts, now)?;
        let directory = layout.pending();
        if disk::create_private_directory(&directory)? {
            disk::sync_directory(layout.root())?;
        }
        let (file, path, name) = own_file(&directory)?;
        let mark = RecordId { log: origin.to_owned(), name, id: random_id() };
        let written = Mutex::new(Written { lines: 0, entries: Some(entries.clone()) });
        let pending = Self { file, path, mark, begun: now, written };
        let noted = first_line(&pending.mark, now, entries)
            .map_err(|error| pending.unwritable(error))
            .and_then(|line| pending.write(&line))
            .and_then(|()| disk::sync(&pending.file, &pending.path))
            .and_then(|()| disk::sync_directory(&directory));
        if noted.is_err() {
            // The operation will not start. If removal fails too, it may be logged with an unseen
            // end.
            let _ = pending.remove();
        }
        noted.map(|()| pending)
    }

    /// Records progress. The update survives the process, but is not important enough to wait for a
    /// sync.
    ///
    /// # Errors
    /// The write failed. Earlier lines remain valid.
    pub fn note(&self, drafts: &[Draft]) -> Result<(), Error> {
        let failed = |source| Error::Io { what: "read", path: self.path.clone(), source };
        if self.file.metadata().map_err(failed)?.len() > NOTED_BYTES_MAX {
            return Ok(());
        }
        self.write_update(drafts, None)
    }

    /// Records the outcome, in case appending to the log fails.
    ///
    /// # Errors
    /// The write failed. Earlier lines remain valid.
    pub fn end(&self, now: Time, drafts: &[Draft]) -> Result<(), Error> {
        self.write_update(drafts, Some(now))
    }

    /// Removes the record, because its entry is committed or the operation never started.
    pub(crate) fn remove(&self) -> Result<(), Error> {
        disk::remove_own(&self.file, &self.path)
    }

    pub(crate) fn mark(&self) -> &RecordId {
        &self.mark
    }

    fn write_update(&self, drafts: &[Draft], ended: Option<Time>) -> Result<(), Error> {
        let after = entries(drafts, self.begun)?;
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        let before = written.entries.take();
        written.lines += 1;
        let line = later_line(written.lines, before.as_deref(), &after, ended);
        self.write(&line.map_err(|error| self.unwritable(error))?)?;
        written.entries = Some(after);
        Ok(())
    }

    /// Appends a line. The leading newline separates it from a torn one before it.
    fn write(&self, line: &[u8]) -> Result<(), Error> {
        disk::write(&self.file, &self.path, &[b"\n", line, b"\n"].concat())
    }

    fn unwritable(&self, error: serde_json::Error) -> Error {
        Error::Io { what: "write", path: self.path.clone(), source: error.into() }
    }
}

/// Converts drafts to valid entries with the provisional time `when`.
fn entries(drafts: &[Draft], when: Time) -> Result<Vec<Entry>, Error> {
    Ok(split_to_fit(drafts, when)?.iter().map(|draft| draft.at(when)).collect())
}

/// Creates and locks a new numbered file. Recovery may remove the empty file before it is locked,
/// in which case the next number is tried.
fn own_file(directory: &Path) -> Result<(File, PathBuf, String), Error> {
    let mut number = 0_u64;
    loop {
        number += 1;
        let name = number.to_string();
        let path = directory.join(&name);
        if path.symlink_metadata().is_ok() {
            continue;
        }
        let file = match disk::create_private(&path) {
            Ok(file) => file,
            Err(Error::Io { source, .. }) if source.kind() == io::ErrorKind::AlreadyExists => continue,
            Err(error) => return Err(error),
        };
        match file.try_lock() {
            Ok(()) if disk::is_at(&file, &path) => return Ok((file, path, name)),
            Ok(()) | Err(TryLockError::WouldBlock) => {}
            Err(TryLockError::Error(source)) => return Err(Error::Io { what: "lock", path, source }),
        }
    }
}

/// Returns a random id. The system seeds `RandomState`, and each instance in a process differs.
fn random_id() -> String {
    use std::hash::{BuildHasher as _, Hasher as _, RandomState};
    let random = || RandomState::new().build_hasher().finish();
    format!("{:016x}{:016x}", random(), random())
}
