//! Waits until a process has passed its entry point.
//!
//! Before that, the loader is still changing modules, and the entry code that the patcher
//! overwrites has yet to run. The wait is short.
//!
//! The evidence is on the stack, which begins at `start_stack`. The entry code of every C library
//! aligns it and makes a call, leaving a return address just below. glibc's
//! `sysdeps/x86_64/start.S` pushes two words first, musl's `crt_arch.h` none. Until then that place
//! holds an address in the loader.
//!
//! A program started as `ld-linux-x86-64.so.2 ./program` begins a few words higher, because the
//! loader removes its own arguments. `exec` does not reset the age of a process, so age counts only
//! if the loader has not been seen.

use std::io;
use std::time::{Duration, Instant};

use suture_livepatch::memory::{Memory as _, Paged};
use suture_livepatch::outcome::Refusal;
use suture_livepatch::{maps, modules};

use crate::memory::RemoteMemory;
use crate::{access, deadline, proc};

/// Maximum distance of the return address below the initial stack pointer, in bytes.
const WORDS_LEN: usize = 64;
/// How far after the entry point the first call may be, in bytes.
const ENTRY_CODE_LEN: u64 = 256;
/// An older process counts as started even without the return address: its entry code makes no
/// call.
const LOADING_MAX: Duration = Duration::from_secs(10);
/// Most programs have started by then, and aren't searched for a runtime.
const RUNTIME_AFTER: Duration = Duration::from_millis(100);
/// The pause between two looks grows with the time waited, within these bounds.
const RETRY_MIN: Duration = Duration::from_micros(200);
const RETRY_MAX: Duration = Duration::from_millis(1);

/// How far above the initial stack pointer a program may begin whose loader has taken arguments of
/// its own from the stack, in bytes.
const ARGUMENTS_LEN: usize = 1024;
/// Offset of the entry point in an ELF header (`e_entry`).
const ENTRY_OFFSET: u64 = 24;

/// Waits until a process runs its program. Refused when it does not by `deadline`.
pub(crate) fn wait(pid: i32, deadline: Instant) -> Result<(), Refusal> {
    // `TargetProcess::examine` reports a missing permission.
    let Ok(memory) = RemoteMemory::open(pid) else { return Ok(()) };
    let begun = Instant::now();
    loop {
        if has_started(pid, &memory, begun.elapsed()).map_err(|error| access::refused(pid, &error))? {
            return Ok(());
        }
        if deadline::is_over(deadline) {
            return Err(Refusal::Starting);
        }
        std::thread::sleep((begun.elapsed() / 8).clamp(RETRY_MIN, RETRY_MAX));
    }
}

/// An unknown state counts as started, and `TargetProcess::examine` reports the problem. `looked`
/// is the time spent waiting so far.
fn has_started(pid: i32, memory: &RemoteMemory, looked: Duration) -> io::Result<bool> {
    let auxv = proc::read(proc::living_thread(pid), "auxv")?;
    // `exec` fills the vector after it has mapped the program (fs/binfmt_elf.c, `create_elf_tables`).
    if !auxv.is_empty() && auxv.iter().all(|byte| *byte == 0) {
        return Ok(false);
    }
    let below = proc::start_stack(pid)?.checked_sub(WORDS_LEN as u64);
    let (Some(entry), Some(below)) = (modules::entry_point(&auxv), below) else { return Ok(true) };
    let mut words = vec![0; WORDS_LEN + ARGUMENTS_LEN];
    if memory.read_exact(below, &mut words).is_err() {
        words.truncate(WORDS_LEN);
        if memory.read_exact(below, &mut words).is_err() {
            return Ok(true);
        }
    }
    let first = words.get(..WORDS_LEN).unwrap_or_default();
    let loader = match modules::interpreter_base(&auxv) {
        Some(base) => memory.read_u64(base.wrapping_add(ENTRY_OFFSET)).ok().map(|at| at.wrapping_add(base)),
        None => match started_through_loader(pid, memory, &auxv)? {
            Loader::None => None,
            Loader::Alone => return Ok(false),
            Loader::With { entry } if calls_from(entry, &words) => return Ok(true),
            Loader::With { .. } => Some(entry),
        },
    };
    if loader != Some(entry) && calls_from(entry, first) {
        return Ok(true);
    }
    let is_loading = loader.is_some_and(|loader| calls_from(loader, first));
    let is_old = proc::age(pid)? >= LOADING_MAX && (!is_loading || looked >= LOADING_MAX);
    Ok(is_old || looked >= RUNTIME_AFTER && has_foreign_runtime(pid, memory, &auxv)?)
}

