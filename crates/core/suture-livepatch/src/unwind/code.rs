//! The callers of code that no unwind table describes: generated code, assembler, C libraries
//! without tables.
//!
//! The code is emulated from the program counter to its `ret`, tracking the stack pointer and the
//! registers loaded from the stack. All paths must agree, and the return address must follow a
//! call. Otherwise the caller is unknown.

use std::collections::{BTreeMap, BTreeSet};

use iced_x86::{
    Decoder, DecoderOptions, FlowControl, Instruction, InstructionInfoFactory, Mnemonic, OpAccess, OpKind,
    Register,
};

use super::context::{Context, RIP, RSP};
use super::row::Caller;
use suture_delta::model::Range;

use crate::link::PAGE;
use crate::memory::{Memory, Paged};

/// Maximum number of instructions that are followed for one frame.
const INSTRUCTIONS_MAX: usize = 1000;
/// Longest instruction in bytes.
const INSTRUCTION_LEN_MAX: u64 = 15;
/// Longest call instruction without prefixes: `call *disp32(base,index)`.
const CALL_LEN_MAX: u64 = 7;
/// DWARF numbers of the general-purpose registers in the order of their encoding.
const NUMBERS: [usize; 16] = [0, 2, 1, 3, 7, 6, 4, 5, 8, 9, 10, 11, 12, 13, 14, 15];
/// DWARF numbers of the registers that a function may change (psABI, figure 3.4): rax, rdx, rcx,
/// rsi, rdi, r8 to r11.
const NOT_PRESERVED: [usize; 9] = [0, 1, 2, 4, 5, 8, 9, 10, 11];

/// Whether a call instruction ends at `address`. `None` if the memory is unreadable.
pub(super) fn follows_call(address: u64, memory: &dyn Memory) -> Option<bool> {
    let code = before(address, memory)?;
    Some(code[2] == 0xe8 || ends_with_indirect_call(code))
}

/// Where the call that returns to `address` probably begins. Instructions can't be read backwards for certain.
pub fn call_before(address: u64, memory: &dyn Memory) -> Option<u64> {
    let code = before(address, memory)?;
    let len = match code {
        // Linkers pad the direct call that replaces one through the offset table.
        [_, 0x67, 0xe8, ..] => 6,
        [_, _, 0xe8, ..] => 5,
        _ => {
            let len = indirect_call_len(code)?;
            // r8 to r15 need a prefix.
            len + usize::from(
                code.len().checked_sub(len + 1).is_some_and(|at| matches!(code[at], 0x41..=0x43)),
            )
        }
    };
    Some(address - len as u64)
}

fn follows_indirect_call(address: u64, memory: &dyn Memory) -> Option<bool> {
    before(address, memory).map(ends_with_indirect_call)
}

/// The code before an address; zeros where there is none. `None` if there is no code at the address
/// either.
fn before(address: u64, memory: &dyn Memory) -> Option<[u8; CALL_LEN_MAX as usize]> {
    let mut code = [0; CALL_LEN_MAX as usize];
    let start = address.checked_sub(CALL_LEN_MAX)?;
    if memory.read(start, &mut code).is_err() {
        // The code may begin just before.
        let page = address & !(PAGE - 1);
        let known = (address - page) as usize;
        if known >= code.len() {
            return None;
        }
        memory.read(page, &mut code[CALL_LEN_MAX as usize - known..]).ok()?;
        if known == 0 {
            memory.read(address, &mut [0]).ok()?;
        }
    }
    Some(code)
}

fn ends_with_indirect_call(code: [u8; CALL_LEN_MAX as usize]) -> bool {
    indirect_call_len(code).is_some()
}

/// `call *r/m64` has 2 bytes, and more for an index and for a displacement of one or four.
fn indirect_call_len(code: [u8; CALL_LEN_MAX as usize]) -> Option<usize> {
    [7, 6, 4, 3, 2].into_iter().find(|&len| {
        let at = code.len() - len;
        let is_call = code[at] == 0xff && matches!(code[at + 1] >> 3 & 7, 2 | 3);
        is_call && indirect_len(code[at + 1], code.get(at + 2)) == len
    })
}

/// Length of an instruction with an opcode of one byte and this `ModRM` byte, and the SIB byte that
/// may follow (Intel SDM, volume 2, 2.1.5).
fn indirect_len(modrm: u8, sib: Option<&u8>) -> usize {
    let (mode, base) = (modrm >> 6, modrm & 7);
    if mode == 3 {
        return 2;
    }
    let has_index = base == 4;
    let displacement = match mode {
        0 if base == 5 || (has_index && sib.is_some_and(|sib| sib & 7 == 5)) => 4,
        0 => 0,
        1 => 1,
        _ => 4,
    };
    2 + usize::from(has_index) + displacement
}

