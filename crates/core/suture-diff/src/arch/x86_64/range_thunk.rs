//! Range-extension thunks: reach an operand beyond 32 bits through a slot that holds its address.
//!
//! An executable that starts using a library object gets a copy relocation (`R_X86_64_COPY`) and
//! addresses the copy with 32 bits. A process of the old build has no copy, and the library's
//! object may be anywhere. Instruction offsets must not change, because jump tables, unwind rules
//! and branches depend on them. So an instruction is rewritten in place if the replacement fits,
//! and otherwise becomes a jump to a thunk:
//!
//! ```text
//!  mov  stderr(%rip), %rdi      jmp thunk        thunk:   mov  word(%rip), %rdi
//!                                                         mov  (%rdi), %rdi
//!                                                         jmp  behind
//!
//!  cmpl $1, optind(%rip)        jmp thunk        thunk:   lea  -128(%rsp), %rsp   skip the red zone
//!                                                         push %rax
//!                                                         mov  word(%rip), %rax
//!                                                         cmpl $1, (%rax)
//!                                                         pop  %rax
//!                                                         lea  128(%rsp), %rsp
//!                                                         jmp  behind
//! ```
//!
//! The added instructions preserve all flags. Scratch registers are caller-saved, so unwinding does
//! not need them.

use iced_x86::{
    Code, IcedError, Instruction, InstructionInfoFactory, MemoryOperand as Memory, Mnemonic, OpAccess,
    OpKind, Register,
};

use crate::arch::x86_64::assembly::{Assembly, Value, Values};
use crate::frames::OutOfLine;
use suture_delta::model::{Range, Relocation, RelocationKind, Target};

/// `nop`
const NOP: u8 = 0x90;
/// `int3`, to fill unreachable bytes.
const TRAP: u8 = 0xcc;
/// `call rel32` and `jmp rel32`.
const CALL: u8 = 0xe8;
const JUMP: u8 = 0xe9;
/// Length of either, in bytes.
const BRANCH_LEN: usize = 5;
/// Length of the area below the stack pointer that belongs to the running function, in bytes.
const RED_ZONE_LEN: i64 = 128;
const WORD_LEN: i64 = 8;
/// Scratch registers. The first ones can be encoded together with `%ah` and the like. `%r10` is
/// excluded because it may hold the frame address.
const BORROWED: [Register; 8] = [
    Register::RAX,
    Register::RCX,
    Register::RDX,
    Register::RSI,
    Register::RDI,
    Register::R8,
    Register::R9,
    Register::R11,
];
/// A register that is dead at calls and tail calls, because PLT stubs may clobber it.
const FREE_AT_CALLS: Register = Register::R11;

/// The referent of an instruction field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Field {
    /// A target within 32-bit range.
    Near(Value),
    /// The address that this word holds.
    Far(Target),
}

/// The relocated fields of an instruction.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Fields {
    pub(crate) displacement: Option<Field>,
    pub(crate) immediate: Option<Field>,
}

/// Code that is equivalent to one instruction.
#[derive(Debug, Clone, Default)]
pub(crate) struct Thunk {
    pub(crate) code: Assembly,
    pub(crate) way: Transfer,
    /// Ascending pairs of code offset and extra stack depth in bytes, relative to the instruction.
    pub(crate) depths: Vec<(u32, u64)>,
}

/// How a thunk is entered and left.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Transfer {
    /// By a jump. It jumps back to the next instruction.
    #[default]
    Context,
    /// By a jump; it does not come back.
    Away,
    /// By a call. The thunk's jump target returns to the caller.
    Call,
}

/// Builds a thunk for `instruction`, if possible. Fields that are not given keep their values.
pub(crate) fn thunk(instruction: &Instruction, fields: Fields) -> Option<Thunk> {
    match instruction.mnemonic() {
        Mnemonic::Call => branch(instruction, fields, Transfer::Call),
        Mnemonic::Jmp => branch(instruction, fields, Transfer::Away),
        Mnemonic::Push => push(instruction, fields),
        _ if instruction.is_stack_instruction() => None,
        _ => plain(instruction, fields),
    }
}

