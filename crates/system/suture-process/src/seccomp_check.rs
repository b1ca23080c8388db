//! Checks that a thread's seccomp filters allow the remote calls.
//!
//! A filter may kill the process for an unexpected call. The patcher therefore evaluates the
//! filters itself before the first call.

use std::io;

use suture_livepatch::arch::registers::Registers;
use suture_livepatch::outcome::Refusal;
use suture_livepatch::seccomp::{ARCH_X86_64, Action, SeccompData, evaluate};

use crate::syscalls::{SYS_CLOSE, SYS_GETPID, SYS_MEMFD_CREATE, SYS_MMAP, SYS_MUNMAP, SYS_RT_SIGPROCMASK};
use crate::{proc, sys};

/// More filters than any thread has.
const FILTERS_MAX: usize = 1024;
/// Placeholder for an address, length or descriptor, which no sensible filter tests.
const SOME: u64 = 0x1000;

/// Mode of a thread that may only read, write and exit; any other that is not 0 means filters.
pub(crate) const STRICT: u32 = 1;

const SYS_PRCTL: (u64, &str) = (157, "prctl");
const PR_SET_SYSCALL_USER_DISPATCH: u64 = 59;

/// Refuses if a stopped thread's filters forbid the remote calls made from `stub`. With syscall
/// user dispatch, the thread needs one more call to restore that setting itself.
pub(crate) fn check(tid: i32, stub: u64, is_dispatched: bool) -> Result<(), Refusal> {
    let dispatch = (SYS_PRCTL, [PR_SET_SYSCALL_USER_DISPATCH, 1, SOME, SOME, SOME, 0]);
    let calls: Vec<_> = calls().into_iter().chain(is_dispatched.then_some(dispatch)).collect();
    check_calls(tid, stub, &calls)
}

/// The same for one call.
pub(crate) fn check_call(
    tid: i32,
    stub: u64,
    call: (u64, &'static str),
    arguments: [u64; 6],
) -> Result<(), Refusal> {
    check_calls(tid, stub, &[(call, arguments)])
}

fn check_calls(tid: i32, stub: u64, calls: &[((u64, &'static str), [u64; 6])]) -> Result<(), Refusal> {
    match proc::status(tid).map_err(|_| Refusal::Gone)?.seccomp {
        0 => return Ok(()),
        STRICT => return Err(strict_mode_refusal()),
        _ => {}
    }
    let programs = programs(tid).map_err(|error| match error.raw_os_error() {
        Some(libc::EINVAL | libc::EIO) => Refusal::Unsupported(format!(
            "thread {tid} has a seccomp filter, and this kernel does not support reading it (CONFIG_CHECKPOINT_RESTORE)"
        )),
        Some(libc::ESRCH) => Refusal::Gone,
        _ => unreadable_filter(tid, missing_permission().unwrap_or(ADMIN)),
    })?;
    for &((number, name), args) in calls {
        let data = SeccompData { nr: number as i32, arch: ARCH_X86_64, instruction_pointer: stub + 2, args };
        let answer = match evaluate(&programs, &data) {
            Action::Allow | Action::Log => continue,
            Action::Errno(number) => io::Error::from_raw_os_error(i32::from(number)).to_string(),
            Action::Trace | Action::UserNotify => "a notification to another process".to_owned(),
            Action::Trap => "SIGSYS".to_owned(),
            Action::KillThread | Action::KillProcess => "killing the caller".to_owned(),
        };
        return Err(Refusal::Seccomp { call: name, answer });
    }
    Ok(())
}

/// Whether a stopped thread's filters allow `restart_syscall`. See
/// [`Registers::uses_restart_syscall`].
///
/// A program never makes that call itself, so a filter derived from its calls would kill it.
pub(crate) fn allow_continuing(tid: i32, registers: &Registers) -> bool {
    let Ok(programs) = programs(tid) else { return false };
    let data = SeccompData::continuing(registers, sys::is_32_bit_call(tid, registers));
    matches!(evaluate(&programs, &data), Action::Allow | Action::Log)
}

pub(crate) fn strict_mode_refusal() -> Refusal {
    let answer = "killing the caller: it may only read, write and exit".to_owned();
    Refusal::Seccomp { call: SYS_MMAP.1, answer }
}

pub(crate) fn unreadable_filter(tid: i32, missing: &str) -> Refusal {
    let what = format!("read the seccomp filter of thread {tid}");
    Refusal::NoPermission { what, missing: missing.to_owned() }
}

const ADMIN: &str = "CAP_SYS_ADMIN";

/// The permission for reading filters that this process is known to lack. A capability in a user
/// namespace may not be sufficient.
pub(crate) fn missing_permission() -> Option<&'static str> {
    const CAP_SYS_ADMIN: u64 = 1 << 21;
    let own = proc::status(std::process::id() as i32).ok()?;
    if own.seccomp != 0 {
        return Some("a suture that has no seccomp filter itself");
    }
    (own.capabilities & CAP_SYS_ADMIN == 0).then_some(ADMIN)
}

/// The calls that patching makes in a target, with arguments like those that it will have.
fn calls() -> [((u64, &'static str), [u64; 6]); 8] {
    let read_write = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    let read_execute = (libc::PROT_READ | libc::PROT_EXEC) as u64;
    let (fixed_private, at_free_place) = (0x12, 0x10_0002);
    [
        (SYS_MEMFD_CREATE, [SOME, 0x9, 0, 0, 0, 0]),
        (SYS_MMAP, [SOME, SOME, libc::PROT_NONE as u64, at_free_place, 3, SOME]),
        (SYS_MMAP, [SOME, SOME, read_write, fixed_private, 3, 0]),
        (SYS_MMAP, [SOME, SOME, read_execute, fixed_private, 3, SOME]),
        (SYS_MUNMAP, [SOME, SOME, 0, 0, 0, 0]),
        (SYS_CLOSE, [3, 0, 0, 0, 0, 0]),
        (SYS_RT_SIGPROCMASK, [2, SOME, 0, 8, 0, 0]),
        (SYS_GETPID, [0; 6]),
    ]
}

fn programs(tid: i32) -> io::Result<Vec<Vec<u8>>> {
    let mut programs = Vec::new();
    for index in 0..FILTERS_MAX {
        match sys::seccomp_filter(tid, index)? {
            Some(program) => programs.push(program),
            None => break,
        }
    }
    Ok(programs)
}
