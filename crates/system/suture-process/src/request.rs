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
    /// The ids of patches that are removed in the same stop.
    pub(crate) leaving: &'a [String],
}

/// A request for one operation.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The desired state of the patch.
    pub goal: Goal,
    /// Which patch.
    pub patch: Patch<'a>,
    /// How long to try again while the process is busy; zero for a single try.
    pub deadline: Duration,
    /// Whether to stop every thread, even if blocked threads could be left undisturbed.
    pub stop_all: bool,
    /// Whether to remove the build's other patches, except this one's base patches, in the stop
    /// that enables it.
    pub replace: bool,
    /// The ids of patches that the caller has found to be independent of this one. They stay.
    pub beside: &'a [String],
}

/// Which patch.
#[derive(Debug, Clone, Copy)]
pub enum Patch<'a> {
    /// A loaded delta.
    Delta {
        /// SHA-256 of its file, hex.
        id: &'a str,
        /// Its content.
        delta: &'a Delta,
    },
    /// A patch in the process, by its id or a unique prefix.
    Id(&'a str),
}

impl Patch<'_> {
    /// The id or its prefix.
    pub fn id(&self) -> &str {
        match self {
            Self::Delta { id, .. } | Self::Id(id) => id,
        }
    }
}
