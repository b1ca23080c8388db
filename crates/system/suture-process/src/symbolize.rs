//! Adds function names to the stacks in a refusal.
//!
//! The names come from files, which patching itself does not consult. This therefore runs after the
//! operation and trusts only files whose build-id matches the loaded module.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use suture_elf::functions::FunctionNames;
use suture_livepatch::modules::Module;
use suture_livepatch::outcome::FrameText;

use crate::proc;
use crate::target::TargetProcess;

/// Longest file that is read for the sake of names, in bytes.
const FILE_BYTES_MAX: u64 = 4 << 30;

/// Gives frames in modules whose files can be read the names of their functions; the others stay as
/// they are.
pub(crate) fn name(target: &TargetProcess, stack: &mut [FrameText]) {
    for module in &target.modules {
        let mut own =
            stack.iter_mut().enumerate().filter(|(_, frame)| module.range.contains(frame.pc)).peekable();
        if own.peek().is_none() {
            continue;
        }
        let Some(file) = read(target, module) else { continue };
        let Ok(names) = FunctionNames::read(&file) else { continue };
        if suture_elf::notes::identity(&file).and_then(|own| own.build_id) != module.build_id {
            continue;
        }
        for (depth, frame) in own {
            // A return address may be the first byte of the next function.
            let executing = frame.pc.wrapping_sub(module.bias).wrapping_sub(u64::from(depth > 0));
            if let Some((name, distance)) = names.at(executing) {
                let name = suture_elf::demangle(name);
                let distance = distance + u64::from(depth > 0);
                frame.place = format!("{name}+{distance:#x} ({})", module.name);
            }
        }
    }
}

/// Name prefixes of process and thread startup functions in C libraries, libstdc++ and Rust's
/// standard library.
const STARTERS: [&str; 18] = [
    "_start",
    "__libc_start",
    "libc_start_main",
    "start_thread",
    "clone",
    "__clone",
    "start+",
    "execute_native_thread_routine",
    "std::execute_native_thread_routine",
    "std::rt::",
    "std::sys::",
    "std::thread::",
    "std::panic",
    "core::ops::function::",
    "<core::panic::",
    "alloc::boxed::",
    "<alloc::boxed::",
    "__rust_try",
];
const RUNTIME: &str = "std::rt::";
/// Modules without function names, which call into a program only from startup code.
const STARTING_MODULES: [&str; 4] = ["libc.so", "libc-", "libpthread", "ld-"];

/// Whether a function is the start function of a process or thread, such as `main`: all its callers
/// are startup code.
pub(crate) fn is_first(function: &str, stack: &[FrameText]) -> bool {
    let is_it = |frame: &FrameText| {
        frame
            .place
            .strip_prefix(function)
            .is_some_and(|rest| rest.starts_with("+0x") || rest.starts_with("::<"))
    };
    let Some(outermost) = stack.iter().rposition(is_it) else { return false };
    let callers = stack.get(outermost + 1..).unwrap_or_default();
    // The `main` of C that calls the one of Rust.
    let is_rust = callers.iter().any(|frame| frame.place.starts_with(RUNTIME));
    let starts = |frame: &FrameText| {
        if is_rust && frame.place.starts_with("main+") {
            return true;
        }
        STARTERS.iter().chain(&STARTING_MODULES).any(|beginning| frame.place.starts_with(beginning))
            || STARTING_MODULES.iter().any(|module| frame.place.contains(&format!(" ({module}")))
    };
    !callers.is_empty() && callers.iter().all(starts)
}

/// Reads the mapped file, even if deleted. Without permission for that, reads the file now at its
/// path.
fn read(target: &TargetProcess, module: &Module) -> Option<Vec<u8>> {
    let mapping = target.maps.iter().find(|mapping| mapping.range.start == module.base)?;
    let thread = proc::living_thread(target.pid);
    let mapped = format!("map_files/{:x}-{:x}", mapping.range.start, mapping.range.end);
    let named: PathBuf = proc::path(thread, "root").join(module.path.trim_start_matches('/'));
    read_regular(&proc::path(thread, &mapped)).or_else(|_| read_regular(&named)).ok()
}

/// Reads only regular files. The target controls the path, which could name a FIFO that blocks
/// forever.
fn read_regular(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::options().read(true).custom_flags(libc::O_NONBLOCK | libc::O_NOCTTY).open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Err(io::Error::from(io::ErrorKind::InvalidInput));
    }
    let mut content = Vec::new();
    file.by_ref().take(FILE_BYTES_MAX).read_to_end(&mut content)?;
    Ok(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_function_is_the_one_that_nothing_but_the_start_has_called() {
        let stack = |places: &[&str]| -> Vec<FrameText> {
            places.iter().map(|place| FrameText { pc: 0, place: (*place).to_owned() }).collect()
        };
        let c = stack(&[
            "read+0x1 (libc.so.6)",
            "serve+0x9 (a)",
            "main+0x2 (a)",
            "libc.so.6+0x29d90",
            "_start+0x25 (a)",
        ]);
        assert!(is_first("main", &c) && !is_first("serve", &c) && !is_first("other", &c));
        let called = stack(&["serve+0x9 (a)", "main+0x2 (a)", "libc.so.6+0x29d90"]);
        assert!(!is_first("serve", &called));
        let rust = stack(&[
            "a::serve+0x1 (a)",
            "a::main+0x2 (a)",
            "core::ops::function::FnOnce::call_once+0x3 (a)",
            "std::rt::lang_start_internal+0x1 (a)",
            "main+0x1 (a)",
        ]);
        assert!(is_first("a::main", &rust) && !is_first("a::serve", &rust));
        assert!(!is_first("serve", &stack(&["serve+0x1 (a)"])), "nothing is known of its caller");
    }
}
