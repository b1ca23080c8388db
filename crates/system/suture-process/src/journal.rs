//! The per-process journal, which outlives a patcher.
//!
//! The target process itself holds the authoritative patch state. The journal adds:
//!
//! - the start of an operation, to detect a patcher killed before it mapped the patch image
//! - the original bytes of the entry point while the system call stub replaces them
//!
//! If a killed patcher's journal is lost, the stub stays in dead code and the next patcher reuses
//! it.
//!
//! A lock file lies next to the journal. On older kernels it serializes patchers that share the
//! directory but no `/proc` mount. The process locks serialize all others.
//!
//! Later operations remove the journals of exited processes ([`ended`]).

mod ended;

use std::fs::{DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Instant;

use serde::{Deserialize, Serialize};
use suture_livepatch::outcome::Refusal;

use crate::{lock, sys};

/// Longest journal of one process that is read back, in bytes.
const JOURNAL_LEN_MAX: u64 = 16 << 20;

/// One line of a journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub(crate) enum JournalEntry {
    /// The first line: the scope in which the PID is valid.
    Process {
        /// The inode number of the PID namespace.
        namespace: u64,
        /// The kernel's id of this boot.
        boot: String,
    },
    /// An operation begins.
    Begin {
        /// Seconds since 1970.
        at: u64,
        /// The goal of the operation.
        goal: String,
        /// Id of the delta.
        patch: String,
    },
    /// The system call stub is about to overwrite the entry point.
    #[serde(rename = "lent")]
    EntryPointSaved {
        /// The address of the entry point.
        address: u64,
        /// The original bytes.
        bytes: Vec<u8>,
    },
    /// The entry point has been restored.
    #[serde(rename = "returned")]
    EntryPointRestored,
    /// The operation has ended.
    End {
        /// Seconds since 1970.
        at: u64,
        /// Its outcome.
        outcome: String,
    },
}

/// The journal of one process, locked for one patcher.
pub(crate) struct Journal {
    path: PathBuf,
    file: File,
    _lock: File,
}

impl Journal {
    /// Opens the journal of process `pid`, started at `start` (ticks since boot). Waits up to
    /// `until` for another patcher to release it.
    pub(crate) fn open(directory: &Path, pid: i32, start: u64, until: Instant) -> Result<Self, Refusal> {
        let path = directory.join(format!("{pid}-{start}.journal"));
        let failed = |error: &io::Error| Refusal::Journal {
            path: path.display().to_string(),
            error: error.to_string(),
        };
        create_directory(directory).map_err(|error| failed(&error))?;
        let lock = open(&directory.join(format!("{pid}-{start}.lock"))).map_err(|error| failed(&error))?;
        lock::lock_in_time(&lock, until)?;
        let file = open(&path).map_err(|error| failed(&error))?;
        let mut journal = Self { path: path.clone(), file, _lock: lock };
        if journal.file.metadata().is_ok_and(|file| file.len() == 0)
            && let Some(here) = ended::here()
        {
            journal.append(&here).map_err(|error| failed(&error))?;
        }
        Ok(journal)
    }

    /// Removes journals of processes that have exited beside this one.
    pub(crate) fn tidy(&self) {
        if let Some(directory) = self.path.parent() {
            ended::remove(directory);
        }
    }

    fn append(&mut self, entry: &JournalEntry) -> io::Result<()> {
        let mut line = serde_json::to_vec(entry).expect("an entry is plain data with text keys");
        line.push(b'\n');
        sys::call(|| self.file.write_all(&line))
    }

    /// Appends an entry. It needs no sync: the page cache outlives a killed patcher, and a power
    /// failure ends the target process too.
    pub(crate) fn write(&mut self, entry: &JournalEntry) -> Result<(), Refusal> {
        self.append(entry).map_err(|error| Refusal::Journal {
            path: self.path.display().to_string(),
            error: error.to_string(),
        })
    }

    /// The entry point bytes that a killed patcher has not restored.
    pub(crate) fn saved_entry_point(&mut self) -> Option<(u64, Vec<u8>)> {
        let mut text = String::new();
        File::open(&self.path).ok()?.take(JOURNAL_LEN_MAX).read_to_string(&mut text).ok()?;
        // A line cut short by a kill is not an entry.
        let entries = text.lines().filter_map(|line| serde_json::from_str(line).ok());
        entries.fold(None, |saved, entry| match entry {
            JournalEntry::EntryPointSaved { address, bytes } => Some((address, bytes)),
            JournalEntry::EntryPointRestored => None,
            JournalEntry::Process { .. } | JournalEntry::Begin { .. } | JournalEntry::End { .. } => saved,
        })
    }
}

fn create_directory(path: &Path) -> io::Result<()> {
    sys::call(|| DirBuilder::new().recursive(true).mode(0o700).create(path))
}

fn open(path: &Path) -> io::Result<File> {
    sys::call(|| {
        let mut options = File::options();
        options
            .read(true)
            .append(true)
            .create(true)
            .mode(0o600)
            .custom_flags(libc::O_NOFOLLOW | libc::O_CLOEXEC);
        options.open(path)
    })
}
