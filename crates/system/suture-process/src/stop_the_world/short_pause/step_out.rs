//! Busy threads that run step out of the replaced functions, while all others stand.
//!
//! In a program whose threads never sleep there is no moment at which all of them are elsewhere; this makes one.
//! All that are busy run on together, each to a breakpoint behind the function that it is in. Where the kernel grants
//! no breakpoints each alone is let run for a moment and stopped again, until it happens to stand elsewhere.

use std::time::{Duration, Instant};

use suture_livepatch::outcome::Refusal;

use super::resume_order::ResumeOrder;
use crate::access::refused;
use crate::stack_check::StackCheck;
use crate::stop_the_world::{Busy, StepOutBudget, TracerThread, lock};
use crate::sys::{self, Breakpoint};
use crate::tracee::{Stop, Tracee};

/// How long a thread that is followed is let run at a time, at first and at most: to stop it costs ten times as much. It
/// may be more if it then has not moved.
const POLL_RUN: Duration = Duration::from_micros(4);
const POLL_RUN_MAX: Duration = Duration::from_micros(32);
/// How often a hand that waits for threads to come to their breakpoints looks at the clock.
const BREAKPOINT_TICK: Duration = Duration::from_millis(1);

/// One that is being led.
struct Stepping {
    busy: Busy,
    breakpoint: Breakpoint,
    /// Whether it has come to the breakpoint.
    has_hit: bool,
}

impl Stepping {
    /// Sees whether it is the breakpoint that the thread has stopped for, and takes its signal away if so.
    fn see_stop(&mut self, thread: &mut Tracee) {
        if let Some(Stop::Signal(_)) = thread.stop
            && self.breakpoint.has_stopped(thread.tid).unwrap_or(false)
        {
            self.has_hit = true;
            thread.suppress_signal();
        }
    }
}

impl TracerThread<'_> {
    /// Leads busy threads out, as long as there is no reason against it all.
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
        // Led together, they share what each alone could have.
        let time = budget.each.max(budget.per_thread * busy.len() as u32);
        let mut busy = self.step_out_by_breakpoints(busy, end.min(Instant::now() + time), checker);
        // The one that would not leave the last time comes first: then nobody else waits for it.
        busy.sort_by_key(|busy| Some(self.threads[busy.thread].tid) == budget.last_busy);
        while let (false, Some(busy)) = (self.shared.reason.is_there(), busy.pop()) {
            let until = end.min(Instant::now() + budget.each);
            if let Err(why) = self.step_out_by_polling(busy, until, checker) {
                self.shared.reason.refuse(why);
            }
        }
    }

    /// Leads threads to breakpoints, all together. Gives those for which the kernel grants none.
    fn step_out_by_breakpoints(
        &mut self,
        busy: Vec<Busy>,
        until: Instant,
        checker: &mut dyn StackCheck,
    ) -> Vec<Busy> {
        if let Some(alarm) = &self.alarm {
            // Without it the clock is looked at less often; nothing else depends on it.
            let _ = alarm.ring_every(BREAKPOINT_TICK);
        }
        let mut without = Vec::new();
        let mut busy = busy;
        let mut has_any_hit = false;
        while !busy.is_empty() && !self.shared.reason.is_there() {
            // What a thread has used up would be one of its few.
            self.spent.clear();
            let mut stepping = Vec::new();
            for busy in busy {
                match self.breakpoint(&busy) {
                    Some(breakpoint) => stepping.push(Stepping { busy, breakpoint, has_hit: false }),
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
            self.shared.reason.refuse(checker.refusal(&self.threads[late.thread], late.obstacle));
        }
        // Where none came breakpoints may not work at all.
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

    /// Lets threads run to their breakpoints, and stops those that have not come there in time. All stand afterwards, whatever
    /// happens: one that was let go unseen could take patch image that it was interrupted.
    fn run_to_breakpoints(&mut self, stepping: &mut [Stepping], until: Instant) {
        let queue = ResumeOrder::new(self.shared.pid, stepping.len(), stepping.len());
        stepping.sort_by_cached_key(|stepping| queue.place(&self.threads[stepping.busy.thread]));
        for stepping in &*stepping {
            if let Err(error) = self.threads[stepping.busy.thread].resume() {
                self.refuse(&error);
            }
        }
        let mut late = Vec::new();
        // The last first, as when all are stopped.
        for stepping in stepping.iter_mut().rev() {
            let index = stepping.busy.thread;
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
        // One that has not come to its breakpoint would yet, when all run again.
        for stepping in stepping.iter_mut().filter(|stepping| !stepping.has_hit) {
            if let Err(error) = stepping.breakpoint.disarm() {
                self.refuse(&error);
            }
            if let Err(why) = self.take_signal(stepping) {
                self.shared.reason.refuse(why);
            }
        }
    }

    /// Takes the breakpoint's signal from a thread that has come to it just when it stopped for something else: the program
    /// may have a handler for it by the time the thread runs again.
    fn take_signal(&mut self, stepping: &mut Stepping) -> Result<(), Refusal> {
        let index = stepping.busy.thread;
        while !stepping.has_hit && self.threads[index].is_about_to_get(stepping.breakpoint.signal) {
            // It stops for the next signal that waits before it executes anything.
            self.threads[index].resume().map_err(|error| refused(self.shared.pid, &error))?;
            self.wait_stopped(index)?;
            stepping.see_stop(&mut self.threads[index]);
        }
        Ok(())
    }

    /// Those of the led that are busy still, wherever they stand now. Gives the reason for one that waits in the kernel.
    fn still_busy(&mut self, stepping: Vec<Stepping>, checker: &mut dyn StackCheck) -> Vec<Busy> {
        let (threads, spent): (Vec<_>, Vec<_>) =
            stepping.into_iter().map(|stepping| (stepping.busy.thread, stepping.breakpoint)).unzip();
        self.spent.extend(spent);
        self.check_stacks(threads, checker)
    }

    /// Lets a busy thread run, and looks again and again until it is clear or time is up; then the last
    /// obstacle counts. Threads that it starts meanwhile are stopped and looked at too.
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
            // If it stands where it stood, it was asked to stop before it had a processor.
            let has_moved = self.threads[index].registers != before;
            run *= if has_moved && run >= POLL_RUN_MAX { 1 } else { 2 };
            self.check_new_threads(known, checker)?;
            if self.threads[index].stop == Some(Stop::Gone) {
                return Ok(());
            }
            match checker.check(&[&self.threads[index]]).pop().flatten() {
                None => return Ok(()),
                Some(again) if self.threads[index].is_running() => obstacle = again,
                Some(other) => return Err(checker.refusal(&self.threads[index], other)),
            }
        }
        Err(checker.refusal(&self.threads[index], obstacle))
    }

    /// Waits for the threads from `known` on, which others have started, and for what these start. None may be in the way.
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
