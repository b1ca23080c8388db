//! Reads plan files, and turns the signals of nodes into verdicts of gates.
//!
//! ```text
//!  plan file ─► PlanFile ─────────┐
//!  samples of nodes ─► History ───┤
//!  patched and unpatched: Arms ───┼─► Gates::tick ─► verdicts, charts
//!  answers to Gates::queries ─────┘
//!
//!  PlanFile, view of a fleet ─► Fit: the names and units that fit nothing
//! ```
//!
//! Missing data is never a pass and never a failure.

mod chart;
mod fit;
mod history;
mod judging;
mod plan_file;
mod rule;

pub use fit::Fit;
pub use history::History;
pub use judging::{Arms, Gates};
pub use plan_file::{PLAN_BYTES_MAX, PlanFile, PlanFileError};
