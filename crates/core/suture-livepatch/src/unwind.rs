//! Unwinds the stacks of stopped threads with the unwind tables in process memory.
//!
//! Nothing here guesses: each step from a frame to its caller follows a table entry, the kernel's
//! fixed layout of a signal frame, or the code that the frame will still execute. If none applies,
//! the stack ends with a reason for [`crate::stack_check`]. Tables are read and indexed before the
//! process is stopped. During the stop, a known program counter costs one cache lookup.

mod code;
mod context;
mod expression;
mod frames;
mod row;
mod search;
mod trampoline;

use std::cell::RefCell;
use std::sync::Arc;

use suture_delta::model::Range;
use thiserror::Error;

use crate::arch::registers::Registers;
use crate::memory::Memory;

pub use code::call_before;
use context::Context;
use frames::Scratch;
pub use frames::{FramesError, ModuleFrames};
use row::{Caller, Row};

/// Maximum number of frames of one stack; deeper ones end with [`StopReason::TooDeep`].
pub const FRAMES_MAX: usize = 1024;
/// Number of cached rows, a power of two.
const CACHE_LEN: usize = 2048;

/// One frame of a stack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame {
    /// Where it executes: the next instruction, or the one it will return to.
    pub pc: u64,
    /// Whether it has made a call, so that `pc` follows the call and may even be outside its
    /// function.
    pub is_return: bool,
    /// Whether it is the kernel's frame around a signal handler.
    pub is_signal: bool,
    /// Where `pc` is in memory; `None` for the innermost frame.
    pub slot: Option<u64>,
    /// Its canonical frame address: the stack pointer before it was called. `None` if no table
    /// covers it.
    pub cfa: Option<u64>,
}

/// The frames of a thread, innermost first, and where they end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stack {
    /// At least one.
    pub frames: Vec<Frame>,
    /// Why there are no more.
    pub end: End,
}

/// Why a stack ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    /// With the thread's first function.
    Complete,
    /// The caller of the last frame can't be found.
    Stopped(StopReason),
}

/// Why the caller of a frame can't be found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum StopReason {
    /// No table covers the place.
    #[error("no unwind table covers {pc:#x}")]
    NoTable {
        /// The program counter.
        pc: u64,
    },
    /// The return address follows no call: the creator of the stack put it at the base.
    #[error("no call instruction precedes the return address {pc:#x}")]
    NotCalled {
        /// The program counter.
        pc: u64,
    },
    /// The table can't be followed there.
    #[error("the unwind table for {pc:#x} can't be followed")]
    BadTable {
        /// The program counter.
        pc: u64,
    },
    /// Memory that the table points to can't be read.
    #[error("the stack can't be read at {address:#x}")]
    Unreadable {
        /// First address.
        address: u64,
    },
    /// The table says that a frame is its own caller.
    #[error("the frame at {pc:#x} is its own caller")]
    Circular {
        /// Where it executes.
        pc: u64,
    },
    /// There are more frames than [`FRAMES_MAX`].
    #[error("the stack is deeper than {FRAMES_MAX} frames")]
    TooDeep,
}

/// Unwinds the stacks of one process.
///
/// It may be sent to another thread but not shared: the cache is changed without a lock. A clone
/// shares the tables and takes a copy of the cache.
#[derive(Debug, Clone)]
pub struct Unwinder {
    tables: Arc<Tables>,
    memo: RefCell<Memo>,
}

/// The tables of a process, by the addresses of the code they cover.
#[derive(Debug)]
struct Tables {
    modules: Vec<ModuleFrames>,
    /// Code and index of its module, ascending.
    text: Vec<(Range, usize)>,
}

/// Scratch space and cache. Neither affects the results.
#[derive(Debug)]
struct Memo {
    scratch: Scratch,
    /// Indexed by the hash of the program counter.
    rows: Vec<Option<CachedRow>>,
}

/// A row that was used before.
#[derive(Debug, Clone, Copy)]
struct CachedRow {
    place: u64,
    module: usize,
    row: Row,
}

