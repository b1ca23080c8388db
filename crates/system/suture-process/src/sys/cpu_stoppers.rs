//! CPU stoppers: tasks that occupy all CPUs, so that no normal-priority thread runs.
//!
//! One stopper is pinned to each CPU, at first with idle priority. When all run at once, all CPUs
//! are idle, and they switch to `SCHED_FIFO` (`sched(7)`). Waking threads then wait for a CPU, and
//! blocked threads stay blocked.
//!
//! Stoppers are separate processes that share the patcher's memory (`clone(2)`, `CLONE_VM`). They
//! survive a `SIGKILL` of the patcher, so a write in progress completes before any thread runs.
//! They exit when the patcher is gone, on request, or on a timeout. The timeout prevents a deadlock
//! if the patcher waits for a task that needs a CPU.

use std::io;
use std::ptr;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::cpu::{bare_call, ticks};
use super::sched::{none, set_attributes};
use super::{call, check};

/// The values of [`Shared::stage`].
mod stage {
    /// Waiting to be needed.
    pub(super) const MADE: u32 = 0;
    /// Waiting until all CPUs are idle.
    pub(super) const READY: u32 = 1;
    /// Taking the CPUs.
    pub(super) const TAKING: u32 = 2;
    /// Holding all CPUs.
    pub(super) const HELD: u32 = 3;
    /// Holding all CPUs while the patcher writes. They must not be released.
    pub(super) const WRITING: u32 = 4;
    /// Released.
    pub(super) const OVER: u32 = 5;
}

/// A stopper counts as running if its heartbeat is this recent, in TSC ticks: a few microseconds.
const RECENT_TICKS: u64 = 8192;
/// Spins between checks that the patcher is alive: a few microseconds.
const SPINS_PER_CHECK: u32 = 64;
/// Checks before a stopper gives up waiting for the others: a few hundred microseconds.
const CHECKS_TAKING_MAX: u32 = 50;
/// The limit once all CPUs are held: a few milliseconds. The patcher needs less than one.
const CHECKS_MAX: u32 = 600;
/// The limit during the write, which takes microseconds: a few hundred milliseconds.
const CHECKS_WRITING_MAX: u32 = 100 * CHECKS_MAX;
/// Time allowed for the stoppers to take their CPUs.
const TAKING_MAX: Duration = Duration::from_millis(2);
/// Time allowed for a heartbeat, since the host may deschedule a virtual CPU.
const HEARTBEAT_WAIT_MAX: Duration = Duration::from_millis(2);
const STACK_LEN: usize = 32 << 10;
/// The stoppers' priority. Tracer threads need a higher one.
const PRIORITY: i32 = 1;
const FUTEX_WAIT: i32 = libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG;
const FUTEX_WAKE: i32 = libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG;
/// Size of the affinity mask in bits.
const CPUS_MAX: usize = 1024;

/// One stopper per CPU.
pub(crate) struct CpuStoppers {
    shared: Box<Shared>,
    each: Vec<CpuStopper>,
    /// The same moment on two clocks.
    started: (Instant, u64),
}

/// State shared by the patcher and its stoppers.
struct Shared {
    stage: AtomicU32,
    /// Number of stoppers at real-time priority.
    raised: AtomicU32,
    /// When the first stopper reached it, in ticks, or 0.
    first: AtomicU64,
    /// Process of the patcher.
    patcher: i32,
    /// When each was last seen to run, in ticks; 0 before.
    beats: Box<[Heartbeat]>,
}

/// In a cache line of its own, since each is written all the time.
#[repr(align(64))]
#[derive(Default)]
struct Heartbeat(AtomicU64);

struct CpuStopper {
    pid: i32,
    /// Its stack, kept while it runs.
    _stack: Box<[u8]>,
    _task: Box<Task>,
}

/// The arguments of one stopper.
struct Task {
    shared: *const Shared,
    index: usize,
    processor: [u64; CPUS_MAX / 64],
}

