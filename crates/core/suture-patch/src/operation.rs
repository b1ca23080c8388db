//! An operation on a process, in words that hold for every engine.

use serde::{Deserialize, Serialize};

/// Which code runs where a patch is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PatchState {
    /// It is not applied.
    Absent,
    /// The new code.
    On,
    /// The old code.
    Off,
    /// Mixed: an operation was interrupted, or some of the deltas are missing.
    Partly,
}

impl PatchState {
    /// In one word, for people.
    pub fn name(self) -> &'static str {
        match self {
            Self::Absent => "not patched",
            Self::On => "on",
            Self::Off => "off",
            Self::Partly => "partly on",
        }
    }
}

/// The state that an operation should reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Goal {
    /// The old code runs. It comes first: it is how a bad patch is stopped.
    Off,
    /// The patch is reverted.
    Revert,
    /// The patch is applied, and runs unless it is `dark`.
    Apply {
        /// Whether the old code goes on running.
        dark: bool,
        /// Whether it takes the place of older patches in the same stop.
        replace: bool,
    },
}

/// The result of an operation for one process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// Its id.
    pub pid: i32,
    /// The refusal, if the operation was not carried out.
    pub refusal: Option<Refusal>,
    /// The longest stop and the time in hooks. A process with one busy thread stands still for both.
    pub pause_us: u64,
}

impl Outcome {
    /// An outcome for which the process was not stopped.
    pub fn new(pid: i32, refusal: Option<Refusal>) -> Self {
        Self { pid, refusal, pause_us: 0 }
    }
}

/// Why a process was not examined or operated on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// A stable error code.
    pub code: String,
    /// The reason.
    pub why: String,
    /// Advice for the user.
    pub help: Option<String>,
}

impl Refusal {
    /// Whether the process has ended.
    pub fn is_gone(&self) -> bool {
        self.code == "gone"
    }
}
