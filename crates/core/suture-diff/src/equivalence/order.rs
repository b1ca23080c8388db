//! Recognises code whose instructions only stand in another order.
//!
//! An unrelated change can make a compiler exchange two independent instructions. That would close
//! a function that never returns.

use iced_x86::{
    Decoder, DecoderOptions, FlowControl, Instruction, InstructionInfoFactory, Mnemonic, OpAccess, OpKind,
    Register,
};

use super::differences;
use crate::fields::Field;

/// Whether two pieces of code differ only by exchanges of neighbours that copy registers, numbers or addresses.
pub(super) fn is_reordered(old: &[u8], new: &[u8], fields: &[Field]) -> bool {
    let decode = |bytes| Decoder::new(64, bytes, DecoderOptions::NONE).into_iter().collect::<Vec<_>>();
    let code = decode(new);
    let (mut differing, mut seams) = (differences(old, new, fields).peekable(), Vec::new());
    while let Some(at) = differing.peek().map(|at| *at as u64) {
        let first = code.partition_point(|instruction| instruction.next_ip() <= at);
        let Some([x, y]) = code.get(first..first + 2) else { return false };
        let (start, middle, end) = (x.ip() as usize, y.ip() as usize, y.next_ip() as usize);
        let has_field = fields.iter().any(|field| (start..end).contains(&(field.offset as usize)));
        if has_field
            || !are_independent(x, y)
            || old.get(start..end) != Some(&[&new[middle..end], &new[start..middle]].concat())
        {
            return false;
        }
        seams.push(x.ip() + 1..y.next_ip());
        while differing.next_if(|at| *at < end).is_some() {}
    }
    // Nothing may jump between the two. The targets of a jump table are not known here.
    code.iter().all(|instruction| {
        instruction.flow_control() != FlowControl::IndirectBranch
            && !seams.iter().any(|seam| seam.contains(&instruction.near_branch_target()))
    })
}

fn are_independent(x: &Instruction, y: &Instruction) -> bool {
    let mut factory = InstructionInfoFactory::new();
    let mut registers = |instruction: &Instruction| {
        let info = factory.info(instruction);
        let is_copy = matches!(instruction.mnemonic(), Mnemonic::Mov | Mnemonic::Lea)
            && info.used_memory().is_empty()
            && !instruction.is_ip_rel_memory_operand()
            && instruction.op0_kind() == OpKind::Register
            && instruction.op0_register().is_gpr()
            && instruction.op0_register().full_register() != Register::RSP;
        let used = info.used_registers().iter();
        is_copy.then(|| {
            used.map(|own| (own.register().full_register(), own.access() != OpAccess::Read))
                .collect::<Vec<_>>()
        })
    };
    registers(x).zip(registers(y)).is_some_and(|(x, y)| {
        x.iter().all(|(a, writes)| y.iter().all(|(b, overwrites)| a != b || !writes && !overwrites))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_independent_copies_within_one_block_may_be_exchanged() {
        let lea_r15: &[u8] = &[0x4c, 0x8d, 0x7c, 0x24, 0x30];
        let exchanged = |x: &[u8], y: &[u8], rest: &[u8]| {
            is_reordered(&[x, y, rest].concat(), &[y, x, rest].concat(), &[])
        };
        let lea_r12 = [0x4c, 0x8d, 0x64, 0x24, 0x38];
        assert!(exchanged(lea_r15, &lea_r12, &[0xc3]));
        assert!(exchanged(lea_r15, &[0x48, 0x89, 0xd8], &[0xeb, 0xf6]), "a jump to the first");
        assert!(!exchanged(lea_r15, &lea_r12, &[0xeb, 0xf9]), "a jump to the second");
        assert!(!exchanged(lea_r15, &lea_r12, &[0xff, 0xe0]), "a jump table");
        assert!(!exchanged(lea_r15, &[0x44, 0x89, 0xf8], &[0xc3]), "mov eax, r15d");
        assert!(!exchanged(lea_r15, &[0x48, 0x8b, 0x03], &[0xc3]), "mov rax, [rbx]");
        assert!(!exchanged(lea_r15, &[0x48, 0x01, 0xd8], &[0xc3]), "add rax, rbx");
    }
}