impl CpuStoppers {
    /// Starts a stopper for each of the CPUs, all scheduled as idle. Fails if the kernel starts
    /// none.
    pub(crate) fn start(cpus: &[usize]) -> io::Result<Self> {
        let shared = Box::new(Shared {
            stage: AtomicU32::new(stage::MADE),
            raised: AtomicU32::new(0),
            first: AtomicU64::new(0),
            patcher: std::process::id() as i32,
            beats: cpus.iter().map(|_| Heartbeat::default()).collect(),
        });
        let mut stoppers =
            Self { shared, each: Vec::with_capacity(cpus.len()), started: (Instant::now(), ticks()) };
        for (index, processor) in cpus.iter().enumerate() {
            let mut set = [0_u64; CPUS_MAX / 64];
            let word =
                set.get_mut(processor / 64).ok_or_else(|| io::Error::from_raw_os_error(libc::EINVAL))?;
            *word |= 1 << (processor % 64);
            let task = Box::new(Task { shared: &raw const *stoppers.shared, index, processor: set });
            stoppers.each.push(CpuStopper::start(task)?);
        }
        Ok(stoppers)
    }

    /// Takes the CPUs when all are idle, or preempts them after `timeout`. Returns whether all are
    /// held. [`Self::release`] ends the hold for good.
    ///
    /// Threads that work during the hold must already have
    /// [`RealtimePriority`](super::RealtimePriority).
    pub(crate) fn take(&self, timeout: Duration) -> bool {
        if self.shared.advance(stage::MADE, stage::READY) {
            self.shared.wake();
        }
        self.wait_while(stage::READY, timeout);
        if self.shared.advance(stage::READY, stage::TAKING) {
            // A stopper that has not been scheduled yet cannot raise its own priority.
            for stopper in &self.each {
                if set_attributes(stopper.pid, &realtime()).is_err() {
                    self.release();
                }
            }
        }
        self.wait_while(stage::TAKING, TAKING_MAX);
        let is_held = self.shared.stage() == stage::HELD;
        if !is_held {
            self.release();
        }
        is_held
    }

    /// Extends the hold until release, subject to the long timeout. Returns whether the CPUs were
    /// still held.
    pub(crate) fn keep(&self) -> bool {
        self.shared.advance(stage::HELD, stage::WRITING)
    }

    /// Whether all CPUs are held.
    pub(crate) fn are_held(&self) -> bool {
        matches!(self.shared.stage(), stage::HELD | stage::WRITING)
    }

    /// Whether all CPUs are held at some moment from now on. All but the caller's need a fresh
    /// heartbeat, because the stage does not reveal a preempted stopper. Any preempting thread is
    /// off CPU by then.
    pub(crate) fn are_all_cpus_held(&self) -> bool {
        let (since, begun) = (ticks(), Instant::now());
        let is_absent = |beat: &&Heartbeat| beat.0.load(Ordering::Relaxed) < since;
        while self.are_held() && begun.elapsed() < HEARTBEAT_WAIT_MAX {
            if self.shared.beats.iter().filter(is_absent).count() <= 1 {
                return true;
            }
            std::hint::spin_loop();
        }
        false
    }

    /// For how long the first of the CPUs has been held.
    pub(crate) fn held_for(&self) -> Duration {
        let (start, start_ticks) = self.started;
        let (time, now) = (start.elapsed(), ticks());
        let first = match self.shared.first.load(Ordering::SeqCst) {
            0 => now,
            first => first,
        };
        let (held, all) = (now.saturating_sub(first), now.saturating_sub(start_ticks).max(1));
        let nanos = time.as_nanos() * u128::from(held) / u128::from(all);
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    /// Gives the CPUs back.
    pub(crate) fn release(&self) {
        self.shared.end();
    }

    /// Sleeps as long as the stage is `now`, up to a time.
    fn wait_while(&self, now: u32, time: Duration) {
        let end = Instant::now() + time;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            if self.shared.stage() != now || left.is_zero() {
                return;
            }
            let timeout =
                libc::timespec { tv_sec: left.as_secs() as i64, tv_nsec: i64::from(left.subsec_nanos()) };
            // SAFETY: the word and the time outlive the call; whatever the answer is, the stage is
            // looked at again.
            unsafe {
                libc::syscall(
                    libc::SYS_futex,
                    self.shared.stage.as_ptr(),
                    FUTEX_WAIT,
                    now,
                    &raw const timeout,
                )
            };
        }
    }
}

impl Drop for CpuStoppers {
    fn drop(&mut self) {
        self.release();
        for stopper in &self.each {
            // At idle priority it could take long to exit.
            let _ = set_attributes(stopper.pid, &none());
            let mut status = 0;
            // Retry after a signal: the stopper's memory must outlive it.
            // SAFETY: `status` is a live integer.
            while unsafe { libc::waitpid(stopper.pid, &raw mut status, libc::__WALL) } < 0
                && io::Error::last_os_error().raw_os_error() == Some(libc::EINTR)
            {}
        }
    }
}

