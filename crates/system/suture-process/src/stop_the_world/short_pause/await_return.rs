//! Begins a stop at the moment when the threads that stay in a replaced function are outside.
//!
//! A thread may block or compute there for long, and come back at once. Stops at random times miss
//! the moment in between, and stepping out would keep all other threads stopped. So these threads
//! get breakpoints while the whole process runs.
//!
//! A single thread is caught when it returns. The workers of a pool are caught before their next call,
//! when they have done their job and would only wait. The others take the jobs meanwhile.

use std::io;
use std::time::{Duration, Instant};

use suture_livepatch::unwind::call_before;

use super::step_out::Stepping;
use crate::memory::RemoteMemory;
use crate::stop_the_world::TracerThread;
use crate::sys::{self, Alarm, Breakpoint};
use crate::tracee::{Stop, Tracee};

const NOTHING_NEW: Duration = Duration::from_micros(20);

/// A thread that prevented a switch, and where it leaves the replaced function.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BusyThread {
    pub(crate) tid: i32,
    pub(crate) way_out: u64,
    /// Read during the stop. A blocked thread shows the mask of its system call instead.
    pub(crate) blocked_signals: u64,
}

/// The threads whose arrival begins the stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Awaited {
    pub(crate) threads: Vec<BusyThread>,
    /// When the stop begins without any.
    pub(crate) until: Instant,
    /// How long the first one waits for the others.
    pub(crate) hold: Duration,
}

/// The end of a wait.
#[derive(Default)]
pub(crate) struct Arrival {
    /// The breakpoints, for [`TracerThread::end_await`].
    pub(crate) stepping: Vec<Stepping>,
    /// Since when a thread stands still.
    pub(crate) held_since: Option<Instant>,
}

impl BusyThread {
    /// Describes a stopped thread.
    pub(crate) fn of(thread: &Tracee, way_out: Option<u64>) -> Option<Self> {
        let tid = thread.tid;
        Some(Self { tid, way_out: way_out?, blocked_signals: sys::signal_mask(tid).ok()? })
    }
}

impl TracerThread<'_> {
    /// Seizes the threads and waits until all have stopped, or the time is over. A thread that can't get a
    /// breakpoint isn't waited for.
    pub(crate) fn await_return(&mut self, awaited: &Awaited, memory: &RemoteMemory) -> Arrival {
        let is_pool = awaited.threads.len() > 1;
        let mut arrival = Arrival::default();
        for thread in &awaited.threads {
            let call = is_pool.then(|| call_before(thread.way_out, memory)).flatten();
            arrival.stepping.extend(self.arm(thread, call.unwrap_or(thread.way_out)));
        }
        match arrival.stepping.as_slice() {
            [] => return arrival,
            [one] => tracing::debug!(tid = self.threads[one.thread].tid, "waiting for a thread to return"),
            all => tracing::debug!(threads = all.len(), "waiting for several threads to return"),
        }
        if let Err(error) = self.follow(&mut arrival, awaited) {
            self.refuse(&error);
        }
        arrival
    }

    fn arm(&mut self, thread: &BusyThread, address: u64) -> Option<Stepping> {
        let signal = sys::harmless_signal(self.shared.caught_signals, thread.blocked_signals)?;
        let index = self.seize_first(thread.tid)?;
        let set = Breakpoint::set(thread.tid, address, signal);
        let breakpoint = set.inspect_err(|error| tracing::debug!(%error, "no breakpoint")).ok()?;
        Some(Stepping::new(index, breakpoint))
    }

    /// Lets the threads get their signals and start threads, until each has stopped for another reason.
    fn follow(&mut self, arrival: &mut Arrival, awaited: &Awaited) -> io::Result<()> {
        let _alarm = Alarm::begin()?;
        loop {
            let until = arrival.held_since.map_or(awaited.until, |since| since + awaited.hold);
            let (is_early, mut has_news) = (Instant::now() < until, false);
            // Threads without a breakpoint are seized too, and stand still at each signal.
            for (index, thread) in self.threads.iter_mut().enumerate().filter(|(_, own)| own.stop.is_none()) {
                if thread.wait_stopped_until(Instant::now()).map_err(io::Error::other)?.is_none() {
                    continue;
                }
                has_news = true;
                if let Some(stepping) = arrival.stepping.iter_mut().find(|own| own.thread == index) {
                    stepping.see_stop(thread);
                }
                if !(is_early && go_on(thread)?) && thread.is_stopped() {
                    arrival.held_since.get_or_insert_with(Instant::now);
                }
            }
            if !is_early || arrival.stepping.iter().all(|own| self.threads[own.thread].stop.is_some()) {
                return Ok(());
            }
            // A new thread may report before its parent, which then needs this CPU.
            if !has_news {
                std::thread::sleep(NOTHING_NEW);
            }
            sys::wait_for_any();
        }
    }

    /// Takes the breakpoint out of a thread, which is stopped by now.
    pub(crate) fn end_await(&mut self, mut stepping: Stepping) {
        stepping.see_stop(&mut self.threads[stepping.thread]);
        self.disarm(&mut stepping);
        self.spent.push(stepping.breakpoint);
    }
}

/// Resumes a thread that has only got a signal or started a thread. Returns whether it runs again.
fn go_on(thread: &mut Tracee) -> io::Result<bool> {
    match thread.stop {
        Some(Stop::Signal(_)) => {}
        Some(Stop::Clone(child)) => {
            let mut child = Tracee::new(child);
            child.wait_stopped().map_err(io::Error::other)?;
            child.release()?;
        }
        _ => return Ok(false),
    }
    thread.resume().map(|()| true)
}
