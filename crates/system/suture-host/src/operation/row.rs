//! The outcome for each process.

use suture_livepatch::outcome::{Outcome, Refusal};

use super::explanation::{Explanation, explain};

/// One process that was operated on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Its id.
    pub pid: i32,
    /// Name of the process, empty if it is not known.
    pub name: String,
    /// Id of the delta, or the beginning of it.
    pub patch: String,
    /// Ids of the deltas that it replaced.
    pub replaced: Vec<String>,
    /// How it ended.
    pub outcome: Outcome,
    /// Why it was refused, in view of the patch that was named.
    pub explanation: Option<Explanation>,
}

impl Row {
    /// Explains this row's refusal.
    pub fn explained(&self, refusal: &Refusal) -> Explanation {
        self.explanation.clone().unwrap_or_else(|| explain(self.pid, refusal))
    }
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
