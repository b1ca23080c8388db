//! Seizes, stops, inspects and detaches one thread.

use std::io;
use std::time::{Duration, Instant};

use suture_livepatch::arch::registers::Registers;
use suture_livepatch::outcome::Refusal;

use crate::{proc, seccomp_check, sys};

/// Why a traced thread has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// `PTRACE_INTERRUPT`, a group-stop or the initial stop of a new thread.
    Event,
    /// A signal is about to be delivered.
    Signal(i32),
    /// It has started this thread and is still in the call that did.
    Clone(i32),
    /// It enters or leaves a system call.
    SystemCall,
    /// It has exited.
    Gone,
}

/// A seized thread.
#[derive(Debug)]
pub(crate) struct Tracee {
    pub(crate) tid: i32,
    /// The reason for its stop, if it is stopped.
    pub(crate) stop: Option<Stop>,
    /// The registers that it will resume with. Valid while it is stopped.
    pub(crate) registers: Registers,
    /// Whether it has seccomp filters, or `None` if unchecked. Checking takes longer than stopping
    /// it.
    pub(crate) is_filtered: Option<bool>,
}

/// How long a thread may stay in the kernel without answering, before the stop is given up.
const UNINTERRUPTIBLE_MAX: Duration = Duration::from_millis(20);
/// How long a runnable thread may wait for a CPU.
const STARVED_MAX: Duration = Duration::from_secs(10);

impl Tracee {
    /// Seizes a thread of `pid` without its future children. Returns `false` if it has exited.
    pub(crate) fn seize(pid: i32, tid: i32) -> io::Result<bool> {
        Ok(proc::has_thread(pid, tid) && Self::seized(pid, tid, sys::seize(tid, false))?)
    }

    /// Seizes a thread of `pid` and its future children, each of which must be detached too.
    pub(crate) fn seize_with_children(pid: i32, tid: i32) -> io::Result<bool> {
        Ok(proc::has_thread(pid, tid) && Self::seized(pid, tid, sys::seize(tid, true))?)
    }

