//! The delta as a file: an ELF relocatable object that ordinary tools read.
//!
//! `readelf -a`, `nm` and `objdump -dr` show a reviewer everything that patching will do. The
//! encoding is canonical: [`read()`] re-encodes the delta and refuses a file that differs in any
//! byte. Nothing can hide in padding, spare header fields or redundant copies, and equal deltas
//! have the same [`id`].
//!
//! ```text
//!  Delta ─► validate ─► write ─► bytes ─► read ─► Delta ─► validate ─► write ─► the same bytes
//! ```
//!
//! `FORMAT.md` of this crate describes the layout field by field.

mod classes;
mod elf;
mod error;
mod read;
mod refs;
mod validate;
mod write;

use std::fmt;

use sha2::{Digest, Sha256};

pub use error::{DeltaPart, FormatError, Invalid, Rule};
pub use read::{is_one, read};
pub use write::write;

/// Longest delta file, in bytes.
pub const FILE_BYTES_MAX: usize = 256 << 20;
/// Longest `.suture.meta`, in bytes: a list of empty names takes eight times as much memory as its
/// text.
pub const META_BYTES_MAX: usize = 16 << 20;
/// Maximum number of sections of new code and data.
pub const SECTIONS_MAX: usize = 1 << 14;
/// Maximum number of symbols.
pub const SYMBOLS_MAX: usize = 1 << 20;
/// Maximum number of references to places outside the delta.
pub const REFERENCES_MAX: usize = 1 << 20;
/// Maximum number of base patches of a delta.
pub const STACK_MAX: usize = 256;
/// Maximum number of exports that a patch adds to a library.
pub const EXPORTS_MAX: usize = 1 << 14;
/// Largest alignment of a section, in bytes: a patch image is only page-aligned.
pub const ALIGN_MAX: u64 = 4096;
/// Maximum memory that the sections of one delta may take in a process, in bytes: it must fit
/// within reach of 32-bit displacements, together with the module that it patches.
pub const IMAGE_BYTES_MAX: u64 = 512 << 20;
/// Longest name of a section, symbol or reference, in bytes.
pub const NAME_BYTES_MAX: usize = 64 << 10;

/// The section index of references to the old build, in the range that the ELF specification leaves
/// to operating systems (`SHN_LOOS..=SHN_HIOS`). The Linux kernel's own live patches do the same
/// with `SHN_LIVEPATCH`, 0xff20. The symbol's value is the link-time address in the old build where
/// there is one, so that `nm` and `readelf -s` show it.
pub const SHN_OLD_BUILD: u16 = 0xff35;
/// The section with one line of JSON for each reference.
pub const REFS_SECTION: &str = ".suture.refs";
/// The section with the metadata.
pub const META_SECTION: &str = ".suture.meta";
/// Beginning of the names of sections of kind
/// [`SectionKind::Template`](crate::model::SectionKind::Template).
pub const TEMPLATE_PREFIX: &str = ".suture.template.";
/// Name of the section of kind [`SectionKind::Frames`](crate::model::SectionKind::Frames).
pub const FRAMES_SECTION: &str = ".eh_frame";

/// The SHA-256 of a delta's file, which identifies the patch everywhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeltaId([u8; 32]);

/// The id of the delta whose file has the content `bytes`.
pub fn id(bytes: &[u8]) -> DeltaId {
    DeltaId(Sha256::digest(bytes).into())
}

impl fmt::Display for DeltaId {
    /// 64 lower-case hex digits, as in JSON and on the command line.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}
