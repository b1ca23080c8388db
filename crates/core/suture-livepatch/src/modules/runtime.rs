//! Finds Go or a JVM among the modules of a process, from its memory alone.

use suture_elf::runtime::{GO_BUILD_INFO_ALIGN, GoBuildInfo, Runtime, go_build_info_at};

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

/// A runtime that takes no patch of C, C++ or Rust.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForeignRuntime {
    /// Why, in words.
    pub reason: String,
    /// Whether the program is one of Go that takes patches of its Go code.
    pub is_patchable: bool,
}

/// The first module that brings such a runtime.
///
/// It concerns the whole process. Any thread may run on that runtime's stacks, which can be neither
/// checked nor borrowed.
pub fn foreign_runtime(modules: &[Module], memory: &dyn Memory) -> Option<ForeignRuntime> {
    if let Some(jvm) =
        modules.iter().find(|module| JVM_LIBRARIES.contains(&module.name.trim_end_matches(" (deleted)")))
    {
        return Some(ForeignRuntime { reason: Runtime::Jvm.reason(&jvm.name), is_patchable: false });
    }
    modules.iter().find_map(|module| {
        let head = go_build_info(module, memory)?;
        let untested = GoBuildInfo::find(&head)?.untested(&module.name).filter(|_| module.is_executable);
        let is_patchable = module.is_executable && untested.is_none();
        Some(ForeignRuntime {
            reason: untested.unwrap_or_else(|| Runtime::Go.reason(&module.name)),
            is_patchable,
        })
    })
}

/// Section names aren't in memory, and Go's note is optional. Its build information is always there.
/// Returns its first bytes, which have the version.
fn go_build_info(module: &Module, memory: &dyn Memory) -> Option<Vec<u8>> {
    const HEAD_LEN: u64 = 160;
    if module.text.iter().map(|range| range.len()).sum::<u64>() < GO_TEXT_LEN_MIN {
        return None;
    }
    let headers = headers::read(memory, module.base)?;
    let mut buffer = vec![0; PIECE_LEN];
    let mut data = headers.segments.iter().filter(|s| s.kind == PT_LOAD && s.flags & PF_W != 0);
    data.find_map(|segment| {
        let start = segment.address.wrapping_add(module.bias);
        let end = start.saturating_add(segment.file_size.min(SEARCH_LEN_MAX));
        (start - start % GO_BUILD_INFO_ALIGN as u64..end).step_by(PIECE_LEN).find_map(|at| {
            let piece = &mut buffer[..PIECE_LEN.min((end - at) as usize)];
            memory.read(at, piece).ok()?;
            memory.read_vec(at + go_build_info_at(piece)? as u64, HEAD_LEN).ok()
        })
    })
}
