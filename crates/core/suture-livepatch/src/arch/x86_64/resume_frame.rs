//! The resume frame, with which a borrowed thread returns by itself if the patcher dies.
//!
//! During a remote call the thread has registers that the patcher set. If the patcher died, the
//! thread would run on with them and crash. So all state that the call may change is first saved
//! below the red zone of the thread's stack. The instructions after the call restore it. Normally
//! the patcher restores the thread and the frame stays unused.
//!
//! `rt_sigreturn` would do the same in one instruction, but it makes the kernel forget how to go on
//! with an interrupted wait that counts down a time, and the program would see `EINTR`.

use crate::arch::registers::Registers;
use crate::dispatch::Dispatch;

/// The complete saved state of a stopped thread.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ThreadContext {
    /// General-purpose registers.
    pub registers: Registers,
    /// Extended state in the standard XSAVE format (`NT_X86_XSTATE`).
    pub extended: Vec<u8>,
    /// Blocked signals, bit n-1 for signal n.
    pub signal_mask: u64,
    /// Which of its system calls the program answers itself, if any.
    pub dispatch: Option<Dispatch>,
}

/// The frame, ready to be written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResumeFrame {
    /// Where the bytes go, and the stack pointer with which [`RESUME_CODE`] must be entered.
    pub address: u64,
    /// The frame.
    pub bytes: Vec<u8>,
}

/// Number of bytes that a function may use below its stack pointer (psABI §3.2.2).
pub const RED_ZONE: u64 = 128;

/// Unblocks the signals, restores the registers, and returns to where the thread was, over the red
/// zone.
///
/// Registers that neither a system call nor a function may change (r12 to r15) are not in the
/// frame.
pub const RESUME_CODE: [u8; 28] = [
    0x58, // pop %rax               rt_sigprocmask
    0x5f, // pop %rdi               SIG_SETMASK
    0x5e, // pop %rsi               the mask, two words on
    0x5a, // pop %rdx
    0x41, 0x5a, // pop %r10         its length
    0x0f, 0x05, // syscall
    0x59, // pop %rcx               over the mask
    0x58, // pop %rax
    0x5f, // pop %rdi
    0x5e, // pop %rsi
    0x5a, // pop %rdx
    0x41, 0x5a, // pop %r10
    0x59, // pop %rcx
    0x41, 0x5b, // pop %r11
    0x41, 0x58, // pop %r8
    0x41, 0x59, // pop %r9
    0x5b, // pop %rbx
    0x5d, // pop %rbp
    0x9d, // popfq
    0xc2, 0x80, 0x00, // ret $128
];

const SYS_RT_SIGPROCMASK: u64 = 14;
const SIG_SETMASK: u64 = 2;
const SIGNAL_MASK_LEN: u64 = 8;
const SYS_PRCTL: u64 = 157;
const PR_SET_SYSCALL_USER_DISPATCH: u64 = 59;
const WORDS: u64 = 19;
const MASK_INDEX: u64 = 5;
/// The stack space of one frame, including the red zone above it.
const FRAME_LEN: u64 = RED_ZONE + WORDS * 8;

impl ResumeFrame {
    /// The frame that takes a thread back to `context`, by [`RESUME_CODE`] at `code`.
    ///
    /// A thread that resumes through the frame repeats its interrupted system call
    /// ([`Registers::rewound`]). `None` if the stack pointer leaves no room.
    ///
    /// A thread with Syscall User Dispatch gets two frames. The first returns to the resume code.
    /// The second re-enables dispatch, which must be the last system call.
    pub fn new(context: &ThreadContext, code: u64) -> Option<Self> {
        let registers = context.registers.rewound();
        let Some(dispatch) = context.dispatch else {
            let address = registers.rsp.checked_sub(FRAME_LEN)?;
            let words = frame(&unblocking(address), context.signal_mask, &registers);
            return Some(Self { address, bytes: bytes(&words) });
        };
        let Dispatch { mode, selector, offset, len } = dispatch.to_set();
        let second = registers.rsp.checked_sub(FRAME_LEN)?;
        let address = second.checked_sub(FRAME_LEN)?;
        let between = Registers { rip: code, r8: selector, ..registers };
        let mut all = bytes(&frame(&unblocking(address), context.signal_mask, &between));
        all.resize(FRAME_LEN as usize, 0);
        let call = [SYS_PRCTL, PR_SET_SYSCALL_USER_DISPATCH, mode, offset, len];
        all.extend(bytes(&frame(&call, 0, &registers)));
        Some(Self { address, bytes: all })
    }
}

