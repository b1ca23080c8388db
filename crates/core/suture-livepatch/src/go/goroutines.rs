//! Looks at the stacks of goroutines.

mod scheduled;

use std::collections::BTreeSet;

use suture_delta::go::OldCode;
use suture_delta::model::Range;

pub use self::scheduled::Roster;
use super::{Runtime, Thread};
use crate::memory::{MemoryError, Paged};

/// States of a goroutine (`runtime/runtime2.go`), without the flag that the collector sets while it scans.
const SCANNED: u64 = 0x1000;
const READY: u64 = 1;
const RUNNING: u64 = 2;
const IN_SYSTEM_CALL: u64 = 3;
const MOVING: u64 = 8;
/// Not yet set up, ended, and kept for calls from C.
const UNUSED: [u64; 3] = [0, 6, 11];
/// One read spans no gap that could hide a page which is not mapped, and no more than `RUN_MAX` bytes.
const GAP_MAX: u64 = 4096;
const RUN_MAX: u64 = 1 << 16;

/// What a goroutine's `g` says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Goroutine {
    status: u64,
    stack: Range,
    /// Its stack pointer and its next instruction, if it stands still.
    place: Option<(u64, u64)>,
    is_preempted: bool,
    /// 0 if the layout lacks it.
    id: u64,
}

impl Runtime<'_> {
    /// The addresses of all goroutines, also of ended ones.
    pub fn goroutines(&self) -> Result<Vec<u64>, MemoryError> {
        self.slice(self.at(self.layout.goroutines))
    }

    /// The used part of each goroutine's stack, or all of it if the goroutine runs.
    pub(super) fn stacks(&self) -> Result<Vec<Range>, MemoryError> {
        Ok(self.wanted(|_| true)?.iter().map(|own| own.used_stack(&[])).collect())
    }

    /// How many bytes of a `g` have all that is needed.
    fn goroutine_len(&self) -> u64 {
        let own = self.layout.goroutine;
        let offsets = [own.status, own.sp, own.pc, own.system_call_sp, own.system_call_pc, own.preempted];
        offsets.into_iter().chain(own.id).fold(8, u64::max) + 8
    }

    fn goroutine(&self, address: u64) -> Result<Option<Goroutine>, MemoryError> {
        Ok(self.goroutine_in(&self.memory.read_vec(address, self.goroutine_len())?))
    }

    /// Those that are wanted. Neighbours in memory are read together, because the process may be stopped.
    fn wanted(&self, is_wanted: impl Fn(&Goroutine) -> bool) -> Result<Vec<Goroutine>, MemoryError> {
        let (mut addresses, mut found) = (self.goroutines()?, Vec::new());
        addresses.sort_unstable();
        for run in addresses.chunk_by(|a, b| b - a <= GAP_MAX && a / RUN_MAX == b / RUN_MAX) {
            let bytes = self.memory.read_vec(run[0], run[run.len() - 1] - run[0] + self.goroutine_len())?;
            let all =
                run.iter().filter_map(|address| self.goroutine_in(&bytes[(address - run[0]) as usize..]));
            found.extend(all.filter(&is_wanted));
        }
        Ok(found)
    }

    fn goroutine_in(&self, bytes: &[u8]) -> Option<Goroutine> {
        let layout = self.layout.goroutine;
        let word =
            |offset: u64| bytes[offset as usize..].first_chunk().copied().map_or(0, u64::from_le_bytes);
        let (status, stack) =
            (word(layout.status) & u64::from(u32::MAX) & !SCANNED, Range { start: word(0), end: word(8) });
        let places = [(layout.system_call_sp, layout.system_call_pc), (layout.sp, layout.pc)];
        let place =
            places.map(|(sp, pc)| (word(sp), word(pc))).into_iter().find(|(sp, _)| stack.contains(*sp));
        let place = place.filter(|_| ![RUNNING, MOVING].contains(&status));
        let is_preempted = bytes[layout.preempted as usize] != 0;
        (!UNUSED.contains(&status)).then_some(Goroutine {
            status,
            stack,
            place,
            is_preempted,
            id: layout.id.map_or(0, word),
        })
    }
}

/// The function in `forbidden` at which a goroutine of a stopped process may go on.
///
/// Only a signal can stop one there. It is marked after that, and counts as running until then.
pub(super) fn preempted_in<'n>(
    runtime: &Runtime<'_>,
    forbidden: &'n [(Range, String)],
    threads: &[Thread],
    roster: Option<&Roster>,
) -> Result<Option<&'n str>, MemoryError> {
    let stack_pointers: &[u64] = &threads.iter().map(|thread| thread.rsp).collect::<Vec<_>>();
    let is_wanted = |own: &Goroutine| own.is_preempted || own.status == RUNNING;
    let scheduled = roster.and_then(|roster| scheduled::find(runtime, roster, threads));
    for own in scheduled.map_or_else(|| runtime.wanted(is_wanted), Ok)?.into_iter().filter(is_wanted) {
        if let Some(function) = runtime.find_in(own.used_stack(stack_pointers), forbidden)? {
            return Ok(Some(function));
        }
    }
    Ok(None)
}

