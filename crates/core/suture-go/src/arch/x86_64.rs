//! Reads and writes the x86-64 code of Go functions.

mod blocks;
mod formulas;
mod operations;
mod trampoline;
mod wake;

use std::ops::Range;

use iced_x86::{Decoder, DecoderOptions, FlowControl, Instruction, Mnemonic, OpKind, Register};
use petgraph::algo::kosaraju_scc;
use petgraph::graph::DiGraph;

pub(crate) use formulas::Function;
pub(crate) use operations::{BARRIER_BUFFER, Decoded, FLOATS, is_negative, operations, register, slots};
pub(crate) use trampoline::{Destination, Jump, Trampoline};
pub(crate) use wake::{Wake, WakeField};

/// The byte between functions.
pub(crate) const PADDING: u8 = 0xcc;

fn instructions(code: &[u8], address: u64) -> impl Iterator<Item = Instruction> {
    Decoder::with_ip(64, code, address, DecoderOptions::NONE).into_iter()
}

fn branch(instruction: &Instruction) -> Option<u64> {
    (instruction.op0_kind() == OpKind::NearBranch64).then(|| instruction.near_branch_target())
}

/// The distance from the stack pointer of a function to that of its caller.
pub(crate) fn frame_size(code: &[u8]) -> u64 {
    /// The check of the stack comes first.
    const PROLOGUE_LEN: usize = 10;
    let mut size = 8_u64;
    for instruction in instructions(code, 0).take(PROLOGUE_LEN) {
        let number = instruction.try_immediate(1).unwrap_or(0);
        match (instruction.mnemonic(), instruction.op0_register()) {
            (Mnemonic::Push, Register::RBP) => size += 8,
            (Mnemonic::Sub, Register::RSP) => return size.wrapping_add(number),
            // Adding -128 has a shorter encoding than subtracting 128.
            (Mnemonic::Add, Register::RSP) => return size.wrapping_sub(number),
            (Mnemonic::Ret, _) => break,
            _ => {}
        }
    }
    size
}

/// Whether code has the bytes of a call through a register. This is much faster than decoding it.
pub(crate) fn may_call_value(code: &[u8]) -> bool {
    code.windows(2).any(|pair| pair[0] == 0xff && pair[1] & 0xf8 == 0xd0)
}

/// How control can flow in a function.
#[derive(Debug, Clone, Default)]
pub(crate) struct Flow {
    /// Whether it returns, or jumps to another function.
    pub(crate) ends: bool,
    /// The instructions that are part of a loop.
    pub(crate) loops: Vec<Range<usize>>,
}

pub(crate) fn flow(code: &[u8]) -> Flow {
    let (mut flow, all) = (Flow::default(), instructions(code, 0).collect::<Vec<_>>());
    let mut edges = Vec::new();
    for (index, instruction) in (0_u32..).zip(&all) {
        let kind = instruction.flow_control();
        flow.ends |= kind == FlowControl::Return;
        if !matches!(kind, FlowControl::Return | FlowControl::UnconditionalBranch | FlowControl::Interrupt) {
            edges.push((index, index + 1));
        }
        // The jump to the entry only repeats the check of the stack.
        let Some(to) = branch(instruction).filter(|to| kind != FlowControl::Call && *to != 0) else {
            continue;
        };
        flow.ends |= to >= code.len() as u64;
        edges.push((index, all.partition_point(|own| own.ip() < to) as u32));
    }
    let graph = DiGraph::<(), ()>::from_edges(edges);
    let parts = kosaraju_scc(&graph)
        .into_iter()
        .filter(|part| part.len() > 1 || graph.contains_edge(part[0], part[0]));
    let members = parts.flatten().filter_map(|node| all.get(node.index()));
    flow.loops = members.map(|own| own.ip() as usize..own.next_ip() as usize).collect();
    flow
}

/// An instruction without its addresses.
#[derive(Debug, Clone)]
pub(crate) struct Step {
    instruction: Instruction,
    /// Its place in the function, and that of the instruction that it jumps to.
    pub(crate) bytes: Range<usize>,
    pub(crate) jump: Option<usize>,
}

