//! Finds the goroutines that run or are preempted, without reading those that wait.
//!
//! A preempted goroutine waits for nothing, so only the scheduler can let it go on (`runtime/proc.go`, `preempt.go`).
//! It is in a queue, or belongs to a thread, or a thread is moving or scanning it. In the last case a register or
//! a stack of that thread points to it, or to a list with it. So each word there counts, as for a conservative collector.

use std::collections::BTreeMap;

use suture_delta::go::Scheduler;
use suture_delta::model::Range;

use super::{Goroutine, IN_SYSTEM_CALL, READY, RUNNING};
use crate::go::{Runtime, Thread};
use crate::memory::MemoryError;

/// Reading one goroutine alone takes as long as reading so many together.
const SINGLE_READ_COST: usize = 16;
/// So many are read alone in any process.
const SINGLE_READS_MIN: usize = 256;
/// Reading fewer goroutines together takes less time than reading the scheduler.
const GOROUTINES_MIN: usize = 256;
/// A thread that waits in the scheduler uses less of its system stack.
const IDLE_STACK_LEN: u64 = 2560;

/// The beginning of `allgs`, which tells whether a word points to a goroutine. The runtime only appends to that list.
#[derive(Debug)]
pub struct Roster {
    array: u64,
    /// Ascending.
    addresses: Vec<u64>,
}

impl Roster {
    pub(in crate::go) fn read(runtime: &Runtime<'_>) -> Result<Self, MemoryError> {
        let head = runtime.words(runtime.at(runtime.layout.goroutines), 2)?;
        // The length grows before the entry is written.
        let mut addresses = runtime.words(head[0], head[1].saturating_sub(1))?;
        addresses.sort_unstable();
        Ok(Self { array: head[0], addresses })
    }

    /// Reads the scheduler's queues and threads.
    pub(in crate::go) fn survey(&self, runtime: &Runtime<'_>) {
        if self.addresses.len() >= GOROUTINES_MIN {
            find(runtime, self, &[]);
            for stack in runtime.thread_stacks(runtime.layout.thread.system).unwrap_or_default() {
                _ = runtime.memory.read_vec(stack.end.saturating_sub(IDLE_STACK_LEN), IDLE_STACK_LEN);
            }
        }
    }

    /// Those that have come since, ascending. `None` if the list has moved, perhaps while it was read.
    fn later(&self, runtime: &Runtime<'_>) -> Option<Vec<u64>> {
        let head = runtime
            .words(runtime.at(runtime.layout.goroutines), 2)
            .ok()
            .filter(|head| head[0] == self.array)?;
        let known = self.addresses.len() as u64;
        let mut later =
            runtime.words(self.array.wrapping_add(8 * known), head[1].checked_sub(known)?).ok()?;
        later.sort_unstable();
        Some(later)
    }
}

/// All that run or are preempted in a stopped process, and some others. `None` if each goroutine has to be read.
pub(super) fn find(runtime: &Runtime<'_>, roster: &Roster, threads: &[Thread]) -> Option<Vec<Goroutine>> {
    if roster.addresses.len() < GOROUTINES_MIN {
        return None;
    }
    let (layout, later) = (runtime.layout.scheduler?, roster.later(runtime)?);
    let mut search = Search { runtime, layout, all: [&roster.addresses, &later], found: BTreeMap::new() };
    search.scan(Range { start: runtime.at(layout.state.start), end: runtime.at(layout.state.end) })?;
    for processor in runtime.slice(runtime.at(layout.processors)).ok()? {
        search.processor(processor)?;
    }
    threads.iter().flat_map(|thread| thread.others).try_for_each(|word| search.follow(word))?;
    let first = runtime.word(runtime.at(runtime.layout.threads), 0).ok()?;
    // A survey knows no stack pointers, and still has to visit each thread.
    let mut is_complete = true;
    for thread in runtime.list(first, runtime.layout.thread.next).ok()? {
        is_complete &= search.thread(thread, threads).is_some();
    }
    is_complete.then(|| search.found.into_values().flatten().collect())
}

struct Search<'s> {
    runtime: &'s Runtime<'s>,
    layout: Scheduler,
    all: [&'s [u64]; 2],
    /// By address. An unused one is `None`.
    found: BTreeMap<u64, Option<Goroutine>>,
}

