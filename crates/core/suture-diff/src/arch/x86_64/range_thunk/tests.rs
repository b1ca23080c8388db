//! Runs each encodable instruction with a memory operand and its thunk, and compares the results.

use std::collections::BTreeSet;
use std::process::Command;

use iced_x86::{Code, Decoder, DecoderOptions, FlowControl, OpKind, RflagsBits};

use super::*;

/// The memory layout of `compare.c`.
const CODE: u64 = 0x1000_0000;
const OBJECT: u64 = 0x2000_0400;
const WORD: u64 = 0x2000_3000;
/// `jmp *DONE`
const END: [u8; 7] = [0xff, 0x24, 0x25, 0x08, 0x30, 0x00, 0x20];
/// The target of indirect branches through the object.
const TARGET: u64 = 0x2000_3800;
/// Most bytes of a piece of code, and of its name.
const ROOM: usize = 128;
const NAME_ROOM: usize = 64;

/// How the address of an operand is written: `rm` and `mod` of the `ModRM` byte, and the byte after
/// it.
const FORMS: [(u8, Option<u8>); 5] = [
    // far(,%rsi,8), far(%rip), far, far(%rbx), far(%rbx,%rsi,2)
    (0x04, Some(0xf5)),
    (0x05, None),
    (0x04, Some(0x25)),
    (0x83, None),
    (0x84, Some(0x73)),
];

/// `%rax`, `%ah` or `%rsp`, and `%rbp` or `%r13`, in the `ModRM` byte.
const REGISTERS: [u8; 3] = [0x00, 0x20, 0x28];

/// Instructions with an address as their immediate operand, in the last four bytes.
const IMMEDIATES: [&[u8]; 22] = [
    &[0xbf],                         // mov $far, %edi
    &[0x41, 0xb8],                   // mov $far, %r8d
    &[0xc7, 0xc1],                   // mov $far, %ecx
    &[0x48, 0xc7, 0xc5],             // mov $far, %rbp
    &[0x48, 0xc7, 0x03],             // movq $far, (%rbx)
    &[0x48, 0xc7, 0x44, 0x24, 0x08], // movq $far, 8(%rsp)
    &[0x48, 0xc7, 0x44, 0xb4, 0xf8], // movq $far, -8(%rsp,%rsi,4)
    &[0x48, 0x3d],                   // cmp $far, %rax
    &[0x48, 0x81, 0xf9],             // cmp $far, %rcx
    &[0x48, 0x81, 0x7c, 0x24, 0x08], // cmpq $far, 8(%rsp)
    &[0x48, 0x05],                   // add $far, %rax
    &[0x49, 0x81, 0xc0],             // add $far, %r8
    &[0x48, 0x81, 0x04, 0x24],       // addq $far, (%rsp)
    &[0x48, 0x2d],                   // sub $far, %rax
    &[0x48, 0x81, 0xee],             // sub $far, %rsi
    &[0x48, 0x81, 0xe2],             // and $far, %rdx
    &[0x48, 0x81, 0xca],             // or $far, %rdx
    &[0x48, 0x81, 0xf2],             // xor $far, %rdx
    &[0x48, 0xa9],                   // test $far, %rax
    &[0x48, 0xf7, 0xc2],             // test $far, %rdx
    &[0x48, 0xf7, 0x04, 0x24],       // testq $far, (%rsp)
    &[0x68],                         // push $far
];

/// All instructions that have an operand in one of these forms.
fn instructions() -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    let mut seen = BTreeSet::new();
    for prefix in prefixes() {
        // For some the register's number is part of the opcode.
        for (opcode, register) in (0..=u8::MAX).flat_map(|opcode| (0..8).map(move |n| (opcode, n << 3))) {
            let shown = if REGISTERS.contains(&register) { register } else { 1 };
            for (number, form) in FORMS.into_iter().enumerate() {
                let (bytes, code) = encoded(&prefix, opcode, register, form);
                // Most opcodes are invalid in every addressing form.
                let Some(code) = code else { break };
                if seen.insert((code as u32, number, shown)) {
                    all.push(bytes);
                }
            }
        }
    }
    all
}