/// The instructions of a function that do something.
pub(crate) fn steps(code: &[u8]) -> Vec<Step> {
    let step = |mut instruction: Instruction| {
        let (bytes, jump) = (instruction.ip() as usize..instruction.next_ip() as usize, branch(&instruction));
        if jump.is_some() || instruction.is_ip_rel_memory_operand() {
            instruction.set_memory_displacement64(0);
            instruction.as_near_branch();
        }
        Step { instruction, bytes, jump: jump.map(|to| to as usize) }
    };
    instructions(code, 0).filter(|instruction| instruction.mnemonic() != Mnemonic::Nop).map(step).collect()
}

impl Step {
    pub(crate) fn does_as(&self, other: &Self) -> bool {
        self.instruction == other.instruction
    }

    /// Whether it can only be part of making or leaving a frame: it stores nothing outside the stack.
    pub(crate) fn is_of_frame(&self) -> bool {
        self.instruction.op0_kind() != OpKind::Memory || self.instruction.memory_base() == Register::RSP
    }
}

/// The code with which Go 1.19 allocates an error and stores it in a variable.
pub(crate) struct NewErrorCode {
    /// The length of its text.
    pub(crate) len: u64,
}

impl NewErrorCode {
    pub(crate) const LEN: usize = Self::STARTS.len();
    /// The first bytes of each instruction.
    const STARTS: [&[u8]; 13] = [
        &[0x48, 0x8d, 0x05],       // lea type, %rax
        &[0xe8],                   // call runtime.newobject
        &[0x48, 0xc7, 0x40, 0x08], // movq $len, 8(%rax)
        &[0x48, 0x8d, 0x0d],       // lea text, %rcx
        &[0x48, 0x89, 0x08],       // mov %rcx, (%rax)
        &[0x48, 0x8d, 0x0d],       // lea itab, %rcx
        &[0x48, 0x89, 0x0d],       // mov %rcx, variable
        &[0x83, 0x3d],             // cmpl $0, runtime.writeBarrier
        &[0x75],                   // jne
        &[0x48, 0x89, 0x05],       // mov %rax, variable+8
        &[0xeb],                   // jmp
        &[0x48, 0x8d, 0x3d],       // lea variable+8, %rdi
        &[0xe8],                   // call runtime.gcWriteBarrier
    ];

    pub(crate) fn find<'s>(code: &[u8], steps: impl Iterator<Item = &'s Step> + Clone) -> Option<Self> {
        let is_it =
            steps.clone().zip(Self::STARTS).all(|(step, start)| code[step.bytes.clone()].starts_with(start));
        Some(Self { len: steps.into_iter().nth(2).filter(|_| is_it)?.instruction.immediate32().into() })
    }
}

/// Whether the field at an offset belongs to a direct call or jump.
pub(crate) fn is_call(code: &[u8], field: usize) -> bool {
    matches!(code.get(..field), Some([.., 0xe8 | 0xe9]))
}

/// The addresses that code may call, jump to or take. Most are no real ones, because it is not decoded.
pub(crate) fn possible_targets(code: &[u8], address: u64) -> impl Iterator<Item = u64> {
    let distances = code.windows(4).map(|field| i32::from_le_bytes([field[0], field[1], field[2], field[3]]));
    (address + 4..).zip(distances).map(|(end, distance)| end.wrapping_add_signed(distance.into()))
}

/// The fields that hold the place of the goroutine in thread-local storage.
pub(crate) fn thread_offsets(code: &[u8]) -> Vec<usize> {
    let (mut fields, mut loaded) = (Vec::new(), [None; 16]);
    for own in instructions(code, 0) {
        let end = own.next_ip() as usize;
        if own.segment_prefix() == Register::FS {
            // Position-independent code has the offset in a register.
            fields.extend(match own.memory_base() {
                Register::None => Some(end - if own.op1_kind() == OpKind::Immediate32to64 { 8 } else { 4 }),
                base => loaded.get_mut(base.number()).and_then(Option::take),
            });
        } else if own.mnemonic() == Mnemonic::Mov && own.op0_register().is_gpr64() {
            loaded[own.op0_register().number()] =
                (own.op1_kind() == OpKind::Immediate32to64).then(|| end - 4);
        }
    }
    fields
}

