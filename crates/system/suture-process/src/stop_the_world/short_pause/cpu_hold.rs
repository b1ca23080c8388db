//! A stop that wakes no blocked thread.
//!
//! Most threads of most servers sleep most of the time. To stop one that sleeps it has to be woken, and afterwards has to begin its
//! system call anew: with hundreds of threads that takes milliseconds, for nothing, since it would have slept on. Here all
//! processors are held for the moment of the write ([`CpuStoppers`]), so that nobody of the process can run. Where each thread stands the
//! kernel has recorded when it last left a processor ([`ThreadTracker`]).
//!
//! ```text
//!  watch     and judge where each stands, again and again for those that have run since      (all run)
//!  take      the processors, when nobody wants any
//!  look      at those that have run since; all must be clear                                 (nobody runs)
//!  write
//!  check     that nobody has run
//!  let go
//! ```
//!
//! All that is needed must be plain: where it is not (a thread that is in forbidden code, a stack that takes more than a search to
//! judge, a real-time thread, no permission, too many processors) nothing has happened, and the threads are stopped one by one.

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

/// Fewer threads are stopped as fast one by one.
const THREADS_MIN: usize = 8;
/// To hold the processors of a large machine is much to ask of those who use it, and there threads are stopped side by side.
const CPUS_MAX: usize = 16;
/// How often those that have run are looked at again, at most, before the processors are taken.
const LOOKS_MAX: usize = 8;
/// The processors are taken when at most one in so many threads has run during the last look.
const MOVED_SHARE: usize = 8;
/// With more than one in so many unclear it is not worth going on.
const UNCLEAR_SHARE: usize = 4;
/// How long to wait for a moment at which nobody wants a processor.
const IDLE_WAIT_MAX: Duration = Duration::from_millis(5);
/// How often the processors are taken before the threads are stopped one by one.
const ATTEMPTS_MAX: usize = 4;
/// How long to wait for another patcher that has them.
const OTHERS_MAX: Duration = Duration::from_millis(20);

/// What came of it.
#[derive(Debug, Default)]
pub(crate) struct Held {
    /// What became of the act; `None` if it has to be done with all threads stopped.
    pub(crate) result: Option<Result<(), StopError>>,
    /// Whether the act was done and somebody may have run meanwhile.
    pub(crate) is_doubtful: bool,
    /// For how long the processors were held, all in all.
    pub(crate) took: Duration,
}

/// Acts while nobody runs, without stopping anybody, if that can be done.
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
    /// Nothing was done: the processors could not be taken, or somebody is not clear.
    NotStarted,
    /// The act was done, and nobody ran.
    Acted(Result<(), StopError>),
    /// The act was done or begun, and somebody may have run.
    Unverified,
}

/// An error means that it can't be done this way, and nothing else.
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
    // What is born from now on is told of; a child that is in its parent's memory already is none of its threads.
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

/// The act, with all that it needs but what tells whether nobody runs.
type Writes<'w> = dyn Fn(&dyn Fn() -> bool) -> Result<(), StopError> + 'w;

/// Takes the processors, looks and acts. They are still held when this ends, if they were.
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
    // Nobody can have been born, or have died, while nobody runs.
    let is_alone = tracker.check(checker)?.unclear == 0 && tracker.is_complete() && !tracker.has_child();
    if !is_alone || !cpus.are_the_same() {
        return Ok(Attempt::NotStarted);
    }
    // The act asks for the first time when it has read the memory, which others may keep locked for long: until then the holders give up
    // early.
    let has_begun = Cell::new(false);
    let all_stopped = || {
        if !has_begun.get() {
            has_begun.set(stoppers.keep());
            return has_begun.get();
        }
        stoppers.are_held()
    };
    let result = action(&all_stopped);
    let has_nobody_run = stoppers.are_all_there() && tracker.run_time().is_ok_and(|after| after == before);
    Ok(match (has_nobody_run, has_begun.get()) {
        (true, _) => Attempt::Acted(result),
        (false, true) => Attempt::Unverified,
        (false, false) => Attempt::NotStarted,
    })
}

/// Looks until few have run since the last look. Whether it is worth going on.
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
