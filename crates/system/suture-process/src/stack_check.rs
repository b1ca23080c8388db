//! Checks that stopped threads are outside the code that is about to change.
//!
//! This runs during the pause, so one system call reads all stacks. Separate reads cost three times
//! as much, mostly for repeated permission checks.

use suture_delta::model::Range;
use suture_livepatch::outcome::Refusal;
use suture_livepatch::stack_check::{self, Forbidden, LiveStack, Uncertainty, Verdict};
use suture_livepatch::unwind::{End, Stack, Unwinder};

use crate::address_space::AddressSpace;
use crate::proc::ThreadPosition;
use crate::sys;
use crate::target::TargetProcess;
use crate::tracee::Tracee;

/// Longest stack that is read together with the others, in bytes; a longer one is read alone.
const TOGETHER_LEN_MAX: u64 = 64 << 10;
/// Size of the preallocated stack buffer in bytes. Page faults during the stop would lengthen the
/// pause.
const ROOM_LEN: usize = 512 << 10;

/// The reason why a thread prevents a switch.
#[derive(Debug)]
pub(crate) struct Obstacle {
    /// The function that it is in, or may return into.
    function: Option<String>,
    /// The reason why its stack is unverifiable, if that is the obstacle.
    pub(crate) doubt: Option<Uncertainty>,
    pub(crate) stack: Stack,
    /// The address at which the thread becomes quiescent, if known.
    pub(crate) way_out: Option<u64>,
}

impl Obstacle {
    /// A thread that executes in a function, whatever its stack holds.
    pub(crate) fn in_function(name: &str) -> Self {
        let stack = Stack { frames: Vec::new(), end: End::Complete };
        Self { function: Some(name.to_owned()), doubt: None, stack, way_out: None }
    }
}

/// Checks the stacks of threads that are not running.
pub(crate) trait StackCheck: Send {
    /// Returns the obstacle, if any, of each thread at its current position.
    fn check(&mut self, tracees: &[&Tracee]) -> Vec<Option<Obstacle>>;

    /// Returns for each off-CPU thread whether it is certainly quiescent.
    fn are_clear(&mut self, off_cpu: &[OffCpu]) -> Vec<bool>;

    /// Describes an obstacle for the user. This reads memory and resolves names, which a successful
    /// stop never needs.
    fn refusal(&self, tracee: &Tracee, obstacle: Obstacle) -> Refusal;
}

/// The data needed to check the stack of an off-CPU thread.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OffCpu {
    pub(crate) place: ThreadPosition,
    /// An address in the descriptor of the thread, above its stack.
    pub(crate) descriptor: u64,
}

/// The stack checker of one tracer thread.
pub(crate) struct StackChecker<'l> {
    target: &'l TargetProcess,
    address_space: &'l AddressSpace,
    forbidden: &'l Forbidden,
    unwinder: Unwinder,
    /// The buffer for stack contents.
    room: Vec<u8>,
}

impl<'l> StackChecker<'l> {
    /// Call this before the stop.
    pub(crate) fn new(
        target: &'l TargetProcess,
        address_space: &'l AddressSpace,
        forbidden: &'l Forbidden,
    ) -> Self {
        // Nonzero, to fault the pages in.
        let room = vec![1; ROOM_LEN];
        Self { target, address_space, forbidden, unwinder: address_space.unwinder(), room }
    }

