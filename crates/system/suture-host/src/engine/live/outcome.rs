//! How an operation on one process has ended, in terms that hold for every engine.

use std::fmt;

use serde::Serialize;

/// The result of `apply`, `revert` or `toggle` for one process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// How it ended.
    pub end: End,
    /// The longest time that the process was stopped as a whole, in microseconds; 0 if it was not.
    pub pause_us: u64,
    /// How long its hooks ran, in milliseconds, if any did.
    pub hooks_ms: Option<u32>,
    /// How often the process was stopped.
    pub attempts: u32,
}

impl Outcome {
    /// Whether the process is in the requested state.
    pub fn is_success(&self) -> bool {
        matches!(self.end, End::Done | End::Already)
    }
}

/// How an operation ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// The requested state was reached.
    Done,
    /// The process was already in the requested state.
    Already,
    /// Nothing was changed.
    Refused(Refusal),
    /// An unexpected error, after which the process runs old or new code.
    Failed(String),
}

/// Why a process was not examined or changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The stable code for scripts.
    pub code: &'static str,
    /// The reason.
    pub reason: String,
    /// The remedy, in one sentence.
    pub help: String,
    /// The stack of the thread that is in the way, innermost frame first. Empty if none is.
    pub stack: Vec<Frame>,
}

impl Refusal {
    /// A refusal without a stack.
    pub fn new(code: &'static str, reason: impl Into<String>, help: impl Into<String>) -> Self {
        Self { code, reason: reason.into(), help: help.into(), stack: Vec::new() }
    }

    /// Whether the process has ended.
    pub fn is_gone(&self) -> bool {
        self.code == "gone"
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

/// One frame of a stack.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Frame {
    /// The program counter.
    pub pc: u64,
    /// The function and its module, as far as they are known.
    pub place: String,
}
