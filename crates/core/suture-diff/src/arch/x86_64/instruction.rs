//! Describes an instruction of x86-64 in terms that don't depend on the CPU.

use std::cell::RefCell;

use iced_x86::{
    ConditionCode, Decoder, DecoderOptions, FlowControl, InstructionInfoFactory, InstructionInfoOptions,
    Mnemonic as M, OpAccess, OpKind, Register as Name,
};

use super::operands::{is_near_branch, reads, writes};
use super::registers::Register;
use crate::arch::{Access, Flow, Op, OperandKind, Relation};

/// One instruction. Operand 0 takes its result, and at most one operand is in memory.
#[derive(Debug, Clone, Copy, Default)]
pub struct Instruction(pub iced_x86::Instruction);

thread_local! {
    /// It only saves two allocations for each question.
    static FACTORY: RefCell<InstructionInfoFactory> = RefCell::new(InstructionInfoFactory::new());
}

/// The instructions in some bytes that begin at an address.
pub(crate) fn decode(bytes: &[u8], address: u64) -> impl Iterator<Item = Instruction> {
    Decoder::with_ip(64, bytes, address, DecoderOptions::NONE).into_iter().map(Instruction)
}

fn access(own: OpAccess) -> Access {
    let may_keep = matches!(own, OpAccess::CondWrite | OpAccess::ReadCondWrite);
    Access { reads: reads(own), writes: writes(own), may_keep }
}

impl Instruction {
    pub(crate) fn start(&self) -> u64 {
        self.0.ip()
    }

    pub(crate) fn end(&self) -> u64 {
        self.0.next_ip()
    }

    pub(crate) fn op(&self) -> Op {
        match self.0.mnemonic() {
            M::Mov => Op::Move,
            M::Movzx => Op::Widen,
            M::Movsx | M::Movsxd | M::Cdqe | M::Cwde => Op::WidenSigned,
            M::Movd | M::Movq | M::Movss | M::Movsd | M::Movapd => Op::MoveFloat,
            M::Movaps | M::Movups | M::Movdqa | M::Movdqu => Op::MoveVector,
            M::Lea => Op::Address,
            M::Push => Op::Push,
            M::Pop => Op::Pop,
            M::Xchg => Op::Exchange,
            M::Cmpxchg => Op::CompareExchange,
            M::Xadd => Op::FetchAdd,
            M::Bts => Op::FetchSet,
            M::Add => Op::Add,
            M::Sub => Op::Subtract,
            M::Inc => Op::Step(1),
            M::Dec => Op::Step(-1),
            M::Neg => Op::Negate,
            M::Imul => Op::Multiply,
            M::Shl => Op::ShiftLeft,
            M::Sar => Op::ShiftRight,
            M::And => Op::And,
            M::Or => Op::Or,
            M::Xor => Op::Xor,
            M::Cmp => Op::Compare,
            M::Test => Op::Test,
            M::Call => Op::Call,
            M::Nop => Op::Nothing,
            M::INVALID => Op::Invalid,
            other => Op::Other(other as u16),
        }
    }

    pub(crate) fn flow(&self) -> Flow {
        match self.0.flow_control() {
            FlowControl::Next => Flow::Next,
            FlowControl::ConditionalBranch => Flow::Branch,
            FlowControl::UnconditionalBranch => Flow::Jump,
            FlowControl::IndirectBranch => Flow::IndirectJump,
            FlowControl::Call | FlowControl::IndirectCall => Flow::Call,
            FlowControl::Return => Flow::Return,
            FlowControl::Exception => Flow::Trap,
            FlowControl::Interrupt | FlowControl::XbeginXabortXend => Flow::Other,
        }
    }

    /// The address that a direct jump, branch or call names.
    pub(crate) fn target(&self) -> Option<u64> {
        is_near_branch(&self.0).then(|| self.0.near_branch_target())
    }

    /// Whether it jumps on a test of the flags.
    pub(crate) fn is_branch(&self) -> bool {
        self.0.is_jcc_short_or_near()
    }

