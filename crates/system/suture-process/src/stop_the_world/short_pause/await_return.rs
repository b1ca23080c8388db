//! Begins a stop at the moment when a busy thread returns from a replaced function.
//!
//! A thread may block or compute there for long, and come back at once. Stops at random times miss
//! the moment in between, and stepping out would keep all other threads stopped. So this one thread
//! gets a breakpoint while the whole process runs.

use std::io;
use std::time::Instant;

use super::step_out::Stepping;
use crate::stop_the_world::TracerThread;
use crate::sys::{self, Alarm, Breakpoint};
use crate::tracee::{Stop, Tracee};

/// A thread that prevented a switch, and where it leaves the replaced function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BusyThread {
    pub(crate) tid: i32,
    pub(crate) way_out: u64,
    /// Read during the stop. A blocked thread shows the mask of its system call instead.
    pub(crate) blocked_signals: u64,
}

/// A thread whose return begins the stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Awaited {
    pub(crate) thread: BusyThread,
    /// When the stop begins without it.
    pub(crate) until: Instant,
}

impl BusyThread {
    /// Describes a stopped thread.
    pub(crate) fn of(thread: &Tracee, way_out: Option<u64>) -> Option<Self> {
        let tid = thread.tid;
        Some(Self { tid, way_out: way_out?, blocked_signals: sys::signal_mask(tid).ok()? })
    }
}

impl TracerThread<'_> {
    /// Seizes the thread and waits until it has stopped, or the time is over. Returns its
    /// breakpoint for [`Self::end_await`], or `None` if there is none and nothing was waited for.
    pub(crate) fn await_return(&mut self, Awaited { thread, until }: Awaited) -> Option<Stepping> {
        let signal = sys::harmless_signal(self.shared.caught_signals, thread.blocked_signals)?;
        let index = self.seize_first(thread.tid)?;
        let set = Breakpoint::set(thread.tid, thread.way_out, signal);
        let breakpoint = set.inspect_err(|error| tracing::debug!(%error, "no breakpoint")).ok()?;
        let mut stepping = Stepping::new(index, breakpoint);
        tracing::debug!(tid = thread.tid, "waiting for a thread to return");
        if let Err(error) = self.follow(&mut stepping, until) {
            self.refuse(&error);
        }
        Some(stepping)
    }

    /// Lets the thread get its signals and start threads, until it stops for another reason.
    fn follow(&mut self, stepping: &mut Stepping, until: Instant) -> io::Result<()> {
        let _alarm = Alarm::begin()?;
        let thread = &mut self.threads[stepping.thread];
        while thread.wait_stopped_until(until).map_err(io::Error::other)?.is_some() {
            stepping.see_stop(thread);
            match thread.stop.filter(|_| Instant::now() < until) {
                Some(Stop::Signal(_)) => {}
                Some(Stop::Clone(child)) => {
                    let mut child = Tracee::new(child);
                    child.wait_stopped().map_err(io::Error::other)?;
                    child.release()?;
                }
                _ => break,
            }
            thread.resume()?;
        }
        Ok(())
    }

    /// Takes the breakpoint out of the thread, which is stopped by now.
    pub(crate) fn end_await(&mut self, mut stepping: Stepping) {
        stepping.see_stop(&mut self.threads[stepping.thread]);
        self.disarm(&mut stepping);
        self.spent.push(stepping.breakpoint);
    }
}
