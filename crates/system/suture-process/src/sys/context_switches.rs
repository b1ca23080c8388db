//! Records context switches with the user-space position of the outgoing thread.
//!
//! The kernel writes samples to a shared ring buffer per CPU (`perf_event_open(2)`,
//! `PERF_COUNT_SW_CONTEXT_SWITCHES`). Each has the thread, the time and the user stack and
//! instruction pointers. Reading needs no system call. A thread that never ran has no record. Any
//! other off-CPU thread is at its last recorded position.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::ptr::{self, NonNull};
use std::sync::atomic::{AtomicU64, Ordering};

use super::events::{Attributes, Subject};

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
    rings: Vec<Ring>,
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
const RECORD_SAMPLE: u32 = 9;
/// Length of the record header: type, flags and size.
const HEADER_LEN: usize = 8;
/// Upper bound on the length of the requested records.
const RECORD_LEN_MAX: usize = 128;
/// Places in the first page of the shared memory (`struct perf_event_mmap_page`).
const HEAD_OFFSET: usize = 1024;
const TAIL_OFFSET: usize = 1032;
const PAGE_LEN: usize = 4096;
/// Ring buffer size per CPU, enough for thousands of records.
const DATA_LEN: usize = 64 * PAGE_LEN;

impl ContextSwitches {
    /// Begins to watch. Fails without the permission (`CAP_PERFMON`, or a low
    /// `kernel.perf_event_paranoid`).
    pub(crate) fn watch(cpus: &[usize]) -> io::Result<Self> {
        let rings = cpus.iter().map(|processor| Ring::new(*processor)).collect::<io::Result<_>>()?;
        Ok(Self { rings })
    }

    /// Reports all events since the last call, in order per CPU.
    ///
    /// # Errors
    /// A ring buffer overflowed and records were lost.
    pub(crate) fn drain(&mut self, mut see: impl FnMut(Event)) -> io::Result<()> {
        self.rings.iter_mut().try_for_each(|ring| ring.drain(&mut see))
    }
}

/// The records of one CPU.
struct Ring {
    /// The perf event that the mapping belongs to.
    _event: OwnedFd,
    memory: NonNull<u8>,
}

impl Ring {
    fn new(processor: usize) -> io::Result<Self> {
        let attributes = Attributes {
            sample_period: 1,
            sample_type: SAMPLE_TID | SAMPLE_TIME | SAMPLE_REGISTERS,
            flags: USE_CLOCK | TASKS,
            sample_registers: STACK_POINTER | INSTRUCTION_POINTER,
            clock: libc::CLOCK_MONOTONIC,
            ..Attributes::software(CONTEXT_SWITCHES)
        };
        let event = attributes.open(Subject::Processor(processor))?;
        // SAFETY: a new mapping wherever there is room.
        let memory = unsafe {
            libc::mmap(
                ptr::null_mut(),
                PAGE_LEN + DATA_LEN,
                libc::PROT_READ | libc::PROT_WRITE,
                libc::MAP_SHARED,
                event.as_raw_fd(),
                0,
            )
        };
        if memory == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let memory = NonNull::new(memory.cast()).ok_or_else(io::Error::last_os_error)?;
        Ok(Self { _event: event, memory })
    }

    /// The head or tail offset, shared with the kernel. Both only increase.
    fn position(&self, offset: usize) -> &AtomicU64 {
        // SAFETY: within the first page of the mapping, aligned, and only ever used atomically by
        // both sides.
        unsafe { AtomicU64::from_ptr(self.memory.as_ptr().add(offset).cast()) }
    }

    fn drain(&mut self, see: &mut impl FnMut(Event)) -> io::Result<()> {
        // Records before the head are complete.
        let head = self.position(HEAD_OFFSET).load(Ordering::Acquire);
        let mut at = self.position(TAIL_OFFSET).load(Ordering::Relaxed);
        let mut result = Ok(());
        // The kernel reports lost records only once there is room for the next one.
        if head - at > (DATA_LEN - RECORD_LEN_MAX) as u64 {
            result = Err(io::Error::other("there was no room for records of context switches"));
        }
        let mut record = [0_u8; RECORD_LEN_MAX];
        while at < head && result.is_ok() {
            self.copy(at, &mut record[..HEADER_LEN]);
            let len = usize::from(u16::from_le_bytes([record[6], record[7]]));
            if !(HEADER_LEN..=RECORD_LEN_MAX).contains(&len) {
                result = Err(io::Error::from(io::ErrorKind::InvalidData));
                break;
            }
            self.copy(at, &mut record[..len]);
            at += len as u64;
            match parse(&record[..len]) {
                Some(event) => see(event),
                None => result = Err(io::Error::other("records of context switches are missing")),
            }
        }
        let end = if result.is_ok() { at } else { head };
        // The kernel may write there again.
        self.position(TAIL_OFFSET).store(end, Ordering::Release);
        result
    }

    fn copy(&self, at: u64, into: &mut [u8]) {
        for (offset, byte) in (at as usize..).zip(into) {
            // SAFETY: within the data of the mapping, whose length is a power of two; the kernel
            // writes nothing between tail and head.
            *byte = unsafe { self.memory.as_ptr().add(PAGE_LEN + offset % DATA_LEN).read() };
        }
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        // SAFETY: the mapping is ours, and nothing refers to it any more.
        unsafe { libc::munmap(self.memory.as_ptr().cast(), PAGE_LEN + DATA_LEN) };
    }
}

// SAFETY: the mapping belongs to the value, whichever thread has it.
unsafe impl Send for Ring {}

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
        let Ok(mut switches) = ContextSwitches::watch(&cpus.numbers) else {
            return; // No permission.
        };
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
