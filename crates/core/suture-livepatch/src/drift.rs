//! Finds code and constants in memory that neither the file of a module nor a patch explains.

use std::fmt;

use suture_delta::model::{JUMP_LEN, Range};
use suture_elf::Build;

use crate::image::{ImageState, PatchImage};
use crate::memory::Memory;
use crate::modules::Module;

/// The first byte in which a module in memory differs from its file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drift {
    /// The section that it is in.
    pub section: String,
    /// Its address in the process.
    pub address: u64,
}

impl fmt::Display for Drift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in memory differs from the file at {:#x}", self.section.escape_debug(), self.address)
    }
}

/// Compares the read-only sections of `build` with memory, except for the bytes that `patches` own.
/// A section that can't be read differs.
pub fn find<'p>(
    memory: &impl Memory,
    module: &Module,
    build: &Build<'_>,
    images: impl Iterator<Item = &'p PatchImage>,
) -> Option<Drift> {
    let range = |start: u64, len: u64| Range { start, end: start.saturating_add(len) };
    let mut owned_ranges = Vec::new();
    for PatchImage { head, record } in images {
        let filled = record.go.iter().flat_map(|go| &go.filled);
        owned_ranges.extend(filled.map(|own| range(own.start.wrapping_add(record.bias), own.len())));
        if head.state != ImageState::Applied {
            continue;
        }
        owned_ranges.extend(record.sites.iter().map(|site| range(site.jump_address, JUMP_LEN as u64)));
        owned_ranges.extend(record.overwrites.iter().map(|object| range(object.address, object.size)));
    }
    let mut sections =
        build.sections().iter().filter(|section| section.is_loaded() && !section.is_writable());
    sections.find_map(|section| {
        let start = section.address.wrapping_add(module.bias);
        let drift = |address| Drift { section: section.name.to_owned(), address };
        let mut found = vec![0; section.data.len()];
        if memory.read(start, &mut found).is_err() {
            return Some(drift(start));
        }
        let differing =
            (start..).zip(found.iter().zip(section.data)).filter(|(_, (found, wanted))| found != wanted);
        differing
            .map(|(address, _)| address)
            .find(|address| !owned_ranges.iter().any(|range| range.contains(*address)))
            .map(drift)
    })
}
