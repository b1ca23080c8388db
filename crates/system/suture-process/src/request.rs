//! The input of an operation: the patch, the goal and the options.

use std::time::Duration;

use suture_delta::model::Delta;
use suture_livepatch::operation::Goal;

/// One patch in one copy of its module, as a plan is made for it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Task<'a> {
    pub(crate) request: Request<'a>,
    /// Load bias of the copy, if there are several.
    pub(crate) copy: Option<u64>,
    /// The ids of patches that are taken out in the same stop.
    pub(crate) leaving: &'a [String],
}

/// What is asked for.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// What the process shall be like.
    pub goal: Goal,
    /// Which patch.
    pub patch: Patch<'a>,
    /// How long to try again while the process is busy; zero for a single try.
    pub deadline: Duration,
    /// Whether every thread is to be stopped, also where those that sleep could be left asleep.
    pub stop_all: bool,
    /// Whether patches of the same build that this one was not made on top of are taken out in the stop in which it is switched on.
    pub replace: bool,
}

/// Which patch.
#[derive(Debug, Clone, Copy)]
pub enum Patch<'a> {
    /// A delta at hand.
    Delta {
        /// SHA-256 of its file, hex.
        id: &'a str,
        /// Its content.
        delta: &'a Delta,
    },
    /// One that is in the process: its id or a unique beginning of it.
    Id(&'a str),
}

impl Patch<'_> {
    /// The id or the beginning of it.
    pub fn id(&self) -> &str {
        match self {
            Self::Delta { id, .. } | Self::Id(id) => id,
        }
    }
}
