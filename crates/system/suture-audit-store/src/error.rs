//! Why a log can't be used.

use std::io;
use std::path::PathBuf;

use suture_audit_log::{EntryError, SignError, TextError, TimeError};
use thiserror::Error;

/// An error of a log on disk.
#[derive(Debug, Error)]
pub enum Error {
    /// A file system call failed.
    #[error("can't {what} `{}`: {source}", path.display())]
    Io {
        /// The attempted operation.
        what: &'static str,
        /// The affected path.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The directory has no log.
    #[error("`{}` is not a log: it has no `{missing}`", directory.display())]
    NotALog {
        /// The log directory.
        directory: PathBuf,
        /// The missing file.
        missing: &'static str,
    },
    /// The directory already contains a log.
    #[error("`{}` has a log already", .0.display())]
    Exists(PathBuf),
    /// Another log follows, and this one takes no more entries.
    #[error("`{}` takes no more entries: the log {successor} follows it", directory.display())]
    Followed {
        /// The log directory.
        directory: PathBuf,
        /// The origin of the one that follows.
        successor: String,
    },
    /// Another process appends.
    #[error("another process has been appending to the log in `{}` for {waited_s} seconds", directory.display())]
    Busy {
        /// The log directory.
        directory: PathBuf,
        /// How long it was waited for.
        waited_s: u64,
    },
    /// A text file of the log is malformed.
    #[error("`{}`: {why}", path.display())]
    Text {
        /// The affected path.
        path: PathBuf,
        /// Description of the problem.
        why: TextError,
    },
    /// A file of the log does not fit the others.
    #[error("`{}` {what}", path.display())]
    Damaged {
        /// The affected path.
        path: PathBuf,
        /// Description of the problem.
        what: String,
    },
    /// The key is not the log's.
    #[error("the key given is not the one of the log `{origin}`")]
    WrongKey {
        /// The log's origin.
        origin: String,
    },
    /// The clock has been set back.
    #[error(transparent)]
    Time(#[from] TimeError),
    /// An operation cannot be encoded as an entry.
    #[error("the operation can't be recorded: {0}")]
    Entry(#[from] EntryError),
    /// The key did not sign.
    #[error(transparent)]
    Sign(#[from] SignError),
    /// The batch has too many entries.
    #[error("{0} entries are more than a batch can have")]
    BatchTooLarge(usize),
    /// A write has failed before.
    #[error(
        "a write to the log has failed before; what is on the disk is only known when it is opened again"
    )]
    Poisoned,
    /// The checkpoint is not the newest, or not of this log.
    #[error(
        "the checkpoint that was signed has {signed} entries, and is not the newest one of the log, which has {size}"
    )]
    GoneOn {
        /// The size of the signed checkpoint.
        signed: u64,
        /// Entries of the log.
        size: u64,
    },
    /// The index is out of range.
    #[error("there is no entry {index}: the log has {size}, numbered from 0")]
    NoEntry {
        /// The requested index.
        index: u64,
        /// Entries of the log.
        size: u64,
    },
}

impl Error {
    /// Returns one sentence of advice for the user.
    pub fn help(&self) -> &'static str {
        match self {
            Self::Io { .. } => "remove the cause that the error names: missing permission, or a full disk",
            Self::NotALog { .. } => "`suture audit init` makes a log",
            Self::Exists(_) => "name another directory; a log is never overwritten",
            Self::Followed { .. } => {
                "name the directory of the log that follows it with SUTURE_AUDIT_DIR; if there is none, remove `successor` from `log.toml`"
            }
            Self::Busy { .. } => "wait for it, or end it: a killed writer leaves the log whole",
            Self::Text { .. } | Self::Damaged { .. } => {
                "`suture audit verify` says what is still good; restore the rest from a copy"
            }
            Self::WrongKey { .. } => "name the log's key with SUTURE_AUDIT_KEY or in its `log.toml`",
            Self::Time(_) => {
                "set the clock right; if the time of the last entry is wrong, `suture audit init --after` begins a new log"
            }
            Self::Entry(_) | Self::NoEntry { .. } => "`suture audit show` shows what is in the log",
            Self::Sign(_) => "check the log's key",
            Self::BatchTooLarge(_) => "append it in several batches",
            Self::GoneOn { .. } => "have the witness sign the newest checkpoint",
            Self::Poisoned => "open the log again",
        }
    }
}