/// Copies are made before a stop and used in it, so a copy allocates its cache at once. An original
/// allocates it on first use, which often never comes.
impl Clone for Memo {
    fn clone(&self) -> Self {
        let mut rows = self.rows.clone();
        rows.resize(CACHE_LEN, None);
        Self { scratch: self.scratch.clone(), rows }
    }
}

impl Unwinder {
    /// An unwinder for a process with this code.
    pub fn new(frames: Vec<ModuleFrames>) -> Self {
        let code = |(index, module): (usize, &ModuleFrames)| {
            module.text.iter().map(move |range| (*range, index)).collect::<Vec<_>>()
        };
        let mut text: Vec<_> = frames.iter().enumerate().flat_map(code).collect();
        text.sort_unstable();
        let memo = Memo { scratch: Scratch::new_in(), rows: Vec::new() };
        Self { tables: Arc::new(Tables { modules: frames, text }), memo: RefCell::new(memo) }
    }

    /// The name of the module that the code at `pc` belongs to.
    pub fn module_of(&self, pc: u64) -> Option<&str> {
        let module = self.tables.module(pc)?;
        self.tables.modules.get(module).map(|module| module.name.as_str())
    }

    /// The stack of a thread with these registers.
    pub fn unwind(&self, registers: &Registers, memory: &dyn Memory) -> Stack {
        self.follow(Context::new(registers), false, memory)
    }

    /// Unwinds the stack on which a thread continues when its coroutine returns, and returns that
    /// stack pointer too. `makecontext` stores the link at `end`, where the coroutine's frames end.
    /// `None` unless the linked context is in `own`.
    pub fn linked(&self, end: u64, own: Range, memory: &dyn Memory) -> Option<(u64, Stack)> {
        let link = memory.read_u64(end).ok().filter(|link| *link != 0)?;
        let context = trampoline::saved(&Context::new(&Registers::default()), link, memory)?;
        let is_left = own.contains(context.rsp()) && code::follows_call(context.rip(), memory) == Some(true);
        is_left.then(|| (context.rsp(), self.follow(context, true, memory)))
    }

    /// Whether `word`, at `slot` of a suspended stack, may be a live return address. It is stale if
    /// the outer frames show that other functions have been called since.
    pub fn may_count(&self, word: u64, slot: u64, memory: &dyn Memory) -> bool {
        if code::follows_call(word, memory) != Some(true) {
            return true;
        }
        let stack = self.follow(Context::at(word, slot.wrapping_add(8)), true, memory);
        let calls = stack.frames.windows(2).all(|frames| {
            let [inner, outer] = frames else { return true };
            let place = inner.pc.wrapping_sub(u64::from(inner.is_return));
            let module = self.tables.module(place).and_then(|module| self.tables.modules.get(module));
            let function = module.and_then(|module| module.function(place));
            !outer.is_return
                || function.is_none_or(|function| code::may_have_called(outer.pc, function, memory))
        });
        calls && !matches!(stack.end, End::Stopped(StopReason::NotCalled { .. }))
    }

    fn follow(&self, mut context: Context, is_return: bool, memory: &dyn Memory) -> Stack {
        let mut memo = self.memo.borrow_mut();
        memo.rows.resize(CACHE_LEN, None);
        let mut frame = Frame { pc: context.rip(), is_return, is_signal: false, slot: None, cfa: None };
        let mut stack = Stack { frames: Vec::with_capacity(64), end: End::Complete };
        loop {
            let step = self.tables.step(&mut frame, &context, &mut memo, memory);
            stack.frames.push(frame);
            let caller = match step {
                Ok(caller) => caller,
                Err(reason) => {
                    let reason = found_by_no_call(&stack.frames, memory).unwrap_or(reason);
                    return Stack { end: End::Stopped(reason), ..stack };
                }
            };
            let pc = caller.context.rip();
            if !caller.exists || pc == 0 {
                return stack;
            }
            if pc == frame.pc && caller.context.rsp() == context.rsp() {
                return Stack { end: End::Stopped(StopReason::Circular { pc }), ..stack };
            }
            if stack.frames.len() == FRAMES_MAX {
                return Stack { end: End::Stopped(StopReason::TooDeep), ..stack };
            }
            frame = Frame { pc, is_return: !frame.is_signal, is_signal: false, slot: caller.slot, cfa: None };
            context = caller.context;
        }
    }
}

