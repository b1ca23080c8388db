//! Go's runtime in a process: what a stop has to check and write, and which old code still runs.
//!
//! Only a hook runs code in the process. The delta says where the runtime keeps its state.

mod frames;
mod goroutines;
mod heap;
mod hooks;
mod plugins;
mod register;
mod values;

use suture_delta::go::{GoModule, GoRuntime};
use suture_delta::model::Range;

use crate::image::Record;
use crate::memory::{Memory, MemoryError};
use crate::outcome::Refusal;
use crate::switch::{Direction, Write};
pub use goroutines::{Found, OldFrames, Roster};
pub use hooks::HookState;

/// The most threads and modules that are followed. A longer list has a loop.
const LIST_LEN_MAX: usize = 1 << 16;

/// A runtime in the memory of a process.
#[derive(Clone, Copy)]
pub struct Runtime<'r> {
    layout: &'r GoRuntime,
    bias: u64,
    memory: &'r dyn Memory,
}

/// The general registers of a stopped thread.
#[derive(Debug, Clone, Copy)]
pub struct Thread {
    /// Its stack pointer.
    pub rsp: u64,
    /// The others, in any order.
    pub others: [u64; 15],
}

/// A patch that a stop switches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GoSwitch {
    /// Its module.
    pub module: Box<GoModule<u64>>,
    /// The load bias of the program.
    pub bias: u64,
    /// Whether it goes on or off.
    pub direction: Direction,
}

impl GoSwitch {
    /// Only makes the runtime know the patch, so that its hooks can run.
    pub fn registration(module: &GoModule<u64>, bias: u64) -> Self {
        let module = GoModule { awaited: Vec::new(), is_preemptible: false, ..module.clone() };
        Self { module: Box::new(module), bias, direction: Direction::On }
    }

    /// What shortens its stop, if that has to look for preempted goroutines. The process may run.
    pub fn roster(&self, memory: &dyn Memory) -> Option<Roster> {
        let is_needed = self.module.is_preemptible && self.direction == Direction::On;
        is_needed.then(|| Roster::read(&Runtime::new(&self.module.runtime, self.bias, memory)).ok())?
    }

    /// Reads what [`before_switch`] will probably read. The process may run, so only the addresses are of use.
    pub fn survey(&self, roster: Option<&Roster>, memory: &dyn Memory) {
        if self.direction == Direction::On {
            let runtime = Runtime::new(&self.module.runtime, self.bias, memory);
            _ = runtime.thread_stacks(runtime.layout.thread.signals);
            _ = runtime.in_plugins(&self.module);
            if let Some(roster) = roster {
                roster.survey(&runtime);
            }
            _ = register::writes(&runtime, &self.module);
        }
    }

    /// Whether the runtime knows all of the patch. That is never undone, so the process may run.
    pub fn is_registered(&self, memory: &dyn Memory) -> bool {
        let runtime = Runtime::new(&self.module.runtime, self.bias, memory);
        register::writes(&runtime, &self.module).is_ok_and(|writes| writes.is_empty())
    }
}

impl<'r> Runtime<'r> {
    /// The runtime of a program that is loaded at `bias`.
    pub fn new(layout: &'r GoRuntime, bias: u64, memory: &'r dyn Memory) -> Self {
        Self { layout, bias, memory }
    }

    /// That of the program which a patch is for, if it is one of Go.
    pub fn of(record: &'r Record, memory: &'r dyn Memory) -> Option<Self> {
        record.go.as_ref().map(|module| Self::new(&module.runtime, record.bias, memory))
    }

    /// Whether it has checked its tables, and has set up its threads.
    pub fn has_started(&self) -> bool {
        self.number::<1>(self.at(self.layout.started), 0).is_ok_and(|started| started != 0)
    }

    /// Whether `len` bytes below `rsp` belong to a thread's system stack. A goroutine's stack may have no room.
    pub fn has_room(&self, rsp: u64, len: u64) -> bool {
        let stacks = self.thread_stacks(self.layout.thread.system).unwrap_or_default();
        stacks.iter().any(|stack| stack.contains(rsp) && rsp - stack.start >= len)
    }

    /// An address of the build in the process.
    fn at(&self, address: u64) -> u64 {
        address.wrapping_add(self.bias)
    }

    fn word(&self, address: u64, offset: u64) -> Result<u64, MemoryError> {
        self.number::<8>(address, offset)
    }

    fn number<const LEN: usize>(&self, address: u64, offset: u64) -> Result<u64, MemoryError> {
        let mut bytes = [0; 8];
        self.memory.read(address.wrapping_add(offset), &mut bytes[..LEN])?;
        Ok(u64::from_le_bytes(bytes))
    }

