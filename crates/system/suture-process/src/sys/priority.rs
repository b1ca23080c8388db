//! Scheduling priorities that keep the patcher from delaying the target process.
//!
//! Preparation takes milliseconds. A target thread that wakes on the patcher's CPU would wait out
//! its time slice, which is as bad as a pause. A `SCHED_IDLE` thread (`sched(7)`) is preempted at
//! once. On busy CPUs, however, it can starve while holding a kernel lock. A watchdog returns
//! starved threads to normal priority with the shortest time slice.

use std::collections::BTreeMap;
use std::io;
use std::marker::PhantomData;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::check;
use super::cpu::as_started;
use super::sched::{attributes, none, set_attributes};

/// The shortest time slice that the kernel grants, in nanoseconds (`__setparam_fair` in
/// kernel/sched/syscalls.c, from 6.12).
pub(super) const SLICE_NS: u64 = 100_000;
/// The watchdog's check interval.
const PERIOD: Duration = Duration::from_millis(4);
/// A runnable thread with less CPU time per period is starved.
const SHARE_MIN: Duration = Duration::from_micros(400);

/// Gives the calling thread and its new threads idle priority until dropped. Without permission to
/// restore the priority, it only shortens the time slice, if the kernel supports that.
pub(crate) struct IdlePriority {
    /// Ties the guard to its thread.
    _here: PhantomData<*const ()>,
    /// As the thread was before; `None` if nothing is to be put back.
    before: Option<libc::sched_attr>,
}

impl IdlePriority {
    pub(crate) fn begin() -> Self {
        let mut idle = Self { _here: PhantomData, before: None };
        let Ok(before) = attributes(0).map(as_started) else { return idle };
        let is_fair = [libc::SCHED_OTHER, libc::SCHED_BATCH].contains(&(before.sched_policy as i32));
        if !is_fair {
            // Keep an inherited idle policy or one that the user chose.
            return idle;
        }
        // A failure harmlessly leaves the thread unchanged. Shorten the slice first, because
        // starting the watchdog takes longer than one slice.
        let short = with_short_slices(&before);
        let _ = set_attributes(0, &short);
        let mut watchdog = WATCHDOG.lock();
        if !watchdog.was_one_starved && may_return(&short) && watchdog.has_thread() {
            watchdog.usual.get_or_insert(before);
            let _ = set_attributes(0, &libc::sched_attr { sched_policy: IDLE, ..before });
        }
        watchdog.guards += 1;
        WATCHDOG.begun.notify_one();
        idle.before = Some(before);
        idle
    }
}

/// Gives the calling thread and its new threads idle priority until the process exits.
pub fn use_idle_priority() {
    std::mem::forget(IdlePriority::begin());
}

/// Gives the calling thread and its new threads real-time priority, and disables idle priority. Use
/// it for a newly started target, which has no clients yet and should be patched quickly.
pub fn use_realtime_priority() {
    WATCHDOG.lock().was_one_starved = true;
    let realtime = libc::sched_attr {
        sched_policy: libc::SCHED_RR as u32,
        sched_priority: RealtimePriority::PRIORITY - 1,
        ..none()
    };
    // Without permission the scheduling stays unchanged.
    let _ = set_attributes(0, &realtime);
}

/// Restores the normal time slice, which `sys/entry.rs` shortened. Call it on the main thread.
pub fn use_normal_priority() {
    if let Ok(now) = attributes(0) {
        // A failure only costs the thread some CPU time.
        let _ = set_attributes(0, &as_started(now));
    }
}

impl Drop for IdlePriority {
    fn drop(&mut self) {
        if let Some(before) = &self.before {
            let mut watchdog = WATCHDOG.lock();
            watchdog.guards -= 1;
            // Restore the previous attributes. If the permission was lost since, keep the current
            // ones.
            let _ = set_attributes(0, before);
        }
    }
}

const IDLE: u32 = libc::SCHED_IDLE as u32;

fn with_short_slices(before: &libc::sched_attr) -> libc::sched_attr {
    libc::sched_attr { sched_runtime: SLICE_NS, ..*before }
}

