//! The patch author's options for a comparison.

use std::collections::{BTreeMap, BTreeSet};

use crate::critical::Marks;
use serde::{Deserialize, Serialize};
use suture_delta::format::DeltaId;
use suture_delta::model::Delta;
use suture_delta::report::AlreadyRun;

/// The action for a writable object whose initial value changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DataAction {
    /// The live value stays.
    Keep,
    /// The new initial value replaces the live value while the patch is on.
    Overwrite,
}

/// The patch author's options.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// What the builder has done to the source of a Go fix, for the report.
    pub notes: Vec<String>,
    /// Decisions on writable objects and on the old results of functions, by symbol or demangled name.
    pub data: BTreeMap<String, DataAction>,
    /// Objects and functions whose differences mean nothing, such as build times.
    pub ignored_symbols: BTreeSet<String>,
    /// Changed functions of Go that are not redirected, so that old frames keep calling the old version.
    pub unredirected: BTreeSet<String>,
    /// Types whose layout changed and whose live values the patch's hooks convert, by name.
    pub converted_types: BTreeSet<String>,
    /// Types whose layout changed and whose live values new code can use as they are, by name,
    /// with the author's reason.
    pub compatible_types: BTreeMap<String, String>,
    /// The base patches, oldest first.
    pub below: Vec<Earlier>,
    /// The classes or packages of a jar that have the fix. With none, all changes count.
    pub only: Vec<String>,
    /// Whether a class that can't be rewritten gets its fixed form when it loads.
    pub on_load: bool,
    /// What each new field of a class begins with in live objects, by `CLASS.FIELD`.
    pub values: BTreeMap<String, String>,
    /// The patterns that mark critical code.
    pub marks: Marks,
    /// File names of the two builds, without directories.
    pub names: (String, String),
}

impl Options {
    /// Adds a function to those that are `listed`, or to the `notes` if the author keeps its old results. It appears once.
    pub fn list_old_results(&self, run: AlreadyRun, listed: &mut Vec<AlreadyRun>, notes: &mut Vec<String>) {
        let start = format!("the author keeps the old results of {},", run.function);
        if self.data.get(&run.function) != Some(&DataAction::Keep) {
            // Two functions can have one name. Their entry lasts as long as the results of either.
            match listed.iter_mut().find(|known| known.function == run.function) {
                None => listed.push(run),
                Some(known) if known.loops.is_empty() => {}
                Some(known) if run.loops.is_empty() => *known = run,
                Some(known) => {
                    known.loops.extend(run.loops);
                    known.holders.extend(run.holders);
                }
            }
        } else if !notes.iter().any(|note| note.starts_with(&start)) {
            notes.push(format!("{start} which {}", run.why));
        }
    }
}

/// A base patch: one that is already applied when the new patch arrives.
#[derive(Debug, Clone)]
pub struct Earlier {
    /// Its id.
    pub id: DeltaId,
    /// Its delta.
    pub delta: Delta,
}

#[cfg(test)]
mod tests {
    use suture_delta::model::Range;

    use super::*;

    #[test]
    fn the_entry_of_two_namesakes_lasts_as_long_as_either() {
        for (counts, expected) in [([1, 0], 0), ([0, 1], 0), ([1, 1], 2)] {
            let mut listed = Vec::new();
            for count in counts {
                let loops = vec![Range { start: 1, end: 2 }; count];
                let run = AlreadyRun { loops, ..AlreadyRun::new("f", "is kept") };
                Options::default().list_old_results(run, &mut listed, &mut Vec::new());
            }
            assert_eq!((listed.len(), listed[0].loops.len()), (1, expected), "{counts:?}");
        }
    }
}
