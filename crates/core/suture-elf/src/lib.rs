//! A read-only view of one build: symbols, relocations, lines, types, unwind rules.
//!
//! [`Build::parse`] reads the tables once, checks them, and returns plain values in ascending order
//! that borrow the caller's bytes. The crate does no I/O. A hostile file gets an error, never a
//! panic, and no memory is allocated for what a header merely claims.
#![forbid(unsafe_code)]

pub mod arch;
pub mod build;
mod compressed;
mod cpu;
pub mod debug;
pub mod error;
pub mod frames;
pub mod functions;
pub mod imports;
pub mod linkage_name;
pub mod notes;
pub mod relocations;
pub mod runtime;
pub mod rust_toolchain;
mod section;
pub mod skippable;
pub mod symbols;
pub mod twin;

pub use build::{Build, BuildKind, Section, Segment};
pub use cpu::Cpu;
pub use error::ElfError;
pub use imports::{Import, Slot};
pub use linkage_name::demangle;
pub use relocations::{DynamicRelocation, Relocation};
pub use symbols::{Symbol, SymbolKind};

/// Addresses, offsets and sizes are 64 bits wide throughout.
const _: () = assert!(usize::BITS == 64);
