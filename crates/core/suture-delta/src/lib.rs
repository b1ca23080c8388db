//! The delta, as a value and as a file: the code and data that patch one build in a process.
//!
//! ```text
//!  model     the delta as a value              report, refusal   what the comparison of two builds has found
//!  format    its file: write, read, validate   go, jvm           what a delta for Go or a jar has
//! ```
//!
//! The crate does no I/O.
#![forbid(unsafe_code)]

mod analysis_gaps;
pub mod format;
pub mod go;
pub mod jvm;
pub mod model;
pub mod old_state;
pub mod point;
pub mod probes;
mod range;
pub mod refusal;
pub mod report;
mod schema;

pub use model::{Delta, Kind};
pub use refusal::{Refusal, RefusalCode};
pub use report::Report;
