//! How a change relates to the code that its project has marked as critical.

use serde::{Deserialize, Serialize};

/// A marked symbol that a changed function is, calls or is called by.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CriticalPath {
    /// The changed function, demangled.
    pub function: String,
    /// The marked function, demangled.
    pub marked: String,
    /// Which mark: `consensus`, `serialisation`, `protocol`, or the pattern's own group name.
    pub mark: String,
    /// The pattern in `suture.toml` that marks it.
    pub pattern: String,
    /// Call path between the two, caller first.
    pub path: Vec<String>,
    /// The object that changes, demangled, where `function` counts as changed because it refers to
    /// that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<String>,
    /// Whether the marked function is inlined into `function`, so that its code is part of what
    /// changes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inlined: bool,
}

impl CriticalPath {
    /// The path for display, with `arrow` between a caller and what it calls.
    pub fn told(&self, arrow: &str) -> String {
        let mut told = self.path.join(arrow);
        if self.inlined {
            told.push_str(" (inlined)");
        }
        if let Some(object) = &self.reads {
            told = format!("{told} ({} refers to {object}, which changes)", self.function);
        }
        told
    }
}

/// What the search for such paths went by. Without marks, it proves nothing that none was found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Marks {
    /// The groups of marks that were looked for.
    pub groups: Vec<String>,
    /// The patterns that mark nothing.
    pub unmatched: Vec<String>,
    /// Why nothing of the program is critical, if the project says so.
    pub none_critical: Option<String>,
    /// One sentence for each way to marked code that was not followed.
    pub unseen: Vec<String>,
}