    fn words(&self, address: u64, count: u64) -> Result<Vec<u64>, MemoryError> {
        let bytes = self.memory.read_vec(address, count.saturating_mul(8))?;
        Ok(bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect())
    }

    /// The elements of a slice of pointers.
    fn slice(&self, address: u64) -> Result<Vec<u64>, MemoryError> {
        let head = self.words(address, 2)?;
        self.words(head[0], head[1])
    }

    /// A linked list, whose elements have the address of the next at an offset.
    fn list(&self, first: u64, next: u64) -> Result<Vec<u64>, MemoryError> {
        let (mut all, mut element) = (Vec::new(), first);
        while element != 0 {
            if all.len() == LIST_LEN_MAX {
                return Err(MemoryError { address: element, len: 8 });
            }
            all.push(element);
            element = self.word(element, next)?;
        }
        Ok(all)
    }

    fn modules(&self) -> Result<Vec<u64>, MemoryError> {
        self.list(self.at(self.layout.first_module), self.layout.module.next)
    }

    /// One stack of each thread: that of the goroutine at an offset in `m`.
    fn thread_stacks(&self, offset: u64) -> Result<Vec<Range>, MemoryError> {
        let mut stacks = Vec::new();
        for thread in self.list(self.word(self.at(self.layout.threads), 0)?, self.layout.thread.next)? {
            let goroutine = self.word(thread, offset)?;
            if goroutine != 0 {
                let bounds = self.words(goroutine, 2)?;
                stacks.push(Range { start: bounds[0], end: bounds[1] });
            }
        }
        Ok(stacks)
    }

    /// The first of `ranges` that a word of a stack points into.
    fn find_in<'n>(
        &self,
        stack: Range,
        ranges: &'n [(Range, String)],
    ) -> Result<Option<&'n str>, MemoryError> {
        let start = stack.start & !7;
        let words = self.words(start, stack.end.saturating_sub(start) / 8)?;
        let found = words.iter().find_map(|word| ranges.iter().find(|(range, _)| range.contains(*word)));
        Ok(found.map(|(_, name)| name.as_str()))
    }
}

/// The writes that a stopped process needs before patches are switched, or why it has to run on first.
///
/// No thread is in `forbidden`. `roster` was read before the stop. `paged` is the same memory, for small reads that lie close together.
pub fn before_switch(
    switches: &[GoSwitch],
    forbidden: &[(Range, String)],
    threads: &[Thread],
    roster: Option<&Roster>,
    memory: &dyn Memory,
    paged: &dyn Memory,
) -> Result<Vec<Write>, Refusal> {
    let mut writes = Vec::new();
    let stack_pointers: &[u64] = &threads.iter().map(|thread| thread.rsp).collect::<Vec<_>>();
    for GoSwitch { module, bias, direction } in switches {
        let (runtime, awaited) =
            (Runtime::new(&module.runtime, *bias, paged), module.awaited_before(*direction == Direction::On));
        if *direction == Direction::Off && awaited.is_empty() {
            continue;
        }
        // The kernel keeps the place that a signal has interrupted on the stack of its handler.
        for stack in runtime.thread_stacks(module.runtime.thread.signals)? {
            for rsp in stack_pointers.iter().filter(|rsp| stack.contains(**rsp)) {
                if let Some(function) = runtime.find_in(Range { start: *rsp, ..stack }, forbidden)? {
                    return Err(Refusal::RuntimeBusy(format!("a signal has interrupted {function}")));
                }
            }
        }
        if let Some(function) = goroutines::frame_in(&runtime, &awaited, stack_pointers)? {
            return Err(Refusal::RuntimeBusy(format!(
                "a goroutine is in {function}, which has to return before the switch; close the connection that it serves"
            )));
        }
        if *direction == Direction::Off {
            continue;
        }
        if let Some(package) = runtime.in_plugins(module)?.first() {
            return Err(Refusal::Unsupported(format!(
                "a plugin has its own copy of {package}, which the patch can't change"
            )));
        }
        // Goroutines lie far apart, so whole pages would only cost time.
        if module.is_preemptible
            && let Some(function) =
                goroutines::preempted_in(&Runtime { memory, ..runtime }, forbidden, threads, roster)?
        {
            return Err(Refusal::RuntimeBusy(format!(
                "a goroutine may resume in the first bytes of {function}"
            )));
        }
        let own = register::writes(&runtime, module)?;
        // Each list is made for the memory as it is now.
        if !writes.is_empty() && !own.is_empty() {
            return Err(Refusal::Unsupported(
                "two new patches of a Go program can't be switched on together".to_owned(),
            ));
        }
        writes.extend(own);
    }
    Ok(writes)
}

impl From<MemoryError> for Refusal {
    fn from(error: MemoryError) -> Self {
        Self::RuntimeBusy(format!("its tables are not as expected: {error}"))
    }
}
