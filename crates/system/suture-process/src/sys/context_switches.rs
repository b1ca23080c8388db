//! Records context switches with the user-space position of the outgoing thread.
//!
//! The kernel writes samples to a shared ring buffer per CPU (`perf_event_open(2)`,
//! `PERF_COUNT_SW_CONTEXT_SWITCHES`). Each has the thread, the time and the user stack and
//! instruction pointers. Reading needs no system call. A thread that never ran has no record. Any
//! other off-CPU thread is at its last recorded position.

use std::io;
use std::os::fd::OwnedFd;

use super::events::{Attributes, Subject};
use super::ring::{PAGE_LEN, RECORD_SAMPLE, Ring};

/// A thread event from the kernel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    /// A thread was switched out.
    SwitchedOut(SwitchedOut),
    /// A thread of process `parent` has created a thread in process `pid`.
    Created { pid: i32, tid: i32, parent: i32 },
    /// A thread is exiting. It may still be switched out, but never returns to user space. Its last
    /// record has no thread id.
    Ending { tid: i32 },
}

/// The record of a thread that was switched out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SwitchedOut {
    pub(crate) tid: i32,
    /// When, on a clock that all CPUs share, nanoseconds.
    pub(crate) at_ns: u64,
    /// The user instruction and stack pointers, or `None` without a user context.
    pub(crate) place: Option<(u64, u64)>,
}

/// Records the context switches of some CPUs until dropped.
pub(crate) struct ContextSwitches {
    rings: Vec<(Ring, OwnedFd)>,
}

const CONTEXT_SWITCHES: u64 = 3;
const SAMPLE_TID: u64 = 1 << 1;
const SAMPLE_TIME: u64 = 1 << 2;
const SAMPLE_REGISTERS: u64 = 1 << 12;
/// Also report thread creation and exit.
const TASKS: u64 = 1 << 13;
const USE_CLOCK: u64 = 1 << 25;
/// From `arch/x86/include/uapi/asm/perf_regs.h`.
const STACK_POINTER: u64 = 1 << 7;
const INSTRUCTION_POINTER: u64 = 1 << 8;
const REGISTERS_64_BIT: u64 = 2;

const RECORD_EXIT: u32 = 4;
const RECORD_FORK: u32 = 7;
/// Ring buffer size per CPU, enough for thousands of records.
const DATA_LEN: usize = 64 * PAGE_LEN;

impl ContextSwitches {
    /// Begins to watch. Fails without the permission (`CAP_PERFMON`, or a low
    /// `kernel.perf_event_paranoid`).
    pub(crate) fn watch(cpus: &[usize]) -> io::Result<Self> {
        let attributes = Attributes {
            sample_period: 1,
            sample_type: SAMPLE_TID | SAMPLE_TIME | SAMPLE_REGISTERS,
            flags: USE_CLOCK | TASKS,
            sample_registers: STACK_POINTER | INSTRUCTION_POINTER,
            clock: libc::CLOCK_MONOTONIC,
            ..Attributes::software(CONTEXT_SWITCHES)
        };
        let ring = |processor: &usize| {
            let event = attributes.open(Subject::Processor(*processor))?;
            Ok((Ring::map(&event, DATA_LEN)?, event))
        };
        Ok(Self { rings: cpus.iter().map(ring).collect::<io::Result<_>>()? })
    }

    /// Reports all events since the last call, in order per CPU.
    ///
    /// # Errors
    /// A ring buffer overflowed and records were lost.
    pub(crate) fn drain(&mut self, mut see: impl FnMut(Event)) -> io::Result<()> {
        self.rings.iter_mut().try_for_each(|(ring, _)| ring.drain(|record| parse(record).map(&mut see)))
    }
}