impl Search<'_> {
    fn is_goroutine(&self, word: u64) -> bool {
        self.all
            .iter()
            .any(|all| (all.first()..=all.last()).contains(&Some(&word)) && all.binary_search(&word).is_ok())
    }

    fn is_ready(&self, word: u64) -> bool {
        matches!(self.found.get(&word), Some(Some(Goroutine { status: READY, .. })))
    }

    /// Takes the goroutine that a word may point to, and those after it in a queue.
    fn follow(&mut self, mut word: u64) -> Option<()> {
        while self.is_goroutine(word) && !self.found.contains_key(&word) {
            if self.found.len() > SINGLE_READS_MIN.max(self.all[0].len() / SINGLE_READ_COST) {
                return None;
            }
            self.found.insert(word, self.runtime.goroutine(word).ok()?);
            if self.is_ready(word) {
                word = self.runtime.word(word, self.layout.link).ok()?;
            }
        }
        Some(())
    }

    /// Follows each word of a range, and returns them.
    fn scan(&mut self, range: Range) -> Option<Vec<u64>> {
        let start = range.start & !7;
        let words = self.runtime.words(start, range.end.checked_sub(start)? / 8).ok()?;
        words.iter().try_for_each(|word| self.follow(*word))?;
        Some(words)
    }

    fn processor(&mut self, address: u64) -> Option<()> {
        const LEN: u64 = Scheduler::QUEUE_LEN;
        let (runtime, layout) = (self.runtime, self.layout);
        self.follow(runtime.word(address, layout.next).ok()?)?;
        let queue = runtime.words(address.wrapping_add(layout.queue), LEN).ok()?;
        let (head, tail) = (
            runtime.number::<4>(address, layout.head).ok()?,
            runtime.number::<4>(address, layout.tail).ok()?,
        );
        let entry = |index: u64| queue[(index % LEN) as usize];
        let len = (tail.wrapping_sub(head) & u64::from(u32::MAX)).min(LEN);
        (head..head + len).try_for_each(|index| self.follow(entry(index)))?;
        // `runqsteal` writes entries before it moves the tail, and `runqdrain` reads them after it has moved the head.
        for (first, step) in [(tail, 1), (head + LEN - 1, LEN - 1)] {
            for word in (0..LEN).map(|count| entry(first + count * step)) {
                self.follow(word)?;
                if !self.is_ready(word) {
                    break;
                }
            }
        }
        Some(())
    }

    /// Takes what the `m` at an address has, and what its stacks point to.
    fn thread(&mut self, address: u64, threads: &[Thread]) -> Option<()> {
        let runtime = self.runtime;
        let field = |offset| runtime.word(address, offset).ok();
        let stack =
            |offset| runtime.words(field(offset)?, 2).ok().map(|own| Range { start: own[0], end: own[1] });
        let (system, signals) = (stack(runtime.layout.thread.system)?, stack(runtime.layout.thread.signals)?);
        let current = field(self.layout.current)?;
        self.follow(current)?;
        self.follow(field(self.layout.locked)?)?;
        let goroutine = self.found.get(&current).copied();
        if matches!(goroutine, Some(None | Some(Goroutine { status: IN_SYSTEM_CALL, .. })))
            && !threads.iter().any(|own| system.contains(own.rsp) || signals.contains(own.rsp))
        {
            // It is outside the scheduler, or is kept for calls from C.
            return Some(());
        }
        let used = |stack: Range, pointers: &[u64]| {
            let inside = pointers.iter().copied().filter(|own| stack.contains(*own));
            inside.min().map(|start| Range { start, ..stack })
        };
        let mut pointers: Vec<_> = threads.iter().map(|thread| thread.rsp).collect();
        // The stack of a handler has the registers that its signal has interrupted.
        if let Some(handler) = used(signals, &pointers) {
            pointers.extend(self.scan(handler)?);
        }
        let (goroutine, on_system) = (goroutine.flatten(), used(system, &pointers));
        let on_own = goroutine.and_then(|own| used(own.stack, &pointers));
        // On a stack that the runtime doesn't know, it may hold anything.
        on_system.or(on_own)?;
        let running = goroutine
            .filter(|own| own.status == RUNNING)
            .map(|own| own.used_stack(&threads.iter().map(|thread| thread.rsp).collect::<Vec<_>>()));
        on_system.into_iter().chain(running).try_for_each(|range| self.scan(range).map(drop))
    }
}