/// Finds the caller of a frame by emulating its code.
pub(super) fn caller(context: &Context, memory: &dyn Memory) -> Option<Caller> {
    let code = Paged::new(memory);
    let mut factory = InstructionInfoFactory::new();
    let mut paths = vec![*context];
    // The stack pointer at each visited address. Paths that meet must agree on it.
    let mut seen = BTreeMap::new();
    let mut found: Option<Context> = None;
    while let Some(mut path) = paths.pop() {
        let mut follows_call = false;
        loop {
            match seen.insert(path.rip(), path.rsp()) {
                Some(rsp) if rsp == path.rsp() => break,
                None if seen.len() <= INSTRUCTIONS_MAX => {}
                _ => return None,
            }
            let instruction = decode(path.rip(), &code)?;
            let next = instruction.next_ip();
            // Padding after a call means that the call never returns and the function ends here.
            if std::mem::take(&mut follows_call) && instruction.mnemonic() == Mnemonic::Nop {
                break;
            }
            match instruction.flow_control() {
                FlowControl::Return => {
                    let back = returned(&path, &instruction, context.rsp(), memory)?;
                    if found.as_ref().is_some_and(|found| found.rsp() != back.rsp()) {
                        return None;
                    }
                    found.get_or_insert(back);
                    break;
                }
                FlowControl::Exception | FlowControl::Interrupt => break,
                FlowControl::IndirectBranch => return None,
                FlowControl::UnconditionalBranch => path.set(RIP, Some(instruction.near_branch_target())),
                FlowControl::ConditionalBranch => {
                    let mut other = path;
                    other.set(RIP, Some(instruction.near_branch_target()));
                    paths.push(other);
                    path.set(RIP, Some(next));
                }
                FlowControl::Call | FlowControl::IndirectCall => {
                    for register in NOT_PRESERVED {
                        path.set(register, None);
                    }
                    path.set(RIP, Some(next));
                    follows_call = true;
                }
                FlowControl::Next | FlowControl::XbeginXabortXend => {
                    if instruction.mnemonic() == Mnemonic::Hlt {
                        break;
                    }
                    execute(&instruction, &mut path, context.rsp(), &mut factory, memory)?;
                    path.set(RIP, Some(next));
                }
            }
        }
    }
    let caller = found?;
    follows_call(caller.rip(), memory).filter(|is_behind| *is_behind)?;
    let cfa = caller.rsp();
    Some(Caller { context: caller, cfa, slot: Some(cfa.wrapping_sub(8)), exists: true })
}

/// Whether a call that returns to `address` may have led into `function`, perhaps by jumps from one
/// function to the next.
pub(super) fn may_have_called(address: u64, function: Range, memory: &dyn Memory) -> bool {
    let mut call = [0; 5];
    let is_direct = memory.read(address.wrapping_sub(5), &mut call).is_ok() && call[0] == 0xe8;
    if !is_direct || follows_indirect_call(address, memory) != Some(false) {
        return true;
    }
    let distance = i32::from_le_bytes([call[1], call[2], call[3], call[4]]);
    may_reach(address.wrapping_add_signed(distance.into()), function, memory)
}

/// Whether code that is entered at `from` may go on in `function` without a call.
fn may_reach(from: u64, function: Range, memory: &dyn Memory) -> bool {
    let code = Paged::new(memory);
    let mut paths = vec![from];
    let mut seen = BTreeSet::new();
    while let Some(mut at) = paths.pop() {
        while seen.insert(at) {
            if function.contains(at) || seen.len() > INSTRUCTIONS_MAX {
                return true;
            }
            let Some(instruction) = decode(at, &code) else { return true };
            at = instruction.next_ip();
            match instruction.flow_control() {
                FlowControl::Return | FlowControl::Exception | FlowControl::Interrupt => break,
                // As in a PLT (`jmp *slot(%rip)`).
                FlowControl::IndirectBranch if instruction.is_ip_rel_memory_operand() => {
                    let Ok(target) = memory.read_u64(instruction.ip_rel_memory_address()) else {
                        return true;
                    };
                    at = target;
                }
                FlowControl::IndirectBranch => return true,
                FlowControl::UnconditionalBranch => at = instruction.near_branch_target(),
                FlowControl::ConditionalBranch => paths.push(instruction.near_branch_target()),
                _ if instruction.mnemonic() == Mnemonic::Hlt => break,
                _ => {}
            }
        }
    }
    false
}