/// Detects a last frame without a table whose return address no call pushed. If the address is
/// unreadable, the previous frame must be at a call, where every table is exact. Otherwise the
/// address could be garbage.
fn found_by_no_call(frames: &[Frame], memory: &dyn Memory) -> Option<StopReason> {
    let [.., before, last] = frames else { return None };
    let is_exact = match code::follows_call(last.pc, memory) {
        Some(is_behind) => !is_behind,
        None => before.is_return,
    };
    (last.is_return && last.cfa.is_none() && is_exact).then_some(StopReason::NotCalled { pc: last.pc })
}

impl Tables {
    fn module(&self, pc: u64) -> Option<usize> {
        let behind = self.text.partition_point(|(range, _)| range.start <= pc);
        let (range, module) = self.text.get(behind.checked_sub(1)?)?;
        range.contains(pc).then_some(*module)
    }

    /// Finds the caller of `frame`, and completes what is known of the frame itself.
    ///
    /// A call may be the last instruction of a function that never gets control back, so the place
    /// that is looked up is the one before the return address, which is inside the call.
    fn step(
        &self,
        frame: &mut Frame,
        context: &Context,
        memo: &mut Memo,
        memory: &dyn Memory,
    ) -> Result<Caller, StopReason> {
        let place = frame.pc.wrapping_sub(u64::from(frame.is_return));
        let found = match self.row(place, memo) {
            Ok(None) if frame.is_return => self.trampoline_row(frame.pc, memo),
            // The preceding bytes belong to another function and are not a call.
            Ok(Some(_)) if frame.is_return && self.is_uncalled_entry(frame.pc, memory) => {
                self.trampoline_row(frame.pc, memo)
            }
            found => found,
        };
        let bad = StopReason::BadTable { pc: frame.pc };
        let caller = if let Some((module, row)) = found.map_err(|_| bad)? {
            frame.is_signal = row.is_signal;
            let section = self.modules.get(module).map_or(&[][..], |module| &module.section);
            row.apply(context, section, memory)?
        } else {
            let no_table = StopReason::NoTable { pc: frame.pc };
            match trampoline::interrupted(context, memory) {
                Some(interrupted) => {
                    frame.is_signal = true;
                    interrupted
                }
                None if frame.is_return && code::follows_call(frame.pc, memory) != Some(true) => {
                    return Err(no_table);
                }
                None => code::caller(context, memory).ok_or(no_table)?,
            }
        };
        frame.cfa = Some(caller.cfa);
        Ok(caller)
    }

    /// Whether a function begins at a return address that no call has left there.
    fn is_uncalled_entry(&self, pc: u64, memory: &dyn Memory) -> bool {
        let module = self.module(pc).and_then(|module| self.modules.get(module));
        module.is_some_and(|module| module.has_entry_at(pc)) && code::follows_call(pc, memory) == Some(false)
    }

    /// The row of a signal trampoline: a handler returns to its beginning without having been
    /// called from there, so that no table need cover the place before.
    fn trampoline_row(&self, pc: u64, memo: &mut Memo) -> Result<Option<(usize, Row)>, gimli::Error> {
        Ok(self.row(pc, memo)?.filter(|(_, row)| row.is_signal))
    }

    fn row(&self, place: u64, memo: &mut Memo) -> Result<Option<(usize, Row)>, gimli::Error> {
        let hash = place.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - CACHE_LEN.trailing_zeros());
        if let Some(Some(cached)) = memo.rows.get(hash as usize)
            && cached.place == place
        {
            return Ok(Some((cached.module, cached.row)));
        }
        let Some(module) = self.module(place) else { return Ok(None) };
        let Some(frames) = self.modules.get(module) else { return Ok(None) };
        let row = frames.row(place, &mut memo.scratch)?;
        if let (Some(entry), Some(row)) = (memo.rows.get_mut(hash as usize), row) {
            *entry = Some(CachedRow { place, module, row });
        }
        Ok(row.map(|row| (module, row)))
    }
}

#[cfg(test)]
pub(crate) mod synthetic;
#[cfg(test)]
mod tests;