/// Go's entry code makes no call. A delta for Go says where its runtime tells that it has started.
fn has_foreign_runtime(pid: i32, memory: &RemoteMemory, auxv: &[u8]) -> io::Result<bool> {
    let maps = proc::read_text(proc::living_thread(pid), "maps")?;
    let Ok(maps) = maps::parse(&maps) else { return Ok(false) };
    Ok(modules::foreign_runtime(&modules::find(&maps, &Paged::new(memory), auxv), memory).is_some())
}

/// The state of a dynamic loader that was executed directly.
enum Loader {
    /// The executable is a static program, not a loader.
    None,
    /// It has not mapped its program yet.
    Alone,
    /// It has mapped its program, which has this entry point.
    With { entry: u64 },
}

fn started_through_loader(pid: i32, memory: &RemoteMemory, auxv: &[u8]) -> io::Result<Loader> {
    let maps = proc::read_text(proc::living_thread(pid), "maps")?;
    let Ok(maps) = maps::parse(&maps) else { return Ok(Loader::None) };
    let modules = modules::find(&maps, &Paged::new(memory), auxv);
    if !modules.iter().any(|module| module.is_interpreter) {
        return Ok(Loader::None);
    }
    let program = modules.iter().find(|module| module.is_executable && !module.is_interpreter);
    Ok(program.map_or(Loader::Alone, |program| Loader::With { entry: program.entry }))
}

/// Whether one of the words is a return address into the code at `entry`.
fn calls_from(entry: u64, words: &[u8]) -> bool {
    let (words, _) = words.as_chunks::<8>();
    words.iter().map(|word| u64::from_le_bytes(*word)).any(|word| {
        // A call has five bytes, or six through a pointer.
        word.checked_sub(entry).is_some_and(|distance| (5..ENTRY_CODE_LEN).contains(&distance))
    })
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;
    use crate::target::TargetProcess;

    /// `spawn` returns while the kernel is still loading the program.
    #[test]
    fn a_process_inside_exec_is_waited_for() {
        let own = std::env::current_exe().unwrap();
        for _ in 0..300 {
            let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
            let pid = child.id() as i32;
            while std::fs::read_link(proc::path(pid, "exe")).unwrap() == own {
                std::thread::yield_now();
            }
            wait(pid, Instant::now() + Duration::from_mins(1)).unwrap();
            let modules = TargetProcess::examine(pid).unwrap().modules;
            child.wait().unwrap();
            assert!(modules.iter().any(|module| module.is_executable), "{modules:?}");
        }
    }

    fn words(values: [u64; 8]) -> Vec<u8> {
        values.iter().flat_map(|value| value.to_le_bytes()).collect()
    }

    #[test]
    fn the_first_call_of_the_entry_code_is_the_sign() {
        let (entry, loader, stack) = (0x5555_0000_1060, 0x7fff_f7fe_5058, 0x7fff_ffff_e3f0);
        // glibc: the return address below what `_start` pushes, which was the loader's place
        // before.
        assert!(calls_from(entry, &words([0, 1, 2, 3, 4, entry + 0x21, stack, 0])));
        // musl: right below the arguments.
        assert!(calls_from(entry, &words([0, 1, 2, 3, 4, 5, 6, entry + 0x16])));
        assert!(!calls_from(entry, &words([0, 1, 2, 3, entry, 5, 6, loader])));
        assert!(!calls_from(entry, &words([entry - 1, 1, 2, 3, entry + ENTRY_CODE_LEN, 5, 6, loader])));
    }
}
