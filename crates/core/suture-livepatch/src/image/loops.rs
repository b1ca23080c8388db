//! The part of a record that describes the loops which carry results of the old code.

use serde::{Deserialize, Serialize};
use suture_delta::report::AlreadyRun;

/// With more old frames in its loops than this, the results of a patch count as lasting.
pub(crate) const FRAMES_MAX: usize = 1024;
/// Length of their table in bytes: their number plus one, or 0 if they are unknown, a word for the numbering
/// of threads, and four words for each frame.
pub(crate) const FRAME_TABLE_LEN: u64 = 16 + 32 * FRAMES_MAX as u64;

/// The loops of a patch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loops {
    /// The address of the table of old frames.
    pub table: u64,
    /// The findings, with their code at addresses of this process.
    pub findings: Vec<AlreadyRun>,
}
