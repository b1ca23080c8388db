//! Authorizes, records and carries out operations on the processes of this machine.
//!
//! ```text
//! FILE ─► trust::permission ─► audit::Act ─► engine::Engines ────► an outcome for each process
//!          trust root, rules,   the log        every process that is
//!          statements, age      before it      chosen, in parallel
//! ```
//!
//! The jobs of authors and reviewers on files are here too: [`pipeline`], [`comparison`], [`bundles`], [`reproduce`] and [`trust::signing`].
//!
//! The command line and the agent both use this crate. It doesn't parse arguments or print. It
//! returns values, or a [`Failure`] with a cause and a remedy.
#![forbid(unsafe_code)]

pub mod audit;
pub mod builds;
pub mod bundles;
pub mod cases;
pub mod comparison;
pub mod diagnosis;
pub mod engine;
pub mod failure;
pub mod files;
pub mod java_library;
pub mod listing;
mod origin;
pub mod pipeline;
pub mod processes;
pub mod publishing;
pub mod renewal;
pub mod reproduce;
pub mod signer;
pub mod software;
pub mod trust;

pub use failure::Failure;

/// A callback for warnings and notices.
pub type Note<'n> = &'n dyn Fn(&str);
