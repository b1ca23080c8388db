//! The part of the kernel interface that is specific to aarch64. No thread is stopped there, so registers have no form yet.

use std::arch::asm;
use std::io;

use suture_livepatch::arch::registers::Registers;

pub(crate) fn registers(_tid: i32) -> io::Result<Registers> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn set_registers(_tid: i32, _registers: &Registers) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The program has the usual entry point, which leaves its time slice alone.
pub(super) fn as_started(now: libc::sched_attr) -> libc::sched_attr {
    now
}

/// Reads the virtual counter. Never 0.
pub(super) fn ticks() -> u64 {
    let count: u64;
    // SAFETY: reads a counter that Linux opens to each process.
    unsafe { asm!("mrs {}, cntvct_el0", out(reg) count, options(nomem, nostack)) };
    count.max(1)
}

/// A system call that leaves `errno` alone: the result, or the negative error.
pub(super) fn bare_call(number: i64, arguments: [usize; 4]) -> isize {
    let result: isize;
    // SAFETY: as on x86-64. The kernel's convention destroys no other register.
    unsafe {
        asm!(
            "svc 0",
            in("x8") number,
            inlateout("x0") arguments[0] => result,
            in("x1") arguments[1],
            in("x2") arguments[2],
            in("x3") arguments[3],
            options(nostack),
        );
    }
    result
}
