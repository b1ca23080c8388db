//! The words that all engines share: what a patch changes and closes, and what becomes of it in a process.
//!
//! ```text
//!  delta ─► Footprint ─┐
//!  dossier ─► ids ─────┴─► Part ─► relate ─► contains it, runs beside it, or overlaps
//! ```
//!
//! The agent and the server use the same function, so both agree on what a second fix does to the first.
#![forbid(unsafe_code)]

mod class;
mod fix;
mod marks;
mod method;
mod operation;
mod point;
mod relation;

pub use class::Class;
pub use fix::{Change, Fix, Footprint, Part};
pub use marks::{CriticalPath, Marks};
pub use method::{Installer, Method};
pub use operation::{Goal, Outcome, PatchState, Refusal};
pub use point::{Heeded, POINT_SYMBOL, Told};
pub use relation::{Relation, relate};
