//! Recognises a C++ library that was linked with `-static-libgcc`.
//!
//! It contains an unwinder whose functions are hidden, so the frames of a patch can't be registered there.

use super::dynamic::{Tables, number};
use super::{ResolveError, SHN_UNDEF, Symbol, find_in};
use crate::memory::Memory;
use crate::modules::Module;

/// The functions with which libgcc's unwinder asks the loader for the frames of an address.
const LOOKUPS: [&str; 2] = ["_dl_find_object", "dl_iterate_phdr"];
/// Functions of a shared unwinder.
const SHARED: [&str; 2] = ["_Unwind_Resume", "_Unwind_RaiseException"];
const PERSONALITY: &str = "__gxx_personality_v0";
/// Maximum number of symbols that are read.
const IMPORTS_MAX: u32 = 1 << 16;

/// Whether a module handles C++ exceptions, and looks up their frames itself.
pub fn has_private_unwinder(module: &Module, memory: &dyn Memory) -> Result<bool, ResolveError> {
    let Some(tables) = Tables::read(module, memory)? else { return Ok(false) };
    // The second word of a GNU table counts the symbols that it omits, and that of the older table counts all.
    let Some(table) = tables.gnu_hash.or(tables.hash) else { return Ok(false) };
    let count = number(&memory.read_vec(table.wrapping_add(4), 4)?) as u32;
    let mut imports = Vec::new();
    for index in 1..count.min(IMPORTS_MAX) {
        let symbol = Symbol::read(&tables, index, memory)?;
        imports.extend((symbol.section == SHN_UNDEF).then_some(symbol.name));
    }
    let has_any = |names: &[&str]| -> Result<bool, ResolveError> {
        for name in names {
            if find_in(&tables, name, None, memory)?.is_some() {
                return Ok(true);
            }
            for import in &imports {
                if tables.is_string(*import, name.as_bytes(), memory)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    };
    Ok(has_any(&[PERSONALITY])? && !has_any(&SHARED)? && has_any(&LOOKUPS)?)
}
