//! The inputs and effects of the step machine.

use std::time::Duration;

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
    /// How long ago it was forked.
    pub age: Duration,
    /// How it has ended.
    pub end: End,
}

/// The result of an order for one process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// Its id.
    pub pid: i32,
    /// The refusal, if the operation was not carried out.
    pub refusal: Option<ProcessRefusal>,
}

/// Why a process was not operated on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProcessRefusal {
    /// A stable error code.
    pub code: String,
    /// The reason.
    pub why: String,
    /// Advice for the user.
    pub help: Option<String>,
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

/// The state that an order should reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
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

/// A message for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// Whether it needs attention.
    pub is_warning: bool,
    /// The message.
    pub text: String,
}