    /// The relation that it tests, and whether that must hold for it to jump, move or set.
    pub(crate) fn condition(&self) -> Option<(Relation, bool)> {
        use ConditionCode as C;
        let own = self.0.condition_code();
        let relation = match own {
            C::e | C::ne => Relation::Equal,
            C::b | C::ae => Relation::Below,
            C::be | C::a => Relation::NotAbove,
            C::l | C::ge => Relation::Less,
            C::le | C::g => Relation::NotGreater,
            C::s | C::ns => Relation::Negative,
            C::o | C::no => Relation::Overflow,
            C::p | C::np => Relation::Unordered,
            C::None => return None,
        };
        Some((relation, matches!(own, C::e | C::b | C::be | C::l | C::le | C::s | C::o | C::p)))
    }

    /// How many operands it has.
    pub(crate) fn arity(&self) -> u32 {
        if self.widens_result() { 2 } else { self.0.op_count() }
    }

    pub(crate) fn operand(&self, number: u32) -> OperandKind {
        match self.0.op_kind(number) {
            OpKind::Register if number == 1 && self.widens_result() => {
                OperandKind::Register(Register::RESULT)
            }
            OpKind::Register => {
                Register::of(self.0.op_register(number)).map_or(OperandKind::Other, OperandKind::Register)
            }
            OpKind::Memory => OperandKind::Memory,
            OpKind::MemoryESRDI | OpKind::MemorySegRDI => OperandKind::Behind(Register(Name::RDI)),
            _ => self.0.try_immediate(number).map_or(OperandKind::Other, OperandKind::Number),
        }
    }

    fn widens_result(&self) -> bool {
        matches!(self.0.mnemonic(), M::Cdqe | M::Cwde)
    }

    /// How many bytes of a register an operand uses.
    pub(crate) fn register_len(&self, number: u32) -> usize {
        self.0.op_register(number).size()
    }

    /// Whether its first two operands are the same register.
    pub(crate) fn has_one_register(&self) -> bool {
        self.0.op0_register() != Name::None && self.0.op0_register() == self.0.op1_register()
    }

    /// How it uses each operand.
    pub(crate) fn accesses(&self) -> impl Iterator<Item = (u32, Access)> + Clone + use<> {
        let options = InstructionInfoOptions::NO_MEMORY_USAGE | InstructionInfoOptions::NO_REGISTER_USAGE;
        let mut all = FACTORY.with_borrow_mut(|factory| {
            let info = factory.info_options(&self.0, options);
            [0, 1, 2, 3, 4].map(|number| access(info.op_access(number)))
        });
        all[1].reads |= self.widens_result();
        (0..self.arity()).zip(all)
    }

    /// How it uses registers, including those of an address and those that it doesn't name.
    pub(crate) fn registers(&self) -> Vec<(Register, Access)> {
        FACTORY.with_borrow_mut(|factory| {
            let all = factory.info(&self.0).used_registers().iter();
            all.map(|own| (Register(own.register().full_register()), access(own.access()))).collect()
        })
    }

    /// The same for memory, with the length of each access.
    pub(crate) fn memory(&self) -> Vec<(usize, Access)> {
        FACTORY.with_borrow_mut(|factory| {
            let all = factory.info(&self.0).used_memory().iter();
            all.map(|own| (own.memory_size().size(), access(own.access()))).collect()
        })
    }

    /// The same for the flags.
    pub(crate) fn flags(&self) -> Access {
        Access { reads: self.0.rflags_read() != 0, writes: self.0.rflags_modified() != 0, may_keep: false }
    }

    /// The address of its memory operand is `base + index * scale + offset`.
    pub(crate) fn base(&self) -> Option<Register> {
        Register::of(self.0.memory_base()).filter(|own| own.0.is_gpr())
    }

    pub(crate) fn index(&self) -> Option<Register> {
        Register::of(self.0.memory_index())
    }

    pub(crate) fn scale(&self) -> u32 {
        self.0.memory_index_scale()
    }

    /// It is a whole address if that [`Self::is_relative`].
    pub(crate) fn offset(&self) -> u64 {
        self.0.memory_displacement64()
    }

    /// Whether that address is at a fixed distance from the instruction.
    pub(crate) fn is_relative(&self) -> bool {
        self.0.is_ip_rel_memory_operand()
    }

