//! Reads symbol bindings from the words that the dynamic linker has relocated.

use super::dynamic::{RELOCATION_LEN, Tables, number};
use super::{Found, ResolveError, definitions};
use crate::memory::Memory;

/// Maximum number of relocations with symbols of a module; a browser has some thousands.
pub(super) const RELOCATIONS_MAX: u64 = 1 << 20;
const R_X86_64_64: u64 = 1;
const R_X86_64_GLOB_DAT: u64 = 6;

/// A relocation that names a symbol, `Elf64_Rela`.
pub(super) struct SymbolRelocation {
    pub(super) place: u64,
    pub(super) kind: u64,
    pub(super) symbol: u32,
    addend: u64,
}

/// All relocations of a module that name a symbol.
pub(super) fn relocations(
    tables: &Tables,
    memory: &dyn Memory,
) -> Result<Vec<SymbolRelocation>, ResolveError> {
    let Some((start, len)) = tables.relocations else { return Ok(Vec::new()) };
    let count = len / RELOCATION_LEN;
    if count > RELOCATIONS_MAX {
        return Err(ResolveError::Malformed { what: "it has too many relocations" });
    }
    let bytes = memory.read_vec(start, count * RELOCATION_LEN)?;
    let named = |entry: &[u8; RELOCATION_LEN as usize]| SymbolRelocation {
        place: number(&entry[..8]).wrapping_add(tables.bias),
        kind: number(&entry[8..12]),
        symbol: number(&entry[12..16]) as u32,
        addend: number(&entry[16..24]),
    };
    Ok(bytes.as_chunks::<{ RELOCATION_LEN as usize }>().0.iter().map(named).collect())
}

/// The definition to which a module's references to its own symbol are bound, if it has any.
pub(super) fn bound_in(
    tables: &Tables,
    name: &str,
    version: Option<&str>,
    memory: &dyn Memory,
) -> Result<Option<Found>, ResolveError> {
    let defined = definitions(tables, name, version, memory)?;
    if defined.is_empty() {
        return Ok(None);
    }
    for relocation in relocations(tables, memory)? {
        let is_address = matches!(relocation.kind, R_X86_64_64 | R_X86_64_GLOB_DAT);
        let defined = defined.iter().find(|(number, _)| *number == relocation.symbol);
        if let Some((_, found)) = defined.filter(|_| is_address) {
            // The loader ignores the addend of a GOT slot.
            let addend = if relocation.kind == R_X86_64_64 { relocation.addend } else { 0 };
            let address = memory.read_u64(relocation.place)?.wrapping_sub(addend);
            return Ok(Some(Found { address, ..*found }));
        }
    }
    Ok(None)
}
