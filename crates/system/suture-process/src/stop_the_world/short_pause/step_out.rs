//! Steps busy threads out of the replaced functions while all others stay stopped.
//!
//! Threads that never block may never be quiescent at the same time. All busy threads therefore run
//! together, each to a breakpoint after its function returns. Without breakpoints, each in turn is
//! resumed briefly and stopped again until it is outside.

use std::time::{Duration, Instant};

use suture_livepatch::outcome::Refusal;

use super::resume_order::ResumeOrder;
use crate::access::refused;
use crate::stack_check::StackCheck;
use crate::stop_the_world::{Busy, StepOutBudget, TracerThread, lock};
use crate::sys::{self, Breakpoint};
use crate::tracee::{Stop, Tracee};

/// Run time between polls: initial and maximum. Stopping the thread costs ten times as much. The
/// time grows if the thread has not moved.
const POLL_RUN: Duration = Duration::from_micros(4);
const POLL_RUN_MAX: Duration = Duration::from_micros(32);
/// Interval of timeout checks while waiting for breakpoints.
const BREAKPOINT_TICK: Duration = Duration::from_millis(1);

/// A thread that runs to a breakpoint.
pub(crate) struct Stepping {
    /// Its place in the list of the tracer thread.
    pub(super) thread: usize,
    pub(super) breakpoint: Breakpoint,
    /// Whether it has hit the breakpoint.
    has_hit: bool,
}

impl Stepping {
    pub(super) fn new(thread: usize, breakpoint: Breakpoint) -> Self {
        Self { thread, breakpoint, has_hit: false }
    }

    /// Checks whether the breakpoint caused the stop, and suppresses its signal if so.
    pub(super) fn see_stop(&mut self, thread: &mut Tracee) {
        if let Some(Stop::Signal(_)) = thread.stop
            && self.breakpoint.has_stopped(thread.tid).unwrap_or(false)
        {
            self.has_hit = true;
            thread.suppress_signal();
        }
    }
}

