//! Stops and releases all threads of the target process.
//!
//! Slow work happens before the stop: seizing costs one call per thread but stops none. *All*
//! threads are interrupted before the first wait. Each then stops within microseconds of being
//! scheduled, without using up its time slice. With many threads, several tracer threads stop,
//! check and release them in parallel.
//!
//! If most threads are blocked, they are not woken at all ([`cpu_hold`]).

mod attach;
mod barrier;
mod census;
mod shared;
mod short_pause;

use std::io;
use std::num::NonZeroUsize;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use suture_livepatch::outcome::Refusal;

use crate::access::refused;
use crate::memory::RemoteMemory;
use crate::stack_check::{Obstacle, StackCheck};
use crate::sys::{Alarm, Breakpoint, IdlePriority, RealtimePriority};
use crate::tracee::{Stop, Tracee};
use crate::writer::{self, Writer};
use crate::{proc, sys};

use barrier::Member;
use shared::SharedStop;
use short_pause::await_return::Arrival;
pub(crate) use short_pause::await_return::{Awaited, BusyThread};
use short_pause::cpu_hold;
use short_pause::resume_order::ResumeOrder;

/// The work to do during a stop.
pub(crate) struct CriticalSection<'d> {
    /// The memory of the process.
    pub(crate) memory: &'d RemoteMemory,
    /// Time limits for stepping out busy threads.
    pub(crate) budget: StepOutBudget,
    /// The threads to wait for before any is stopped.
    pub(crate) awaited: Option<&'d Awaited>,
    /// Creates a stack checker for each tracer thread. Threads are checked as soon as they stop.
    pub(crate) checker: &'d (dyn Fn() -> Box<dyn StackCheck + 'd> + Sync),
    /// Runs when all threads are stopped and quiescent, and is idempotent. Before each step it
    /// checks that they are still stopped, and aborts otherwise. All reads precede the first check,
    /// so it can safely be abandoned until then.
    pub(crate) action: &'d Action<'d>,
    /// Triggers, before the stop, anything that could block `action`. Changes nothing. `None` if
    /// that is impossible.
    pub(crate) prefault: Option<&'d Prefault<'d>>,
}

/// Runs during the stop. Receives the writer and a check that all threads are still stopped.
pub(crate) type Action<'d> = dyn Fn(&Writer<'_>, &dyn Fn() -> bool) -> Result<(), StopError> + Sync + 'd;
/// Runs before the stop. Receives the writer.
pub(crate) type Prefault<'d> = dyn Fn(&Writer<'_>) -> io::Result<()> + Sync + 'd;

/// Time limits for stepping out busy threads in one stop.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StepOutBudget {
    /// The total budget, per thread of the process.
    pub(crate) per_thread: Duration,
    /// The upper limit of the total budget.
    pub(crate) all: Duration,
    /// The limit for one thread. A thread that is still busy by then will not leave soon.
    pub(crate) each: Duration,
    /// The thread that stayed busy in the previous stop.
    pub(crate) last_busy: Option<i32>,
}

/// The result of a stop.
pub(crate) struct Stopped {
    pub(crate) result: Result<(), StopError>,
    /// The time from the stop of the first thread to the release of the last.
    pub(crate) took: Duration,
    pub(crate) busy: Obstacles,
}

/// The threads that prevented the action, as far as their ways out are known.
#[derive(Debug, Default)]
pub(crate) struct Obstacles {
    /// The one that the refusal names.
    pub(crate) first: Option<BusyThread>,
    /// All that were blocked in a replaced function.
    pub(crate) blocked: Vec<BusyThread>,
}

/// Why a stop failed.
#[derive(Debug)]
pub(crate) enum StopError {
    /// A thread prevented the switch. Nothing was written.
    Refused(Refusal),
    /// Writing failed.
    Action(io::Error),
}

/// Number of target threads that justifies another tracer thread.
const THREADS_PER_TRACER: usize = 32;
const TRACERS_MAX: usize = 8;
/// Beyond this many tracees, exiting the tracer thread is faster than detaching each.
const DETACH_SINGLY_MAX: usize = 48;
const GONE_RETRY: Duration = Duration::from_micros(10);