/// For each call: its field if it is direct, and how many addresses in the frame were taken since the last call.
pub(crate) fn frame_addresses(code: &[u8]) -> Vec<(Option<usize>, usize)> {
    let (mut calls, mut count) = (Vec::new(), 0);
    for own in instructions(code, 0) {
        let is_taken = match own.mnemonic() {
            Mnemonic::Lea => {
                own.memory_base() == Register::RSP && own.memory_displacement64().cast_signed() >= 0
            }
            Mnemonic::Mov => own.op1_kind() == OpKind::Register && own.op1_register() == Register::RSP,
            Mnemonic::Call => {
                calls.push((branch(&own).map(|_| own.ip() as usize + 1), std::mem::take(&mut count)));
                false
            }
            _ => false,
        };
        count += usize::from(is_taken && own.op0_register() != Register::RBP);
    }
    calls
}

/// Turns `lea REGISTER, [rip + field]` into a load from there. Returns whether it was one.
pub(crate) fn load_instead(code: &mut [u8], field: usize) -> bool {
    let Some([.., 0x48 | 0x4c, opcode @ 0x8d, _]) = code.get_mut(..field) else { return false };
    *opcode = 0x8b;
    true
}

/// Undoes [`load_instead`].
pub(crate) fn address_instead(code: &mut [u8], field: usize) -> bool {
    let Some([.., 0x48 | 0x4c, opcode @ 0x8b, _]) = code.get_mut(..field) else { return false };
    *opcode = 0x8d;
    true
}

/// Whether two functions differ at most in addresses. `is_address` says whether a number may be one.
pub(crate) fn are_alike(old: (&[u8], u64), new: (&[u8], u64), is_address: impl Fn(u64) -> bool) -> bool {
    let plain = |(code, address): (&[u8], u64)| {
        let inside = address..address + code.len() as u64;
        let plain = |mut instruction: Instruction| {
            if let Some(to) = branch(&instruction) {
                instruction.set_near_branch64(if inside.contains(&to) { to - address } else { 0 });
            } else if instruction.is_ip_rel_memory_operand()
                || is_address(instruction.memory_displacement64())
            {
                instruction.set_memory_displacement64(0);
            }
            let is_wide = |kind| matches!(kind, OpKind::Immediate32 | OpKind::Immediate32to64);
            // The offset of a thread-local variable that nothing defines is an address with a minus.
            let value = instruction.immediate32().cast_signed().unsigned_abs();
            if instruction.op_kinds().any(is_wide) && is_address(value.into()) {
                instruction.set_immediate32(0);
            }
            instruction
        };
        instructions(code, address).map(plain).collect::<Vec<_>>()
    };
    plain(old) == plain(new)
}

/// The addresses that code may use, each with the number of bytes that it accesses there.
pub(crate) fn operand_addresses(code: &[u8], address: u64) -> impl Iterator<Item = (u64, u64)> {
    instructions(code, address).map(|one| match one.op1_kind() {
        OpKind::Immediate32 | OpKind::Immediate32to64 => (one.immediate32().into(), 0),
        _ if one.op_kinds().any(|kind| kind == OpKind::Memory) => {
            (one.memory_displacement64(), one.memory_size().size() as u64)
        }
        _ => (0, 0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_thread_local_access_are_found() {
        let fixed = [0x64, 0x4c, 0x8b, 0x34, 0x25, 0xf8, 0xff, 0xff, 0xff];
        let movable = [0x49, 0xc7, 0xc6, 0xf8, 0xff, 0xff, 0xff, 0x90, 0x64, 0x4d, 0x8b, 0x36];
        assert_eq!(thread_offsets(&[&fixed[..], &movable].concat()), [5, 12]);
        assert_eq!(thread_offsets(&movable[..8]), [] as [usize; 0]);
    }

    #[test]
    fn a_jump_backwards_is_no_loop_unless_it_comes_again() {
        assert_eq!(flow(&[0x90, 0xeb, 0x01, 0xc3, 0x90, 0xeb, 0xfc]).loops, [] as [Range<usize>; 0]);
        let endless = flow(&[0x90, 0x90, 0xeb, 0xfd]);
        assert_eq!((endless.loops.len(), endless.ends), (2, false));
    }
}
