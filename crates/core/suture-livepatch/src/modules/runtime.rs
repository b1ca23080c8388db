//! Finds Go or a JVM among the modules of a process, from its memory alone.

use suture_elf::runtime::{GO_BUILD_INFO_ALIGN, Runtime, has_go_build_info};

use super::Module;
use super::headers::{self, PF_W, PT_LOAD};
use crate::memory::Memory;

/// `libjli.so` is there from the launcher's start, and `libjvm.so` only a moment later.
const JVM_LIBRARIES: [&str; 2] = ["libjvm.so", "libjli.so"];
/// Go's runtime alone has more code than this, so smaller modules aren't searched.
const GO_TEXT_LEN_MIN: u64 = 192 << 10;
/// How much of a segment is searched. Linkers put Go's build information before its large data.
const SEARCH_LEN_MAX: u64 = 16 << 20;
const PIECE_LEN: usize = 64 << 10;

/// The first module that brings a runtime which Suture can't patch.
///
/// It concerns the whole process. Any thread may run on that runtime's stacks, which can be neither
/// checked nor borrowed.
pub fn foreign_runtime<'m>(modules: &'m [Module], memory: &dyn Memory) -> Option<(&'m Module, Runtime)> {
    modules.iter().find_map(|module| {
        if JVM_LIBRARIES.contains(&module.name.trim_end_matches(" (deleted)")) {
            return Some((module, Runtime::Jvm));
        }
        is_go(module, memory).then_some((module, Runtime::Go))
    })
}

/// Section names aren't in memory, and Go's note is optional. Its build information is always there.
fn is_go(module: &Module, memory: &dyn Memory) -> bool {
    if module.text.iter().map(|range| range.len()).sum::<u64>() < GO_TEXT_LEN_MIN {
        return false;
    }
    let Some(headers) = headers::read(memory, module.base) else { return false };
    let mut buffer = vec![0; PIECE_LEN];
    let mut data = headers.segments.iter().filter(|s| s.kind == PT_LOAD && s.flags & PF_W != 0);
    data.any(|segment| {
        let start = segment.address.wrapping_add(module.bias);
        let end = start.saturating_add(segment.file_size.min(SEARCH_LEN_MAX));
        (start - start % GO_BUILD_INFO_ALIGN as u64..end).step_by(PIECE_LEN).any(|at| {
            let piece = &mut buffer[..PIECE_LEN.min((end - at) as usize)];
            memory.read(at, piece).is_ok() && has_go_build_info(piece)
        })
    })
}