/// Stops all threads, runs the action if all are quiescent, and always releases them.
///
/// Running busy threads may be stepped out. If most threads are blocked, a CPU hold replaces the
/// stop.
pub(crate) fn stop(pid: i32, section: &CriticalSection<'_>) -> Stopped {
    let held = if section.awaited.is_some() { cpu_hold::Held::default() } else { hold(pid, section) };
    let Stopped { result, took, busy } = match held.result {
        Some(result) => Stopped { result, took: Duration::ZERO, busy: Obstacles::default() },
        None => stop_all(pid, section),
    };
    let result = match result {
        Err(StopError::Refused(why)) if held.is_doubtful => {
            let what =
                format!("a thread ran while the patch was switched with all CPUs held, and then: {why}");
            Err(StopError::Action(io::Error::other(what)))
        }
        result => result,
    };
    Stopped { result, took: held.took + took, busy }
}

/// Runs the action under a CPU hold. It uses its own thread, because any tracee stays attached
/// until that thread exits.
fn hold(pid: i32, section: &CriticalSection<'_>) -> cpu_hold::Held {
    if writer::is_open_to_all() {
        return cpu_hold::stop(pid, section);
    }
    let tracer = Mutex::default();
    let held = std::thread::scope(|scope| {
        let work = || {
            *lock(&tracer) = Some(sys::thread_id());
            cpu_hold::stop(pid, section)
        };
        std::thread::Builder::new().spawn_scoped(scope, work).ok()?.join().ok()
    });
    wait_until_gone(lock(&tracer).as_slice());
    // A thread that panicked may have begun to write.
    held.unwrap_or(cpu_hold::Held { is_doubtful: true, ..cpu_hold::Held::default() })
}

/// Stops all threads one by one, whatever they do.
fn stop_all(pid: i32, section: &CriticalSection<'_>) -> Stopped {
    let tracers = tracers(pid);
    let shared = SharedStop::new(pid, tracers);
    let mut ended = Instant::now();
    let worked: Vec<_> = std::thread::scope(|scope| {
        let spawn = |index| {
            let shared = &shared;
            let work = move || TracerThread::new(shared, index == 0).work(section);
            let spawned = std::thread::Builder::new().spawn_scoped(scope, work);
            spawned.inspect_err(|_| shared.barrier.mark_member_absent()).ok()
        };
        let working: Vec<_> = (0..tracers).map(spawn).collect();
        // Real-time priority lets this thread see the end of the stop without delay.
        let _realtime = RealtimePriority::begin();
        let worked = working.into_iter().map(|tracer| tracer?.join().ok()).collect();
        wait_until_gone(&lock(&shared.tracers));
        ended = Instant::now();
        worked
    });
    let complete = worked.iter().all(Option::is_some);
    let tracers = || worked.iter().flatten();
    let begun = tracers().map(|tracer| tracer.begun).min();
    let took =
        begun.and_then(|begun| Some(tracers().map(|tracer| tracer.ended.unwrap_or(ended)).max()? - begun));
    let result = match (shared.result.into_inner().unwrap_or_else(PoisonError::into_inner), complete) {
        (Some(result), _) => result,
        (None, true) => Err(StopError::Refused(shared.reason.take().unwrap_or(Refusal::Gone))),
        (None, false) => Err(StopError::Action(io::Error::other("a tracer thread is lost"))),
    };
    let busy = shared.busy.into_inner().unwrap_or_else(PoisonError::into_inner);
    Stopped { result, took: took.unwrap_or_default(), busy }
}

/// Waits until the kernel has detached the tracees of exited tracer threads. That is complete when
/// the tracers' ids disappear, shortly after they can be joined.
fn wait_until_gone(tracers: &[i32]) {
    while tracers.iter().any(|tracer| sys::is_there(*tracer)) {
        std::thread::sleep(GONE_RETRY);
    }
}

/// The number of tracer threads to use. With many CPUs and threads, several work in parallel.
fn tracers(pid: i32) -> usize {
    let threads = proc::threads(pid).map_or(0, |threads| threads.len());
    let cpus = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    (threads / THREADS_PER_TRACER).clamp(1, cpus.min(TRACERS_MAX))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A patcher thread and its tracees. Only the seizing thread may make ptrace requests on a tracee.
/// The kernel detaches the remaining tracees when it exits.
struct TracerThread<'t> {
    shared: &'t SharedStop,
    member: Member<'t>,
    /// The leader lists the threads and runs the action.
    is_leader: bool,
    threads: Vec<Tracee>,
    /// Interrupts waits, so that they can time out.
    alarm: Option<Alarm>,
    /// Used breakpoints. Closing is deferred because it costs as much as setting one.
    spent: Vec<Breakpoint>,
}

