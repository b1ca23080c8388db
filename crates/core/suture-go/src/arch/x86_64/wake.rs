//! The function `wake(g0, hook)`, which requests a hook and wakes the scavenger. It keeps only `%rbx`, as a remote call needs.

use suture_delta::go::runner::{ENTER, HOOK, ORIGINAL, REQUESTED, STATE, VARIABLE};

/// What a relative field leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WakeField {
    Runner,
    Enter,
    ShouldStop,
    Scavenger,
    Wake,
}

#[derive(Debug, Default)]
pub(crate) struct Wake {
    pub(crate) code: Vec<u8>,
    pub(crate) fields: Vec<(usize, WakeField)>,
    /// Each size of its frame, and where that ends.
    pub(crate) frames: Vec<(i32, u32)>,
}

/// `%rbx`, `g0` and the two guards of its stack, above the room for one argument.
const FRAME: u8 = 40;

impl Wake {
    /// It runs on the stack of the patch image, so the thread's guards are off meanwhile.
    pub(crate) fn new() -> Self {
        let mut own = Self::default();
        own.push(&[0x48, 0x83, 0xec, FRAME]); // sub $FRAME, %rsp
        own.frame_ends(0);
        own.push(&[0x48, 0x85, 0xf6, 0x74, 0]); // test %rsi, %rsi; jz over the request
        let request = own.code.len();
        own.refer(&[0x48, 0x8d, 0x0d], WakeField::Runner); // lea, %rcx
        own.refer(&[0x48, 0x8d, 0x05], WakeField::Enter); // lea, %rax
        own.push(&[0x48, 0x89, 0x41, ENTER]); // mov %rax, ENTER(%rcx)
        own.push(&[0x48, 0x89, 0x71, HOOK]); // mov %rsi, HOOK(%rcx)
        own.refer(&[0x48, 0x8d, 0x05], WakeField::ShouldStop); // lea, %rax
        own.push(&[0x48, 0x89, 0x41, VARIABLE]); // mov %rax, VARIABLE(%rcx)
        own.push(&[0x48, 0x8b, 0x10]); // mov (%rax), %rdx
        own.push(&[0x48, 0x89, 0x51, ORIGINAL]); // mov %rdx, ORIGINAL(%rcx)
        own.push(&[0xc6, 0x41, STATE, REQUESTED]); // movb $REQUESTED, STATE(%rcx)
        own.push(&[0x48, 0x89, 0x08]); // mov %rcx, (%rax)
        own.code[request - 1] = (own.code.len() - request) as u8;

        own.push(&[0x48, 0x89, 0x5c, 0x24, 8]); // mov %rbx, 8(%rsp)
        own.push(&[0x48, 0x89, 0x7c, 0x24, 16]); // mov %rdi, 16(%rsp)
        own.push(&[0x49, 0x89, 0xfe]); // mov %rdi, %r14
        own.push(&[0x45, 0x0f, 0x57, 0xff]); // xorps %xmm15, %xmm15
        own.push(&[0x0f, 0x10, 0x47, 16]); // movups 16(%rdi), %xmm0
        own.push(&[0x0f, 0x11, 0x44, 0x24, 24]); // movups %xmm0, 24(%rsp)
        own.push(&[0x44, 0x0f, 0x11, 0x7f, 16]); // movups %xmm15, 16(%rdi)
        own.refer(&[0x48, 0x8d, 0x05], WakeField::Scavenger); // lea, %rax
        own.refer(&[0xe8], WakeField::Wake); // call
        own.push(&[0x48, 0x8b, 0x7c, 0x24, 16]); // mov 16(%rsp), %rdi
        own.push(&[0x0f, 0x10, 0x44, 0x24, 24]); // movups 24(%rsp), %xmm0
        own.push(&[0x0f, 0x11, 0x47, 16]); // movups %xmm0, 16(%rdi)
        own.push(&[0x48, 0x8b, 0x5c, 0x24, 8]); // mov 8(%rsp), %rbx
        own.push(&[0x48, 0x83, 0xc4, FRAME]); // add $FRAME, %rsp
        own.frame_ends(FRAME);
        own.push(&[0xc3]); // ret
        own.frame_ends(0);
        own
    }

    fn push(&mut self, bytes: &[u8]) {
        self.code.extend(bytes);
    }

    fn refer(&mut self, before: &[u8], field: WakeField) {
        self.fields.push((self.code.len() + before.len(), field));
        self.code.extend([before, &[0; 4]].concat());
    }

    fn frame_ends(&mut self, size: u8) {
        self.frames.push((size.into(), self.code.len() as u32));
    }
}
