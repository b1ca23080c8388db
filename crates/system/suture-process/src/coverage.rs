//! Records which functions a throwaway process and its descendants enter, with breakpoints that fire once.
//!
//! The processes are killed when the tracing thread ends. Never use it on a service in production.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::{Mutex, MutexGuard, PoisonError};

use suture_livepatch::maps;

use crate::sys::descendants::{self, Stop};
use crate::{proc, sys};

const INT3: u8 = 0xcc;

/// The first instruction of a function.
#[derive(Debug)]
pub struct Entry {
    /// The path of its module.
    pub module: String,
    /// Its distance from the module's first mapping.
    pub offset: u64,
}

/// A recording.
#[derive(Debug)]
pub struct Coverage {
    entries: Vec<Entry>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// For the address of each breakpoint, its entry and the byte that it has replaced.
    breakpoints: HashMap<u64, (usize, u8)>,
    reached: BTreeSet<usize>,
    threads: HashSet<i32>,
}

impl Coverage {
    /// Prepares a recording of these functions.
    pub fn new(entries: Vec<Entry>) -> Self {
        Self { entries, state: Mutex::default() }
    }

    /// Traces a process that has yet to start the program, until it and its descendants have ended.
    pub fn follow(&self, pid: i32, attached: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        suture_livepatch::arch::OBSTACLE.map_or(Ok(()), |why| Err(io::Error::other(why)))?;
        descendants::seize(pid)?;
        attached()?;
        let mut has_all_modules = HashMap::new();
        while let Some((thread, stop)) = descendants::next_stop() {
            let (mut state, mut signal) = (self.state(), 0);
            match stop {
                Stop::SystemCall if !maps_code(thread) => {}
                Stop::Begun | Stop::SystemCall => {
                    state.threads.insert(thread);
                    has_all_modules.insert(thread, self.arm(&mut state, thread) == Some(self.entries.len()));
                }
                Stop::Signal(libc::SIGTRAP) if hit(&mut state, thread).is_some() => {}
                Stop::Signal(number) => signal = number,
                Stop::Other => {}
            }
            descendants::resume(thread, signal, has_all_modules.get(&thread) != Some(&true));
        }
        Ok(())
    }

    /// The indices of the entries that were reached since the last call.
    pub fn take(&self) -> BTreeSet<usize> {
        let mut state = self.state();
        let reached = std::mem::take(&mut state.reached);
        for thread in state.threads.clone() {
            self.arm(&mut state, thread);
        }
        reached
    }

    /// Whether an entry has had a breakpoint. Otherwise nothing is known about it.
    pub fn watches(&self, entry: usize) -> bool {
        self.state().breakpoints.values().any(|(index, _)| *index == entry)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the missing breakpoints, and returns how many entries the process has mapped.
    fn arm(&self, state: &mut State, thread: i32) -> Option<usize> {
        let (maps, memory) = (maps::parse(&proc::read_text(thread, "maps").ok()?).ok()?, memory(thread)?);
        let arm = |(index, entry): (usize, &Entry)| {
            let mut parts = maps.iter().filter(|mapping| mapping.path.as_ref() == Some(&entry.module));
            let address = parts.clone().next()?.range.start.checked_add(entry.offset)?;
            parts.find(|part| part.executable && (part.range.start..part.range.end).contains(&address))?;
            let mut byte = [0];
            memory.read_exact_at(&mut byte, address).ok()?;
            if byte != [INT3] && !state.reached.contains(&index) {
                memory.write_all_at(&[INT3], address).ok()?;
                state.breakpoints.insert(address, (index, byte[0]));
            }
            Some(())
        };
        Some(self.entries.iter().enumerate().filter_map(arm).count())
    }
}

fn memory(thread: i32) -> Option<File> {
    File::options().read(true).write(true).open(format!("/proc/{thread}/mem")).ok()
}

fn maps_code(thread: i32) -> bool {
    sys::registers(thread)
        .is_ok_and(|call| call.orig_rax == libc::SYS_mmap as u64 && call.rdx & libc::PROT_EXEC as u64 != 0)
}

/// Removes the breakpoint at which a thread has stopped, if there is one.
fn hit(state: &mut State, thread: i32) -> Option<()> {
    let mut registers = sys::registers(thread).ok()?;
    registers.rip = registers.rip.wrapping_sub(1);
    let (index, byte) = *state.breakpoints.get(&registers.rip)?;
    state.reached.insert(index);
    memory(thread)?.write_all_at(&[byte], registers.rip).ok()?;
    sys::set_registers(thread, &registers).ok()
}
