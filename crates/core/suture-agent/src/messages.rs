//! What the agent is told, and what it wants to have done.

use crate::catalog::{Bundle, Process};
use crate::health::Check;
use crate::settings::Settings;

/// Something that has happened.
#[derive(Debug, Clone)]
pub enum Input {
    /// The settings are these now.
    Settings(Settings),
    /// There are these bundles now.
    Catalog(Vec<Bundle>),
    /// Processes look like this.
    Seen(Vec<Process>),
    /// A process has ended.
    Ended {
        /// Its id.
        pid: i32,
        /// How.
        end: End,
    },
    /// A process is there, and nobody can look at it, or it is of no interest any more.
    Unseen(i32),
    /// An order has been carried out.
    Operated {
        /// Which.
        order: u64,
        /// What became of each process.
        outcomes: Vec<Outcome>,
    },
    /// A check has answered.
    Checked {
        /// SHA-256 of the bundle that it is for.
        bundle: String,
        /// Its number.
        check: usize,
        /// Why it has failed, if it has.
        answer: Result<(), String>,
    },
    /// Somebody wants a bundle to be tried again: its digest, the beginning of that, or its file.
    Retry(String),
    /// Nothing but time has passed.
    Tick,
}

/// How a process has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// As it wanted to, or as somebody has told it to.
    Well,
    /// By a fault: in words.
    Crashed(String),
    /// Nobody has seen it.
    Unknown,
}

/// What became of one process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// Its id.
    pub pid: i32,
    /// Why nothing was done, if that is so: a code, a reason, and how to go on.
    pub refusal: Option<ProcessRefusal>,
}

/// Why a process was not operated on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProcessRefusal {
    /// The cause in one word.
    pub code: String,
    /// The reason.
    pub why: String,
    /// How to go on.
    pub help: Option<String>,
}

/// Something to be done by whoever drives the machine.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Operate on processes, and answer with [`Input::Operated`].
    Operate(Order),
    /// Ask whether all is well, and answer with [`Input::Checked`].
    Check {
        /// SHA-256 of the bundle that it is for.
        bundle: String,
        /// Its number.
        check: usize,
        /// What to ask.
        question: Check,
        /// The processes that the bundle concerns.
        pids: Vec<i32>,
    },
    /// Look at these processes again, and answer with [`Input::Seen`], [`Input::Unseen`] or [`Input::Ended`].
    Look(Vec<i32>),
    /// Write down the memory before anything else is done.
    Remember,
    /// Tell people.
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
    /// What is to be so.
    pub goal: Goal,
    /// In which processes.
    pub pids: Vec<i32>,
}

/// What an order brings about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Goal {
    /// The old code runs. It comes first: it is how a bad patch is stopped.
    Off,
    /// The patch is taken out.
    Revert,
    /// The patch is applied, and runs unless it is `dark`.
    Apply {
        /// Whether the old code goes on running.
        dark: bool,
        /// Whether it takes the place of older patches in the same stop.
        replace: bool,
    },
}

/// Something that people should know.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// Whether somebody should look after it.
    pub is_warning: bool,
    /// In words.
    pub text: String,
}