    /// Reads the stacks at `starts` (stack pointer, thread descriptor address) and maps them
    /// through `judge`. It receives each stack's index and location, and its bytes if the batched
    /// `read` got them.
    fn each<T>(
        &mut self,
        starts: &[(u64, u64)],
        read: impl Fn(i32, &[(u64, usize)], &mut [u8]) -> std::io::Result<usize>,
        judge: impl Fn(&Self, usize, Range, Option<&[u8]>) -> T,
    ) -> Vec<T> {
        let range = |(stack_pointer, descriptor): &(u64, u64)| {
            let top = self.address_space.stack_top(*stack_pointer, *descriptor);
            LiveStack::range(*stack_pointer, top)
        };
        let ranges: Vec<Range> = starts.iter().map(range).collect();
        let len = |range: &Range| match range.end - range.start {
            len if len <= TOGETHER_LEN_MAX => len as usize,
            _ => 0,
        };
        let together: Vec<(u64, usize)> = ranges.iter().map(|range| (range.start, len(range))).collect();
        let mut room = std::mem::take(&mut self.room);
        room.resize(room.len().max(together.iter().map(|(_, len)| len).sum()), 0);
        let read = self.target.memory.through(|thread| read(thread, &together, &mut room)).unwrap_or(0);
        let mut end = 0;
        let mut results = Vec::with_capacity(starts.len());
        for (index, (range, (_, len))) in ranges.into_iter().zip(together).enumerate() {
            let start = end;
            end += len;
            // Where a stack could not be read, that one and all after it are read alone.
            let known = room.get(start..end).filter(|bytes| !bytes.is_empty() && end <= read);
            results.push(judge(self, index, range, known));
        }
        self.room = room;
        results
    }

    fn check_one(&self, tracee: &Tracee, range: Range, known: Option<&[u8]>) -> Option<Obstacle> {
        let (registers, memory) = (&tracee.registers, &self.target.memory);
        let live = match known {
            Some(bytes) => LiveStack::known(range, bytes, memory),
            None => self.address_space.live_stack(self.target, tracee.tid, registers),
        };
        match stack_check::judge(self.forbidden, registers, &live, &self.unwinder) {
            Verdict::Clear => None,
            Verdict::Busy { function, stack, way_out } => {
                Some(Obstacle { function: Some(function), doubt: None, stack, way_out })
            }
            Verdict::Undecided { doubt, function, stack } => {
                Some(Obstacle { function, doubt: Some(doubt), stack, way_out: None })
            }
        }
    }
}

impl StackCheck for StackChecker<'_> {
    fn check(&mut self, tracees: &[&Tracee]) -> Vec<Option<Obstacle>> {
        let start = |tracee: &&Tracee| (tracee.registers.rsp, tracee.registers.fs_base);
        let starts: Vec<_> = tracees.iter().map(start).collect();
        self.each(&starts, sys::read_spans, |checker, index, range, known| {
            checker.check_one(tracees.get(index)?, range, known)
        })
    }

    fn are_clear(&mut self, off_cpu: &[OffCpu]) -> Vec<bool> {
        let start = |off_cpu: &OffCpu| (off_cpu.place.stack_pointer, off_cpu.descriptor);
        let starts: Vec<_> = off_cpu.iter().map(start).collect();
        self.each(&starts, sys::peek_spans, |checker, index, range, known| {
            let memory = &checker.target.memory;
            let is_clear = |bytes| {
                let live = LiveStack::known(range, bytes, memory);
                stack_check::is_clear(checker.forbidden, off_cpu.get(index)?.place.pc, &live).then_some(())
            };
            known.and_then(is_clear).is_some()
        })
    }

    fn refusal(&self, tracee: &Tracee, obstacle: Obstacle) -> Refusal {
        let (thread, thread_name) = (tracee.tid, crate::proc::name(tracee.tid));
        let stack = self.address_space.stack_text(self.target, &obstacle.stack);
        let Some(doubt) = obstacle.doubt else {
            let function = obstacle.function.unwrap_or_default();
            return Refusal::Busy { thread, thread_name, function, is_first: false, stack };
        };
        let place = stack.last().filter(|_| doubt != Uncertainty::Left).map(|frame| frame.place.as_str());
        let place = place.filter(|place| !place.is_empty()).map(|place| format!(" ({place})"));
        let beyond = obstacle
            .function
            .map(|function| format!("; a word further up the stack may point into {function}"));
        let why = format!("{doubt}{}{}", place.unwrap_or_default(), beyond.unwrap_or_default());
        Refusal::UnknownStack { thread, thread_name, why, stack }
    }
}
