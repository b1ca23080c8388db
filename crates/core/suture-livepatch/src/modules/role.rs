//! Which module is the program when it was started through its loader
//! (`ld-linux-x86-64.so.2 ./program`).
//!
//! The kernel then takes the loader for the program, and says so in the auxiliary vector for good.
//! The program is the module that asks for a loader (`PT_INTERP`) and has room for a debugger
//! (`DT_DEBUG`): linkers give that to programs and to no library.

use super::headers::{self, PT_INTERP};
use super::{AT_BASE, Module, auxiliary};
use crate::memory::Memory;

/// Maximum number of entries of a dynamic section that are read; real ones have about thirty.
const ENTRIES_MAX: u64 = 1024;
const DT_DEBUG: u64 = 21;

/// Identifies the program and its loader if the kernel executed the loader directly.
pub(super) fn settle(modules: &mut [Module], auxv: &[u8], memory: &dyn Memory) {
    if auxiliary(auxv, AT_BASE).is_some() {
        return;
    }
    let Some(started) = modules.iter().position(|module| module.is_executable) else { return };
    // A static program has no dynamic section, or one that is a program's.
    let is_loader = modules[started].dynamic.is_some()
        && !asks_for_loader(&modules[started], memory)
        && !has_debug(&modules[started], memory);
    if !is_loader {
        return;
    }
    modules[started].is_interpreter = true;
    let is_program = |module: &Module| asks_for_loader(module, memory) && has_debug(module, memory);
    // Until it has mapped the program, the loader is all that there is.
    if let Some(program) = modules.iter().position(is_program) {
        modules[started].is_executable = false;
        modules[program].is_executable = true;
    }
}

fn asks_for_loader(module: &Module, memory: &dyn Memory) -> bool {
    headers::read(memory, module.base)
        .is_some_and(|headers| headers.segments.iter().any(|segment| segment.kind == PT_INTERP))
}

fn has_debug(module: &Module, memory: &dyn Memory) -> bool {
    let Some(dynamic) = module.dynamic else { return false };
    let entries = (0..ENTRIES_MAX).map_while(|at| memory.read_u64(dynamic.wrapping_add(at * 16)).ok());
    entries.take_while(|key| *key != 0).any(|key| key == DT_DEBUG)
}
