//! How long an operation waits for the process: until its deadline, or until whoever has started it wants it to end.
//!
//! An interrupted operation does what it does at its deadline: it takes back what it has begun, and says what was in the way.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Lets all operations of this program end as if their deadline had come. They take back what they have begun.
pub fn interrupt() {
    IS_INTERRUPTED.store(true, Ordering::SeqCst);
}

/// Whether [`interrupt`] was called.
pub fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::SeqCst)
}

/// Whether there is nothing left to wait for.
pub(crate) fn is_over(deadline: Instant) -> bool {
    is_interrupted() || Instant::now() >= deadline
}
