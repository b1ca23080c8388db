//! What a patch changes and closes, in words that need no knowledge of machine code.
//!
//! ```text
//!  delta ─► Footprint ─┐
//!  dossier ─► ids ─────┴─► Part ─► relate ─► contains it, runs beside it, or overlaps
//! ```
//!
//! The agent and the server use the same function, so both agree on what a second fix does to the first.
#![forbid(unsafe_code)]

mod fix;
mod relation;

pub use fix::{Change, Fix, Footprint, Part};
pub use relation::{Relation, relate};
