//! Audit logging of operations. Each gets a pending record before it begins, and a log entry with
//! its outcome.

pub mod act;
mod interruptions;
pub mod log_key;
pub mod record;

pub use act::Act;
