//! A stop that wakes no blocked thread.
//!
//! Most server threads are blocked most of the time. A ptrace stop wakes each and restarts its
//! system call, which wastes milliseconds with hundreds of threads. Instead, [`CpuStoppers`] occupy
//! all CPUs during the write, so that no target thread can run. [`ThreadTracker`] knows each
//! thread's position from its last context switch.
//!
//! 1. While the process runs, check all threads, then repeatedly those that have run since.
//! 2. Take the CPUs when all are idle.
//! 3. Check the threads that have run since. All must be quiescent.
//! 4. Write.
//! 5. Verify that no thread has run, and release the CPUs.
//!
//! In these cases nothing is changed, and the threads are stopped one by one:
//!
//! - a thread is in forbidden code or has real-time priority
//! - a simple scan cannot verify a stack
//! - a permission is missing, or there are too many CPUs

use std::cell::Cell;
use std::io;
use std::time::Duration;

use super::off_cpu::ThreadTracker;
use crate::cpus::Cpus;
use crate::proc;
use crate::stack_check::StackCheck;
use crate::stop_the_world::{CriticalSection, Prefault, StopError};
use crate::sys::{CpuStoppers, IdlePriority, RealtimePriority};
use crate::writer::Writer;

/// With fewer threads, a ptrace stop is just as fast.
const THREADS_MIN: usize = 8;
/// On larger machines a CPU hold disturbs too much other work, and threads are stopped in parallel
/// anyway.
const CPUS_MAX: usize = 16;
/// Maximum rechecks of threads that have run, before the CPUs are taken.
const LOOKS_MAX: usize = 8;
/// The CPUs are taken when at most 1/N of the threads ran during the last check.
const MOVED_SHARE: usize = 8;
/// The hold is abandoned if more than 1/N of the threads may be busy.
const UNCLEAR_SHARE: usize = 4;
/// How long to wait for all CPUs to be idle.
const IDLE_WAIT_MAX: Duration = Duration::from_millis(5);
/// How often the CPUs are taken before the threads are stopped one by one.
const ATTEMPTS_MAX: usize = 4;
/// How long to wait for another patcher's CPU hold.
const OTHERS_MAX: Duration = Duration::from_millis(20);

/// The result of a CPU hold.
#[derive(Debug, Default)]
pub(crate) struct Held {
    /// The result of the action, or `None` if a ptrace stop is required.
    pub(crate) result: Option<Result<(), StopError>>,
    /// Whether the action ran and a thread may have run concurrently.
    pub(crate) is_doubtful: bool,
    /// For how long the CPUs were held, all in all.
    pub(crate) took: Duration,
}

/// Runs the action under a CPU hold, if possible.
pub(crate) fn stop(pid: i32, section: &CriticalSection<'_>) -> Held {
    let mut held = Held::default();
    let Some(prefault) = section.prefault else { return held };
    let threads = proc::threads(pid).unwrap_or_default();
    if threads.len() < THREADS_MIN || !RealtimePriority::is_granted() {
        return held;
    }
    let online = Cpus::online().filter(|online| online.numbers.len() <= CPUS_MAX);
    let Some(cpus) = online.filter(|online| online.lock(OTHERS_MAX)) else { return held };
    let tried = try_to(&mut held, pid, &threads, &cpus, prefault, section);
    tracing::debug!(?tried, ?held, "processors were to be held");
    held
}

/// How an attempt ended.
enum Attempt {
    /// Nothing was done: the CPUs could not be taken, or a thread may be busy.
    NotStarted,
    /// The action ran, and no thread did.
    Acted(Result<(), StopError>),
    /// The action ran at least in part, and a thread may have run concurrently.
    Unverified,
}

/// Attempts the CPU hold. An error only means that this method is unavailable.
fn try_to(
    held: &mut Held,
    pid: i32,
    threads: &[i32],
    cpus: &Cpus,
    prefault: &Prefault<'_>,
    section: &CriticalSection<'_>,
) -> io::Result<()> {
    let _idle = IdlePriority::begin();
    let mut checker = (section.checker)();
    let Some(mut tracker) = ThreadTracker::begin(pid, threads, cpus)? else { return Ok(()) };
    let writer = Writer::beside(section.memory, threads)?;
    prefault(&writer)?;
    // New children are reported from now on. An existing child that shares the memory is not in the
    // thread list.
    if proc::memory_sharer(pid).is_some() {
        return Ok(());
    }
    for _ in 0..ATTEMPTS_MAX {
        let stoppers = CpuStoppers::start(&cpus.numbers)?;
        if !catch_up(&mut tracker, &mut *checker)? || tracker.has_child() {
            break;
        }
        let realtime = RealtimePriority::begin();
        let attempted = attempt(&stoppers, cpus, &mut tracker, &mut *checker, &|all_stopped| {
            (section.action)(&writer, all_stopped)
        });
        held.took += stoppers.held_for();
        stoppers.release();
        drop(realtime);
        match attempted? {
            Attempt::NotStarted => {}
            Attempt::Acted(result) => {
                held.result = Some(result);
                break;
            }
            Attempt::Unverified => {
                held.is_doubtful = true;
                break;
            }
        }
    }
    Ok(())
}

/// The action, still to be given the check that no thread runs.
type Writes<'w> = dyn Fn(&dyn Fn() -> bool) -> Result<(), StopError> + 'w;

/// Takes the CPUs, checks the threads and runs the action. Does not release the CPUs.
fn attempt(
    stoppers: &CpuStoppers,
    cpus: &Cpus,
    tracker: &mut ThreadTracker,
    checker: &mut dyn StackCheck,
    action: &Writes<'_>,
) -> io::Result<Attempt> {
    if !stoppers.take(IDLE_WAIT_MAX) {
        return Ok(Attempt::NotStarted);
    }
    let before = tracker.run_time()?;
    // No thread can be created or exit while none runs.
    let is_alone = tracker.check(checker)?.unclear == 0 && tracker.is_complete() && !tracker.has_child();
    if !is_alone || !cpus.are_the_same() {
        return Ok(Attempt::NotStarted);
    }
    // The action's first check follows its memory reads, which may block on a lock for long. Until
    // then the CPU stoppers use their short timeout.
    let has_begun = Cell::new(false);
    let all_stopped = || {
        if !has_begun.get() {
            has_begun.set(stoppers.keep());
            return has_begun.get();
        }
        stoppers.are_held()
    };
    let result = action(&all_stopped);
    let has_nobody_run =
        stoppers.are_all_cpus_held() && tracker.run_time().is_ok_and(|after| after == before);
    Ok(match (has_nobody_run, has_begun.get()) {
        (true, _) => Attempt::Acted(result),
        (false, true) => Attempt::Unverified,
        (false, false) => Attempt::NotStarted,
    })
}

/// Rechecks until few threads have run since the last check. Returns whether to continue.
fn catch_up(tracker: &mut ThreadTracker, checker: &mut dyn StackCheck) -> io::Result<bool> {
    for _ in 0..LOOKS_MAX {
        let seen = tracker.check(checker)?;
        if seen.unclear > seen.total / UNCLEAR_SHARE {
            return Ok(false);
        }
        if seen.moved <= seen.total / MOVED_SHARE {
            break;
        }
    }
    Ok(true)
}
