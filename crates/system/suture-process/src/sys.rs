//! The kernel interface. [`call`] wraps every system call that changes the target process, stops or
//! releases a thread, or writes a file.
//!
//! It counts the calls, so that a test can kill the patcher after each in turn. Read-only queries
//! (`queries`, links and directories of `/proc`) and the patcher's own timers and scheduling are
//! not counted. Dying after one of those leaves the same state as dying before it.
//!
//! All `unsafe` of the crate is in this module and its children.

mod breakpoints;
mod call_state;
mod context_switches;
#[cfg_attr(target_arch = "x86_64", path = "sys/x86_64.rs")]
#[cfg_attr(target_arch = "aarch64", path = "sys/aarch64.rs")]
mod cpu;
mod cpu_stoppers;
pub(crate) mod descendants;
#[cfg(target_arch = "x86_64")]
mod entry;
mod events;
mod job_control;
mod name_services;
mod priority;
mod queries;
mod ring;
mod sched;
mod stop_signals;

use std::io;
use std::os::fd::{AsRawFd, FromRawFd};
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

pub use breakpoints::Readiness;
pub(crate) use breakpoints::{Breakpoint, harmless_signal};
pub(crate) use call_state::{
    dispatch, has_filters, is_32_bit_call, seccomp_filter, set_dispatch, time_until,
};
pub(crate) use context_switches::{ContextSwitches, Event, SwitchedOut};
pub(crate) use cpu::{registers, set_registers};
pub(crate) use cpu_stoppers::CpuStoppers;
pub(crate) use job_control::NoSuspension;
pub use name_services::{leave_out_name_services, user_name};
pub(crate) use priority::{IdlePriority, RealtimePriority};
pub use priority::{use_idle_priority, use_normal_priority, use_realtime_priority};
pub(crate) use queries::{
    descriptor, is_free, is_ordinary, is_there, peek_at, peek_file, peek_spans, run_time,
};
pub(crate) use sched::{Alarm, CpuLatencyGuard};
pub use stop_signals::StopSignals;

/// Test hook. `kill-after:N` kills the patcher after call N, counted from 1. `kill-after:N:PID`
/// kills that process instead.
const FAULT_VARIABLE: &str = "SUTURE_FAULT";

static CALLS: AtomicU64 = AtomicU64::new(0);

/// Runs one system call, counts it, and dies if a test wants that.
pub(crate) fn call<T>(body: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let result = body();
    let number = CALLS.fetch_add(1, Ordering::Relaxed) + 1;
    if let Some((at, victim)) = fault()
        && at == number
    {
        // SAFETY: sends a signal; no memory is involved.
        unsafe { libc::kill(victim.unwrap_or_else(|| libc::getpid()), libc::SIGKILL) };
        tracing::warn!(number, "{FAULT_VARIABLE} has killed the process");
    }
    result
}

/// How many system calls patching has made in this process, for tests that kill it after each in
/// turn.
pub fn calls_made() -> u64 {
    CALLS.load(Ordering::Relaxed)
}

/// The call number and the PID to kill. No PID means this process.
fn fault() -> Option<(u64, Option<i32>)> {
    static FAULT: OnceLock<Option<(u64, Option<i32>)>> = OnceLock::new();
    *FAULT.get_or_init(|| {
        let text = std::env::var(FAULT_VARIABLE).ok()?;
        let mut words = text.strip_prefix("kill-after:")?.split(':');
        let number = words.next()?.parse().ok()?;
        let victim = words.next().map(str::parse).transpose().ok()?;
        // For `kill`, 0 and below mean whole groups of processes.
        victim.is_none_or(|pid| pid > 0).then_some((number, victim))
    })
}

fn check(result: i64) -> io::Result<i64> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// Reads a whole file of `/proc`.
pub(crate) fn read_file(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    // These files report a size of 0, so `fs::read` would begin with several tiny reads.
    let mut content = Vec::with_capacity(4096);
    call(|| io::Read::read_to_end(&mut std::fs::File::open(path)?, &mut content))?;
    Ok(content)
}

