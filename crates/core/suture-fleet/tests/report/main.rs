//! Reports on logs that the real state machine of rollouts has written.

mod facts;
mod fleet;
mod rendered;
