//! The inputs and effects of the step machine.

use std::time::Duration;

pub use suture_patch::{Goal, Outcome, Refusal};

use crate::catalog::{Bundle, Process};
use crate::health::Check;
use crate::settings::Settings;

/// Something that has happened.
#[derive(Debug, Clone)]
pub enum Input {
    /// New settings.
    Settings(Settings),
    /// The current list of bundles.
    Catalog(Vec<Bundle>),
    /// Fresh snapshots of processes.
    Seen(Vec<Process>),
    /// A process has ended.
    Ended {
        /// Its id.
        pid: i32,
        /// How.
        end: End,
    },
    /// The supervisor has found that the last end of the service was a failure, for this reason.
    Failed(String),
    /// A forked child has ended that was never seen.
    ChildEnded(Child),
    /// A process was asked to stop or to reload, or runs its program anew.
    Interrupted(i32),
    /// A process still exists, but can't be inspected or is no longer relevant.
    Unseen(i32),
    /// An order has been carried out.
    Operated {
        /// The order's id.
        order: u64,
        /// The result for each process.
        outcomes: Vec<Outcome>,
    },
    /// A health check has finished.
    Checked {
        /// SHA-256 of the bundle that it is for.
        bundle: String,
        /// Its number.
        check: usize,
        /// Why it has failed, if it has.
        answer: Result<(), String>,
    },
    /// A request to retry a bundle, named by file name or digest prefix.
    Retry(String),
    /// Nothing but time has passed.
    Tick,
}

/// How a process has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// It exited normally, or was asked to stop and didn't crash.
    Well,
    /// It died of a fault, such as `SIGSEGV`. The text names it.
    Crashed(String),
    /// It died of `SIGKILL`, as when memory runs out.
    Killed,
    /// It exited with an error, or died of another signal.
    Failed {
        /// The exit code or the signal, in words.
        how: String,
        /// Whether it may have been asked to stop, because the agent hears no signals.
        may_be_asked: bool,
    },
    /// The exit was not observed.
    Unknown,
}

/// A forked child that has ended, and never called `exec`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Child {
    /// The process that it descends from. The agent need not know it.
    pub parent: i32,
    /// The path of their program.
    pub program: String,
    /// The user of that process.
    pub user: u32,
    /// How long ago it was forked.
    pub age: Duration,
    /// How it has ended.
    pub end: End,
}

/// An action for the caller to execute.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Operate on processes, and answer with [`Input::Operated`].
    Operate(Order),
    /// Run a health check, and answer with [`Input::Checked`].
    Check {
        /// SHA-256 of the bundle that it is for.
        bundle: String,
        /// Its number.
        check: usize,
        /// The check to run.
        question: Check,
        /// The processes that the bundle concerns.
        pids: Vec<i32>,
    },
    /// Look at these processes again, and answer with [`Input::Seen`], [`Input::Unseen`] or
    /// [`Input::Ended`].
    Look(Vec<i32>),
    /// Save the agent's persistent state before doing anything else.
    Remember,
    /// Log a message.
    Tell(Report),
}

/// An operation on processes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Order {
    /// Its number.
    pub id: u64,
    /// The file of the bundle.
    pub file: String,
    /// SHA-256 of it.
    pub bundle: String,
    /// The state to reach.
    pub goal: Goal,
    /// In which processes.
    pub pids: Vec<i32>,
}

/// A message for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// Whether it needs attention.
    pub is_warning: bool,
    /// The message.
    pub text: String,
}