/// One `ptrace` request whose data is a number.
fn ptrace(request: libc::c_uint, tid: i32, address: usize, data: usize) -> io::Result<i64> {
    call(|| {
        // SAFETY: the requests made through here pass numbers only; the kernel touches no memory of
        // ours.
        check(unsafe { libc::ptrace(request, tid, address, data) })
    })
}

/// One `ptrace` request that reads or writes `value`.
///
/// The caller guarantees that `T` is the structure that the kernel moves for `request`.
fn ptrace_value<T>(request: libc::c_uint, tid: i32, address: usize, value: *mut T) -> io::Result<()> {
    call(|| {
        // SAFETY: `value` points to a live `T`, which is what the kernel reads or writes for
        // `request`.
        check(unsafe { libc::ptrace(request, tid, address, value) }).map(drop)
    })
}

/// Seizes a thread without stopping it. With `with_children`, its new threads are auto-attached and
/// start stopped.
pub(crate) fn seize(tid: i32, with_children: bool) -> io::Result<()> {
    let clone = if with_children { libc::PTRACE_O_TRACECLONE } else { 0 };
    ptrace(libc::PTRACE_SEIZE, tid, 0, (libc::PTRACE_O_TRACESYSGOOD | clone) as usize).map(drop)
}

/// Seizes a thread without options. It stops only for signals, and its children are not traced.
pub(crate) fn seize_without_clone_tracing(tid: i32) -> io::Result<()> {
    ptrace(libc::PTRACE_SEIZE, tid, 0, 0).map(drop)
}

/// Writes a word into the memory of a stopped thread, into any page.
pub(crate) fn poke(tid: i32, address: u64, word: u64) -> io::Result<()> {
    ptrace(libc::PTRACE_POKEDATA, tid, address as usize, word as usize).map(drop)
}

/// Address of the pointer to the restartable sequence that a stopped thread is in (`rseq(2)`);
/// `None` if it has not registered for any.
pub(crate) fn restartable_sequence(tid: i32) -> io::Result<Option<u64>> {
    /// `struct ptrace_rseq_configuration`, in include/uapi/linux/ptrace.h.
    #[repr(C)]
    #[derive(Default)]
    struct Configuration {
        area: u64,
        area_len: u32,
        signature: u32,
        flags: u32,
        padding: u32,
    }
    const PTRACE_GET_RSEQ_CONFIGURATION: libc::c_uint = 0x420f;
    const POINTER_OFFSET: u64 = 8;
    let mut found = Configuration::default();
    // SAFETY: the kernel writes at most as many bytes as the structure has, which outlives the
    // call.
    let result = unsafe {
        libc::ptrace(PTRACE_GET_RSEQ_CONFIGURATION, tid, size_of::<Configuration>(), &raw mut found)
    };
    check(result)?;
    Ok((found.area != 0).then(|| found.area + POINTER_OFFSET))
}

/// Asks a seized thread to stop.
pub(crate) fn interrupt(tid: i32) -> io::Result<()> {
    ptrace(libc::PTRACE_INTERRUPT, tid, 0, 0).map(drop)
}

/// Detaches from a stopped thread, delivering `signal` if it is not 0.
pub(crate) fn detach(tid: i32, signal: i32) -> io::Result<()> {
    ptrace(libc::PTRACE_DETACH, tid, 0, signal as usize).map(drop)
}

/// Lets a stopped thread run on.
pub(crate) fn resume(tid: i32, signal: i32) -> io::Result<()> {
    ptrace(libc::PTRACE_CONT, tid, 0, signal as usize).map(drop)
}

/// Lets a stopped thread run to its next entry into or exit from a system call.
pub(crate) fn resume_to_system_call(tid: i32, signal: i32) -> io::Result<()> {
    ptrace(libc::PTRACE_SYSCALL, tid, 0, signal as usize).map(drop)
}

/// The thread started by a thread that is in a clone event.
pub(crate) fn event_message(tid: i32) -> io::Result<i32> {
    let mut message: libc::c_ulong = 0;
    ptrace_value(libc::PTRACE_GETEVENTMSG, tid, 0, &raw mut message)?;
    Ok(message as i32)
}

