//! Compares two builds, decides whether a running process can be patched, and makes the delta.
//!
//! ```text
//!  old build ─► side ─┐                                               ┌─► report
//!                     ├─► matching ─► equivalence ─► compare ─► emit ─┼─► delta
//!  new build ─► side ─┘     types, data, impact ────────┘             └─► refusals
//! ```
//!
//! The comparison reads linked files, never objects or sources. It therefore works with any
//! language, build system, static library and link-time optimisation. It must never miss a change,
//! so an uncertain function counts as changed. An extra replacement is harmless, but a missed one
//! leaves a vulnerability open.
//!
//! Pure: bytes and values in, values out.
#![forbid(unsafe_code)]

pub mod arch;
pub mod base_patches;
pub mod calls;
pub mod classify;
pub mod compare;
pub mod formulas;
pub mod frames;
pub mod inspect;
pub mod options;
pub mod ready;
pub mod types;

mod byte_ownership;
mod closure_names;
mod data;
mod dataflow;
mod debug_pair;
mod emit;
mod equivalence;
mod fields;
mod matching;
mod one_past_end;
mod pairs;
mod referent;
mod side;
mod trampoline;
mod units;
mod xrefs;

pub use compare::{Comparison, Debug, compare};
pub use options::{DataAction, Earlier, Options};
use suture_change::names;
pub use suture_change::{critical, impact};
