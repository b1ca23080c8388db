//! Checks whether a stopped thread is in code that is about to be switched, or will return into it.
//!
//! A return address is an aligned word between the stack pointer and the end of the stack. If no
//! such word points into a forbidden range, the thread is quiescent and needs no unwinding. This
//! covers almost every thread, even in code without unwind tables.
//!
//! A matching word may be stale, so the unwinder decides. If unwinding stops early, all remaining
//! words count as possible return addresses. An ambiguous stack never counts as quiescent.
//!
//! A thread on a coroutine or signal stack is quiescent only if that stack unwinds completely. Its
//! original stack, to which it may return, must be quiescent too. Stacks of suspended coroutines
//! are not checked.

use std::borrow::Cow;

use suture_delta::model::Range;
use thiserror::Error;

use crate::arch::registers::Registers;
use crate::memory::Memory;
use crate::unwind::{End, Frame, Stack, StopReason, Unwinder};

/// Longest part of a stack that is read in one piece, in bytes; a longer stack is unwound first.
pub const PIECE_LEN_MAX: u64 = 1 << 20;
/// Longest part of a stack that is searched for words in forbidden ranges, in bytes.
pub const SEARCH_LEN_MAX: u64 = 16 << 20;
/// Length of the area below the stack pointer that belongs to the running function (the red zone of
/// the System V ABI), in bytes.
const RED_ZONE_LEN: u64 = 128;
const WORD_LEN: u64 = 8;

/// Code that no thread may be in, prepared for the stop.
#[derive(Debug, Clone)]
pub struct Forbidden {
    /// Ascending and not overlapping, with the index of the name.
    ranges: Vec<(Range, usize)>,
    names: Vec<String>,
    /// Ascending.
    entries: Vec<u64>,
    /// From the first address to one past the last.
    span: Range,
    /// Code that no thread may be in, though one may return into it, with its name.
    passage: Option<(Range, String)>,
}

/// Whether a thread blocks a switch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The thread is quiescent.
    Clear,
    /// It is in a forbidden function, or will return into it.
    Busy {
        /// The function.
        function: String,
        /// The thread's stack.
        stack: Stack,
        /// The return address of the outermost forbidden frame, where the thread becomes quiescent.
        /// `None` if unwinding stopped before it.
        way_out: Option<u64>,
    },
    /// Unwinding failed, and the rest of the stack may return into a forbidden function. Treat the
    /// thread as busy.
    Undecided {
        /// Why the stack check is inconclusive.
        doubt: Uncertainty,
        /// The forbidden function that a word of the stack may lead into, if there is one.
        function: Option<String>,
        /// The frames that could be unwound.
        stack: Stack,
    },
}

/// Why the stack check is inconclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum Uncertainty {
    /// The current stack can't be unwound.
    #[error("{0}")]
    Unfollowed(#[from] StopReason),
    /// The thread is on an alternate stack, and its position on the original one is unknown.
    #[error("it runs on another stack than its own, to which it may return")]
    Left,
}

impl Forbidden {
    /// Prepares ranges with the names of their functions. A thread may be at one of `entries`: it
    /// has executed nothing of the function yet.
    pub fn new(ranges: &[(Range, String)], entries: &[u64]) -> Self {
        let names = ranges.iter().map(|(_, name)| name.clone()).collect();
        let ranges = pieces(ranges.iter().enumerate().map(|(name, (range, _))| (*range, name)).collect());
        let span = Range {
            start: ranges.first().map_or(0, |(range, _)| range.start),
            end: ranges.last().map_or(0, |(range, _)| range.end),
        };
        let mut entries = entries.to_vec();
        entries.sort_unstable();
        Self { ranges, names, entries, span, passage: None }
    }

    /// Forbids executing in a named range in which the stack does not show where a thread
    /// continues. Return addresses into it are allowed, because they belong to other code that was
    /// there before.
    #[must_use]
    pub fn with_passage(self, passage: Option<(Range, String)>) -> Self {
        Self { passage, ..self }
    }

    fn function_at(&self, address: u64) -> Option<&str> {
        let behind = self.ranges.partition_point(|(range, _)| range.start <= address);
        let (range, name) = self.ranges.get(behind.checked_sub(1)?)?;
        let name = self.names.get(*name)?;
        range.contains(address).then_some(name)
    }

    fn is_entry(&self, address: u64) -> bool {
        self.entries.binary_search(&address).is_ok()
    }