/// An instruction, and its code if it is one that a compiler could make.
fn encoded(
    prefix: &[u8],
    opcode: u8,
    register: u8,
    (form, index): (u8, Option<u8>),
) -> (Vec<u8>, Option<Code>) {
    let mut bytes = [prefix, &[opcode, form | register]].concat();
    bytes.extend(index);
    bytes.extend([0; 4]);
    bytes.extend([3; 8]);
    let mut decoder = Decoder::with_ip(64, &bytes, 0, DecoderOptions::NONE);
    let instruction = decoder.decode();
    let is_far = decoder.get_constant_offsets(&instruction).displacement_size() == 4;
    bytes.truncate(instruction.len());
    (bytes, (is_far && is_ordinary(&instruction)).then_some(instruction.code()))
}

/// The bytes that may precede an opcode: prefixes, opcode maps and VEX prefixes.
fn prefixes() -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    for mandatory in [&[][..], &[0x66], &[0xf2], &[0xf3], &[0xf0]] {
        for rex in [&[][..], &[0x48], &[0x44]] {
            for map in [&[][..], &[0x0f], &[0x0f, 0x38], &[0x0f, 0x3a]] {
                all.push([mandatory, rex, map].concat());
            }
        }
    }
    for map in 1..=3 {
        all.extend((0..=u8::MAX).step_by(4).flat_map(|low| {
            // Use only the first registers as the second source.
            let is_wanted = low & 0x78 >= 0x70;
            (0..4).filter(move |_| is_wanted).map(move |prefix| vec![0xc4, 0xe0 | map, low | prefix])
        }));
    }
    all
}

fn is_ordinary(instruction: &Instruction) -> bool {
    let changes_segments = (0..instruction.op_count()).any(|operand| {
        instruction.op_kind(operand) == OpKind::Register
            && instruction.op_register(operand).is_segment_register()
    });
    let loads_segments = matches!(instruction.mnemonic(), Mnemonic::Lfs | Mnemonic::Lgs | Mnemonic::Lss);
    let (is_call, code) = (instruction.flow_control() != FlowControl::Next, instruction.code());
    !instruction.is_invalid()
        && (0..instruction.op_count()).any(|operand| instruction.op_kind(operand) == OpKind::Memory)
        && !instruction.is_privileged()
        && !instruction.is_save_restore_instruction()
        && !changes_segments
        && !loads_segments
        && (!is_call || matches!(code, Code::Call_rm64 | Code::Jmp_rm64))
}

/// The instruction with the object as its operands, in memory or immediate, and what is put in its
/// place.
fn pair(bytes: &[u8], [in_memory, is_immediate]: [bool; 2]) -> Option<(Vec<u8>, Vec<u8>)> {
    let mut decoder = Decoder::with_ip(64, bytes, 0, DecoderOptions::NONE);
    let instruction = decoder.decode();
    let constants = decoder.get_constant_offsets(&instruction);
    let mut original = bytes.to_vec();
    let mut put = |offset: usize, value: u64| {
        original[offset..offset + 4].copy_from_slice(&(value as u32).to_le_bytes());
        Field::Far(Target::Symbol(0))
    };
    let from = if instruction.is_ip_rel_memory_operand() { CODE + bytes.len() as u64 } else { 0 };
    let fields = Fields {
        displacement: in_memory.then(|| put(constants.displacement_offset(), OBJECT - from)),
        immediate: is_immediate.then(|| put(constants.immediate_offset(), OBJECT)),
    };
    original.extend(END);
    let (mut changed, mut relocations) = ([bytes, &END].concat(), Vec::new());
    thunk(&instruction, fields)?.put(&instruction, &mut changed, &mut relocations);
    for Relocation { offset, kind, target, addend } in relocations {
        assert_eq!((kind, target), (RelocationKind::Pc32, Target::Symbol(0)));
        let value = WORD.wrapping_add_signed(addend).wrapping_sub(CODE + offset) as u32;
        changed[offset as usize..offset as usize + 4].copy_from_slice(&value.to_le_bytes());
    }
    Some((original, changed))
}

