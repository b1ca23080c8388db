//! The result of a comparison: the document that `suture diff --json` prints.
//!
//! Keys may be added, but existing keys stay.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
pub use suture_patch::CriticalPath;

use crate::range::Range;
use crate::refusal::Refusal;
use crate::schema::{SCHEMA, SCHEMA_FOLLOWED, SCHEMA_MARKED, SCHEMA_MARKS_TOLD};

/// The judgement on a pair of builds, with everything it rests on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Hot patch or full update.
    pub verdict: Verdict,
    /// Why, one sentence each.
    pub reasons: Vec<String>,
    /// Functions whose behaviour differs and that the delta replaces.
    pub changed: Vec<ChangedFunction>,
    /// Functions that only the new build has.
    pub new: Vec<FunctionRef>,
    /// Functions that only the old build has.
    pub removed: Vec<FunctionRef>,
    /// Objects that are new, changed or resized.
    pub data: Vec<DataChange>,
    /// The functions that refer to objects changed in place, and whose behaviour therefore changes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub readers: Vec<Readers>,
    /// Consensus-critical, serialisation or protocol symbols that the change can reach or be
    /// reached from.
    pub critical: Vec<CriticalPath>,
    /// The kinds of edges followed from the change to the marks. Other kinds may lead to marked
    /// code that is not in `critical`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub followed: Vec<EdgeKind>,
    /// The groups of marks in `suture.toml` that were looked for. If there are none, an empty
    /// `critical` is inconclusive.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub marked: Vec<String>,
    /// Patterns of `suture.toml` that match nothing in either build, so their intended targets are
    /// not checked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmatched: Vec<Unmatched>,
    /// Why nothing of the program is critical, where `suture.toml` says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub none_critical: Option<String>,
    /// The types whose layout changes, and whose live values the hooks convert.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub converted: Vec<String>,
    /// Changed code that a process may have run before the patch, and whose results stay in use.
    /// Such a process is not protected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub already_run: Vec<AlreadyRun>,
    /// Changed code whose results are carried by a loop that isn't known to last. Only a process can tell.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub in_loops: Vec<AlreadyRun>,
    /// Why it can't be hot; empty if it can.
    pub refusals: Vec<Refusal>,
    /// The callers of the changed functions, up to the roots.
    #[serde(default)]
    pub impact: Vec<Impact>,
    /// Things that are no reason to refuse, but that a reviewer should know.
    #[serde(default)]
    pub notes: Vec<String>,
    /// It guides the choice of fixes, and is no part of the document or of a delta.
    #[serde(skip)]
    pub parked: Parked,
    /// The refused Go structs that have gained or lost a field. Like `parked`, they aren't stored.
    #[serde(skip)]
    pub with_other_fields: BTreeSet<String>,
}

/// The changed code in which a goroutine may stay for as long as a connection lasts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Parked {
    /// Each such old function or closure, with all functions whose old code it runs.
    pub old_code: BTreeMap<String, BTreeSet<String>>,
    /// Those that a switch or a revert has to wait for.
    pub waits: Vec<LastingWait>,
}

/// A function that may keep a patch from being applied or reverted for any length of time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastingWait {
    /// Its name.
    pub function: String,
    /// The reason, as a clause that follows the name.
    pub why: String,
    /// The replaced functions whose other version it must not meet, as far as they are known.
    pub partners: BTreeSet<String>,
    /// The functions that its frames would have to keep in their version to need no wait. Empty if that can't help.
    pub callees: BTreeSet<String>,
}

impl Report {
    /// The lowest version of a delta that has all keys of this report.
    pub fn schema(&self) -> u32 {
        let has_reasons = self.critical.iter().any(|path| path.reads.is_some() || path.inlined);
        if !self.readers.is_empty() || !self.followed.is_empty() || has_reasons {
            SCHEMA_FOLLOWED
        } else if !self.unmatched.is_empty() || self.none_critical.is_some() {
            SCHEMA_MARKS_TOLD
        } else if self.marked.is_empty() {
            SCHEMA
        } else {
            SCHEMA_MARKED
        }
    }
}

/// Hot patch or full update.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// The delta can be applied to running processes.
    Hot,
    /// The change needs a restart.
    #[default]
    FullUpdate,
}

/// A function that differs between the builds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedFunction {
    /// Demangled name.
    pub name: String,
    /// Linkage name.
    pub symbol: String,
    /// Source file as the debug information names it; empty if unknown.
    pub file: String,
    /// Line of its declaration; 0 if unknown.
    pub line: u32,
    /// Size in the old build, bytes, fragments included.
    pub old_size: u64,
    /// Size in the new build.
    pub new_size: u64,
    /// The part that differs, for display: "code", "constant it refers to", "exception table", …
    #[serde(default)]
    pub why: String,
}

impl ChangedFunction {
    /// The part that differs in a function which behaves as before.
    pub const PADDING: &str = "only its padding";
}

/// A changed function whose results outlive its call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlreadyRun {
    /// Demangled name.
    pub function: String,
    /// The reason, as a clause that follows the name: "runs only at startup".
    pub why: String,
    /// If any, the results last only while a frame from before the switch is in this code of the old build.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub loops: Vec<Range>,
    /// If any, `loops` fill these on demand. The results then last for good, unless the switch finds all empty and no frame there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holders: Vec<Holder>,
}