    /// The forbidden function that executes at `pc`.
    fn function_executing(&self, pc: u64) -> Option<&str> {
        self.function_at(pc).filter(|_| !self.is_entry(pc))
    }

    /// The forbidden function, or passage, that a thread with this program counter is in.
    fn forbidden_at(&self, pc: u64) -> Option<&str> {
        let passage = self.passage.iter().find(|(range, _)| range.contains(pc));
        self.function_executing(pc).or_else(|| passage.map(|(_, name)| name.as_str()))
    }

    /// The forbidden function that a frame is in. A return address may be one past the end of the
    /// function that made the call.
    fn function_of(&self, frame: &Frame) -> Option<&str> {
        let caller = self.function_at(frame.pc.wrapping_sub(1)).filter(|_| frame.is_return);
        caller.or_else(|| self.function_executing(frame.pc))
    }

    /// The forbidden function that a word could lead to, as a return address or an interrupted
    /// place.
    fn function_meant_by(&self, word: u64) -> Option<&str> {
        if word < self.span.start || word > self.span.end {
            return None;
        }
        self.function_executing(word).or_else(|| self.function_at(word.wrapping_sub(1)))
    }
}

/// Splits overlapping ranges into sorted, disjoint pieces. An overlap goes to the range that begins
/// later, so a function is named instead of the code around it. Folded functions get the first
/// name.
fn pieces(mut ranges: Vec<(Range, usize)>) -> Vec<(Range, usize)> {
    ranges.sort_by_key(|(range, _)| (range.start, std::cmp::Reverse(range.end)));
    ranges.dedup_by_key(|(range, _)| *range);
    let mut pieces: Vec<(Range, usize)> = Vec::with_capacity(ranges.len());
    let mut open: Vec<(Range, usize)> = Vec::new();
    let mut at = 0;
    let mut reach = |open: &mut Vec<(Range, usize)>, until: u64| {
        while let Some((range, name)) = open.last().copied() {
            let piece = Range { start: at, end: range.end.min(until) };
            if piece.start < piece.end {
                pieces.push((piece, name));
                at = piece.end;
            }
            if range.end > until {
                break;
            }
            open.pop();
        }
        at = until;
    };
    for next in ranges {
        reach(&mut open, next.0.start);
        open.push(next);
    }
    reach(&mut open, u64::MAX);
    pieces
}

/// Judges a stopped thread with these registers and this stack.
///
/// `forbidden` should include code that hides return addresses, such as `[uprobes]`.
pub fn judge(
    forbidden: &Forbidden,
    registers: &Registers,
    live: &LiveStack<'_>,
    unwinder: &Unwinder,
) -> Verdict {
    let busy = |function: &str, stack: Stack| {
        let way_out = way_out(forbidden, &stack);
        Verdict::Busy { function: function.to_owned(), stack, way_out }
    };
    if let Some(function) = forbidden.forbidden_at(registers.rip) {
        return busy(function, unwinder.unwind(registers, live));
    }
    if live.own == Own::Here && live.is_whole() && search(forbidden, &live.bytes, live.range).is_nothing() {
        return Verdict::Clear;
    }
    let stack = unwinder.unwind(registers, live);
    if let Some(function) = stack.frames.iter().find_map(|frame| forbidden.function_of(frame)) {
        return busy(function, stack);
    }
    let is_elsewhere = live.own != Own::Here;
    let found = match stack.end {
        End::Complete => Found::Nothing,
        // The creator of the stack put this address at its base.
        End::Stopped(StopReason::NotCalled { .. }) if is_elsewhere => Found::Nothing,
        End::Stopped(_) => search_beyond(forbidden, reached(&stack).unwrap_or(registers.rsp), live),
    };
    match (found, stack.end, live.own) {
        (Found::Nothing, _, Own::At(own)) => {
            check_original_stack(forbidden, stack, own, live.memory, unwinder)
        }
        (Found::Nothing, _, _) | (_, End::Complete, _) => Verdict::Clear,
        (found, End::Stopped(reason), _) => {
            Verdict::Undecided { doubt: reason.into(), function: found.function(), stack }
        }
    }
}