impl Fields {
    /// The values that can be encoded directly.
    fn near(self) -> Values {
        let near = |field: Option<Field>| match field {
            Some(Field::Near(value)) => Some(value),
            _ => None,
        };
        Values { displacement: near(self.displacement), immediate: near(self.immediate) }
    }

    /// The slots for the displacement and the immediate, if they are out of range.
    fn far(self) -> (Option<Target>, Option<Target>) {
        let far = |field: Option<Field>| match field {
            Some(Field::Far(word)) => Some(word),
            _ => None,
        };
        (far(self.displacement), far(self.immediate))
    }
}

/// `None` if encoding failed.
type Encoded = Option<()>;

impl Thunk {
    /// Writes the thunk over the instruction if it fits. Otherwise appends it to the code and
    /// returns its location. The instruction must have been decoded with its offset as IP.
    pub(crate) fn put(
        self,
        instruction: &Instruction,
        data: &mut Vec<u8>,
        relocations: &mut Vec<Relocation>,
    ) -> Option<OutOfLine> {
        let Self { code, way, depths } = self;
        let (here, behind) = (instruction.ip() as usize, instruction.next_ip() as usize);
        let fits = way == Transfer::Context && depths.is_empty() && code.bytes.len() <= instruction.len();
        let start = if fits { here } else { data.len() };
        let moved = |r: Relocation| Relocation { offset: r.offset + start as u64, ..r };
        relocations.extend(code.relocations.into_iter().map(moved));
        if fits {
            data[here..behind].fill(NOP);
            data[here..here + code.bytes.len()].copy_from_slice(&code.bytes);
            return None;
        }
        data.extend(code.bytes);
        if way == Transfer::Context {
            data.extend(branch_code(JUMP, data.len(), behind));
        }
        // A call must keep its original return address.
        let (opcode, at, rest) =
            if way == Transfer::Call { (CALL, behind - BRANCH_LEN, NOP) } else { (JUMP, here, TRAP) };
        data[here..behind].fill(rest);
        data[at..at + BRANCH_LEN].copy_from_slice(&branch_code(opcode, at, start));
        let range = Range { start: start as u64, end: data.len() as u64 };
        Some(OutOfLine { from: instruction.ip(), range, depths, is_called: way == Transfer::Call })
    }

    fn encode(&mut self, instruction: Result<Instruction, IcedError>, values: Values) -> Encoded {
        self.code.instruction(&instruction.ok()?, values).ok()
    }

    fn plain(&mut self, instruction: Result<Instruction, IcedError>) -> Encoded {
        self.encode(instruction, Values::default())
    }

    fn depth(&self) -> u64 {
        self.depths.last().map_or(0, |(_, depth)| *depth)
    }

    /// Appends an instruction that moves the stack pointer.
    fn moves_stack(&mut self, instruction: Result<Instruction, IcedError>, by: i64) -> Encoded {
        self.plain(instruction)?;
        let depth = self.depth().wrapping_add_signed(-by);
        self.depths.push((self.code.bytes.len() as u32, depth));
        Some(())
    }

    fn move_stack(&mut self, by: i64) -> Encoded {
        let there = Memory::with_base_displ(Register::RSP, by);
        self.moves_stack(Instruction::with2(Code::Lea_r64_m, Register::RSP, there), by)
    }

    /// Saves registers below the red zone.
    fn borrow(&mut self, registers: &[Register], room: i64) -> Encoded {
        if registers.is_empty() {
            return Some(());
        }
        self.move_stack(-RED_ZONE_LEN - room)?;
        registers.iter().try_for_each(|register| {
            self.moves_stack(Instruction::with1(Code::Push_r64, *register), -WORD_LEN)
        })
    }

    fn give_back(&mut self, registers: &[Register]) -> Encoded {
        if registers.is_empty() {
            return Some(());
        }
        for register in registers.iter().rev() {
            self.moves_stack(Instruction::with1(Code::Pop_r64, *register), WORD_LEN)?;
        }
        self.move_stack(RED_ZONE_LEN)
    }

    /// Loads the content of a word.
    fn load(&mut self, register: Register, word: Target) -> Encoded {
        self.encode(Instruction::with2(Code::Mov_r64_rm64, register, some_place()), at(word))
    }
}

/// A RIP-relative placeholder operand.
fn some_place() -> Memory {
    Memory::with_base_displ(Register::RIP, 1)
}