fn decode(address: u64, code: &Paged<'_>) -> Option<Instruction> {
    let whole = code.read_vec(address, INSTRUCTION_LEN_MAX);
    // The code may end before the next page.
    let bytes =
        whole.or_else(|_| code.read_vec(address, (PAGE - address % PAGE).min(INSTRUCTION_LEN_MAX))).ok()?;
    let instruction = Decoder::with_ip(64, &bytes, address, DecoderOptions::NONE).decode();
    (!instruction.is_invalid()).then_some(instruction)
}

/// The registers after a `ret`.
fn returned(path: &Context, instruction: &Instruction, from: u64, memory: &dyn Memory) -> Option<Context> {
    let taken = if instruction.op_count() == 1 { instruction.immediate(0) } else { 0 };
    let mut back = *path;
    back.set(RIP, Some(load(path.rsp(), from, memory)?));
    back.set(RSP, Some(path.rsp().wrapping_add(8 + taken)));
    Some(back)
}

/// Reads a stack word. `None` below the current stack pointer `from`, where the emulated code will
/// have written.
fn load(address: u64, from: u64, memory: &dyn Memory) -> Option<u64> {
    if address < from { None } else { memory.read_u64(address).ok() }
}

/// Emulates the effect of a non-jump instruction on the stack pointer and on registers loaded from
/// the stack. `None` if the stack pointer becomes unknown.
fn execute(
    instruction: &Instruction,
    path: &mut Context,
    from: u64,
    factory: &mut InstructionInfoFactory,
    memory: &dyn Memory,
) -> Option<()> {
    let target = number(instruction.op0_register()).filter(|_| instruction.op0_kind() == OpKind::Register);
    let rsp = path.rsp();
    let value = match (instruction.mnemonic(), target) {
        (Mnemonic::Leave, _) => {
            let frame = path.get(gimli::Register(NUMBERS[5] as u16))?;
            path.set(NUMBERS[5], load(frame, from, memory));
            path.set(RSP, Some(frame.wrapping_add(8)));
            return Some(());
        }
        (Mnemonic::Pop, Some(register)) if instruction.op0_register().is_gpr64() => {
            path.set(RSP, Some(rsp.wrapping_add(8)));
            path.set(register, load(rsp, from, memory));
            return (register != RSP).then_some(());
        }
        (Mnemonic::Mov, Some(_)) if instruction.op1_kind() == OpKind::Register => {
            number(instruction.op1_register()).and_then(|from| path.get(gimli::Register(from as u16)))
        }
        (Mnemonic::Mov, Some(_)) if instruction.op1_kind() == OpKind::Memory => {
            address(instruction, path).and_then(|address| load(address, from, memory))
        }
        (Mnemonic::Lea, Some(_)) => address(instruction, path),
        (Mnemonic::Add, Some(RSP)) if is_immediate(instruction) => {
            Some(rsp.wrapping_add(instruction.immediate(1)))
        }
        (Mnemonic::Sub, Some(RSP)) if is_immediate(instruction) => {
            Some(rsp.wrapping_sub(instruction.immediate(1)))
        }
        _ => {
            let moved = instruction.stack_pointer_increment();
            let written = factory.info(instruction).used_registers();
            for used in
                written.iter().filter(|used| !matches!(used.access(), OpAccess::Read | OpAccess::CondRead))
            {
                match number(used.register().full_register()) {
                    Some(RSP) if moved == 0 => return None,
                    Some(RSP) | None => {}
                    Some(register) => path.set(register, None),
                }
            }
            path.set(RSP, Some(rsp.wrapping_add_signed(moved.into())));
            return Some(());
        }
    };
    let is_whole = instruction.op0_register().is_gpr64();
    let value = value.filter(|_| is_whole);
    let register = target?;
    path.set(register, value);
    (register != RSP || value.is_some()).then_some(())
}

fn is_immediate(instruction: &Instruction) -> bool {
    !matches!(instruction.op1_kind(), OpKind::Register | OpKind::Memory)
}

/// The address that an instruction means by a base and a displacement, if it is known.
fn address(instruction: &Instruction, path: &Context) -> Option<u64> {
    let is_plain = instruction.memory_index() == Register::None && !instruction.has_segment_prefix();
    let base =
        number(instruction.memory_base()).filter(|_| is_plain && instruction.memory_base().is_gpr64())?;
    let base = path.get(gimli::Register(base as u16))?;
    Some(base.wrapping_add(instruction.memory_displacement64()))
}