/// Checks the original stack, `own`, of a thread whose current stack is quiescent.
fn check_original_stack(
    forbidden: &Forbidden,
    stack: Stack,
    own: Range,
    memory: &dyn Memory,
    unwinder: &Unwinder,
) -> Verdict {
    // A signal handler on an alternate stack: the interrupted frames were already unwound.
    if stack.frames.iter().any(|frame| frame.cfa.is_some_and(|cfa| own.contains(cfa))) {
        return Verdict::Clear;
    }
    let mut from = own.start;
    if let Some((rsp, linked)) = reached(&stack).and_then(|end| unwinder.linked(end, own, memory)) {
        if let Some(function) = linked.frames.iter().find_map(|frame| forbidden.function_of(frame)) {
            let frames = [stack.frames, linked.frames].concat();
            let stack = Stack { frames, end: linked.end };
            let way_out = way_out(forbidden, &stack);
            return Verdict::Busy { function: function.to_owned(), stack, way_out };
        }
        if linked.end == End::Complete {
            return Verdict::Clear;
        }
        from = reached(&linked).unwrap_or(rsp);
    }
    let counts = |word, slot| unwinder.may_count(word, slot, memory);
    match search_memory(forbidden, Range { start: from, ..own }, memory, &counts) {
        Found::Nothing => Verdict::Clear,
        found => Verdict::Undecided { doubt: Uncertainty::Left, function: found.function(), stack },
    }
}

/// The stack address up to which unwinding succeeded.
fn reached(stack: &Stack) -> Option<u64> {
    stack.frames.iter().rev().find_map(|frame| frame.cfa)
}

/// A fast check that needs only `pc` and the stack. Returns `true` if no stack word points into a
/// forbidden function. `false` is inconclusive.
pub fn is_clear(forbidden: &Forbidden, pc: u64, live: &LiveStack<'_>) -> bool {
    forbidden.forbidden_at(pc).is_none()
        && live.own == Own::Here
        && live.is_whole()
        && search(forbidden, &live.bytes, live.range).is_nothing()
}

/// The return address of the outermost frame of a forbidden function.
fn way_out(forbidden: &Forbidden, stack: &Stack) -> Option<u64> {
    let outermost = stack.frames.iter().rposition(|frame| forbidden.function_of(frame).is_some())?;
    stack.frames.get(outermost + 1).map(|frame| frame.pc)
}

/// The result of scanning the words of a stack.
enum Found<'a> {
    /// No word that could lead into a forbidden function.
    Nothing,
    /// One that could.
    Function(&'a str),
    /// Inconclusive: some words are unreadable, or the thread may have another stack.
    Uncertainty,
}

impl Found<'_> {
    fn is_nothing(&self) -> bool {
        matches!(self, Self::Nothing)
    }

    fn function(&self) -> Option<String> {
        match self {
            Self::Function(function) => Some((*function).to_owned()),
            Self::Nothing | Self::Uncertainty => None,
        }
    }
}

/// Searches what lies beyond the last frame that could be followed.
fn search_beyond<'a>(forbidden: &'a Forbidden, reached: u64, live: &LiveStack<'_>) -> Found<'a> {
    if !live.range.contains(reached) {
        return Found::Uncertainty;
    }
    search_memory(forbidden, Range { start: reached, ..live.range }, live, &|_, _| true)
}

/// Reads and scans a part of a stack. `counts` receives each matching word with its address and
/// decides whether it is a hit.
fn search_memory<'a>(
    forbidden: &'a Forbidden,
    range: Range,
    memory: &dyn Memory,
    counts: &dyn Fn(u64, u64) -> bool,
) -> Found<'a> {
    let range = Range { start: range.start & !(WORD_LEN - 1), ..range };
    if range.end.saturating_sub(range.start) > SEARCH_LEN_MAX {
        return Found::Uncertainty;
    }
    // The saved registers of an interrupted frame could straddle two pieces, so there is only one.
    let Ok(bytes) = memory.read_vec(range.start, range.end - range.start) else { return Found::Uncertainty };
    search_words(forbidden, &bytes, range, counts)
}

/// Searches the words of a stack, `bytes`, which begin at an aligned address.
fn search<'a>(forbidden: &'a Forbidden, bytes: &[u8], range: Range) -> Found<'a> {
    search_words(forbidden, bytes, range, &|_, _| true)
}

