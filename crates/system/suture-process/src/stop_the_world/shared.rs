//! What the tracer threads of one stop share.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use suture_livepatch::outcome::Refusal;

use super::barrier::Barrier;
use super::{Obstacles, StopError, lock};
use crate::proc;

/// State shared by the tracer threads.
pub(super) struct SharedStop {
    pub(super) pid: i32,
    /// Signals that the program has handlers for, bit n-1 for signal n.
    pub(super) caught_signals: u64,
    pub(super) tracer_count: usize,
    pub(super) barrier: Barrier,
    /// Thread ids of the tracer threads.
    pub(super) tracers: Mutex<Vec<i32>>,
    /// Target threads that a tracer has claimed.
    pub(super) claimed: Mutex<BTreeSet<i32>>,
    /// Pairs of (tracer, thread) for threads found to be auto-attached to another tracer thread.
    pub(super) strays: Mutex<Vec<(i32, i32)>>,
    /// The threads that all tracers hold stopped when the action is due.
    pub(super) stopped: Mutex<Vec<i32>>,
    /// Whether the list of threads has to be read again.
    pub(super) again: AtomicBool,
    /// The reason for abandoning the stop.
    pub(super) reason: Reason,
    pub(super) busy: Mutex<Obstacles>,
    /// The result of the action, if it ran.
    pub(super) result: Mutex<Option<Result<(), StopError>>>,
}

/// The first refusal of any tracer thread.
#[derive(Default)]
pub(super) struct Reason {
    is_there: AtomicBool,
    first: Mutex<Option<Refusal>>,
}

impl Reason {
    pub(super) fn refuse(&self, why: Refusal) {
        lock(&self.first).get_or_insert(why);
        self.is_there.store(true, Ordering::SeqCst);
    }

    pub(super) fn is_there(&self) -> bool {
        self.is_there.load(Ordering::SeqCst)
    }

    pub(super) fn take(&self) -> Option<Refusal> {
        lock(&self.first).take()
    }
}

impl SharedStop {
    pub(super) fn new(pid: i32, tracers: usize) -> Self {
        Self {
            pid,
            // If unknown, assume that all are caught, so that none counts as harmless.
            caught_signals: proc::status(pid).map_or(u64::MAX, |status| status.caught_signals),
            tracer_count: tracers,
            barrier: Barrier::new(tracers),
            tracers: Mutex::default(),
            claimed: Mutex::default(),
            strays: Mutex::default(),
            stopped: Mutex::default(),
            again: AtomicBool::default(),
            reason: Reason::default(),
            busy: Mutex::default(),
            result: Mutex::default(),
        }
    }
}
