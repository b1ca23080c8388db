//! Hardware breakpoints that disappear with the patcher.
//!
//! A `ptrace` breakpoint outlives a killed patcher, and its trap kills the target. A perf
//! breakpoint (`perf_event_open(2)`, `PERF_TYPE_BREAKPOINT`) is a file descriptor that closes with
//! the patcher. The kernel only counts its hits and raises no `SIGTRAP`.
//!
//! To stop the thread, the descriptor sends a signal that is ignored by default (`fcntl(2)`,
//! `F_SETSIG` and `F_SETOWN_EX`). A tracee still enters a signal-delivery stop before its next
//! instruction.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use super::events::{Attributes, Subject};
use super::{call, check, ptrace_value};

/// Signals that are ignored by default (`signal(7)`).
const IGNORED_BY_DEFAULT: [i32; 3] = [libc::SIGURG, libc::SIGWINCH, libc::SIGCHLD];

/// Picks a signal that stops a tracee without other effects, or `None` if all candidates are
/// `caught` or `blocked`. The masks have bit n-1 for signal n.
pub(crate) fn harmless_signal(caught: u64, blocked: u64) -> Option<i32> {
    IGNORED_BY_DEFAULT.into_iter().find(|signal| (caught | blocked) & (1 << (signal - 1)) == 0)
}

const TYPE_BREAKPOINT: u32 = 5;
const COUNT_SOFTWARE_DUMMY: u64 = 9;
const ON_EXECUTION: u32 = 4;
const DISABLED: u64 = 1 << 0;
const EXCLUDE_KERNEL: u64 = 1 << 5;
const EXCLUDE_HYPERVISOR: u64 = 1 << 6;
const IOCTL_DISABLE: libc::c_ulong = 0x2401;
const IOCTL_REFRESH: libc::c_ulong = 0x2402;

/// From include/uapi/asm-generic/fcntl.h.
const F_SETSIG: i32 = 10;
const F_SETOWN_EX: i32 = 15;
const F_OWNER_TID: i32 = 0;

/// `si_code` values of I/O signals (include/uapi/asm-generic/siginfo.h). The last is used for
/// signals that have their own codes (`send_sigio_to_task` in fs/fcntl.c).
const POLL_IN: i32 = 1;
const POLL_HUP: i32 = 6;
const SI_SIGIO: i32 = -5;

/// `struct f_owner_ex`, in include/uapi/asm-generic/fcntl.h.
#[repr(C)]
struct Owner {
    kind: i32,
    id: i32,
}

/// An event that counts nothing.
fn none() -> Attributes {
    let flags = DISABLED | EXCLUDE_KERNEL | EXCLUDE_HYPERVISOR;
    Attributes { flags, ..Attributes::software(COUNT_SOFTWARE_DUMMY) }
}

fn execution(address: u64) -> Attributes {
    Attributes {
        kind: TYPE_BREAKPOINT,
        config: 0,
        sample_period: 1,
        breakpoint_kind: ON_EXECUTION,
        breakpoint_address: address,
        breakpoint_len: size_of::<libc::c_long>() as u64,
        ..none()
    }
}

/// Keeps the kernel ready for breakpoints until dropped.
///
/// For the first per-thread perf event, the kernel patches its own code and synchronizes all CPUs.
/// These milliseconds must not fall into the stop. A caller that patches newly started processes
/// keeps this permanently, at a few nanoseconds per context switch.
#[derive(Debug)]
pub struct Readiness {
    _event: OwnedFd,
}

impl Readiness {
    /// Makes the kernel ready. Fails if the kernel grants no events.
    pub fn begin() -> io::Result<Self> {
        Ok(Self { _event: none().open(Subject::Thread(0))? })
    }
}

/// A breakpoint of one thread, good for one hit.
#[derive(Debug)]
pub(crate) struct Breakpoint {
    event: OwnedFd,
    /// The signal that stops the thread.
    pub(crate) signal: i32,
}

impl Breakpoint {
    /// Sets a breakpoint for a tracee of the caller. It stops with `signal` before executing
    /// `address` (see [`harmless_signal`]). Fails if the kernel refuses or no debug register is
    /// free.
    pub(crate) fn set(tid: i32, address: u64, signal: i32) -> io::Result<Self> {
        let event = execution(address).open(Subject::Thread(tid))?;
        let fd = event.as_raw_fd();
        let owner = Owner { kind: F_OWNER_TID, id: tid };
        call(|| {
            // SAFETY: a descriptor of ours and a number.
            check(i64::from(unsafe { libc::fcntl(fd, F_SETSIG, signal) }))?;
            // SAFETY: a descriptor of ours; the kernel reads the structure, which outlives the
            // call.
            check(i64::from(unsafe { libc::fcntl(fd, F_SETOWN_EX, &raw const owner) }))?;
            // SAFETY: a descriptor of ours and a number.
            check(i64::from(unsafe { libc::fcntl(fd, libc::F_SETFL, libc::O_ASYNC) }))?;
            // SAFETY: a descriptor of ours and a number.
            check(i64::from(unsafe { libc::ioctl(fd, IOCTL_REFRESH, 1) }))
        })?;
        Ok(Self { event, signal })
    }

    /// Whether this breakpoint caused the tracee's signal-delivery stop.
    pub(crate) fn has_stopped(&self, tid: i32) -> io::Result<bool> {
        /// Indices of `si_code` and `si_fd` in `siginfo_t`, in 4-byte words.
        const CODE: usize = 2;
        const DESCRIPTOR: usize = 6;
        let mut info = [0_i32; size_of::<libc::siginfo_t>() / size_of::<i32>()];
        ptrace_value(libc::PTRACE_GETSIGINFO, tid, 0, info.as_mut_ptr())?;
        let is_of_a_file = matches!(info[CODE], POLL_IN..=POLL_HUP | SI_SIGIO);
        Ok(is_of_a_file && info[DESCRIPTOR] == self.event.as_raw_fd())
    }

    /// Disables the breakpoint.
    pub(crate) fn disarm(&self) -> io::Result<()> {
        // SAFETY: a descriptor of ours and a number.
        call(|| check(i64::from(unsafe { libc::ioctl(self.event.as_raw_fd(), IOCTL_DISABLE, 0) }))).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_that_the_program_uses_is_not_taken() {
        let bit = |signal: i32| 1_u64 << (signal - 1);
        assert_eq!(harmless_signal(0, 0), Some(libc::SIGURG));
        assert_eq!(harmless_signal(bit(libc::SIGURG), 0), Some(libc::SIGWINCH));
        assert_eq!(harmless_signal(bit(libc::SIGURG), bit(libc::SIGWINCH)), Some(libc::SIGCHLD));
        assert_eq!(harmless_signal(u64::MAX, 0), None);
    }
}