fn search_words<'a>(
    forbidden: &'a Forbidden,
    bytes: &[u8],
    range: Range,
    counts: &dyn Fn(u64, u64) -> bool,
) -> Found<'a> {
    let (words, _) = bytes.as_chunks::<8>();
    let word = |at: usize| words.get(at).map(|word| u64::from_le_bytes(*word));
    let mut doubt = false;
    for (at, bytes) in words.iter().enumerate() {
        let here = u64::from_le_bytes(*bytes);
        if let Some(function) = forbidden.function_meant_by(here)
            && counts(here, range.start + at as u64 * WORD_LEN)
        {
            return Found::Function(function);
        }
        if is_user_segments(here) {
            let rsp = at.checked_sub(RSP_BEFORE_SEGMENTS).and_then(word);
            doubt |= !rsp.is_some_and(|rsp| range.contains(rsp));
        }
    }
    if doubt { Found::Uncertainty } else { Found::Nothing }
}

/// How many words before the segment registers the kernel saves rsp (`struct sigcontext_64`, in
/// arch/x86/include/uapi/asm/sigcontext.h: rsp, rip, eflags, then cs, gs, fs and ss as half-words).
const RSP_BEFORE_SEGMENTS: usize = 3;

/// Whether a word is what the kernel saves of the segment registers when it interrupts 64-bit code
/// for a signal handler: the code that it interrupted may be on another stack.
fn is_user_segments(word: u64) -> bool {
    word & 0xffff == 0x33 && word >> 48 == 0x2b
}

/// The live part of a stack, read at once, in front of the rest of the memory: unwinding then needs
/// no further system call.
pub struct LiveStack<'a> {
    /// From below the red zone to the end of the stack; empty if that is unknown.
    range: Range,
    /// The beginning of it.
    bytes: Cow<'a, [u8]>,
    memory: &'a dyn Memory,
    own: Own,
}

/// The location of a thread's original stack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Own {
    /// The thread is running on it.
    Here,
    /// The thread is on an alternate stack, and the original one has this range.
    At(Range),
    /// The thread is on an alternate stack, and the original one is unknown.
    Unknown,
}

impl<'a> LiveStack<'a> {
    /// Where the live part of a stack lies: from below the red zone at the stack pointer `rsp` to
    /// `top`, the end of the memory that it points into. Empty if that is unknown.
    pub fn range(rsp: u64, top: Option<u64>) -> Range {
        let start = rsp.saturating_sub(RED_ZONE_LEN) & !(WORD_LEN - 1);
        Range { start, end: top.filter(|top| rsp < *top).unwrap_or(start) }
    }

    /// Reads the stack from `memory`.
    pub fn read(rsp: u64, top: Option<u64>, memory: &'a dyn Memory) -> Self {
        let range = Self::range(rsp, top);
        let len = (range.end - range.start).min(PIECE_LEN_MAX);
        let bytes = memory.read_vec(range.start, len).unwrap_or_default();
        Self { range, bytes: Cow::Owned(bytes), memory, own: Own::Here }
    }

    /// A stack that is not the thread's own: it ends somewhere before `end`, the end of the memory
    /// that it is in.
    pub fn elsewhere(rsp: u64, end: Option<u64>, own: Own, memory: &'a dyn Memory) -> Self {
        const FIRST_LEN: u64 = 4096;
        let range = Self::range(rsp, end);
        let bytes =
            memory.read_vec(range.start, (range.end - range.start).min(FIRST_LEN)).unwrap_or_default();
        Self { range, bytes: Cow::Owned(bytes), memory, own }
    }

    /// Ignores the original stack if the thread is on an alternate one.
    #[must_use]
    pub fn alone(self) -> Self {
        let own = if self.own == Own::Here { Own::Here } else { Own::Unknown };
        Self { own, ..self }
    }

    /// A stack whose whole live part, `range`, has already been read into `bytes`.
    pub fn known(range: Range, bytes: &'a [u8], memory: &'a dyn Memory) -> Self {
        Self { range, bytes: Cow::Borrowed(bytes), memory, own: Own::Here }
    }

    /// Whether all of the stack has been read.
    fn is_whole(&self) -> bool {
        !self.bytes.is_empty() && self.bytes.len() as u64 == self.range.end - self.range.start
    }
}

impl Memory for LiveStack<'_> {
    fn read(&self, address: u64, into: &mut [u8]) -> Result<(), crate::memory::MemoryError> {
        let from = address.checked_sub(self.range.start).and_then(|at| self.bytes.get(at as usize..));
        match from.and_then(|rest| rest.get(..into.len())) {
            Some(bytes) => into.copy_from_slice(bytes),
            None => self.memory.read(address, into)?,
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
