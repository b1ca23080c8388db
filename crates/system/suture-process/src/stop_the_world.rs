//! Stopping every thread of the target at once, and letting them go.
//!
//! What takes time stands outside the stop: seizing costs a call for each thread but stops none. Then
//! *all* are interrupted before the first is waited for, so that each stops by itself within microseconds
//! of getting a processor and uses its time slice no more. Many threads are shared out to several hands,
//! threads of the patcher that stop, look and let go side by side.
//!
//! Where most threads are blocked most of the time they are not even woken ([`cpu_hold`]).

mod attach;
mod barrier;
mod short_pause;

use std::collections::BTreeSet;
use std::io;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicBool, Ordering};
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

use barrier::{Barrier, Member};
use short_pause::cpu_hold;
use short_pause::resume_order::ResumeOrder;

/// What is to be done in a stop.
pub(crate) struct CriticalSection<'d> {
    /// The memory of the process.
    pub(crate) memory: &'d RemoteMemory,
    /// How busy threads that run may be followed.
    pub(crate) budget: StepOutBudget,
    /// Makes what looks at each thread as soon as it stands; each hand has its own.
    pub(crate) checker: &'d (dyn Fn() -> Box<dyn StackCheck + 'd> + Sync),
    /// What is done while all stand, if none gave a reason against it. It asks before each step whether they still do, and does
    /// nothing more if not; done again from the beginning it comes to the same. What it reads it reads before it asks for the first time: until
    /// then it may be given up without harm.
    pub(crate) action: &'d Action<'d>,
    /// Meets, while all run, whatever could make `action` wait, and changes nothing. `None` if that can't be done.
    pub(crate) prefault: Option<&'d Prefault<'d>>,
}

/// What is done while all threads stand; it is given what writes, and what tells whether they still do.
pub(crate) type Action<'d> = dyn Fn(&Writer<'_>, &dyn Fn() -> bool) -> Result<(), StopError> + Sync + 'd;
/// What is done before; it is given what writes.
pub(crate) type Prefault<'d> = dyn Fn(&Writer<'_>) -> io::Result<()> + Sync + 'd;

/// How long a stop may follow busy threads that run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StepOutBudget {
    /// All of them together, for each thread of the process.
    pub(crate) per_thread: Duration,
    /// All of them together, at most.
    pub(crate) all: Duration,
    /// Each. One that has not left by then will not leave soon.
    pub(crate) each: Duration,
    /// The thread that had not left the last time.
    pub(crate) last_busy: Option<i32>,
}

/// Why a stop did not end as wished.
#[derive(Debug)]
pub(crate) enum StopError {
    /// A thread gave a reason against it; nothing was written.
    Refused(Refusal),
    /// Writing failed.
    Action(io::Error),
}

/// Threads of a target for which another hand is worth its while.
const THREADS_PER_TRACER: usize = 32;
const TRACERS_MAX: usize = 8;
/// So many threads are let go faster by the end of the hand, all at once, than one by one.
const DETACH_SINGLY_MAX: usize = 48;
const GONE_RETRY: Duration = Duration::from_micros(10);
/// Stops all threads of a process, looks at each, and, if none gave a reason against it, acts while they stand.
/// Lets all go in any case. Gives how long that took from the first interrupt to the last release.
///
/// Threads that are busy but running may be followed: they go on alone until they have left what they are in. Where most sleep
/// they are left asleep, and nobody is stopped at all.
pub(crate) fn stop(pid: i32, section: &CriticalSection<'_>) -> (Result<(), StopError>, Duration) {
    let held = hold(pid, section);
    let (result, took) = match held.result {
        Some(result) => (result, Duration::ZERO),
        None => stop_all(pid, section),
    };
    let result = match result {
        Err(StopError::Refused(why)) if held.is_doubtful => {
            let what =
                format!("a thread ran while the patch was thrown with all processors held, and then: {why}");
            Err(StopError::Action(io::Error::other(what)))
        }
        result => result,
    };
    (result, held.took + took)
}

/// Acts while the processors are held. What has to be traced for that is traced until its thread ends, so it gets one of its own.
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
    // One that is lost may have begun to write.
    held.unwrap_or(cpu_hold::Held { is_doubtful: true, ..cpu_hold::Held::default() })
}