/// The function in `awaited` of which a goroutine of a stopped process has a frame.
pub(super) fn frame_in<'n>(
    runtime: &Runtime<'_>,
    awaited: &'n [(Range, String)],
    stack_pointers: &[u64],
) -> Result<Option<&'n str>, MemoryError> {
    let find = |addresses: &[u64]| {
        let found = awaited.iter().find(|(range, _)| addresses.iter().any(|own| range.contains(*own)));
        found.map(|(_, name)| name.as_str())
    };
    let all = if awaited.is_empty() { Vec::new() } else { runtime.wanted(|_| true)? };
    for own in all {
        let used = own
            .place
            .map_or_else(|| own.used_stack(stack_pointers), |(start, _)| Range { start, ..own.stack });
        let stack = runtime.words(used.start & !7, used.end.saturating_sub(used.start) / 8)?;
        let pc = own.place.map(|(_, pc)| pc);
        let Some(candidate) = find(&stack).or_else(|| find(pc.as_slice())) else { continue };
        // A frame may still hold an address of one that has ended.
        let frames = pc.and_then(|pc| runtime.frames(pc, &stack));
        if let Some(function) = frames.map_or(Some(candidate), |frames| find(&frames)) {
            return Ok(Some(function));
        }
    }
    Ok(None)
}

impl Goroutine {
    fn used_stack(&self, stack_pointers: &[u64]) -> Range {
        let of_thread = stack_pointers.iter().copied().find(|rsp| self.stack.contains(*rsp));
        Range { start: of_thread.or(self.place.map(|(sp, _)| sp)).unwrap_or(self.stack.start), ..self.stack }
    }
}

/// Finds frames of old code in a process that runs.
pub struct OldFrames<'r> {
    runtime: Runtime<'r>,
    /// The runtime's tables don't change, so they are read once.
    tables: Paged<'r>,
    /// Ascending, each with its index in the patch's list.
    code: Vec<(Range, usize)>,
}

/// The old functions on one stack, by their indexes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Found {
    /// It has frames of these.
    pub functions: BTreeSet<usize>,
    /// Whether it moved while it was read. Words of frames that have ended then count too.
    pub is_doubtful: bool,
    /// The id of its goroutine, or 0 if the patch doesn't say where that is.
    pub id: u64,
}

impl<'r> OldFrames<'r> {
    /// Looks for these functions.
    pub fn new(runtime: Runtime<'r>, old_code: &[OldCode]) -> Self {
        let range =
            |code: &OldCode| Range { start: runtime.at(code.range.start), end: runtime.at(code.range.end) };
        let mut code: Vec<_> = old_code.iter().map(range).zip(0..).collect();
        code.sort_unstable();
        Self { runtime, tables: Paged::new(runtime.memory), code }
    }

    fn functions(&self, addresses: impl IntoIterator<Item = u64>) -> BTreeSet<usize> {
        let function = |address| {
            let (range, index) =
                self.code[..self.code.partition_point(|(range, _)| range.start <= address)].last()?;
            range.contains(address).then_some(*index)
        };
        addresses.into_iter().filter_map(function).collect()
    }

    /// Looks at the goroutine whose `g` is at an address.
    pub fn of(&self, address: u64) -> Result<Found, MemoryError> {
        let Some(own) = self.runtime.goroutine(address)? else { return Ok(Found::default()) };
        let (start, pc) = own.place.unwrap_or((own.stack.start, 0));
        let stack = self.runtime.words(start, own.stack.end.saturating_sub(start) / 8)?;
        let candidates = self.functions(stack.iter().copied().chain([pc]));
        let is_still = self.runtime.goroutine(address)? == Some(own);
        if candidates.is_empty() {
            return Ok(Found { functions: candidates, is_doubtful: !is_still, id: own.id });
        }
        let tables = Runtime { memory: &self.tables, ..self.runtime };
        Ok(match own.place.filter(|_| is_still).and_then(|_| tables.frames(pc, &stack)) {
            Some(frames) => Found { functions: self.functions(frames), is_doubtful: false, id: own.id },
            None => Found { functions: candidates, is_doubtful: true, id: own.id },
        })
    }
}
