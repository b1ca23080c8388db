//! Measures that shorten the pause of the target.
//!
//! The crate's README explains them.
//!
//! - [`cpu_hold`] switches a patch without waking blocked threads.
//! - [`off_cpu`] tracks the positions of those threads for the CPU hold.
//! - [`step_out`] lets busy threads leave replaced functions, which saves further stops.
//! - [`await_return`] begins a stop when a thread leaves that stays too long to be stepped out.
//! - [`resume_order`] releases threads so that they keep their places in the run queue.
//!
//! The `unsafe` kernel wrappers that they use are in [`crate::sys`].

pub(super) mod await_return;
pub(super) mod cpu_hold;
mod off_cpu;
pub(super) mod resume_order;
mod step_out;
