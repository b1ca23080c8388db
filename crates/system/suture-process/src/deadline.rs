//! Ends the waiting of an operation at its deadline or when the caller interrupts it.
//!
//! In both cases the operation rolls back and reports what blocked it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Ends all operations of this process as if their deadline had passed. They roll back.
pub fn interrupt() {
    IS_INTERRUPTED.store(true, Ordering::SeqCst);
}

/// Whether [`interrupt`] was called.
pub fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::SeqCst)
}

/// Whether the deadline has passed or [`interrupt`] was called.
pub(crate) fn is_over(deadline: Instant) -> bool {
    is_interrupted() || Instant::now() >= deadline
}