/// A busy thread and its obstacle.
struct Busy {
    /// Its place in the list of the tracer thread.
    thread: usize,
    obstacle: Obstacle,
}

/// The result of a tracer thread.
struct TracerResult<'d> {
    /// When its first thread was stopped.
    begun: Instant,
    /// The time of its last detach, or `None` if it detaches by exiting.
    ended: Option<Instant>,
    /// Freed after the stop.
    _checker: Box<dyn StackCheck + 'd>,
    _spent: Vec<Breakpoint>,
}

impl<'t> TracerThread<'t> {
    fn new(shared: &'t SharedStop, is_leader: bool) -> Self {
        lock(&shared.tracers).push(sys::thread_id());
        let member = shared.barrier.join();
        Self { shared, member, is_leader, threads: Vec::new(), alarm: None, spent: Vec::new() }
    }

    /// Runs this tracer's part of a stop.
    fn work<'d>(mut self, section: &CriticalSection<'d>) -> TracerResult<'d> {
        let idle = IdlePriority::begin();
        let mut checker = (section.checker)();
        let awaited = section.awaited.filter(|_| self.is_leader);
        // An awaited thread stands still at each signal, and from its arrival on.
        let realtime = awaited.map(|_| RealtimePriority::begin());
        let Arrival { stepping, held_since } =
            awaited.map_or_default(|awaited| self.await_return(awaited, section.memory));
        if let Some(realtime) = realtime.filter(|_| held_since.is_some()) {
            realtime.keep();
        }
        self.seize_all();
        let seized = self.threads.len();
        self.alarm = Alarm::begin().map_err(|error| self.refuse(&error)).ok();
        let writer = self.threads.first().filter(|_| self.is_leader);
        let writer = writer.and_then(|thread| Writer::of_traced(section.memory, thread.tid).ok());
        drop(idle);
        RealtimePriority::begin().keep();
        self.meet();
        let begun = held_since.unwrap_or_else(Instant::now);
        self.stop_all();
        for stepping in stepping {
            self.end_await(stepping);
        }
        // Each tracer checks its threads even if another is quicker to refuse, so that all blocked ones get known.
        let count = if self.shared.reason.is_there() { 0 } else { self.threads.len() };
        // A tracer that continued would take its CPU from threads that another tracer waits for.
        self.meet();
        let busy = self.check_stacks((0..count).collect(), &mut *checker);
        self.meet();
        self.step_out_all(busy, section.budget, &mut *checker);
        self.report_stopped(seized);
        self.meet();
        if self.is_leader && !self.shared.reason.is_there() {
            *lock(&self.shared.result) = Some(self.action(section, writer));
        }
        self.line_up();
        self.meet();
        let ended = self.release();
        // Deleting a timer reprograms the hardware, which is slow in a virtual machine.
        self.alarm = None;
        TracerResult { begun, ended, _checker: checker, _spent: self.spent }
    }

    /// Adds this tracer's stopped threads to the shared list. Tracees after the first `seized` came
    /// from a `clone`, which can also make a separate process.
    fn report_stopped(&self, seized: usize) {
        let (listed, cloned) = self.threads.split_at(seized);
        let cloned = cloned.iter().filter(|thread| proc::has_thread(self.shared.pid, thread.tid));
        let stopped = listed.iter().chain(cloned).filter(|thread| thread.is_stopped());
        lock(&self.shared.stopped).extend(stopped.map(|thread| thread.tid));
    }

    /// Runs the action if no thread was missed. The tracee chosen for writing may have exited.
    fn action(&self, section: &CriticalSection<'_>, writer: Option<Writer<'_>>) -> Result<(), StopError> {
        census::check(self.shared.pid, &mut lock(&self.shared.stopped)).map_err(StopError::Refused)?;
        let stopped = |tid: i32| self.threads.iter().any(|thread| thread.tid == tid && thread.is_stopped());
        if let Some(writer) = writer.filter(|writer| writer.works_with(stopped)) {
            return (section.action)(&writer, &|| true);
        }
        let thread = self.threads.iter().find(|thread| thread.is_stopped());
        let tid = thread.ok_or(StopError::Refused(Refusal::Gone))?.tid;
        let writer = Writer::of_traced(section.memory, tid).map_err(StopError::Action)?;
        (section.action)(&writer, &|| true)
    }

    /// Puts the threads into the order in which they have to be released.
    fn line_up(&mut self) {
        let ran = self.threads.iter().filter(|thread| thread.is_stopped() && thread.is_running()).count();
        let queue = ResumeOrder::new(self.shared.pid, ran, self.threads.len());
        self.threads.sort_by_cached_key(|thread| queue.place(thread));
    }

    /// Releases the tracees and returns the time of completion. If there are many, blocked ones
    /// without a signal to deliver are left for the kernel to detach when this thread exits.
    fn release(&mut self) -> Option<Instant> {
        let at_once = self.threads.len() > DETACH_SINGLY_MAX;
        let singly = |thread: &&mut Tracee| {
            !at_once || thread.is_running() || matches!(thread.stop, Some(Stop::Signal(_)))
        };
        for thread in self.threads.iter_mut().filter(singly) {
            if let Err(error) = thread.release() {
                tracing::warn!(tid = thread.tid, %error, "could not release a thread");
            }
        }
        (!at_once).then(Instant::now)
    }

    /// Waits for the other tracer threads. If one was lost, its tracees are running again.
    fn meet(&self) {
        if !self.member.meet() {
            let why = io::Error::other("a tracer thread is lost");
            self.refuse(&why);
        }
    }

    fn refuse(&self, why: &io::Error) {
        self.shared.reason.refuse(refused(self.shared.pid, why));
    }

    /// Stops the threads of this tracer thread.
    fn stop_all(&mut self) {
        for thread in self.threads.iter().filter(|thread| thread.stop.is_none()) {
            if let Err(error) = thread.interrupt() {
                self.refuse(&error);
            }
        }
        // Wait for every thread, even after a refusal. A thread that is interrupted and detached
        // without inspection would see a spurious `EINTR`.
        let known = self.threads.len();
        // Start with the last. Once it has stopped, most others have too, so their waits do not
        // block.
        for index in (0..known).rev() {
            match self.threads[index].stop {
                Some(stop) => self.adopt_child(stop),
                None => self.wait(index),
            }
        }
        let mut created = known;
        while created < self.threads.len() {
            self.wait(created);
            created += 1;
        }
    }

    fn wait(&mut self, index: usize) {
        if let Err(why) = self.wait_stopped(index) {
            self.shared.reason.refuse(why);
        }
    }

    /// Waits until a thread is stopped.
    fn wait_stopped(&mut self, index: usize) -> Result<(), Refusal> {
        let stop = self.threads[index].wait_stopped()?;
        self.adopt_child(stop);
        Ok(())
    }

    /// Tracks the thread that a tracee has just cloned. It is stopped in `clone`, and its stack is
    /// checked like any other.
    fn adopt_child(&mut self, stop: Stop) {
        if let Stop::Clone(child) = stop
            && !self.threads.iter().any(|known| known.tid == child)
        {
            self.threads.push(Tracee::new(child));
        }
    }

    /// Checks the stacks of stopped tracees. Returns those that are busy but not blocked.
    fn check_stacks(&self, threads: Vec<usize>, checker: &mut dyn StackCheck) -> Vec<Busy> {
        let is_stopped = |index: &usize| self.threads[*index].is_stopped();
        let indices: Vec<usize> = threads.into_iter().filter(is_stopped).collect();
        let stopped: Vec<&Tracee> = indices.iter().map(|index| &self.threads[*index]).collect();
        let mut busy = Vec::new();
        for (thread, found) in indices.into_iter().zip(checker.check(&stopped)) {
            match found {
                None => {}
                Some(obstacle) if self.threads[thread].is_running() => busy.push(Busy { thread, obstacle }),
                Some(obstacle) => {
                    lock(&self.shared.busy)
                        .blocked
                        .extend(BusyThread::of(&self.threads[thread], obstacle.way_out));
                    if !self.shared.reason.is_there() {
                        self.shared.reason.refuse(self.refusal(Busy { thread, obstacle }, checker));
                    }
                }
            }
        }
        busy
    }

    /// Describes a thread that stays busy, and notes it for the next stop.
    fn refusal(&self, busy: Busy, checker: &dyn StackCheck) -> Refusal {
        let thread = &self.threads[busy.thread];
        if !self.shared.reason.is_there() {
            lock(&self.shared.busy).first = BusyThread::of(thread, busy.obstacle.way_out);
        }
        checker.refusal(thread, busy.obstacle)
    }
}

#[cfg(test)]
mod tests;
