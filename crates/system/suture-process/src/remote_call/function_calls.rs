//! Intercepts system calls of a remote function that depend on or change the borrowed thread's
//! state.
//!
//! - `nanosleep` and `clock_nanosleep` overwrite the restart block, so the interrupted call would
//!   fail with `EINTR`. The patcher emulates the sleep by keeping the thread stopped.
//! - A new thread would inherit the function's signal mask, which blocks nearly everything. The
//!   function therefore sees and changes the thread's original mask.

use std::io;
use std::time::{Duration, Instant};

use suture_livepatch::arch::registers::Registers;
use suture_livepatch::memory::Memory as _;

use crate::memory::RemoteMemory;
use crate::sys;

const SYS_RT_SIGPROCMASK: u64 = 14;
const SYS_RT_SIGRETURN: u64 = 15;
const SYS_NANOSLEEP: u64 = 35;
/// A harmless call, checked against every seccomp filter before a function runs.
const SYS_GETPID: u64 = 39;
const SYS_CLOCK_NANOSLEEP: u64 = 230;
const TIMER_ABSTIME: u64 = 1;
/// Clocks that advance equally for all processes.
const COMMON_CLOCKS: [i32; 4] =
    [libc::CLOCK_REALTIME, libc::CLOCK_MONOTONIC, libc::CLOCK_BOOTTIME, libc::CLOCK_TAI];
/// Interval for checking whether the thread was killed during an emulated sleep.
const SLEEP_TICK: Duration = Duration::from_millis(10);

/// The calls of one function.
pub(super) struct FunctionCalls<'m> {
    memory: &'m RemoteMemory,
    tid: i32,
    /// The signals that are blocked while it runs.
    blocked: u64,
    /// The signal mask that the function sees.
    seen: u64,
    /// The call that it is in.
    inside: Option<Call>,
    /// Whether the kernel can't continue the thread's own wait any more.
    pub(super) is_wait_forgotten: bool,
}

enum Call {
    Any,
    SignalMask,
    Slept,
}

impl<'m> FunctionCalls<'m> {
    /// `masks`: the signals that are blocked, and those that the thread itself blocks.
    pub(super) fn new(memory: &'m RemoteMemory, tid: i32, [blocked, seen]: [u64; 2]) -> Self {
        Self { memory, tid, blocked, seen, inside: None, is_wait_forgotten: false }
    }

    /// Defers a signal sent by a process until the thread is restored. The kernel requeues a signal
    /// that is blocked at delivery (kernel/signal.c, `ptrace_signal`).
    pub(super) fn defer_signal(&mut self, signal: i32) -> io::Result<()> {
        self.blocked |= 1 << (signal - 1);
        sys::set_signal_mask(self.tid, self.blocked)
    }

    /// Handles a system call entry or exit stop. The call must finish by `until`.
    pub(super) fn see(&mut self, registers: &Registers, until: Instant) -> io::Result<()> {
        match self.inside.take() {
            None => self.inside = Some(self.enter(registers, until)?),
            Some(Call::Any) => {}
            Some(Call::SignalMask) => {
                self.seen = sys::signal_mask(self.tid)?;
                sys::set_signal_mask(self.tid, self.blocked)?;
            }
            Some(Call::Slept) => sys::set_registers(self.tid, &Registers { rax: 0, ..*registers })?,
        }
        Ok(())
    }

    fn enter(&mut self, registers: &Registers, until: Instant) -> io::Result<Call> {
        match registers.orig_rax {
            SYS_RT_SIGPROCMASK => {
                sys::set_signal_mask(self.tid, self.seen)?;
                return Ok(Call::SignalMask);
            }
            SYS_RT_SIGRETURN => self.is_wait_forgotten = true,
            SYS_NANOSLEEP | SYS_CLOCK_NANOSLEEP => {
                let wakes = self.sleep(registers).and_then(|time| Instant::now().checked_add(time));
                if let Some(wakes) = wakes.filter(|wakes| *wakes < until) {
                    self.stay_stopped_until(wakes)?;
                    sys::set_registers(self.tid, &Registers { orig_rax: SYS_GETPID, ..*registers })?;
                    return Ok(Call::Slept);
                }
                self.is_wait_forgotten = true;
            }
            _ => {}
        }
        Ok(Call::Any)
    }

    /// How long the thread is about to sleep; `None` if only the kernel can tell.
    fn sleep(&self, registers: &Registers) -> Option<Duration> {
        const NANOS: u64 = 1_000_000_000;
        let (clock, flags, time) = match registers.orig_rax {
            SYS_NANOSLEEP => (libc::CLOCK_MONOTONIC, 0, registers.rdi),
            _ => (registers.rdi as i32, registers.rsi, registers.rdx),
        };
        let (seconds, nanos) = (self.memory.read_u64(time).ok()?, self.memory.read_u64(time + 8).ok()?);
        if !COMMON_CLOCKS.contains(&clock) || seconds > i64::MAX as u64 || nanos >= NANOS {
            return None;
        }
        let time = Duration::new(seconds, nanos as u32);
        match flags {
            0 => Some(time),
            TIMER_ABSTIME if self.has_our_clocks() => sys::time_until(clock, time).ok(),
            _ => None,
        }
    }

    fn has_our_clocks(&self) -> bool {
        let clocks = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/time")).ok();
        clocks("self") == clocks(&self.tid.to_string())
    }

    fn stay_stopped_until(&self, wakes: Instant) -> io::Result<()> {
        while let Some(rest) = wakes.checked_duration_since(Instant::now()).filter(|rest| !rest.is_zero()) {
            std::thread::sleep(rest.min(SLEEP_TICK));
            if sys::wait(self.tid, false)?.is_some() {
                return Err(io::Error::from_raw_os_error(libc::ESRCH));
            }
        }
        Ok(())
    }
}