/// The DWARF number of a general-purpose register.
fn number(register: Register) -> Option<usize> {
    register.is_gpr().then(|| NUMBERS.get(register.full_register().number()).copied()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arch::registers::Registers;
    use crate::memory::Snapshot;

    const CODE: u64 = 0x40_0000;
    const STACK: u64 = 0x7000_0000;
    const CALLER: u64 = 0x50_0000;

    /// Emulates `code` with this stack. The expected return address, [`CALLER`], follows a call.
    fn followed(code: &[u8], words: &[u64]) -> Option<Context> {
        let mut memory = Snapshot::default();
        memory.insert(CODE, [code, &[0xcc; 32]].concat());
        memory.insert(CALLER - 8, vec![0x90, 0x90, 0x90, 0xe8, 1, 2, 3, 4, 0x90]);
        memory.insert(STACK, words.iter().flat_map(|word| word.to_le_bytes()).collect());
        let registers = Registers { rip: CODE, rsp: STACK, rbp: STACK + 16, rbx: 1, ..Registers::default() };
        caller(&Context::new(&registers), &memory).map(|caller| caller.context)
    }

    #[test]
    fn the_way_to_the_return_tells_the_caller_and_its_registers() {
        // add $16,%rsp; pop %rbx; ret
        let found = followed(&[0x48, 0x83, 0xc4, 16, 0x5b, 0xc3], &[0, 0, 77, CALLER, 0]).unwrap();
        assert_eq!((found.rip(), found.rsp(), found.get(gimli::Register(3))), (CALLER, STACK + 32, Some(77)));
        // test %eax,%eax; je +2; leave; ret; leave; ret
        let found = followed(&[0x85, 0xc0, 0x74, 2, 0xc9, 0xc3, 0xc9, 0xc3], &[0, 0, 78, CALLER, 0]).unwrap();
        assert_eq!((found.rip(), found.rsp(), found.get(gimli::Register(6))), (CALLER, STACK + 32, Some(78)));
        // push %rbx; call +0; pop %rbx; ret: the popped value is not on the stack yet.
        let found = followed(&[0x53, 0xe8, 0, 0, 0, 0, 0x5b, 0xc3], &[CALLER, 0]).unwrap();
        assert_eq!((found.rip(), found.get(gimli::Register(3))), (CALLER, None));
    }

    #[test]
    fn conflicting_or_endless_paths_give_no_caller() {
        // je +1; pop %rax; ret
        assert!(followed(&[0x74, 1, 0x58, 0xc3], &[CALLER, CALLER, 0]).is_none());
        // jmp *%rax
        assert!(followed(&[0xff, 0xe0], &[CALLER, 0]).is_none());
        // jmp -2, for ever; hlt
        assert!(followed(&[0xeb, 0xfe], &[CALLER, 0]).is_none() && followed(&[0xf4], &[CALLER, 0]).is_none());
        // mov %rax,%rsp and and $-16,%rsp, of which the first is known; ret to what no call has
        // left.
        assert!(followed(&[0x48, 0x83, 0xe4, 0xf0, 0xc3], &[CALLER, 0]).is_none());
        assert!(followed(&[0xc3], &[CALLER - 1, 0]).is_none());
    }

    #[test]
    fn every_call_is_known_and_a_beginning_is_none() {
        let is_behind = |code: &[u8]| {
            let mut memory = Snapshot::default();
            memory.insert(CODE, [&[0x90; 8], code, &[0x90; 8]].concat());
            follows_call(CODE + 8 + code.len() as u64, &memory)
        };
        let calls: [&[u8]; 10] = [
            &[0xe8, 0, 0, 0, 0],
            &[0xff, 0xd0],
            &[0x41, 0xff, 0xd3],
            &[0xff, 0x10],
            &[0xff, 0x14, 0x24],
            &[0xff, 0x50, 8],
            &[0xff, 0x54, 0x24, 8],
            &[0xff, 0x15, 0, 0, 0, 0],
            &[0xff, 0x93, 0, 1, 0, 0],
            &[0xff, 0x94, 0xc3, 0, 1, 0, 0],
        ];
        assert!(calls.into_iter().all(|code| is_behind(code) == Some(true)));
        // ret, jmp *%rbx, jmp, push %rbp
        assert!(
            [&[0xc3][..], &[0xff, 0xe3], &[0xe9, 0, 0, 0, 0], &[0x55]].into_iter().all(|code| is_behind(
                code
            ) == Some(
                false
            ))
        );
        assert_eq!(follows_call(0xdead_dead_dead, &Snapshot::default()), None);
        // No call can precede the start of a mapping.
        let mut memory = Snapshot::default();
        memory.insert(CODE, vec![0x90; 8]);
        assert_eq!(follows_call(CODE, &memory), Some(false));
    }
}
