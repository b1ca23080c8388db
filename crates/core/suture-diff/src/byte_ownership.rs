//! Ensures that every byte of the program is compared.
//!
//! Functions and objects are compared by name, constants through their users, and loader and unwind
//! tables by meaning. This module handles the rest: data with only a label, linker-gathered tables
//! and unnamed code. [`pieces`] finds these bytes, and [`bytes`] refuses differences in them.
//! [`inside`] refuses changed functions that they point into. The crate's README has the
//! table of sections.

mod bytes;
mod inside;
mod pieces;

use suture_elf::Section;

use crate::equivalence::{Changed, Same};
use suture_delta::refusal::Refusal;

/// How the bytes of a section are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// By their meaning, where something refers to them: tables of the loader and the unwinder, PLT
    /// stubs, notes.
    Meaning,
    /// Function by function; the rest as pieces.
    Code,
    /// Object by object, and constants through their users. The rest is compared as pieces.
    Data,
    /// There are none in the file.
    Zeros,
}

/// Sections whose content is compared by its meaning, by the beginnings of their names.
const BY_MEANING: [&str; 14] = [
    ".interp",
    ".dynamic",
    ".got",
    ".plt",
    ".iplt",
    ".eh_frame",
    ".gcc_except_table",
    ".sframe",
    ".init_array",
    ".fini_array",
    ".preinit_array",
    ".ctors",
    ".dtors",
    ".note",
];

impl Kind {
    fn of(section: &Section<'_>) -> Self {
        const PROGBITS: u32 = 1;
        const NOBITS: u32 = 8;
        let begins = |names: &[&str]| names.iter().any(|name| section.name.starts_with(name));
        match section.kind {
            NOBITS => Self::Zeros,
            PROGBITS if begins(&BY_MEANING) => Self::Meaning,
            PROGBITS if section.is_code() => Self::Code,
            PROGBITS => Self::Data,
            _ => Self::Meaning,
        }
    }
}

/// Refuses changes that involve bytes outside any function, object or referenced constant.
pub(crate) fn compare(same: &Same<'_, '_, '_>, changed: &[Changed]) -> Vec<Refusal> {
    let [old, new] = [same.old, same.new].map(pieces::pieces);
    let mut refusals = inside::code(same, changed);
    let (found, explained) = inside::tables(same, changed, (&old, &new));
    refusals.extend(found);
    refusals.extend(bytes::compare(same, (&old, &new), &explained));
    refusals
}
