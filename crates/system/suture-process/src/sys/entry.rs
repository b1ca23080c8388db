//! An entry point that requests short time slices before the C library starts.
//!
//! A new process gets a full slice, and a target thread that wakes on its CPU must wait for it.
//! Initializing libc and Rust takes longer than the pause of patching
//! (crates/system/suture-process/README.md). The linker must be told to use [`suture_start`] as
//! the entry point.

use std::sync::atomic::{AtomicU64, Ordering};

use super::priority::SLICE_NS;

/// The main thread's original time slice in nanoseconds, or 0 if the kernel has no custom slices.
static USUAL_SLICE: AtomicU64 = AtomicU64::new(0);
/// Whether it has been shortened.
static IS_SHORT: AtomicU64 = AtomicU64::new(0);

/// The main thread's attributes without the short startup time slice.
pub(super) fn as_started(now: libc::sched_attr) -> libc::sched_attr {
    if IS_SHORT.load(Ordering::Relaxed) == 0 || now.sched_runtime != SLICE_NS {
        return now;
    }
    libc::sched_attr { sched_runtime: USUAL_SLICE.load(Ordering::Relaxed), ..now }
}

/// Requests the shortest time slice under `SCHED_OTHER` or `SCHED_BATCH`, then jumps to `_start`. A
/// failure leaves the scheduling unchanged.
///
/// # Safety
///
/// This must be used only as the program's entry point.
// SAFETY (of the attribute): the name is unique to this project, and the linker must find it.
// This is assembly because relocations, TLS and IFUNCs are not set up yet. `_start` receives the
// original stack pointer and, in `rdx`, the dynamic linker's exit handler (System V ABI, AMD64
// supplement, 3.4.1). System calls preserve all registers but `rax`, `rcx` and `r11`.
#[unsafe(naked)]
#[unsafe(no_mangle)]
unsafe extern "C" fn suture_start() -> ! {
    core::arch::naked_asm!(
        "mov r9, rdx",
        "sub rsp, 64",
        "mov eax, {getattr}",
        "xor edi, edi",
        "mov rsi, rsp",
        "mov edx, {size}",
        "xor r10d, r10d",
        "syscall",
        "test eax, eax",
        "jnz 3f",
        "mov eax, [rsp + {policy}]",
        "cmp eax, {batch}",
        "je 2f",
        "cmp eax, {other}",
        "jne 3f",
        "2:",
        "mov rcx, [rsp + {runtime}]",
        "mov [rip + {usual}], rcx",
        "mov qword ptr [rsp + {runtime}], {turn}",
        "mov eax, {setattr}",
        "xor edx, edx",
        "syscall",
        "test eax, eax",
        "jnz 3f",
        "mov qword ptr [rip + {is_short}], 1",
        "3:",
        "add rsp, 64",
        "mov rdx, r9",
        "jmp _start",
        getattr = const libc::SYS_sched_getattr,
        setattr = const libc::SYS_sched_setattr,
        size = const size_of::<libc::sched_attr>(),
        policy = const std::mem::offset_of!(libc::sched_attr, sched_policy),
        runtime = const std::mem::offset_of!(libc::sched_attr, sched_runtime),
        other = const libc::SCHED_OTHER,
        batch = const libc::SCHED_BATCH,
        turn = const SLICE_NS,
        usual = sym USUAL_SLICE,
        is_short = sym IS_SHORT,
    )
}

// The attributes lie in the 64 bytes that the entry point takes of the stack.
const _: () = assert!(size_of::<libc::sched_attr>() <= 64);
