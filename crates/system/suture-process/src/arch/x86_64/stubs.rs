//! The machine code of remote calls, and the parameter block of function calls.
//!
//! ```text
//!  stub:       syscall                      one remote system call
//!              RESUME_CODE                  never reached while the patcher lives
//!
//!  call stub:  errno's address, if known ─► ERRNO_AT, its value ─► ERRNO_WAS
//!              the function                 one remote function
//!              ERRNO_WAS ─► errno
//!              getpid                       where the patcher waits
//!              extended state, all components
//!              0 ─► PENDING_FLAG            from here on the call stack is free again
//!              RESUME_CODE
//! ```
//!
//! All state of a call is on its stack, so concurrent changes to the patch image cannot misdirect
//! it. A callee-saved register holds the block's address (psABI §3.2.1).
//!
//! No breakpoint is used: a trap kills a process whose tracer is gone, and resets its `SIGTRAP`
//! handler.

use suture_livepatch::arch::resume_frame::RESUME_CODE;

/// Offset of the call stub in [`prelude`].
pub(crate) const CALL_STUB_OFFSET: u64 = 32;
/// Offset in the call stub after its `getpid`, where the patcher waits.
pub(crate) const CALL_RETURNED_OFFSET: u64 = CALL.len() as u64;
/// Length of the block in bytes; the extended state lies right after it, so that this is its
/// alignment too.
pub(crate) const BLOCK_LEN: u64 = 128;

const FUNCTION: u8 = 0;
const ARGUMENTS: [u8; 2] = [8, 16];
const RESULT: u8 = 24;
const ERRNO_FUNCTION: u8 = 32;
const ERRNO_AT: u8 = 40;
const ERRNO_WAS: u8 = 48;
const RESUME_FRAME: u8 = 56;
const PENDING_FLAG: u8 = 64;

/// `%rbx` is the address of the block, and of the end of the stack.
const CALL: [u8; 55] = [
    0x48,
    0x8b,
    0x43,
    ERRNO_FUNCTION, // mov ERRNO_FUNCTION(%rbx), %rax
    0x48,
    0x85,
    0xc0, // test %rax, %rax
    0x74,
    11, // jz over the next three
    0xff,
    0xd0, // call *%rax
    0x48,
    0x89,
    0x43,
    ERRNO_AT, // mov %rax, ERRNO_AT(%rbx)
    0x8b,
    0x08, // mov (%rax), %ecx
    0x89,
    0x4b,
    ERRNO_WAS, // mov %ecx, ERRNO_WAS(%rbx)
    0x48,
    0x8b,
    0x7b,
    ARGUMENTS[0], // mov ARGUMENTS(%rbx), %rdi
    0x48,
    0x8b,
    0x73,
    ARGUMENTS[1], // mov ARGUMENTS+8(%rbx), %rsi
    0xff,
    0x13, // call *FUNCTION(%rbx)
    0x48,
    0x89,
    0x43,
    RESULT, // mov %rax, RESULT(%rbx)
    0x48,
    0x8b,
    0x4b,
    ERRNO_AT, // mov ERRNO_AT(%rbx), %rcx
    0x48,
    0x85,
    0xc9, // test %rcx, %rcx
    0x74,
    5, // jz over the next two
    0x8b,
    0x53,
    ERRNO_WAS, // mov ERRNO_WAS(%rbx), %edx
    0x89,
    0x11, // mov %edx, (%rcx)
    0xb8,
    39,
    0,
    0,
    0, // mov $39, %eax
    0x0f,
    0x05, // syscall
];
const RETURN: [u8; 29] = [
    0xb8,
    0xff,
    0xff,
    0xff,
    0xff, // mov $-1, %eax
    0x89,
    0xc2, // mov %eax, %edx
    0x48,
    0x0f,
    0xae,
    0xab,
    BLOCK_LEN as u8,
    0,
    0,
    0, // xrstor64 BLOCK_LEN(%rbx)
    0x48,
    0x8b,
    0x63,
    RESUME_FRAME, // mov RESUME_FRAME(%rbx), %rsp
    0x48,
    0x8b,
    0x5b,
    PENDING_FLAG, // mov PENDING_FLAG(%rbx), %rbx
    0xc7,
    0x03,
    0,
    0,
    0,
    0, // movl $0, (%rbx)
];

/// `syscall` followed by the resume code. It is shorter than an executable's entry code.
pub(crate) fn system_call_stub() -> Vec<u8> {
    [&[0x0f, 0x05], &RESUME_CODE[..]].concat()
}

/// The two stubs at the start of every patch image's code.
pub(crate) fn prelude() -> Vec<u8> {
    let mut code = system_call_stub();
    code.resize(CALL_STUB_OFFSET as usize, 0xcc);
    code.extend_from_slice(&CALL);
    code.extend_from_slice(&RETURN);
    code.extend_from_slice(&RESUME_CODE);
    code
}

/// The parameters and results of one function call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Block {
    /// The function to call, and its arguments.
    pub(crate) function: u64,
    pub(crate) arguments: [u64; 2],
    /// A function that returns the address of the thread's `errno`, if one is known.
    pub(crate) errno: Option<u64>,
    /// The stack pointer at which the resume code starts.
    pub(crate) resume_frame: u64,
    /// Address of the flag that marks a pending call.
    pub(crate) pending_flag: u64,
}

impl Block {
    pub(crate) fn bytes(&self) -> [u8; BLOCK_LEN as usize] {
        let mut bytes = [0; BLOCK_LEN as usize];
        let mut put = |at: u8, word: u64| bytes[usize::from(at)..][..8].copy_from_slice(&word.to_le_bytes());
        put(FUNCTION, self.function);
        put(ARGUMENTS[0], self.arguments[0]);
        put(ARGUMENTS[1], self.arguments[1]);
        put(ERRNO_FUNCTION, self.errno.unwrap_or(0));
        put(RESUME_FRAME, self.resume_frame);
        put(PENDING_FLAG, self.pending_flag);
        bytes
    }
}

/// Reads the function's return value from its block.
pub(crate) fn result(block: &[u8; BLOCK_LEN as usize]) -> i64 {
    word(block, RESULT) as i64
}

/// Where the thread's `errno` is and what it was, from the block of a function that did not return.
pub(crate) fn errno(block: &[u8; BLOCK_LEN as usize]) -> Option<(u64, u32)> {
    let at = word(block, ERRNO_AT);
    (at != 0).then_some((at, word(block, ERRNO_WAS) as u32))
}

fn word(block: &[u8; BLOCK_LEN as usize], at: u8) -> u64 {
    let mut word = [0; 8];
    word.copy_from_slice(&block[usize::from(at)..][..8]);
    u64::from_le_bytes(word)
}
