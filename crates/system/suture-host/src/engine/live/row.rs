//! The outcome for each process.

use serde::Serialize;

use super::applied::OldCode;
use super::outcome::{Outcome, Refusal};

/// One process that was operated on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Its id.
    pub pid: i32,
    /// Name of the process, empty if it is not known.
    pub name: String,
    /// Id of the delta, or the beginning of it.
    pub patch: String,
    /// The patches that it replaced.
    pub replaced: Vec<Replaced>,
    /// The old code that still runs although the patch is on.
    pub old_code: Vec<OldCode>,
    /// How it ended.
    pub outcome: Outcome,
}

/// A patch that has made way for another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Replaced {
    /// Id of its delta.
    pub id: String,
    /// The functions that it had fixed.
    pub functions: Vec<String>,
    /// Those of them that run the code of the build again.
    pub reopened: Vec<String>,
}

/// Processes that couldn't be examined and might be targets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Unexamined {
    /// How many there are.
    pub count: usize,
    /// Why the first one couldn't be examined.
    pub why: Option<Refusal>,
    /// Whether new ones kept appearing faster than they could be operated on.
    pub is_growing: bool,
}

impl Unexamined {
    /// The result when new processes keep appearing.
    pub fn growing() -> Self {
        Self { is_growing: true, ..Self::default() }
    }
}

impl Extend<Refusal> for Unexamined {
    fn extend<T: IntoIterator<Item = Refusal>>(&mut self, reasons: T) {
        for why in reasons {
            self.count += 1;
            self.why.get_or_insert(why);
        }
    }
}