const NT_X86_XSTATE: usize = 0x202;
/// More than any CPU has: 8 KiB of AMX tiles and everything before them.
const EXTENDED_LEN_MAX: usize = 16 << 10;

/// Extended state of a stopped thread, standard XSAVE format.
pub(crate) fn extended_state(tid: i32) -> io::Result<Vec<u8>> {
    let mut state = vec![0_u8; EXTENDED_LEN_MAX];
    let mut vector = libc::iovec { iov_base: state.as_mut_ptr().cast(), iov_len: state.len() };
    ptrace_value(libc::PTRACE_GETREGSET as libc::c_uint, tid, NT_X86_XSTATE, &raw mut vector)?;
    state.truncate(vector.iov_len);
    Ok(state)
}

/// Sets the extended state of a stopped thread.
pub(crate) fn set_extended_state(tid: i32, state: &[u8]) -> io::Result<()> {
    let mut vector = libc::iovec { iov_base: state.as_ptr().cast_mut().cast(), iov_len: state.len() };
    ptrace_value(libc::PTRACE_SETREGSET as libc::c_uint, tid, NT_X86_XSTATE, &raw mut vector)
}

const PTRACE_GETSIGMASK: libc::c_uint = 0x420a;
const PTRACE_SETSIGMASK: libc::c_uint = 0x420b;

/// Blocked signals of a stopped thread.
pub(crate) fn signal_mask(tid: i32) -> io::Result<u64> {
    let mut mask = 0_u64;
    ptrace_value(PTRACE_GETSIGMASK, tid, size_of::<u64>(), &raw mut mask)?;
    Ok(mask)
}

/// Sets the blocked signals of a stopped thread.
pub(crate) fn set_signal_mask(tid: i32, mut mask: u64) -> io::Result<()> {
    ptrace_value(PTRACE_SETSIGMASK, tid, size_of::<u64>(), &raw mut mask)
}

/// Whether the signal that a stopped thread is about to get was sent by a process, not raised by
/// what the thread did.
pub(crate) fn is_sent(tid: i32) -> io::Result<bool> {
    /// Index of `si_code` in `siginfo_t`, in 4-byte words. Kernel-generated codes are positive.
    const CODE: usize = 2;
    let mut info = [0_i32; size_of::<libc::siginfo_t>() / size_of::<i32>()];
    ptrace_value(libc::PTRACE_GETSIGINFO, tid, 0, info.as_mut_ptr())?;
    Ok(info[CODE] <= 0)
}

