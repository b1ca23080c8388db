//! Audit logging of operations. Each gets a pending record before it begins, and a log entry with
//! its outcome.

pub mod act;
mod interruptions;
pub mod log_key;
pub mod public_files;
pub mod record;
pub mod verification;
pub mod witnesses;

pub use act::Act;