/// The call that gives a thread the mask of the frame at `address`.
fn unblocking(address: u64) -> [u64; 5] {
    [SYS_RT_SIGPROCMASK, SIG_SETMASK, address + MASK_INDEX * 8, 0, SIGNAL_MASK_LEN]
}

/// Lays out a frame: a system call (number first), a signal mask for it, and the saved registers.
fn frame(call: &[u64; 5], mask: u64, r: &Registers) -> [u64; WORDS as usize] {
    let [number, rdi, rsi, rdx, r10] = *call;
    [
        number, rdi, rsi, rdx, r10, mask, r.rax, r.rdi, r.rsi, r.rdx, r.r10, r.rcx, r.r11, r.r8, r.r9, r.rbx,
        r.rbp, r.eflags, r.rip,
    ]
}

fn bytes(words: &[u64]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_le_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_where_the_return_over_the_red_zone_needs_it() {
        let registers =
            Registers { rip: 0x40_1000, rsp: 0x7000_0000, orig_rax: u64::MAX, ..Registers::default() };
        let context = ThreadContext { registers, extended: Vec::new(), signal_mask: 0x55, dispatch: None };
        let frame = ResumeFrame::new(&context, 0).unwrap();
        let word = |at: u64| u64::from_le_bytes(frame.bytes[at as usize..][..8].try_into().unwrap());
        assert_eq!(frame.address + frame.bytes.len() as u64 + RED_ZONE, 0x7000_0000);
        assert_eq!(word(WORDS * 8 - 8), 0x40_1000);
        assert_eq!(word(word(16) - frame.address), 0x55);
    }

    #[test]
    fn needs_room_below_the_stack_pointer() {
        let registers = Registers { rsp: 100, orig_rax: u64::MAX, ..Registers::default() };
        let context = ThreadContext { registers, extended: Vec::new(), signal_mask: 0, dispatch: None };
        assert_eq!(ResumeFrame::new(&context, 0), None);
    }

    #[test]
    fn a_program_that_answers_calls_itself_does_so_again_at_the_end() {
        let registers =
            Registers { rip: 0x40_1000, rsp: 0x7000_0000, r8: 8, orig_rax: u64::MAX, ..Registers::default() };
        let dispatch = Some(Dispatch { mode: 1, selector: 0x99, offset: 0x1000, len: 0x200 });
        let context = ThreadContext { registers, extended: Vec::new(), signal_mask: 0x55, dispatch };
        let image = ResumeFrame::new(&context, 0x1234).unwrap();
        let word = |at: u64| u64::from_le_bytes(image.bytes[at as usize * 8..][..8].try_into().unwrap());
        assert_eq!(image.address + image.bytes.len() as u64 + RED_ZONE, 0x7000_0000);
        assert_eq!((word(0), word(5), word(13), word(18)), (SYS_RT_SIGPROCMASK, 0x55, 0x99, 0x1234));
        let second = FRAME_LEN / 8;
        let call: Vec<u64> = (0..5).map(|index| word(second + index)).collect();
        assert_eq!(call, [SYS_PRCTL, PR_SET_SYSCALL_USER_DISPATCH, 1, 0x1000, 0x200]);
        assert_eq!((word(second + 13), word(second + 18)), (8, 0x40_1000));
    }
}