impl CpuStopper {
    fn start(task: Box<Task>) -> io::Result<Self> {
        let mut stack = vec![0_u8; STACK_LEN].into_boxed_slice();
        let pid = call(|| {
            // SAFETY: the child runs only `hold`, and its stack and task outlive it
            // (`CpuStoppers::drop` waits for it). It shares this thread's TLS, which `hold` does
            // not touch. A signal handler would, but the child inherits a mask that blocks all
            // signals.
            unsafe {
                let mut all: libc::sigset_t = std::mem::zeroed();
                let mut before: libc::sigset_t = std::mem::zeroed();
                libc::sigfillset(&raw mut all);
                libc::pthread_sigmask(libc::SIG_SETMASK, &raw const all, &raw mut before);
                let top = stack.as_mut_ptr().add(STACK_LEN).map_addr(|top| top & !0xf);
                let argument = ptr::from_ref(&*task).cast_mut().cast();
                let made = check(i64::from(libc::clone(hold, top.cast(), libc::CLONE_VM, argument)));
                libc::pthread_sigmask(libc::SIG_SETMASK, &raw const before, ptr::null_mut());
                made
            }
        })?;
        Ok(Self { pid: pid as i32, _stack: stack, _task: task })
    }
}

impl Shared {
    fn stage(&self) -> u32 {
        self.stage.load(Ordering::SeqCst)
    }

    fn advance(&self, from: u32, to: u32) -> bool {
        self.stage.compare_exchange(from, to, Ordering::SeqCst, Ordering::SeqCst).is_ok()
    }

    /// Whether every stopper ran within the last microseconds, which means that the CPUs are
    /// otherwise idle.
    fn all_run(&self) -> bool {
        let now = ticks();
        self.beats.iter().all(|beat| {
            let seen = beat.0.load(Ordering::Relaxed);
            // The clocks of two CPUs may differ by a little.
            seen != 0 && now.abs_diff(seen) < RECENT_TICKS
        })
    }

    fn is_patcher_there(&self) -> bool {
        bare_call(libc::SYS_getppid, [0; 4]) == self.patcher as isize
    }
}

/// A stopper's main function. It must not touch thread-local storage (`errno`), allocate or panic.
extern "C" fn hold(argument: *mut libc::c_void) -> libc::c_int {
    // SAFETY: the `Task` that `CpuStopper::start` gave, which lives until this process has exited.
    let task = unsafe { &*argument.cast::<Task>() };
    // SAFETY: the same.
    let shared = unsafe { &*task.shared };
    // Files of the patcher's, locks among them, must not outlive it.
    bare_call(libc::SYS_close_range, [0, u32::MAX as usize, 0, 0]);
    let set = [0, size_of_val(&task.processor), task.processor.as_ptr().addr(), 0];
    let is_bound = bare_call(libc::SYS_sched_setaffinity, set) == 0;
    // The patcher may have raised its priority before it first ran.
    let is_ready =
        is_bound && (!matches!(shared.stage(), stage::MADE | stage::READY) || schedule(libc::SCHED_IDLE, 0));
    if is_ready {
        task.spin(shared);
    } else {
        shared.end();
    }
    // Exiting takes longer than the hold and should delay no one. But without the patcher, the
    // stopper must free the shared memory, which others may wait for.
    let policy = if shared.is_patcher_there() { libc::SCHED_IDLE } else { libc::SCHED_OTHER };
    schedule(policy, 0);
    0
}

impl Task {
    fn spin(&self, shared: &Shared) {
        let (mut spins, mut checks, mut is_raised) = (0_u32, 0_u32, false);
        loop {
            if let Some(beat) = shared.beats.get(self.index) {
                beat.0.store(ticks(), Ordering::Relaxed);
            }
            match shared.stage() {
                stage::READY => {
                    if shared.all_run() {
                        shared.advance(stage::READY, stage::TAKING);
                    }
                }
                stage::MADE => {
                    shared.wait(stage::MADE);
                    if !shared.is_patcher_there() {
                        return;
                    }
                }
                stage::OVER => return,
                now if !is_raised => {
                    if now != stage::TAKING || !schedule(libc::SCHED_FIFO, PRIORITY) {
                        return shared.end();
                    }
                    is_raised = true;
                    let _ = shared.first.compare_exchange(0, ticks(), Ordering::SeqCst, Ordering::SeqCst);
                    let raised = shared.raised.fetch_add(1, Ordering::SeqCst).wrapping_add(1);
                    if raised as usize == shared.beats.len() && shared.advance(stage::TAKING, stage::HELD) {
                        shared.wake();
                    }
                }
                now => {
                    let checks_max = match now {
                        stage::TAKING => CHECKS_TAKING_MAX,
                        stage::WRITING => CHECKS_WRITING_MAX,
                        _ => CHECKS_MAX,
                    };
                    if checks > checks_max && shared.advance(now, stage::OVER) {
                        return shared.wake();
                    }
                }
            }
            spins = spins.wrapping_add(1);
            if spins.is_multiple_of(SPINS_PER_CHECK) {
                checks = if is_raised { checks.wrapping_add(1) } else { 0 };
                if !shared.is_patcher_there() {
                    return;
                }
            }
            std::hint::spin_loop();
        }
    }
}

