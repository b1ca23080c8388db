//! Recognises the copies of large values: a loop, `rep movsq` or a call of `duffcopy` (`cmd/compile/internal/amd64/ssa.go`).

use iced_x86::{Instruction, Mnemonic, OpKind, Register};

/// The bytes that one round of the loop copies.
const ROUND: u64 = 64;
/// The instructions of the loop, with the one that sets its count.
const LOOP_LEN: usize = 13;

/// A copy between the addresses in two registers. Both point behind it afterwards.
#[derive(Debug, Clone, Copy)]
pub(super) struct Block {
    pub(super) from: Register,
    pub(super) to: Register,
    pub(super) len: u64,
    pub(super) instructions: usize,
}

impl Block {
    /// The copy that begins at an index. `duff` is the offset in `duffcopy` that the instruction calls.
    pub(super) fn at(all: &[Instruction], at: usize, duff: Option<i64>) -> Option<Self> {
        let string = |len| Self { from: Register::RSI, to: Register::RDI, len, instructions: 1 };
        if let Some(offset) = duff {
            // It has 64 parts of 14 bytes, and each copies 16. The offset may count from the end of the field.
            return Some(string(64_u64.checked_sub(u64::try_from(offset.checked_add(7)? / 14).ok()?)? * 16));
        }
        if all[at].mnemonic() == Mnemonic::Movsq && all[at].has_rep_prefix() {
            let count =
                all[..at].iter().rev().take(LOOP_LEN).find(|earlier| earlier.op0_register() == Register::ECX);
            return Some(string(constant(count?)?.checked_mul(8)?));
        }
        let [count, load, store, .., decrement, jump] = all.get(at..at + LOOP_LEN)? else { return None };
        let is_loop = jump.mnemonic() == Mnemonic::Jne
            && jump.near_branch_target() == load.ip()
            && decrement.mnemonic() == Mnemonic::Dec
            && [load, store].iter().all(|half| half.mnemonic() == Mnemonic::Movups)
            && load.op0_kind() == OpKind::Register;
        let len = constant(count).filter(|_| is_loop)?.checked_mul(ROUND)?;
        Some(Self { from: load.memory_base(), to: store.memory_base(), len, instructions: LOOP_LEN })
    }
}

fn constant(instruction: &Instruction) -> Option<u64> {
    instruction.try_immediate(1).ok().filter(|_| instruction.mnemonic() == Mnemonic::Mov)
}

#[cfg(test)]
mod tests {
    use suture_flow::{Action, Place};

    use crate::arch::operations;

    /// `lea rsi, [rsp+16]; lea rdi, [rsp+512]`
    const ADDRESSES: &[u8] = b"\x48\x8d\x74\x24\x10\x48\x8d\xbc\x24\x00\x02\x00\x00";

    #[test]
    fn each_form_of_a_large_copy_is_one_step() {
        let round = |offset: u8| [0x44, 0x0f, 0x10, 0x76, offset, 0x44, 0x0f, 0x11, 0x77, offset];
        let rounds = [0, 16, 32, 48].map(round).concat();
        let in_loop =
            [b"\xb9\x03\0\0\0", &rounds[..], b"\x48\x83\xc6\x40\x48\x83\xc7\x40\xff\xc9\x75\xcc"].concat();
        for (copy, duff) in
            [(&in_loop[..], None), (b"\xb9\x18\0\0\0\xf3\x48\xa5", None), (b"\xe8\0\0\0\0", Some(52 * 14))]
        {
            let (steps, _) = operations(&[ADDRESSES, copy].concat(), |_| duff);
            let last = steps.last().unwrap();
            assert_eq!(
                (last.action, last.reads.len(), last.writes.len()),
                (Action::Copy, 24, 24),
                "{copy:x?}"
            );
            assert_eq!(last.copies_of(Place::Slot(24)).collect::<Vec<_>>(), [Place::Slot(520)]);
            assert_eq!(last.sources_of(Place::Slot(520)).collect::<Vec<_>>(), [Place::Slot(24)]);
        }
    }
}
