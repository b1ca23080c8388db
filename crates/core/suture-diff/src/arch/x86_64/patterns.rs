//! The sequences of instructions with which compilers for x86-64 set up a frame and dispatch a `switch`.

use crate::arch::{Instruction, Op, Register};

/// Whether a function that begins with these instructions has a frame pointer.
pub(crate) fn has_frame_pointer(code: &[Instruction]) -> bool {
    code.windows(2).take(4).any(|pair| {
        pair[0].op() != Op::Subtract
            && [0, 1].map(|operand| pair[1].register(operand)) == [Register::FRAME, Register::STACK].map(Some)
    })
}

/// The tables that an indirect jump may use, the likeliest first. Each comes with the size of its entries:
/// 8 for addresses, and 4 for distances from the table.
pub(crate) fn jump_tables(code: &[Instruction], position: usize) -> Vec<(u64, u64)> {
    let (jump, before) = (&code[position], &code[position.saturating_sub(1)]);
    if let Some(indexed) = [jump, before].into_iter().find(|one| one.scale() == 8) {
        return vec![(indexed.offset(), 8)];
    }
    let is_sum = |one: &&Instruction| one.op() == Op::Add && one.register(0) == jump.register(0);
    let Some(sum) = code[..position].iter().rev().take(8).find(is_sum) else { return Vec::new() };
    let loads_table = |one: &&Instruction| {
        one.op() == Op::Address
            && one.is_relative()
            && [sum.register(0), sum.register(1)].contains(&one.register(0))
    };
    let loads = code[..position].iter().rev().chain(&code[position..]).filter(loads_table);
    loads.map(|load| (load.offset(), 4)).collect()
}