/// The relocation that points the memory operand at `word`.
fn at(word: Target) -> Values {
    let displacement = Some(Value { kind: RelocationKind::Pc32, target: word, distance: 0 });
    Values { displacement, immediate: None }
}

/// An instruction that goes on to the next, and leaves the stack pointer alone.
fn plain(instruction: &Instruction, fields: Fields) -> Option<Thunk> {
    let mut thunk = Thunk::default();
    let result = result_register(instruction);
    let (address, operand) = fields.far();
    if let Some(word) = address_alone(instruction, fields) {
        thunk.load(result?, word)?;
        return Some(thunk);
    }
    // A truncated address would be wrong.
    if instruction.mnemonic() == Mnemonic::Lea && !instruction.op0_register().is_gpr64() {
        return None;
    }
    let mut free = free_registers(instruction);
    let mut borrowed = Vec::new();
    let mut borrow = || free.next().inspect(|register| borrowed.push(*register));
    let pointer = match address {
        Some(word) => Some((result.or_else(&mut borrow)?, word)),
        None => None,
    };
    let operand = match operand {
        Some(word) => Some((borrow()?, word)),
        None => None,
    };
    if !borrowed.is_empty() && uses_stack_pointer(instruction, fields) {
        return None;
    }
    thunk.borrow(&borrowed, 0)?;
    let mut moved = *instruction;
    if moved.memory_base() == Register::RSP {
        moved.set_memory_displacement64(moved.memory_displacement64().wrapping_add(thunk.depth()));
        moved.set_memory_displ_size(8);
    }
    if let Some((register, word)) = operand {
        thunk.load(register, word)?;
        moved = with_register(&moved, register)?;
    }
    if let Some((register, word)) = pointer {
        thunk.load(register, word)?;
        address_by(&mut thunk, &mut moved, register)?;
    }
    thunk.encode(Ok(moved), fields.near())?;
    thunk.give_back(&borrowed)?;
    Some(thunk)
}

/// The word with the address, if an instruction does nothing but put that into a register.
fn address_alone(instruction: &Instruction, fields: Fields) -> Option<Target> {
    let (address, operand) = fields.far();
    let is_indexed = instruction.memory_index() != Register::None
        || !matches!(instruction.memory_base(), Register::None | Register::RIP);
    match instruction.mnemonic() {
        Mnemonic::Mov if instruction.op0_kind() == OpKind::Register => operand,
        Mnemonic::Lea if !is_indexed => address,
        _ => None,
    }
}

/// Puts a register in the place of the displacement of an instruction's operand in memory.
fn address_by(thunk: &mut Thunk, moved: &mut Instruction, pointer: Register) -> Encoded {
    let (base, index) = (moved.memory_base(), moved.memory_index());
    match base {
        Register::None | Register::RIP => {}
        Register::RSP => return None,
        base if !base.is_gpr64() => return None,
        base if index == Register::None => {
            moved.set_memory_index(base);
            moved.set_memory_index_scale(1);
        }
        base => {
            let sum = Memory::with_base_index(pointer, base);
            thunk.plain(Instruction::with2(Code::Lea_r64_m, pointer, sum))?;
        }
    }
    moved.set_memory_base(pointer);
    moved.set_memory_displacement64(0);
    moved.set_memory_displ_size(0);
    Some(())
}

/// A call through a pointer that is far away, or a jump.
fn branch(instruction: &Instruction, fields: Fields, way: Transfer) -> Option<Thunk> {
    let word = fields.far().0?;
    let uses_it = |register: &Register| register.full_register() == FREE_AT_CALLS;
    if [instruction.memory_base(), instruction.memory_index()].iter().any(uses_it) {
        return None;
    }
    let mut thunk = Thunk { way, ..Thunk::default() };
    let mut moved = *instruction;
    moved.set_code(Code::Jmp_rm64);
    thunk.load(FREE_AT_CALLS, word)?;
    address_by(&mut thunk, &mut moved, FREE_AT_CALLS)?;
    thunk.plain(Ok(moved))?;
    Some(thunk)
}