/// Whether the thread could leave `SCHED_IDLE` again. Tested by lowering its nice value by one,
/// which needs the same permission.
fn may_return(now: &libc::sched_attr) -> bool {
    const NICE_MIN: i32 = -20;
    let less_nice = libc::sched_attr { sched_nice: (now.sched_nice - 1).max(NICE_MIN), ..*now };
    set_attributes(0, &less_nice).and_then(|()| set_attributes(0, now)).is_ok()
}

/// Gives the calling thread real-time priority until dropped.
///
/// Otherwise the patcher would queue behind the target's many runnable threads, which lengthens the
/// pause.
pub(crate) struct RealtimePriority {
    before: Option<libc::sched_attr>,
}

impl RealtimePriority {
    /// The lowest priority above the CPU stoppers.
    pub(super) const PRIORITY: u32 = 2;

    /// Whether this thread may use real-time priority.
    pub(crate) fn is_granted() -> bool {
        let realtime = Self::begin();
        let is_granted = attributes(0).is_ok_and(|now| now.sched_policy == libc::SCHED_FIFO as u32);
        drop(realtime);
        is_granted
    }

    /// Without permission, the thread at least leaves idle priority.
    pub(crate) fn begin() -> Self {
        let realtime = libc::sched_attr {
            sched_policy: libc::SCHED_FIFO as u32,
            sched_flags: libc::SCHED_FLAG_RESET_ON_FORK as u64,
            sched_priority: Self::PRIORITY,
            ..none()
        };
        let watchdog = WATCHDOG.lock();
        let before = attributes(0).ok();
        if set_attributes(0, &realtime).is_err()
            && let Some(usual) =
                watchdog.usual.filter(|_| before.is_some_and(|before| before.sched_policy == IDLE))
        {
            let _ = set_attributes(0, &usual);
        }
        Self { before }
    }

    /// Leaves the priority as it is, for a thread that is about to end.
    pub(crate) fn keep(mut self) {
        self.before = None;
    }
}

impl Drop for RealtimePriority {
    fn drop(&mut self) {
        if let Some(before) = self.before {
            let watchdog = WATCHDOG.lock();
            let lifted = watchdog.usual.filter(|_| watchdog.was_one_starved && before.sched_policy == IDLE);
            // Restore the previous attributes. If the permission was lost since, keep the current
            // ones.
            let _ = set_attributes(0, &lifted.map_or(before, |usual| with_short_slices(&usual)));
        }
    }
}

/// Monitors this process's idle-priority threads for starvation.
struct Watchdog {
    state: Mutex<WatchdogState>,
    /// Notified when there is a thread to monitor.
    begun: Condvar,
}

static WATCHDOG: Watchdog = Watchdog {
    state: Mutex::new(WatchdogState {
        has_thread: false,
        was_one_starved: false,
        usual: None,
        guards: 0,
        used: BTreeMap::new(),
    }),
    begun: Condvar::new(),
};

struct WatchdogState {
    has_thread: bool,
    /// Whether starvation was detected, which disables idle priority.
    was_one_starved: bool,
    /// The original attributes of the first idle thread.
    usual: Option<libc::sched_attr>,
    /// Number of active [`IdlePriority`] guards.
    guards: usize,
    /// The CPU time of each thread at the last check.
    used: BTreeMap<i32, Duration>,
}

impl Watchdog {
    fn lock(&self) -> MutexGuard<'_, WatchdogState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The watchdog loop, which runs until the process exits. Short slices and little work get it
    /// scheduled promptly even on busy CPUs.
    fn keep(&self) {
        if let Ok(own) = attributes(0) {
            let _ = set_attributes(0, &with_short_slices(&own));
        }
        let mut watched = self.lock();
        loop {
            let waited = self.begun.wait_while(watched, |watched| watched.guards == 0);
            drop(waited.unwrap_or_else(PoisonError::into_inner));
            std::thread::sleep(PERIOD);
            watched = self.lock();
            watched.check_starvation();
        }
    }
}

impl WatchdogState {
    /// Starts the watchdog thread if needed. Returns whether it runs.
    fn has_thread(&mut self) -> bool {
        if !self.has_thread {
            let thread = std::thread::Builder::new().name("watch".to_owned()).spawn(|| WATCHDOG.keep());
            self.has_thread = thread.is_ok();
        }
        self.has_thread
    }

