//! Places the jump of a patch in an old function, and writes the code that it leads to during a switch.

use iced_x86::{Code, Decoder, DecoderOptions, FlowControl, Mnemonic, Register};
use suture_delta::model::JUMP_LEN;

use super::{branch, instructions};

/// The place of the jump in an old function. The default is the entry.
///
/// For a uprobe on the entry, the kernel runs the first instruction as the file has it, and continues behind it.
/// So the jump follows that instruction if a function can start again from there.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Jump {
    pub(crate) offset: usize,
    /// How far the instruction before it has lowered the stack pointer.
    lowered: u32,
}

impl Jump {
    pub(crate) fn choose(code: &[u8], address: u64) -> Self {
        /// One write can't cross a page, and no block of this size does.
        const BLOCK_LEN: usize = 16;
        let fits = |jump: &Self| {
            jump.end() <= code.len().min(BLOCK_LEN - address as usize % BLOCK_LEN)
                && Trampoline::of(code, address, *jump).is_some()
        };
        Self::behind_first(code).filter(fits).unwrap_or_default()
    }

    fn behind_first(code: &[u8]) -> Option<Self> {
        let first = instructions(code, 0).next()?;
        let sources = [first.memory_base(), first.op1_register()];
        // The fix may avoid a load through a parameter, because it can panic.
        let can_fault = first.memory_index() != Register::None
            || !matches!(sources[0], Register::None | Register::RIP | Register::RSP | Register::R14);
        let lowered = match (first.mnemonic(), first.op0_register()) {
            (Mnemonic::Nop, _) => 0,
            (Mnemonic::Cmp | Mnemonic::Test, _) if !can_fault => 0,
            // The stack check of a large frame has this scratch register.
            (Mnemonic::Lea | Mnemonic::Mov, Register::R12) if sources.contains(&Register::RSP) => 0,
            (Mnemonic::Push, Register::RBP) => 8,
            (Mnemonic::Sub, Register::RSP) => first.try_immediate(1).ok()?.try_into().ok()?,
            _ => return None,
        };
        Some(Self { offset: first.len(), lowered })
    }

    fn end(self) -> usize {
        self.offset + JUMP_LEN
    }

    /// The offsets of the instructions that begin inside it.
    pub(crate) fn covered(self, code: &[u8]) -> impl Iterator<Item = u32> {
        let starts = instructions(code, 0).map(|instruction| instruction.ip() as usize);
        starts
            .skip_while(move |at| *at <= self.offset)
            .take_while(move |at| *at < self.end())
            .map(|at| at as u32)
    }
}

/// Where a field of a trampoline leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Destination {
    Switch,
    NewCode,
    /// The code of a base patch.
    Base,
    /// An address in the old build.
    Old(u64),
}

/// Code that goes to the new function if the switch is on, and else does what the old one's first bytes did.
///
/// It changes only the flags, which no Go function gets from its caller.
#[derive(Debug, Clone, Default)]
pub(crate) struct Trampoline {
    pub(crate) code: Vec<u8>,
    /// The offset of each relative field, where it leads, and how many bytes of its instruction follow it.
    pub(crate) fields: Vec<(usize, Destination, usize)>,
    /// Where each piece ends, and the offset in the old function whose frame it has.
    pub(crate) origins: Vec<(u32, u32)>,
}

impl Trampoline {
    fn begun(jump: Jump) -> Self {
        let mut own = Self::default();
        own.raise_stack(jump);
        own.push(&[0x80, 0x3d], Destination::Switch, &[0], 0);
        own.push(&[0x0f, 0x85], Destination::NewCode, &[], 0);
        own
    }

    /// For a function whose first bytes are the jump of a base patch.
    pub(crate) fn over_base(jump: Jump) -> Self {
        let mut own = Self::begun(jump);
        own.push(&[0xe9], Destination::Base, &[], 0);
        own
    }