/// The bits of RFLAGS that an instruction leaves undefined. On some CPUs, they depend on the form of its address.
fn undefined_flags(instruction: &Instruction) -> u64 {
    let bits =
        [RflagsBits::CF, RflagsBits::PF, RflagsBits::AF, RflagsBits::ZF, RflagsBits::SF, RflagsBits::OF];
    let undefined = bits
        .into_iter()
        .zip([0, 2, 4, 6, 7, 11])
        .filter(|(bit, _)| instruction.rflags_undefined() & bit != 0);
    undefined.map(|(_, place)| 1 << place).sum()
}

/// The input of `compare.c`: names and pieces of code.
#[derive(Default)]
struct Pairs {
    bytes: Vec<u8>,
    count: usize,
}

impl Pairs {
    /// Adds an instruction. One without a thunk must be a known exception.
    fn add(&mut self, bytes: &[u8], far: [bool; 2]) {
        let instruction = Decoder::with_ip(64, bytes, 0, DecoderOptions::NONE).decode();
        let Some((original, changed)) = pair(bytes, far) else {
            let is_known =
                uses_stack_pointer(&instruction, Fields::default()) || WITHOUT.contains(&instruction.code());
            return assert!(is_known, "{instruction}: {:?}", instruction.code());
        };
        let goes = u64::from(instruction.flow_control() != FlowControl::Next);
        let mut name = format!("{instruction}").into_bytes();
        name.truncate(NAME_ROOM - 1);
        let numbers = [goes, goes * TARGET, undefined_flags(&instruction)].map(u64::to_le_bytes).concat();
        for (part, room) in [(name, NAME_ROOM), (numbers, 24), (original, ROOM), (changed, ROOM)] {
            self.bytes.extend(&part);
            self.bytes.resize(self.bytes.len() + room - part.len(), 0);
        }
        self.count += 1;
    }
}

/// Forms that no compiler emits for an object: a truncated address, or a `pop` into it.
const WITHOUT: [Code; 8] = [
    Code::Lea_r16_m,
    Code::Lea_r32_m,
    Code::Push_rm16,
    Code::Pop_rm16,
    Code::Pop_rm64,
    Code::Mov_moffs8_AL,
    Code::Mov_moffs16_AX,
    Code::Mov_moffs32_EAX,
];

#[test]
fn thunks_behave_like_the_original_instructions() {
    let mut pairs = Pairs::default();
    for bytes in instructions() {
        pairs.add(&bytes, [true, false]);
    }
    for start in IMMEDIATES {
        pairs.add(&[start, &[0; 4]].concat(), [false, true]);
    }
    // movq $far, far(%rip)
    pairs.add(&[0x48, 0xc7, 0x05, 0, 0, 0, 0, 0, 0, 0, 0], [true, true]);
    let directory = tempfile::tempdir().unwrap();
    let [source, program, file] = ["compare.c", "compare", "pairs"].map(|name| directory.path().join(name));
    std::fs::write(&source, include_str!("compare.c")).unwrap();
    std::fs::write(&file, &pairs.bytes).unwrap();
    let options = ["-O1", "-no-pie", "-fno-pie"];
    let built = Command::new("gcc").args(options).arg(&source).arg("-o").arg(&program).status().unwrap();
    assert!(built.success());
    let ran = Command::new(&program).arg(&file).output().unwrap();
    let told = String::from_utf8_lossy(&ran.stdout);
    // The others fault: the CPU lacks them, or their operands are invalid.
    let could_run = told.trim().parse::<usize>().unwrap_or_else(|_| panic!("{}: {told}", ran.status));
    assert!(could_run * 2 > pairs.count, "{could_run} of {}", pairs.count);
}