impl TracerThread<'_> {
    /// Steps out busy threads, unless the stop has been refused.
    pub(crate) fn step_out_all(
        &mut self,
        busy: Vec<Busy>,
        budget: StepOutBudget,
        checker: &mut dyn StackCheck,
    ) {
        if busy.is_empty() || self.shared.reason.is_there() {
            return;
        }
        let threads = lock(&self.shared.claimed).len() as u32;
        let end = Instant::now() + budget.all.min(budget.per_thread * threads);
        // Threads that step out together pool their budgets.
        let time = budget.each.max(budget.per_thread * busy.len() as u32);
        let mut busy = self.step_out_by_breakpoints(busy, end.min(Instant::now() + time), checker);
        // Handle the thread that stayed busy last time first, so that no other thread waits for it.
        busy.sort_by_key(|busy| Some(self.threads[busy.thread].tid) == budget.last_busy);
        while let (false, Some(busy)) = (self.shared.reason.is_there(), busy.pop()) {
            let until = end.min(Instant::now() + budget.each);
            if let Err(why) = self.step_out_by_polling(busy, until, checker) {
                self.shared.reason.refuse(why);
            }
        }
    }

    /// Runs the threads to breakpoints concurrently. Returns those that got no breakpoint.
    fn step_out_by_breakpoints(
        &mut self,
        busy: Vec<Busy>,
        until: Instant,
        checker: &mut dyn StackCheck,
    ) -> Vec<Busy> {
        if let Some(alarm) = &self.alarm {
            // A failure only makes timeout checks less frequent.
            let _ = alarm.set_period(BREAKPOINT_TICK);
        }
        let mut without = Vec::new();
        let mut busy = busy;
        let mut has_any_hit = false;
        while !busy.is_empty() && !self.shared.reason.is_there() {
            // A used breakpoint would occupy one of the thread's few debug registers.
            self.spent.clear();
            let mut stepping = Vec::new();
            for busy in busy {
                match self.breakpoint(&busy) {
                    Some(breakpoint) => stepping.push(Stepping::new(busy.thread, breakpoint)),
                    None => without.push(busy),
                }
            }
            let known = self.threads.len();
            self.run_to_breakpoints(&mut stepping, until);
            if let Err(why) = self.check_new_threads(known, checker) {
                self.shared.reason.refuse(why);
            }
            has_any_hit |= stepping.iter().any(|stepping| stepping.has_hit);
            busy = self.still_busy(stepping, checker);
            if Instant::now() >= until {
                break;
            }
        }
        if has_any_hit && let Some(late) = busy.pop() {
            self.shared.reason.refuse(self.refusal(late, checker));
        }
        // If none was hit, breakpoints may not work at all.
        without.append(&mut busy);
        without
    }

    /// The breakpoint for a busy thread; `None` if it has to do without.
    fn breakpoint(&self, busy: &Busy) -> Option<Breakpoint> {
        let tid = self.threads[busy.thread].tid;
        let signal = sys::harmless_signal(self.shared.caught_signals, sys::signal_mask(tid).ok()?)?;
        let set = Breakpoint::set(tid, busy.obstacle.way_out?, signal);
        set.inspect_err(|error| tracing::debug!(tid, %error, "no breakpoint")).ok()
    }

    /// Runs threads to their breakpoints and interrupts those that time out. All are stopped
    /// afterwards, even on errors. A thread detached without inspection could see a spurious
    /// `EINTR`.
    fn run_to_breakpoints(&mut self, stepping: &mut [Stepping], until: Instant) {
        let queue = ResumeOrder::new(self.shared.pid, stepping.len(), stepping.len());
        stepping.sort_by_cached_key(|stepping| queue.place(&self.threads[stepping.thread]));
        for stepping in &*stepping {
            if let Err(error) = self.threads[stepping.thread].resume() {
                self.refuse(&error);
            }
        }
        let mut late = Vec::new();
        // The last first, as when all are stopped.
        for stepping in stepping.iter_mut().rev() {
            let index = stepping.thread;
            match self.threads[index].wait_stopped_until(until) {
                Ok(Some(stop)) => {
                    self.adopt_child(stop);
                    stepping.see_stop(&mut self.threads[index]);
                }
                Ok(None) => late.push(index),
                Err(why) => self.shared.reason.refuse(why),
            }
        }
        for index in &late {
            if let Err(error) = self.threads[*index].interrupt() {
                self.refuse(&error);
            }
        }
        for index in late {
            self.wait(index);
        }
        for stepping in stepping {
            self.disarm(stepping);
        }
    }

    /// Disables the breakpoint of a stopped thread. One that was not hit could still fire after the
    /// release.
    pub(super) fn disarm(&mut self, stepping: &mut Stepping) {
        if stepping.has_hit {
            return;
        }
        if let Err(error) = stepping.breakpoint.disarm() {
            self.refuse(&error);
        }
        if let Err(why) = self.take_signal(stepping) {
            self.shared.reason.refuse(why);
        }
    }

    /// Consumes the signal of a breakpoint that was hit just as the thread stopped for another
    /// reason. The target might install a handler before the thread runs again.
    fn take_signal(&mut self, stepping: &mut Stepping) -> Result<(), Refusal> {
        let index = stepping.thread;
        while !stepping.has_hit && self.threads[index].has_deliverable_signal(stepping.breakpoint.signal) {
            // It stops for the next pending signal before it executes anything.
            self.threads[index].resume().map_err(|error| refused(self.shared.pid, &error))?;
            self.wait_stopped(index)?;
            stepping.see_stop(&mut self.threads[index]);
        }
        Ok(())
    }

    /// Returns the stepped threads that are still busy. Records a refusal if one is blocked in the
    /// kernel.
    fn still_busy(&mut self, stepping: Vec<Stepping>, checker: &mut dyn StackCheck) -> Vec<Busy> {
        let (threads, spent): (Vec<_>, Vec<_>) =
            stepping.into_iter().map(|stepping| (stepping.thread, stepping.breakpoint)).unzip();
        self.spent.extend(spent);
        if self.shared.reason.is_there() { Vec::new() } else { self.check_stacks(threads, checker) }
    }

    /// Runs and rechecks a busy thread until it is quiescent. On timeout, reports the last
    /// obstacle. Threads that it creates are stopped and checked too.
    fn step_out_by_polling(
        &mut self,
        busy: Busy,
        until: Instant,
        checker: &mut dyn StackCheck,
    ) -> Result<(), Refusal> {
        let Busy { thread: index, mut obstacle } = busy;
        let mut run = POLL_RUN;
        while Instant::now() < until {
            let before = self.threads[index].registers;
            let known = self.threads.len();
            self.threads[index].let_run(run).map_err(|error| refused(self.shared.pid, &error))?;
            self.wait_stopped(index)?;
            // Unchanged registers mean that it was interrupted before it was scheduled.
            let has_moved = self.threads[index].registers != before;
            run *= if has_moved && run >= POLL_RUN_MAX { 1 } else { 2 };
            self.check_new_threads(known, checker)?;
            if self.threads[index].stop == Some(Stop::Gone) {
                return Ok(());
            }
            match checker.check(&[&self.threads[index]]).pop().flatten() {
                None => return Ok(()),
                Some(again) if self.threads[index].is_running() => obstacle = again,
                Some(other) => return Err(self.refusal(Busy { thread: index, obstacle: other }, checker)),
            }
        }
        Err(self.refusal(Busy { thread: index, obstacle }, checker))
    }

    /// Waits for the new threads from index `known` on, and for their children. All must be
    /// quiescent.
    fn check_new_threads(&mut self, known: usize, checker: &mut dyn StackCheck) -> Result<(), Refusal> {
        let mut created = known;
        while created < self.threads.len() {
            self.wait_stopped(created)?;
            created += 1;
        }
        let stopped: Vec<&Tracee> =
            self.threads.iter().skip(known).filter(|thread| thread.is_stopped()).collect();
        let looked = checker.check(&stopped);
        match stopped.into_iter().zip(looked).find_map(|(thread, found)| Some((thread, found?))) {
            Some((thread, obstacle)) => Err(checker.refusal(thread, obstacle)),
            None => Ok(()),
        }
    }
}
