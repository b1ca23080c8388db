//! The point of activation of a fix whose program doesn't link `suture-activation`.

use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::SeqCst;

const UNTOLD: u64 = 0;
const OPEN: u64 = 2;
const DECIDED: u64 = 3;

/// The node's agent writes it. [`point!`](crate::point!) declares one.
///
/// A build of the fixed source would wait for ever. Before a release, write the point as a constant.
#[derive(Debug, Default)]
#[repr(C)]
pub struct Point {
    state: AtomicU64,
    at: AtomicU64,
    /// The highest position that got the old rule. The agent reads it.
    passed: AtomicU64,
}

/// Declares a [`Point`]. Its name must begin with `suture_point_`.
///
/// ```no_run
/// suture_hooks::point!(suture_point_keys);
/// let is_strict = suture_point_keys.is_reached(1200);
/// ```
#[macro_export]
macro_rules! point {
    ($name:ident) => {
        #[allow(non_upper_case_globals)]
        #[unsafe(no_mangle)]
        static $name: $crate::Point = $crate::Point::new();
    };
}

unsafe extern "C" {
    safe fn usleep(microseconds: u32) -> i32;
}

impl Point {
    /// One that has not been told.
    pub const fn new() -> Self {
        Self { state: AtomicU64::new(UNTOLD), at: AtomicU64::new(0), passed: AtomicU64::new(0) }
    }

    /// Whether the new rule holds at a position. While the outcome is open, it waits for the point and all later positions.
    ///
    /// Ask once for each height, before the work on it has any effect.
    #[inline]
    pub fn is_reached(&self, position: u64) -> bool {
        // The compiler must not conclude that nothing writes the state.
        let own = core::hint::black_box(self);
        loop {
            let (passed, state, at) = (own.passed.load(SeqCst), own.state.load(SeqCst), own.at.load(SeqCst));
            if state == DECIDED {
                return position >= at;
            } else if state == UNTOLD || state == OPEN && position >= at {
                usleep(1000);
            } else if position <= passed {
                return false;
            } else {
                // Then it looks again, since the agent may have read `passed` just before.
                own.passed.fetch_max(position, SeqCst);
            }
        }
    }
}