impl Shared {
    /// Ends the hold for all stoppers.
    fn end(&self) {
        self.stage.store(stage::OVER, Ordering::SeqCst);
        self.wake();
    }

    /// Wakes all that wait for another stage.
    fn wake(&self) {
        let word = self.stage.as_ptr().addr();
        bare_call(libc::SYS_futex, [word, FUTEX_WAKE as usize, i32::MAX as usize, 0]);
    }

    /// Sleeps as long as the stage is `now`, but not for long: a patcher that is killed wakes
    /// nobody.
    fn wait(&self, now: u32) {
        let time = libc::timespec { tv_sec: 0, tv_nsec: 20_000_000 };
        let word = self.stage.as_ptr().addr();
        bare_call(libc::SYS_futex, [word, FUTEX_WAIT as usize, now as usize, (&raw const time).addr()]);
    }
}

/// Sets the scheduling policy of the calling process.
fn schedule(policy: i32, priority: i32) -> bool {
    let parameters = libc::sched_param { sched_priority: priority };
    bare_call(libc::SYS_sched_setscheduler, [0, policy as usize, (&raw const parameters).addr(), 0]) == 0
}

fn realtime() -> libc::sched_attr {
    libc::sched_attr { sched_policy: libc::SCHED_FIFO as u32, sched_priority: PRIORITY as u32, ..none() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cpus::Cpus;
    use crate::sys::RealtimePriority;

    /// Runs `action` with all CPUs held. `None` without permission or if the CPUs are never
    /// available.
    fn with_all_held<T>(action: impl Fn(&CpuStoppers) -> T) -> Option<T> {
        let cpus = Cpus::online().filter(|online| online.lock(Duration::from_mins(1)))?;
        if !RealtimePriority::is_granted() {
            return None;
        }
        (0..100).find_map(|_| {
            let stoppers = CpuStoppers::start(&cpus.numbers).unwrap();
            let _realtime = RealtimePriority::begin();
            stoppers.take(Duration::from_millis(5)).then(|| action(&stoppers))
        })
    }

    fn spin(time: Duration) {
        let begun = Instant::now();
        while begun.elapsed() < time {
            std::hint::spin_loop();
        }
    }

    #[test]
    fn nobody_runs_while_the_processors_are_held() {
        let (count, is_over) = (AtomicU64::new(0), AtomicU32::new(0));
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    while is_over.load(Ordering::Relaxed) == 0 {
                        count.fetch_add(1, Ordering::Relaxed);
                    }
                });
            }
            let counts = with_all_held(|stoppers| {
                let before = count.load(Ordering::SeqCst);
                spin(Duration::from_micros(200));
                let after = count.load(Ordering::SeqCst);
                // On a slow machine the hold may have timed out.
                let were_held = stoppers.are_held();
                assert!(stoppers.held_for() >= Duration::from_micros(200));
                were_held.then_some((before, after))
            });
            if let Some(Some((before, after))) = counts {
                assert_eq!(before, after);
                while count.load(Ordering::Relaxed) == after {
                    std::thread::yield_now();
                }
            }
            is_over.store(1, Ordering::Relaxed);
        });
    }

    #[test]
    fn stoppers_time_out_if_the_patcher_blocks() {
        with_all_held(|stoppers| {
            let begun = Instant::now();
            while stoppers.are_held() {
                assert!(begun.elapsed() < Duration::from_mins(1));
                std::thread::sleep(Duration::from_micros(100));
            }
            assert!(!stoppers.keep(), "what has been given up can't be kept");
        });
    }
}