/// Parses a record. Returns `None` if it reports lost records.
fn parse(record: &[u8]) -> Option<Event> {
    let kind = u32::from_le_bytes(record.get(..4)?.try_into().ok()?);
    let number = |at: usize| Some(u64::from_le_bytes(record.get(at..at + 8)?.try_into().ok()?));
    let id = |at: usize| Some(i32::from_le_bytes(record.get(at..at + 4)?.try_into().ok()?));
    match kind {
        // Process, its parent, thread, its parent, time.
        RECORD_FORK => return Some(Event::Created { pid: id(8)?, parent: id(12)?, tid: id(16)? }),
        RECORD_EXIT => return Some(Event::Ending { tid: id(16)? }),
        RECORD_SAMPLE => {}
        _ => return None,
    }
    // Process and thread, time, kind of registers, registers in the order of their bits.
    let (ids, at_ns, registers) = (number(8)?, number(16)?, number(24)?);
    let place = match registers {
        REGISTERS_64_BIT => Some((number(40)?, number(32)?)),
        _ => None,
    };
    Some(Event::SwitchedOut(SwitchedOut { tid: (ids >> 32) as i32, at_ns, place }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cpus::Cpus;
    use crate::sys;

    #[test]
    fn the_last_record_has_the_position_of_a_blocked_thread() {
        let cpus = Cpus::online().unwrap();
        let mut switches = ContextSwitches::watch(&cpus.numbers).expect("this test needs root");
        let (gone, come) = std::sync::mpsc::channel();
        let (end, ended) = std::sync::mpsc::channel::<()>();
        let sleeper = std::thread::spawn(move || {
            let here = 0_u8;
            gone.send((sys::thread_id(), (&raw const here).addr() as u64)).unwrap();
            let _ = ended.recv();
        });
        let (tid, stack) = come.recv().unwrap();
        while crate::proc::blocked_in(std::process::id() as i32, tid).is_none() {
            std::thread::yield_now();
        }
        let mut last = None;
        let mut see = |event| match event {
            Event::SwitchedOut(left) if left.tid == tid => last = Some(left),
            _ => {}
        };
        switches.drain(&mut see).unwrap();
        let (pc, stack_pointer) = last.unwrap().place.unwrap();
        assert!(
            stack_pointer < stack && stack - stack_pointer < 4096,
            "{stack_pointer:#x} is not below {stack:#x}"
        );
        let place = crate::proc::ThreadPosition::of(std::process::id() as i32, tid).unwrap();
        assert_eq!((pc, stack_pointer), (place.pc, place.stack_pointer));
        drop(end);
        sleeper.join().unwrap();
    }

    #[test]
    fn lost_and_truncated_records_are_detected() {
        let lost = [2_u32.to_le_bytes().as_slice(), &[0, 0, 40, 0], &[0; 32]].concat();
        assert_eq!(parse(&lost), None);
        let sample = |abi: u64| {
            let ids = (7_u64 << 32) | 5;
            let numbers = [ids, 11, abi, 0x7000, 0x1000].map(u64::to_le_bytes).concat();
            [9_u32.to_le_bytes().as_slice(), &[0, 0, 48, 0], &numbers].concat()
        };
        assert_eq!(
            parse(&sample(2)),
            Some(Event::SwitchedOut(SwitchedOut { tid: 7, at_ns: 11, place: Some((0x1000, 0x7000)) }))
        );
        assert_eq!(
            parse(&sample(0)),
            Some(Event::SwitchedOut(SwitchedOut { tid: 7, at_ns: 11, place: None }))
        );
        assert_eq!(parse(&sample(2)[..20]), None);
    }

    #[test]
    fn fork_and_exit_records_are_parsed() {
        let task = |kind: u32| {
            let numbers = [5_u32, 4, 7, 4].map(u32::to_le_bytes).concat();
            [kind.to_le_bytes().as_slice(), &[0, 0, 32, 0], &numbers, &[0; 8]].concat()
        };
        assert_eq!(parse(&task(7)), Some(Event::Created { pid: 5, tid: 7, parent: 4 }));
        assert_eq!(parse(&task(4)), Some(Event::Ending { tid: 7 }));
    }
}
