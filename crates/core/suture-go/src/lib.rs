//! Compares two builds of a Go program, and makes the delta.
//!
//! ```text
//!  package archives ─┐
//!                    ├─► link map ─► program ─┐                ┌─► report, refusals
//!  linked build ─────┘        (twice)         ├─► changes ─────┤
//!                             debug facts ────┘                └─► emit ─► delta with Go's tables
//! ```
//!
//! Go's linker keeps no relocations, and no symbols for strings, types and temporaries. The
//! [link map](link_map) has both, so nothing is recognized by its look.
//!
//! Pure: bytes and values in, values out.
#![forbid(unsafe_code)]

mod abi;
mod analysis;
mod arch;
mod base_patches;
mod bytes;
mod changes;
mod compare;
mod debug;
mod describe;
mod descriptor;
mod emit;
mod error;
mod functions;
mod hooks;
mod indirect;
pub mod link_map;
mod module;
mod names;
mod program;
pub mod shipped;
mod sources;

pub use compare::{GoBuild, Join, compare, obstacle};
pub use error::GoError;
pub use functions::{FunctionTable, Listed, short_strings};