impl AlreadyRun {
    /// Results that last as long as the process.
    pub fn new(function: impl Into<String>, why: impl Into<String>) -> Self {
        Self { function: function.into(), why: why.into(), loops: Vec::new(), holders: Vec::new() }
    }

    /// The same with the addresses of a process that has the old build at this bias.
    #[must_use]
    pub fn at(&self, bias: u64) -> Self {
        let mut moved = self.clone();
        for own in moved.loops.iter_mut().chain(moved.holders.iter_mut().map(|holder| &mut holder.range)) {
            (own.start, own.end) = (own.start.wrapping_add(bias), own.end.wrapping_add(bias));
        }
        moved
    }

    /// Whether the results are in objects that a library prepares on their first use.
    pub fn is_in_objects(&self) -> bool {
        self.holders.iter().any(|holder| holder.objects.is_some())
    }

    /// The finding and its consequence, for a reviewer.
    pub fn warning(&self) -> String {
        format!("{} {}, so the patch alone does not protect a running process", self.function, self.why)
    }
}

/// What a program fills on demand, such as a cache, the guard of a lazy value, or its templates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The addresses of its variable in the old build.
    pub range: Range,
    /// Its content while it is empty. Zeros follow.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub initial: Vec<u8>,
    /// Whether it points to a map of Go, whose first word counts its entries.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_map: bool,
    /// If it has no variable, the objects that stand for one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub objects: Option<Objects>,
    /// A digest of the new code whose results it gets. A patch with the same one leaves no old state there.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub code: String,
}

/// The objects of one type on Go's heap. The heap has no types, so each is known by a pointer to itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Objects {
    /// In bytes.
    pub size: u64,
    /// The offset of that pointer.
    pub own: u64,
    /// The offset of a pointer that always leads into the heap.
    pub inner: u64,
    /// The offset of a `bool` that is set before the object gets a result, and stays set.
    pub flag: u64,
}

impl Holder {
    /// A longer one would prolong the pause in which it is read, in bytes.
    pub const LEN_MAX: u64 = 64 << 10;
    /// How far into it the initial content may reach.
    const INITIAL_LEN_MAX: usize = 256;

    /// `None` if a switch can't read the variable.
    pub fn new(address: u64, len: u64, initial: &[u8], is_map: bool) -> Option<Self> {
        let initial = &initial[..initial.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)];
        let range = Range { start: address, end: address.checked_add(len)? };
        (address != 0 && (1..=Self::LEN_MAX).contains(&len) && initial.len() <= Self::INITIAL_LEN_MAX)
            .then(|| Self { range, initial: initial.to_vec(), is_map, objects: None, code: String::new() })
    }
}

impl From<Objects> for Holder {
    fn from(objects: Objects) -> Self {
        let (range, objects) = (Range { start: 0, end: 0 }, Some(objects));
        Self { range, initial: Vec::new(), is_map: false, objects, code: String::new() }
    }
}

/// A function that only one of the builds has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionRef {
    /// Demangled name.
    pub name: String,
    /// Linkage name.
    pub symbol: String,
    /// Source file; empty if unknown.
    pub file: String,
    /// Line; 0 if unknown.
    pub line: u32,
    /// Size in bytes.
    pub size: u64,
}

/// An object that differs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataChange {
    /// Demangled name.
    pub name: String,
    /// Linkage name.
    pub symbol: String,
    /// `new`, `removed`, `changed`, `resized`.
    pub change: String,
    /// Whether the program may write to it.
    pub writable: bool,
    /// Its treatment: `carried`, `in-place`, `keep`, `overwrite` or `refused`.
    pub action: String,
    /// Size in the old build, in bytes; 0 if new.
    pub old_size: u64,
    /// Size in the new build, in bytes; 0 if removed.
    pub new_size: u64,
}

/// The functions that refer to one object, in either build.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readers {
    /// The object, demangled.
    pub object: String,
    /// Functions that refer to it, directly or through pointers in other data, demangled.
    pub functions: Vec<String>,
    /// Whether these are all.
    pub complete: bool,
}

/// A kind of edge from a change to marked code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EdgeKind {
    /// Calls of functions that are replaced, and calls in them.
    Calls,
    /// Calls in functions that are new, hooks among them.
    New,
    /// References to objects that get a new value in place.
    Data,
    /// Copies of inlined functions, which only debug information shows.
    Inlined,
}

/// A pattern of `suture.toml` that matches nothing in either build.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Unmatched {
    /// Its group.
    pub mark: String,
    /// The pattern.
    pub pattern: String,
    /// Its line in `suture.toml`.
    pub line: u32,
}

/// The direct and indirect callers of one changed function.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Impact {
    /// The changed function, demangled.
    pub function: String,
    /// Direct callers, demangled.
    pub callers: Vec<String>,
    /// Functions without callers from which it is reached: `main`, thread entries, exported
    /// functions.
    pub roots: Vec<String>,
    /// Number of functions that reach it, directly or not.
    pub reached_from: usize,
    /// Whether its address is taken, so that it may be called by pointer from anywhere.
    pub address_taken: bool,
    /// Whether only pointers reach it.
    pub only_by_pointer: bool,
}
