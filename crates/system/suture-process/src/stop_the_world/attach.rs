//! Seizing all threads of a process, by one tracer thread or by several, before the stop.

use std::io;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use suture_livepatch::outcome::Refusal;

use super::{TracerThread, lock};
use crate::access::refused;
use crate::tracee::Tracee;
use crate::{proc, sys};

/// How often the list of threads is read again before a process that starts threads faster than
/// they can be seized is given up for this attempt.
const LISTINGS_MAX: usize = 1000;
/// Time allowed for the kernel to detach the tracees of an exited tracer thread.
const FORMER_TRACER_MAX: Duration = Duration::from_millis(50);

/// The result of seizing a thread.
enum Seized {
    /// This tracer owns it.
    Ours,
    /// It was auto-attached to the tracer of its parent thread.
    OtherTracer(i32),
    /// It has exited.
    Gone,
}

impl TracerThread<'_> {
    /// Seizes threads until a listing shows no unclaimed one. The kernel auto-attaches the children
    /// of seized threads, and [`super::census`] catches the exceptions.
    pub(super) fn seize_all(&mut self) {
        self.meet();
        for listing in 0..LISTINGS_MAX {
            self.seize_listed(listing == 0);
            self.meet();
            if self.is_leader {
                let again = !self.shared.reason.is_there() && self.is_one_free();
                self.shared.again.store(again, Ordering::SeqCst);
            }
            self.meet();
            if !self.shared.again.load(Ordering::SeqCst) {
                return self.take_strays();
            }
        }
        let why = "it starts threads faster than they can be seized".to_owned();
        let (thread, thread_name) = (self.shared.pid, proc::name(self.shared.pid));
        self.shared.reason.refuse(Refusal::Unstoppable { thread, thread_name, why });
        self.take_strays();
    }

    /// Seizes one thread before all others, and returns its place in the list. After a failure,
    /// [`Self::seize_all`] tries again and reports it.
    pub(super) fn seize_first(&mut self, tid: i32) -> Option<usize> {
        matches!(self.seize_in_time(tid), Ok(Seized::Ours)).then(|| {
            lock(&self.shared.claimed).insert(tid);
            self.threads.push(Tracee::new(tid));
            self.threads.len() - 1
        })
    }

    /// Seizes unclaimed threads, at most an equal share if `is_fair`. The tracer with the most
    /// threads determines the pause.
    fn seize_listed(&mut self, is_fair: bool) {
        let Ok(listed) = proc::threads(self.shared.pid) else {
            return self.shared.reason.refuse(Refusal::Gone);
        };
        let share = if is_fair { listed.len().div_ceil(self.shared.tracer_count) } else { usize::MAX };
        for tid in listed {
            if self.threads.len() >= share {
                return;
            }
            if !lock(&self.shared.claimed).insert(tid) || proc::is_kernel_worker(self.shared.pid, tid) {
                continue;
            }
            match self.seize_in_time(tid) {
                Ok(Seized::Ours) => {
                    let is_filtered = Some(proc::is_filtered(tid));
                    self.threads.push(Tracee { is_filtered, ..Tracee::new(tid) });
                }
                Ok(Seized::OtherTracer(tracer)) => lock(&self.shared.strays).push((tracer, tid)),
                Ok(Seized::Gone) => {}
                Err(error) => return self.shared.reason.refuse(refused(self.shared.pid, &error)),
            }
        }
    }

    fn is_one_free(&self) -> bool {
        let claimed = lock(&self.shared.claimed);
        proc::threads(self.shared.pid).is_ok_and(|listed| listed.iter().any(|tid| !claimed.contains(tid)))
    }

    fn take_strays(&mut self) {
        let own = sys::thread_id();
        for (tracer, tid) in lock(&self.shared.strays).iter() {
            if *tracer == own && !self.threads.iter().any(|known| known.tid == *tid) {
                self.threads.push(Tracee::new(*tid));
            }
        }
    }

    /// Seizes a thread.
    ///
    /// The child of a seized thread already belongs to its parent's tracer. A thread may also still
    /// belong to the previous attempt, until shortly after that tracer was joined.
    fn seize_in_time(&self, tid: i32) -> io::Result<Seized> {
        let begun = Instant::now();
        loop {
            // Read first: this thread may wait long for a CPU, and the last try must come after that.
            let is_early = begun.elapsed() < FORMER_TRACER_MAX;
            let error = match Tracee::seize_with_children(self.shared.pid, tid) {
                Err(error) if error.raw_os_error() == Some(libc::EPERM) => error,
                Err(error) => return Err(error),
                Ok(true) => return Ok(Seized::Ours),
                Ok(false) => return Ok(Seized::Gone),
            };
            match proc::thread_status(self.shared.pid, tid).map_or(0, |status| status.tracer) {
                tracer if tracer == sys::thread_id() => return Ok(Seized::Ours),
                tracer if lock(&self.shared.tracers).contains(&tracer) => {
                    return Ok(Seized::OtherTracer(tracer));
                }
                tracer if proc::is_own_thread(tracer) && is_early => std::thread::yield_now(),
                // Untraced now: it was detached between the two checks, or has exited.
                0 if is_early => std::thread::yield_now(),
                _ => return Err(error),
            }
        }
    }
}