    /// Until a thread is seized, it can exit and its id can go to another process.
    fn seized(pid: i32, tid: i32, result: io::Result<()>) -> io::Result<bool> {
        match result {
            Ok(()) if proc::has_thread(pid, tid) => Ok(true),
            Ok(()) => Self::new(tid).release_running().map(|()| false),
            Err(error) if error.raw_os_error() == Some(libc::ESRCH) => Ok(false),
            // The kernel answers `EPERM` for a thread that is ending.
            Err(_) if proc::has_thread_ended(pid, tid) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Detaches from a running thread. The kernel allows that only after a stop.
    fn release_running(mut self) -> io::Result<()> {
        let _alarm = sys::Alarm::begin()?;
        self.interrupt()?;
        self.wait_stopped().map_err(io::Error::other)?;
        self.release()
    }

    /// A thread that was seized explicitly or auto-attached at its creation.
    pub(crate) fn new(tid: i32) -> Self {
        Self { tid, stop: None, registers: Registers::default(), is_filtered: None }
    }

    /// Asks it to stop.
    pub(crate) fn interrupt(&self) -> io::Result<()> {
        ignore_gone(sys::interrupt(self.tid))
    }

    /// Waits for the stop and hides the interruption from the thread. The caller must have an alarm
    /// running. Fails if the thread does not stop.
    pub(crate) fn wait_stopped(&mut self) -> Result<Stop, Refusal> {
        let begun = Instant::now();
        let mut in_kernel_since = None;
        loop {
            match sys::wait(self.tid, true) {
                Ok(Some(status)) => return self.stopped(status).map_err(|error| self.failed(&error)),
                // The main thread's exit is reported only after all others are reaped. One of them
                // may be a tracee that we do not know yet.
                Ok(None) if self.has_ended() => {
                    self.stop = Some(Stop::Gone);
                    return Ok(Stop::Gone);
                }
                Ok(None) => self.still_running(begun, &mut in_kernel_since)?,
                Err(error) if error.raw_os_error() == Some(libc::ECHILD) => {
                    self.stop = Some(Stop::Gone);
                    return Ok(Stop::Gone);
                }
                Err(error) => return Err(self.failed(&error)),
            }
        }
    }

    /// Waits up to `until` for a thread that was not interrupted. `None` if it is still running
    /// then.
    pub(crate) fn wait_stopped_until(&mut self, until: Instant) -> Result<Option<Stop>, Refusal> {
        loop {
            let is_early = Instant::now() < until;
            match sys::wait(self.tid, is_early) {
                Ok(Some(status)) => {
                    return self.stopped(status).map(Some).map_err(|error| self.failed(&error));
                }
                Ok(None) if is_early => {}
                Ok(None) => return Ok(None),
                Err(error) if error.raw_os_error() == Some(libc::ECHILD) => {
                    self.stop = Some(Stop::Gone);
                    return Ok(self.stop);
                }
                Err(error) => return Err(self.failed(&error)),
            }
        }
    }

    fn stopped(&mut self, status: i32) -> io::Result<Stop> {
        let stop = decode(self.tid, status)?;
        self.stop = Some(stop);
        if stop != Stop::Gone {
            match sys::registers(self.tid) {
                Ok(registers) => self.registers = registers,
                Err(error) if error.raw_os_error() == Some(libc::ESRCH) => {
                    self.stop = Some(Stop::Gone);
                    return Ok(Stop::Gone);
                }
                Err(error) => return Err(error),
            }
        }
        if matches!(stop, Stop::Event | Stop::Signal(_)) && self.hide_interruption() {
            ignore_gone(sys::set_registers(self.tid, &self.registers))?;
        }
        Ok(stop)
    }

    /// Makes an interrupted system call restart transparently. Returns whether registers were
    /// changed.
    fn hide_interruption(&mut self) -> bool {
        if self.registers.uses_restart_syscall() && self.is_filtered() {
            return !seccomp_check::allow_continuing(self.tid, &self.registers)
                && self.registers.begin_anew();
        }
        self.registers.hide_interruption()
    }

    /// Filters cannot be removed, but may have been added since the last check.
    fn is_filtered(&mut self) -> bool {
        if self.is_filtered != Some(true) {
            let asked = sys::has_filters(self.tid);
            self.is_filtered = Some(asked.unwrap_or_else(|| proc::is_filtered(self.tid)));
        }
        self.is_filtered == Some(true)
    }

    fn has_ended(&self) -> bool {
        proc::state_and_start(self.tid).is_ok_and(|(state, _)| matches!(state, 'Z' | 'X'))
    }

    fn still_running(&self, begun: Instant, in_kernel_since: &mut Option<Instant>) -> Result<(), Refusal> {
        let state = proc::state_and_start(self.tid).map_or('X', |(state, _)| state);
        if state == 'D' {
            let since = *in_kernel_since.get_or_insert_with(Instant::now);
            if since.elapsed() > UNINTERRUPTIBLE_MAX {
                return Err(self.unstoppable("it waits in the kernel and can't be interrupted there"));
            }
        } else {
            *in_kernel_since = None;
        }
        if begun.elapsed() > STARVED_MAX {
            return Err(self.unstoppable("it gets no processor"));
        }
        Ok(())
    }

    /// Whether it is stopped.
    pub(crate) fn is_stopped(&self) -> bool {
        !matches!(self.stop, None | Some(Stop::Gone))
    }

    /// Whether it makes progress when resumed, rather than blocking indefinitely.
    pub(crate) fn is_running(&self) -> bool {
        !self.registers.in_system_call() || matches!(self.stop, Some(Stop::Clone(_)))
    }

    /// Whether it is stopped with `signal` pending, to be delivered before its next instruction.
    pub(crate) fn has_deliverable_signal(&self, signal: i32) -> bool {
        let bit = 1 << (signal - 1);
        let waits = |status: proc::Status| status.pending_signals & !status.blocked_signals & bit != 0;
        self.is_stopped() && proc::status(self.tid).is_ok_and(waits)
    }

    /// Resumes it, delivering any intercepted signal.
    pub(crate) fn resume(&mut self) -> io::Result<()> {
        let signal = match self.stop.take() {
            Some(Stop::Signal(signal)) => signal,
            _ => 0,
        };
        ignore_gone(sys::resume(self.tid, signal))
    }

    /// Lets it run for about `time`, and asks it to stop again.
    pub(crate) fn let_run(&mut self, time: Duration) -> io::Result<()> {
        self.resume()?;
        // Sleep, because the tracee may need this CPU.
        std::thread::sleep(time);
        self.interrupt()
    }

    /// Discards the intercepted signal.
    pub(crate) fn suppress_signal(&mut self) {
        if let Some(Stop::Signal(_)) = self.stop {
            self.stop = Some(Stop::Event);
        }
    }

    /// Detaches, delivering any intercepted signal.
    pub(crate) fn release(&mut self) -> io::Result<()> {
        let signal = match self.stop.take() {
            None | Some(Stop::Gone) => return Ok(()),
            Some(Stop::Signal(signal)) => signal,
            Some(Stop::Event | Stop::Clone(_) | Stop::SystemCall) => 0,
        };
        ignore_gone(sys::detach(self.tid, signal))
    }

    fn unstoppable(&self, why: &str) -> Refusal {
        Refusal::Unstoppable { thread: self.tid, thread_name: proc::name(self.tid), why: why.to_owned() }
    }

    fn failed(&self, error: &io::Error) -> Refusal {
        let what = format!("stop thread {} ({})", self.tid, proc::name(self.tid));
        Refusal::System { what, error: error.to_string() }
    }
}

/// Decodes a `waitpid` status.
pub(crate) fn decode(tid: i32, status: i32) -> io::Result<Stop> {
    if !libc::WIFSTOPPED(status) {
        return Ok(Stop::Gone);
    }
    let signal = libc::WSTOPSIG(status);
    Ok(match status >> 16 {
        libc::PTRACE_EVENT_STOP => Stop::Event,
        libc::PTRACE_EVENT_CLONE => Stop::Clone(sys::event_message(tid)?),
        _ if signal == libc::SIGTRAP | 0x80 => Stop::SystemCall,
        _ => Stop::Signal(signal),
    })
}

/// Ignores the error for a thread that has exited.
pub(crate) fn ignore_gone(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::path::Path;
    use std::process::{Command, Stdio};

    use super::*;
    use crate::sys::Alarm;

    #[test]
    fn an_id_that_went_to_another_process_counts_as_exited_and_is_released() {
        let mut other = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let (pid, tid) = (std::process::id() as i32, other.id() as i32);
        assert!(!Tracee::seize(pid, tid).unwrap());
        assert!(!Tracee::seized(pid, tid, sys::seize(tid, true)).unwrap());
        assert_eq!(proc::status(tid).unwrap().tracer, 0);
        assert!(other.wait().unwrap().success());
    }

    #[test]
    fn a_denial_counts_only_while_the_thread_lives() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let pid = child.id() as i32;
        let denied = || Tracee::seized(pid, pid, Err(io::Error::from_raw_os_error(libc::EPERM)));
        assert_eq!(denied().unwrap_err().raw_os_error(), Some(libc::EPERM));
        child.wait().unwrap();
        assert!(!denied().unwrap());
    }

    /// The filter kills a thread whose sleep is resumed by `restart_syscall`.
    #[test]
    fn a_thread_that_got_a_filter_since_somebody_looked_is_not_killed() {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("waits");
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fixtures/c/waits.c");
        let compiled =
            Command::new("gcc").arg("-O2").arg("-o").arg(&program).arg(source).arg("-pthread").status();
        assert!(compiled.unwrap().success());
        let mut command = Command::new(program);
        command.args(["nanosleep", "enough"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let (mut asked, said) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        let mut answers = BufReader::new(said).lines();
        let tid = child.id() as i32;
        for _ in 0..20 {
            writeln!(asked, "5").unwrap();
            assert_eq!(answers.next().unwrap().unwrap(), "5");
            assert!(Tracee::seize(tid, tid).unwrap());
            let mut tracee = Tracee { is_filtered: Some(false), ..Tracee::new(tid) };
            let _alarm = Alarm::begin().unwrap();
            tracee.interrupt().unwrap();
            tracee.wait_stopped().unwrap();
            tracee.release().unwrap();
        }
        drop(asked);
        assert!(child.wait().unwrap().success());
    }
}
