//! The part of the kernel interface that is specific to x86-64.

use std::arch::asm;
use std::arch::x86_64::_rdtsc;
use std::io;

use suture_livepatch::arch::registers::Registers;

pub(super) use super::entry::as_started;
use super::ptrace_value;

/// Registers of a stopped thread.
pub(crate) fn registers(tid: i32) -> io::Result<Registers> {
    // SAFETY: a structure of integers; all zeros are a value of it.
    let mut raw: libc::user_regs_struct = unsafe { std::mem::zeroed() };
    ptrace_value(libc::PTRACE_GETREGS, tid, 0, &raw mut raw)?;
    Ok(from_raw(&raw))
}

/// Sets all registers of a stopped thread at once.
pub(crate) fn set_registers(tid: i32, registers: &Registers) -> io::Result<()> {
    let mut raw = to_raw(registers);
    ptrace_value(libc::PTRACE_SETREGS, tid, 0, &raw mut raw)
}

/// Reads the TSC. Never 0.
pub(super) fn ticks() -> u64 {
    // SAFETY: reads a counter that every x86-64 CPU has.
    unsafe { _rdtsc() }.max(1)
}

/// A system call that leaves `errno` alone: the result, or the negative error. The caller passes
/// what the call takes.
pub(super) fn bare_call(number: i64, arguments: [usize; 4]) -> isize {
    let result: isize;
    // SAFETY: the calls made through here change scheduling, wake a futex of ours, read a number or
    // close the child's copies of descriptors. The kernel reads only live values. The registers are
    // those that the kernel's convention uses and destroys.
    unsafe {
        asm!(
            "syscall",
            inlateout("rax") number as isize => result,
            in("rdi") arguments[0],
            in("rsi") arguments[1],
            in("rdx") arguments[2],
            in("r10") arguments[3],
            lateout("rcx") _,
            lateout("r11") _,
            options(nostack),
        );
    }
    result
}

fn from_raw(raw: &libc::user_regs_struct) -> Registers {
    Registers {
        r15: raw.r15,
        r14: raw.r14,
        r13: raw.r13,
        r12: raw.r12,
        rbp: raw.rbp,
        rbx: raw.rbx,
        r11: raw.r11,
        r10: raw.r10,
        r9: raw.r9,
        r8: raw.r8,
        rax: raw.rax,
        rcx: raw.rcx,
        rdx: raw.rdx,
        rsi: raw.rsi,
        rdi: raw.rdi,
        orig_rax: raw.orig_rax,
        rip: raw.rip,
        cs: raw.cs,
        eflags: raw.eflags,
        rsp: raw.rsp,
        ss: raw.ss,
        fs_base: raw.fs_base,
        gs_base: raw.gs_base,
        ds: raw.ds,
        es: raw.es,
        fs: raw.fs,
        gs: raw.gs,
    }
}

fn to_raw(registers: &Registers) -> libc::user_regs_struct {
    libc::user_regs_struct {
        r15: registers.r15,
        r14: registers.r14,
        r13: registers.r13,
        r12: registers.r12,
        rbp: registers.rbp,
        rbx: registers.rbx,
        r11: registers.r11,
        r10: registers.r10,
        r9: registers.r9,
        r8: registers.r8,
        rax: registers.rax,
        rcx: registers.rcx,
        rdx: registers.rdx,
        rsi: registers.rsi,
        rdi: registers.rdi,
        orig_rax: registers.orig_rax,
        rip: registers.rip,
        cs: registers.cs,
        eflags: registers.eflags,
        rsp: registers.rsp,
        ss: registers.ss,
        fs_base: registers.fs_base,
        gs_base: registers.gs_base,
        ds: registers.ds,
        es: registers.es,
        fs: registers.fs,
        gs: registers.gs,
    }
}