    /// Whether it is counted from the thread pointer.
    pub(crate) fn is_thread_local(&self) -> bool {
        self.0.segment_prefix() == Name::FS
    }

    /// The size of its memory operand, in bytes.
    pub(crate) fn len(&self) -> usize {
        self.0.memory_size().size()
    }

    /// Whether an instruction with a memory operand only reads it.
    pub(crate) fn reads_memory(&self) -> bool {
        match self.0.mnemonic() {
            M::Lea | M::Nop => false,
            M::Cmp | M::Test | M::Div | M::Idiv | M::Mul | M::Imul | M::Call | M::Jmp | M::Push => true,
            _ => !self.is_memory(0),
        }
    }

    /// Whether a register lets it read beyond its memory operand.
    pub(crate) fn is_unbounded(&self) -> bool {
        self.0.mnemonic() == M::Bt
    }

    /// Its second operand, if that is a number of at least so many bits, 32 or 64.
    pub(crate) fn wide_number(&self, bits: u32) -> Option<u64> {
        let is_word = matches!(self.0.op1_kind(), OpKind::Immediate32 | OpKind::Immediate32to64);
        (self.0.op1_kind() == OpKind::Immediate64 || is_word && bits <= 32).then(|| self.0.immediate(1))
    }

    /// Whether it reads the first register for results, and writes both, without naming them. So do divisions.
    pub fn has_implicit_operands(&self) -> bool {
        self.multiplies_or_divides() && self.0.op_count() == 1
    }

    pub(crate) fn multiplies_or_divides(&self) -> bool {
        self.multiplies() || matches!(self.0.mnemonic(), M::Div | M::Idiv)
    }

    pub(crate) fn multiplies(&self) -> bool {
        matches!(self.0.mnemonic(), M::Imul | M::Mul)
    }

    /// Whether it is typical of a hash function.
    pub(crate) fn mixes(&self) -> bool {
        matches!(self.0.mnemonic(), M::Imul | M::Rol | M::Crc32)
    }

    /// Whether it adds or subtracts floats, or integers with a carry.
    pub(crate) fn is_other_sum(&self) -> bool {
        matches!(self.0.mnemonic(), M::Adc | M::Sbb | M::Addsd | M::Subsd)
    }

    /// Whether it sets a register to zero, whatever that has held.
    pub(crate) fn clears(&self) -> bool {
        matches!(self.0.mnemonic(), M::Xor | M::Pxor | M::Xorps) && self.has_one_register()
    }

    /// Whether its result depends on the flags alone.
    pub(crate) fn spreads_carry(&self) -> bool {
        self.0.mnemonic() == M::Sbb && self.has_one_register()
    }

    /// Whether it reads a register only to merge its result into that.
    pub(crate) fn merges(&self) -> bool {
        matches!(self.0.mnemonic(), M::Cvtsi2sd | M::Cvtsi2ss)
    }

    pub(crate) fn is_atomic(&self) -> bool {
        self.0.has_lock_prefix() || self.0.mnemonic() == M::Xchg
    }

    /// Whether it calls the kernel, or tells the CPU that it waits.
    pub(crate) fn may_wait(&self) -> bool {
        matches!(self.0.mnemonic(), M::Pause | M::Syscall)
    }

    /// Whether a linker or a compiler fills gaps with it.
    pub(crate) fn is_padding(&self) -> bool {
        matches!(self.0.mnemonic(), M::Nop | M::Int3)
    }

    /// Whether control may fall through to the next instruction.
    pub(crate) fn goes_on(&self) -> bool {
        !matches!(self.flow(), Flow::Return | Flow::Jump | Flow::IndirectJump)
            && !matches!(self.0.mnemonic(), M::Ud2 | M::Hlt | M::Int3)
    }

    /// How far it moves the stack pointer within its function.
    pub(crate) fn stack_change(&self) -> i64 {
        let amount = || self.number(1).unwrap_or(0) as i64;
        match (self.op(), self.register(0)) {
            (Op::Push | Op::Pop, _) => self.0.stack_pointer_increment().into(),
            (Op::Add, Some(Register::STACK)) => amount(),
            (Op::Subtract, Some(Register::STACK)) => -amount(),
            _ => 0,
        }
    }
}