    /// Checks all idle-priority threads, including new ones that have not run yet. If one is
    /// starved, all leave idle priority.
    fn check_starvation(&mut self) {
        let is_idle = |tid: &i32| attributes(*tid).is_ok_and(|found| found.sched_policy == IDLE);
        let idle: Vec<i32> = own_threads().into_iter().filter(is_idle).collect();
        let mut is_one_starved = false;
        let mut seen = BTreeMap::new();
        for (tid, used) in idle.iter().filter_map(|tid| Some((*tid, used(*tid).ok()?))) {
            let before = self.used.get(&tid).copied();
            let is_short = before.is_some_and(|before| used.saturating_sub(before) < SHARE_MIN);
            is_one_starved |= is_short && is_runnable(tid);
            seen.insert(tid, used);
        }
        self.used = seen;
        if let Some(usual) = self.usual.filter(|_| is_one_starved) {
            self.was_one_starved = true;
            for tid in idle {
                // It has exited, or the permission is lost; in neither case is there anything
                // better to do.
                let _ = set_attributes(tid, &with_short_slices(&usual));
            }
        }
    }
}

/// The threads of this process. These calls are not counted, because their timing is unrelated to
/// patching.
fn own_threads() -> Vec<i32> {
    let tasks = std::fs::read_dir("/proc/self/task");
    tasks.map_or_else(
        |_| Vec::new(),
        |tasks| tasks.filter_map(|task| task.ok()?.file_name().to_str()?.parse().ok()).collect(),
    )
}

/// Whether a thread of this process would run if it could.
fn is_runnable(tid: i32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/self/task/{tid}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with('R'))
}

/// The CPU time of a thread of this process.
fn used(tid: i32) -> io::Result<Duration> {
    /// `CPUCLOCK_PERTHREAD_MASK | CPUCLOCK_SCHED`, in include/linux/posix-timers_types.h.
    const THREAD_CLOCK: i32 = 4 | 2;
    let clock = (!tid << 3) | THREAD_CLOCK;
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the kernel writes the structure, which outlives the call.
    check(i64::from(unsafe { libc::clock_gettime(clock, &raw mut time) }))?;
    Ok(Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Instant;

    use super::*;
    use crate::cpus::pin_to_one_cpu;

    fn policy() -> i32 {
        attributes(0).unwrap().sched_policy as i32
    }

    /// Asserts idle priority, unless starvation has ended it.
    fn assert_idle() {
        assert!(policy() == libc::SCHED_IDLE || WATCHDOG.lock().was_one_starved);
    }

    /// Whether this user may leave idle priority, which the test requires.
    fn is_permitted() -> bool {
        may_return(&attributes(0).unwrap())
    }

    /// This is one test, because starvation of any thread ends idle priority for the whole process.
    #[test]
    fn idle_priority_ends_when_a_thread_starves() {
        assert!(is_permitted(), "this test needs root");
        let before = policy();
        let idle = IdlePriority::begin();
        assert_idle();
        // A nested guard has no effect.
        drop(IdlePriority::begin());
        assert_idle();
        let realtime = RealtimePriority::begin();
        assert_eq!(policy(), libc::SCHED_FIFO);
        drop(realtime);
        assert_idle();
        drop(idle);
        assert_eq!(policy(), before);

        let (is_over, begun) = (AtomicBool::new(false), Instant::now());
        std::thread::scope(|scope| {
            scope.spawn(|| {
                pin_to_one_cpu();
                while !is_over.load(Ordering::Relaxed) && begun.elapsed() < Duration::from_mins(1) {
                    std::hint::spin_loop();
                }
            });
            let starved = scope.spawn(|| {
                pin_to_one_cpu();
                let _idle = IdlePriority::begin();
                // A new thread inherits idle priority and may starve before it first runs.
                let child = std::thread::spawn(policy);
                while policy() == libc::SCHED_IDLE && begun.elapsed() < Duration::from_secs(50) {
                    std::hint::spin_loop();
                }
                child.join().unwrap();
                policy()
            });
            let policy = starved.join().unwrap();
            is_over.store(true, Ordering::Relaxed);
            assert_eq!(policy, before, "a starved thread is like any other");
        });
    }
}