/// Stops all threads one by one, whatever they do.
fn stop_all(pid: i32, section: &CriticalSection<'_>) -> (Result<(), StopError>, Duration) {
    let tracers = tracers(pid);
    let shared = SharedStop::new(pid, tracers);
    let mut ended = Instant::now();
    let worked: Vec<_> = std::thread::scope(|scope| {
        let spawn = |index| {
            let shared = &shared;
            let work = move || TracerThread::new(shared, index == 0).work(section);
            let spawned = std::thread::Builder::new().spawn_scoped(scope, work);
            spawned.inspect_err(|_| shared.barrier.miss_one()).ok()
        };
        let working: Vec<_> = (0..tracers).map(spawn).collect();
        // So that the end of the stop is seen when it comes.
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
    (result, took.unwrap_or_default())
}

/// Waits until the kernel has let go what threads of ours had seized that have ended: it is done when they have no number
/// any more, a moment after they could be joined.
fn wait_until_gone(tracers: &[i32]) {
    while tracers.iter().any(|tracer| sys::is_there(*tracer)) {
        std::thread::sleep(GONE_RETRY);
    }
}

/// How many hands a process needs: on many processors many threads are stopped and let go side by side.
fn tracers(pid: i32) -> usize {
    let threads = proc::threads(pid).map_or(0, |threads| threads.len());
    let cpus = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    (threads / THREADS_PER_TRACER).clamp(1, cpus.min(TRACERS_MAX))
}

/// What the hands of one patcher share.
struct SharedStop {
    pid: i32,
    /// Signals that the program has handlers for, bit n-1 for signal n.
    caught_signals: u64,
    tracer_count: usize,
    barrier: Barrier,
    /// Thread ids of the hands.
    tracers: Mutex<Vec<i32>>,
    /// Threads of the target that a hand has taken on.
    claimed: Mutex<BTreeSet<i32>>,
    /// Threads that a hand came across and the kernel had given to another: that one, and the thread.
    strays: Mutex<Vec<(i32, i32)>>,
    /// Whether the list of threads has to be read again.
    again: AtomicBool,
    /// Why nothing is to be done.
    reason: Reason,
    /// What became of the act, if it came to that.
    result: Mutex<Option<Result<(), StopError>>>,
}

/// The first reason that anybody had.
#[derive(Default)]
struct Reason {
    is_there: AtomicBool,
    first: Mutex<Option<Refusal>>,
}

impl Reason {
    fn refuse(&self, why: Refusal) {
        lock(&self.first).get_or_insert(why);
        self.is_there.store(true, Ordering::SeqCst);
    }

    fn is_there(&self) -> bool {
        self.is_there.load(Ordering::SeqCst)
    }

    fn take(&self) -> Option<Refusal> {
        lock(&self.first).take()
    }
}

impl SharedStop {
    fn new(pid: i32, tracers: usize) -> Self {
        Self {
            pid,
            // All, if it can't be told: then none is harmless.
            caught_signals: proc::status(pid).map_or(u64::MAX, |status| status.caught_signals),
            tracer_count: tracers,
            barrier: Barrier::new(tracers),
            tracers: Mutex::default(),
            claimed: Mutex::default(),
            strays: Mutex::default(),
            again: AtomicBool::default(),
            reason: Reason::default(),
            result: Mutex::default(),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// One thread of the patcher, and the threads of the target that it has seized: the kernel lets only the one that
/// seized a thread do anything with it, and detaches what it still has when it ends.
struct TracerThread<'t> {
    shared: &'t SharedStop,
    member: Member<'t>,
    /// The one that reads lists and acts.
    is_leader: bool,
    threads: Vec<Tracee>,
    /// So that no wait is for ever.
    alarm: Option<Alarm>,
    /// Breakpoints that are needed no more: to give one back costs as much as to set it.
    spent: Vec<Breakpoint>,
}

/// A thread that is in the way, and of what it is in.
struct Busy {
    /// Its place in the list of the hand.
    thread: usize,
    obstacle: Obstacle,
}

/// What a hand leaves when it ends.
struct TracerResult<'d> {
    /// When its first interrupt was.
    begun: Instant,
    /// When its last release was; `None` if it left that to its own end.
    ended: Option<Instant>,
    /// To be given back after the stop.
    _checker: Box<dyn StackCheck + 'd>,
    _spent: Vec<Breakpoint>,
}

impl<'t> TracerThread<'t> {
    fn new(shared: &'t SharedStop, is_leader: bool) -> Self {
        lock(&shared.tracers).push(sys::thread_id());
        let member = shared.barrier.join();
        Self { shared, member, is_leader, threads: Vec::new(), alarm: None, spent: Vec::new() }
    }

    /// All that this hand does for a stop.
    fn work<'d>(mut self, section: &CriticalSection<'d>) -> TracerResult<'d> {
        let idle = IdlePriority::begin();
        let mut checker = (section.checker)();
        self.seize_all();
        self.alarm = Alarm::begin().map_err(|error| self.refuse(&error)).ok();
        let writer = self.threads.first().filter(|_| self.is_leader);
        let writer = writer.and_then(|thread| Writer::of_traced(section.memory, thread.tid).ok());
        drop(idle);
        RealtimePriority::begin().keep();
        self.meet();
        let begun = Instant::now();
        self.stop_all();
        // A hand that went on would keep its processor from threads that another waits for.
        self.meet();
        let busy = self.check_stacks((0..self.threads.len()).collect(), &mut *checker);
        self.meet();
        self.step_out_all(busy, section.budget, &mut *checker);
        self.meet();
        if self.is_leader && !self.shared.reason.is_there() {
            *lock(&self.shared.result) = Some(self.action(section, writer));
        }
        self.line_up();
        self.meet();
        self.alarm = None;
        let ended = self.release();
        TracerResult { begun, ended, _checker: checker, _spent: self.spent }
    }

    /// Does what all stand for. The thread that was to be written through may have ended.
    fn action(&self, section: &CriticalSection<'_>, writer: Option<Writer<'_>>) -> Result<(), StopError> {
        let stopped = |tid: i32| self.threads.iter().any(|thread| thread.tid == tid && thread.is_stopped());
        if let Some(writer) = writer.filter(|writer| writer.works_with(stopped)) {
            return (section.action)(&writer, &|| true);
        }
        let thread = self.threads.iter().find(|thread| thread.is_stopped());
        let tid = thread.ok_or(StopError::Refused(Refusal::Gone))?.tid;
        let writer = Writer::of_traced(section.memory, tid).map_err(StopError::Action)?;
        (section.action)(&writer, &|| true)
    }

    /// Puts the threads into the order in which they have to be let go.
    fn line_up(&mut self) {
        let ran = self.threads.iter().filter(|thread| thread.is_stopped() && thread.is_running()).count();
        let queue = ResumeOrder::new(self.shared.pid, ran, self.threads.len());
        self.threads.sort_by_cached_key(|thread| queue.place(thread));
    }

    /// Lets all go; when that was done. Of many, those that slept are let go by the kernel when this thread ends, but for those
    /// that get a signal with it.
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

    /// Waits for the other hands; what a lost one had stopped runs again.
    fn meet(&self) {
        if !self.member.meet() {
            let why = io::Error::other("a tracer thread is lost");
            self.refuse(&why);
        }
    }

    fn refuse(&self, why: &io::Error) {
        self.shared.reason.refuse(refused(self.shared.pid, why));
    }

    /// Stops the threads of this hand.
    fn stop_all(&mut self) {
        for thread in &self.threads {
            if let Err(error) = thread.interrupt() {
                self.refuse(&error);
            }
        }
        // Also after a reason has been found every thread is waited for: one that was interrupted and
        // let go unseen would take patch image the EINTR of a call that nobody meant to interrupt.
        let known = self.threads.len();
        // The last first: when it stands most others do, and the wait for each costs no turn of the scheduler.
        for index in (0..known).rev() {
            self.wait(index);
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

    /// Waits until a thread stands.
    fn wait_stopped(&mut self, index: usize) -> Result<(), Refusal> {
        let stop = self.threads[index].wait_stopped()?;
        self.adopt_child(stop);
        Ok(())
    }

    /// What a thread that stands has just started joins the others; it stands in the call that started it, and its stack
    /// counts like any other.
    fn adopt_child(&mut self, stop: Stop) {
        if let Stop::Clone(child) = stop
            && !self.threads.iter().any(|known| known.tid == child)
        {
            self.threads.push(Tracee::new(child));
        }
    }

    /// Looks at threads of this hand that stand. Gives those that are busy but running.
    fn check_stacks(&self, threads: Vec<usize>, checker: &mut dyn StackCheck) -> Vec<Busy> {
        if self.shared.reason.is_there() {
            return Vec::new();
        }
        let is_stopped = |index: &usize| self.threads[*index].is_stopped();
        let indices: Vec<usize> = threads.into_iter().filter(is_stopped).collect();
        let stopped: Vec<&Tracee> = indices.iter().map(|index| &self.threads[*index]).collect();
        let mut busy = Vec::new();
        for (thread, found) in indices.into_iter().zip(checker.check(&stopped)) {
            match found {
                None => {}
                Some(obstacle) if self.threads[thread].is_running() => busy.push(Busy { thread, obstacle }),
                Some(obstacle) => self.shared.reason.refuse(checker.refusal(&self.threads[thread], obstacle)),
            }
        }
        busy
    }
}