/// Something far away, or its address, is pushed.
fn push(instruction: &Instruction, fields: Fields) -> Option<Thunk> {
    let mut thunk = Thunk::default();
    let word = match fields.far() {
        (_, Some(word)) => {
            thunk.encode(Instruction::with1(Code::Push_rm64, some_place()), at(word))?;
            thunk.depths.push((thunk.code.bytes.len() as u32, WORD_LEN as u64));
            return Some(thunk);
        }
        (Some(word), None) if instruction.code() == Code::Push_rm64 => word,
        _ => return None,
    };
    let register = free_registers(instruction).next()?;
    thunk.borrow(&[register], WORD_LEN)?;
    thunk.load(register, word)?;
    let mut load = *instruction;
    load.set_code(Code::Mov_r64_rm64);
    load.set_op1_kind(OpKind::Memory);
    load.set_op0_kind(OpKind::Register);
    load.set_op0_register(register);
    address_by(&mut thunk, &mut load, register)?;
    thunk.plain(Ok(load))?;
    let pushed = Memory::with_base_displ(Register::RSP, RED_ZONE_LEN + WORD_LEN);
    thunk.plain(Instruction::with2(Code::Mov_rm64_r64, pushed, register))?;
    thunk.give_back(&[register])?;
    Some(thunk)
}

/// The general register, 64 bits wide, that an instruction writes as a whole and does not read.
fn result_register(instruction: &Instruction) -> Option<Register> {
    if instruction.op0_kind() != OpKind::Register || instruction.op0_register().size() < 4 {
        return None;
    }
    let result = instruction.op0_register().full_register();
    let mut factory = InstructionInfoFactory::new();
    let info = factory.info(instruction);
    let mut uses = info.used_registers().iter().filter(|used| used.register().full_register() == result);
    let is_written =
        info.op0_access() == OpAccess::Write && uses.all(|used| used.access() == OpAccess::Write);
    (is_written && result.is_gpr64() && result != Register::RSP).then_some(result)
}

/// Registers that may be borrowed and that an instruction has nothing to do with.
fn free_registers(instruction: &Instruction) -> impl Iterator<Item = Register> + use<> {
    let mut factory = InstructionInfoFactory::new();
    let used = factory.info(instruction).used_registers();
    let used: Vec<Register> = used.iter().map(|used| used.register().full_register()).collect();
    BORROWED.into_iter().filter(move |register| !used.contains(register))
}

/// Whether an instruction uses the stack pointer other than as a base with a known displacement.
fn uses_stack_pointer(instruction: &Instruction, fields: Fields) -> bool {
    let is_operand = |operand| {
        instruction.op_kind(operand) == OpKind::Register
            && instruction.op_register(operand).full_register() == Register::RSP
    };
    (0..instruction.op_count()).any(is_operand)
        || instruction.memory_base() == Register::RSP && fields.displacement.is_some()
}

/// The same instruction with a register in place of its immediate operand, which must be an
/// address: 64 bits wide.
fn with_register(instruction: &Instruction, register: Register) -> Option<Instruction> {
    let is_wide = match instruction.op0_kind() {
        OpKind::Register => instruction.op0_register().is_gpr64(),
        OpKind::Memory => instruction.memory_size().size() == 8,
        _ => false,
    };
    let code = match instruction.mnemonic() {
        Mnemonic::Mov => Code::Mov_rm64_r64,
        Mnemonic::Cmp => Code::Cmp_rm64_r64,
        Mnemonic::Add => Code::Add_rm64_r64,
        Mnemonic::Sub => Code::Sub_rm64_r64,
        Mnemonic::And => Code::And_rm64_r64,
        Mnemonic::Or => Code::Or_rm64_r64,
        Mnemonic::Xor => Code::Xor_rm64_r64,
        Mnemonic::Test => Code::Test_rm64_r64,
        _ => return None,
    };
    let mut changed = *instruction;
    changed.set_code(code);
    changed.set_op1_kind(OpKind::Register);
    changed.set_op1_register(register);
    (is_wide && instruction.op_count() == 2).then_some(changed)
}

/// A branch from one offset to another.
fn branch_code(opcode: u8, from: usize, to: usize) -> [u8; BRANCH_LEN] {
    let [a, b, c, d] = (to as i32 - (from + BRANCH_LEN) as i32).to_le_bytes();
    [opcode, a, b, c, d]
}

#[cfg(test)]
mod tests;
