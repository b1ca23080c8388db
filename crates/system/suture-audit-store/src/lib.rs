//! The audit log on disk. Acknowledged entries survive crashes and power loss.
//!
//! ```text
//!  DIR/log.toml            which log this is, and where its key is
//!  DIR/lock                held by the one writer
//!  DIR/next                the checkpoint that is being written
//!  DIR/pending/            one record per operation whose entry is not yet in the log
//!  DIR/batch               the pending records that each batch replaces
//!  DIR/public/             what any web server may serve (C2SP tlog-tiles)
//!    checkpoint            the newest state, signed: the only file that is ever replaced
//!    checkpoints           all earlier ones, concatenated
//!    tile/0/x001/234       hashes;  tile/0/x001/235.p/17: the same, as far as it was full
//!    tile/entries/…        entries
//! ```
//!
//! Renaming `next` to `public/checkpoint` commits a batch atomically. By then, all data that the
//! checkpoint covers is durable in newly created files. Files left by a killed writer are not part
//! of the log, and [`Log::open`] removes them. Writes go through `disk`, where tests inject faults.
#![forbid(unsafe_code)]

mod batch;
mod disk;
mod edge;
mod error;
mod history;
mod layout;
mod log;
mod orphaned;
mod pending;
mod pending_record;
mod reader;
mod recovery;
mod settings;
mod signatures;
mod split_entries;
mod wait;
mod walk;

pub use batch::BATCH_ENTRIES_MAX;
pub use disk::operations_made;
pub use error::Error;
pub use log::{Appended, LOCK_WAIT_MAX, Log, Predecessor, Settled};
pub use orphaned::{Unusable, Waiting, cut_short};
pub use pending::Pending;
pub use pending_record::Noted;
pub use reader::{Reader, TileNodes};
pub use settings::Settings;
pub use signatures::add_signatures;
pub use wait::lock_within;
pub use walk::{AuditError, Walk, audit};