/// State of a traced thread from `waitpid`; `None` if `block` is false and nothing has happened, or
/// if a signal (an [`Alarm`]) ended the wait.
pub(crate) fn wait(tid: i32, block: bool) -> io::Result<Option<i32>> {
    let flags = libc::__WALL | if block { 0 } else { libc::WNOHANG };
    let mut status = 0;
    let waited = call(|| {
        // SAFETY: `status` is a live integer.
        check(i64::from(unsafe { libc::waitpid(tid, &raw mut status, flags) }))
    });
    match waited {
        Ok(0) => Ok(None),
        Ok(_) => Ok(Some(status)),
        Err(error) if error.raw_os_error() == Some(libc::EINTR) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Blocks until a tracee of this thread has stopped or ended, or an alarm rings. [`wait`] then tells which.
pub(crate) fn wait_for_any() {
    let flags = libc::WEXITED | libc::WSTOPPED | libc::WNOWAIT | libc::__WALL | libc::__WNOTHREAD;
    // SAFETY: all zeros are a valid `siginfo_t`, and it lives until the call has returned.
    unsafe {
        let mut info = std::mem::zeroed();
        libc::waitid(libc::P_ALL, 0, &raw mut info, flags);
    }
}

/// Reads memory of another process; all of it or an error.
pub(crate) fn read_memory(pid: i32, address: u64, into: &mut [u8]) -> io::Result<()> {
    let local = libc::iovec { iov_base: into.as_mut_ptr().cast(), iov_len: into.len() };
    let remote = libc::iovec { iov_base: address as *mut libc::c_void, iov_len: into.len() };
    let read = call(|| {
        // SAFETY: `local` spans `into`, which nobody else uses; `remote` is an address of the other
        // process.
        check(unsafe { libc::process_vm_readv(pid, &raw const local, 1, &raw const remote, 1, 0) } as i64)
    })?;
    if read as usize == into.len() { Ok(()) } else { Err(io::Error::from_raw_os_error(libc::EFAULT)) }
}

/// Reads small pieces of memory of another process in one call; all of them or an error.
pub(crate) fn read_pieces<const N: usize>(pid: i32, addresses: &[u64]) -> io::Result<Vec<[u8; N]>> {
    let spans: Vec<_> = addresses.iter().map(|address| (*address, N)).collect();
    let mut pieces = vec![[0; N]; addresses.len()];
    let into = pieces.as_flattened_mut();
    if read_spans(pid, &spans, into)? == into.len() {
        Ok(pieces)
    } else {
        Err(io::Error::from_raw_os_error(libc::EFAULT))
    }
}

/// Reads (address, length) spans of another process consecutively into `into`. Returns the bytes
/// read, stopping at the first unreadable span or when `into` is full.
pub(crate) fn read_spans(pid: i32, spans: &[(u64, usize)], into: &mut [u8]) -> io::Result<usize> {
    call(|| peek_spans(pid, spans, into))
}

/// Whether two processes run in the same memory. Fails if the kernel does not report it.
pub(crate) fn share_memory(a: i32, b: i32) -> io::Result<bool> {
    const KCMP_VM: libc::c_int = 1;
    // SAFETY: passes numbers only.
    call(|| check(unsafe { libc::syscall(libc::SYS_kcmp, a, b, KCMP_VM, 0, 0) })).map(|order| order == 0)
}

/// Opens a pidfd, whose inode is the same across namespaces and `/proc` mounts. `None` before Linux
/// 6.9, where all pidfds share one inode.
pub(crate) fn file_of_process(pid: i32) -> io::Result<Option<std::fs::File>> {
    const PIDFS_MAGIC: i64 = 0x5049_4446;
    let number = call(|| {
        // SAFETY: passes numbers only.
        check(unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) })
    })?;
    // SAFETY: the descriptor has just been made, and nobody else has it.
    let file = unsafe { std::fs::File::from_raw_fd(number as i32) };
    // SAFETY: a structure of integers; all zeros are a value of it.
    let mut system: libc::statfs = unsafe { std::mem::zeroed() };
    // SAFETY: `system` is a live structure, which the kernel fills.
    call(|| check(i64::from(unsafe { libc::fstatfs(file.as_raw_fd(), &raw mut system) })))?;
    Ok((system.f_type == PIDFS_MAGIC).then_some(file))
}

/// Tries to `flock` a file. Returns `false` if it is already locked.
pub(crate) fn try_lock(file: &std::fs::File) -> io::Result<bool> {
    let locked = call(|| {
        // SAFETY: passes numbers only.
        check(i64::from(unsafe { libc::flock(file.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB) }))
    });
    match locked {
        Ok(_) => Ok(true),
        Err(error) if error.raw_os_error() == Some(libc::EWOULDBLOCK) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Ignores `SIGXFSZ`, so that a write beyond `RLIMIT_FSIZE` fails with `EFBIG` instead of killing
/// this process.
pub(crate) fn ignore_sigxfsz() {
    // SAFETY: to ignore a signal runs no code.
    unsafe { libc::signal(libc::SIGXFSZ, libc::SIG_IGN) };
}

/// Id of the calling thread.
pub(crate) fn thread_id() -> i32 {
    // SAFETY: reads a number.
    unsafe { libc::gettid() }
}

/// Effective user id of this process.
pub(crate) fn effective_uid() -> u32 {
    // SAFETY: takes nothing, can't fail.
    unsafe { libc::geteuid() }
}
