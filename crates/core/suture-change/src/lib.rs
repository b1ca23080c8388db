//! What the comparisons of all engines share. Nothing here knows a CPU.
//!
//! ```text
//!  Options ─► an engine's comparison ─► impact: call graph ─► critical: marked code ─► Comparison
//! ```
#![forbid(unsafe_code)]

pub mod control;
pub mod critical;
pub mod impact;
pub mod names;
mod options;
pub mod paths;

pub use options::{DataAction, Earlier, Options};
use suture_delta::{Delta, Report};

/// The result of a comparison.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison {
    /// The verdict and the findings.
    pub report: Report,
    /// The delta; `None` if the change was refused.
    pub delta: Option<Delta>,
}