    /// `None` if the first bytes can't run elsewhere.
    pub(crate) fn of(code: &[u8], address: u64, jump: Jump) -> Option<Self> {
        if instructions(code, 0).filter_map(|own| branch(&own)).any(|to| (1..jump.end() as u64).contains(&to))
        {
            return None;
        }
        let mut own = Self::begun(jump);
        let mut decoder = Decoder::with_ip(64, code, address, DecoderOptions::NONE);
        while decoder.position() < jump.end() {
            let (offset, instruction) = (decoder.position(), decoder.decode());
            let bytes =
                code.get(offset..decoder.position()).filter(|_| instruction.code() != Code::INVALID)?;
            match (instruction.flow_control(), branch(&instruction)) {
                (FlowControl::Call | FlowControl::IndirectCall, _) => return None,
                (FlowControl::UnconditionalBranch, Some(to)) => {
                    own.push(&[0xe9], Destination::Old(to), &[], offset);
                    return Some(own);
                }
                (_, Some(to)) => match bytes {
                    [short @ 0x70..=0x7f, _] => {
                        own.push(&[0x0f, short + 0x10], Destination::Old(to), &[], offset);
                    }
                    [0x0f, near @ 0x80..=0x8f, ..] => {
                        own.push(&[0x0f, *near], Destination::Old(to), &[], offset);
                    }
                    _ => return None,
                },
                _ if instruction.is_ip_rel_memory_operand() => {
                    let at = decoder.get_constant_offsets(&instruction).displacement_offset();
                    own.push(
                        &bytes[..at],
                        Destination::Old(instruction.ip_rel_memory_address()),
                        &bytes[at + 4..],
                        offset,
                    );
                }
                _ => {
                    own.code.extend(bytes);
                    own.origins.push((own.code.len() as u32, offset as u32));
                }
            }
            if matches!(instruction.flow_control(), FlowControl::Return | FlowControl::IndirectBranch) {
                return Some(own);
            }
        }
        own.push(&[0xe9], Destination::Old(decoder.ip()), &[], decoder.position());
        Some(own)
    }

    /// Appends the way from the jump to the new code, and returns its offset. `None` if the jump can lead there directly.
    pub(crate) fn add_adapter(&mut self, jump: Jump) -> Option<u64> {
        let start = (jump.lowered > 0).then_some(self.code.len() as u64)?;
        self.raise_stack(jump);
        self.push(&[0xe9], Destination::NewCode, &[], 0);
        Some(start)
    }

    fn raise_stack(&mut self, jump: Jump) {
        if jump.lowered > 0 {
            // lea lowered(%rsp), %rsp
            self.code.extend([[0x48, 0x8d, 0xa4, 0x24], jump.lowered.to_le_bytes()].concat());
            self.origins.push((self.code.len() as u32, jump.offset as u32));
        }
    }

    fn push(&mut self, before: &[u8], to: Destination, after: &[u8], origin: usize) {
        self.fields.push((self.code.len() + before.len(), to, after.len()));
        self.code.extend([before, &[0; 4], after].concat());
        self.origins.push((self.code.len() as u32, origin as u32));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trampoline_repeats_the_check_of_the_stack_with_a_far_jump() {
        let trampoline =
            Trampoline::of(&[0x49, 0x3b, 0x66, 0x10, 0x76, 0x20, 0x55], 0x1000, Jump::default()).unwrap();
        assert_eq!(trampoline.code[13..], [0x49, 0x3b, 0x66, 0x10, 0x0f, 0x86, 0, 0, 0, 0, 0xe9, 0, 0, 0, 0]);
        assert_eq!(
            trampoline.fields[2..],
            [(19, Destination::Old(0x1026), 0), (24, Destination::Old(0x1006), 0)]
        );
    }

    #[test]
    fn the_jump_follows_only_a_first_instruction_that_can_be_undone() {
        let choose = |start: &[u8]| Jump::choose(&[start, &[0x90; 8]].concat(), 0);
        assert_eq!(choose(&[0x49, 0x3b, 0x66, 0x10]), Jump { offset: 4, lowered: 0 });
        assert_eq!(choose(&[0x48, 0x83, 0xec, 0x18]), Jump { offset: 4, lowered: 24 });
        // An increment, a nil check, and a loop to the second instruction.
        for start in [&[0x48, 0xff, 0xc0][..], &[0x84, 0x00], &[0x55, 0x75, 0xfe]] {
            assert_eq!(choose(start), Jump::default());
        }
    }

    #[test]
    fn a_call_can_not_be_moved_and_a_return_ends_the_trampoline() {
        assert!(Trampoline::of(&[0x55, 0xe8, 0, 0, 0, 0], 0, Jump::default()).is_none());
        assert_eq!(
            Trampoline::of(&[0x31, 0xc0, 0xc3], 0, Jump::default()).unwrap().code[13..],
            [0x31, 0xc0, 0xc3]
        );
    }
}
