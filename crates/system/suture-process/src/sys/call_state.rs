//! The system call state of a stopped thread: seccomp filters, syscall user dispatch, system call
//! ABI and sleep clocks.

use std::io;
use std::time::Duration;

use suture_livepatch::arch::registers::Registers;
use suture_livepatch::dispatch::Dispatch;

use super::{call, check, ptrace_value, read_pieces};

const PTRACE_SECCOMP_GET_FILTER: libc::c_uint = 0x420c;
/// Longest filter the kernel accepts, in bytes (`BPF_MAXINSNS` instructions).
const FILTER_LEN_MAX: usize = 4096 * INSTRUCTION_LEN;
const INSTRUCTION_LEN: usize = 8;

/// The seccomp filter of a stopped thread with this index, or `None` past the last.
pub(crate) fn seccomp_filter(tid: i32, index: usize) -> io::Result<Option<Vec<u8>>> {
    let mut program = Vec::with_capacity(FILTER_LEN_MAX);
    let found = call(|| {
        // SAFETY: the kernel writes at most BPF_MAXINSNS instructions of 8 bytes, for which there
        // is room.
        check(unsafe { libc::ptrace(PTRACE_SECCOMP_GET_FILTER, tid, index, program.as_mut_ptr()) })
    });
    match found {
        Ok(len) => {
            // SAFETY: the kernel has written so many instructions, and there is room for the most
            // that it allows.
            unsafe { program.set_len((len as usize * INSTRUCTION_LEN).min(FILTER_LEN_MAX)) };
            Ok(Some(program))
        }
        Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether a stopped thread has seccomp filters. Cheaper than reading its status, but needs
/// permission to read filters.
pub(crate) fn has_filters(tid: i32) -> Option<bool> {
    let nowhere = std::ptr::null_mut::<libc::c_void>();
    // SAFETY: without a place for it the kernel writes nothing, and returns the length of the first
    // filter.
    let found = check(unsafe { libc::ptrace(PTRACE_SECCOMP_GET_FILTER, tid, 0_usize, nowhere) });
    match found.map_err(|error| error.raw_os_error()) {
        // A filter that cannot be dumped still counts.
        Ok(_) | Err(Some(libc::EMEDIUMTYPE)) => Some(true),
        Err(Some(libc::EINVAL | libc::ENOENT)) => Some(false),
        Err(_) => None,
    }
}

const PTRACE_SET_SYSCALL_USER_DISPATCH_CONFIG: libc::c_uint = 0x4210;
const PTRACE_GET_SYSCALL_USER_DISPATCH_CONFIG: libc::c_uint = 0x4211;

/// The syscall user dispatch setting of a stopped thread. Fails before Linux 6.4.
pub(crate) fn dispatch(tid: i32) -> io::Result<Dispatch> {
    let mut found = Dispatch::default();
    ptrace_value(PTRACE_GET_SYSCALL_USER_DISPATCH_CONFIG, tid, size_of::<Dispatch>(), &raw mut found)?;
    Ok(found)
}

/// Sets syscall user dispatch. The default value disables it.
pub(crate) fn set_dispatch(tid: i32, mut dispatch: Dispatch) -> io::Result<()> {
    ptrace_value(PTRACE_SET_SYSCALL_USER_DISPATCH_CONFIG, tid, size_of::<Dispatch>(), &raw mut dispatch)
}

/// Whether a stopped thread has made its call through `int $0x80`, that is, by the numbers of
/// 32-bit programs.
pub(crate) fn is_32_bit_call(tid: i32, registers: &Registers) -> bool {
    const INT_80: [u8; 2] = [0xcd, 0x80];
    let instruction = read_pieces::<2>(tid, &[registers.rip.wrapping_sub(INT_80.len() as u64)]);
    instruction.is_ok_and(|instruction| instruction == [INT_80])
}

/// Time remaining until `clock` reaches `time`. Fails for an unknown clock.
pub(crate) fn time_until(clock: i32, time: Duration) -> io::Result<Duration> {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the kernel writes the structure, which outlives the call.
    check(i64::from(unsafe { libc::clock_gettime(clock, &raw mut now) }))?;
    Ok(time.saturating_sub(Duration::new(now.tv_sec as u64, now.tv_nsec as u32)))
}
