//! What differs between CPUs, and the terms in which the comparison sees an instruction of any of them.

pub(crate) mod x86_64;

pub use self::x86_64::instruction::Instruction;
pub(crate) use self::x86_64::instruction::decode;
pub(crate) use self::x86_64::patterns::{has_frame_pointer, jump_tables};
pub use self::x86_64::registers::Register;

/// What an instruction computes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    Move,
    /// A move that adds zeros.
    Widen,
    WidenSigned,
    MoveFloat,
    MoveVector,
    /// It computes the address of its memory operand.
    Address,
    Push,
    Pop,
    Exchange,
    CompareExchange,
    FetchAdd,
    /// It sets a bit, and tests its earlier value.
    FetchSet,
    Add,
    Subtract,
    /// It adds this number, which is no operand.
    Step(i32),
    Negate,
    Multiply,
    ShiftLeft,
    /// It keeps the sign.
    ShiftRight,
    And,
    Or,
    Xor,
    /// A subtraction that only sets the flags.
    Compare,
    /// The same for [`Self::And`].
    Test,
    Call,
    Nothing,
    Invalid,
    /// Any other operation, by a number of its own.
    Other(u16),
}

/// Where control goes after an instruction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flow {
    Next,
    Branch,
    Jump,
    IndirectJump,
    /// To a function or to the kernel.
    Call,
    Return,
    Trap,
    Other,
}

/// What the flags can say about two numbers. `Below` and `NotAbove` take them without a sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Relation {
    Equal,
    Below,
    NotAbove,
    Less,
    NotGreater,
    Negative,
    Overflow,
    Unordered,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OperandKind {
    Register(Register),
    Memory,
    /// Any number of elements that a register points to.
    Behind(Register),
    Number(u64),
    Other,
}

/// How an instruction uses an operand, a register or the flags.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Access {
    pub(crate) reads: bool,
    pub(crate) writes: bool,
    /// Whether the write depends on a condition.
    pub(crate) may_keep: bool,
}

impl Access {
    /// Whether the earlier content can affect the result.
    pub(crate) fn is_input(self) -> bool {
        self.reads || self.may_keep
    }
}

impl Instruction {
    pub(crate) fn register(&self, operand: u32) -> Option<Register> {
        if let OperandKind::Register(own) = self.operand(operand) { Some(own) } else { None }
    }

    pub(crate) fn number(&self, operand: u32) -> Option<u64> {
        if let OperandKind::Number(own) = self.operand(operand) { Some(own) } else { None }
    }

    pub(crate) fn is_memory(&self, operand: u32) -> bool {
        self.operand(operand) == OperandKind::Memory
    }

    pub(crate) fn has_memory(&self) -> bool {
        (0..self.arity()).any(|operand| self.is_memory(operand))
    }

    /// Whether it writes its first operand.
    pub(crate) fn has_result(&self) -> bool {
        self.accesses().next().is_some_and(|(_, own)| own.writes)
    }

    /// The registers in its address.
    pub(crate) fn pointers(&self) -> impl Iterator<Item = Register> + use<> {
        self.base().into_iter().chain(self.index())
    }

    /// The offset of a memory operand that is a member of some object.
    pub(crate) fn member_offset(&self) -> Option<u64> {
        (self.base()? != Register::STACK && self.index().is_none()).then(|| self.offset())
    }

    /// The register that a [`Op::Move`] copies.
    pub(crate) fn moved(&self) -> Option<Register> {
        self.register(1).filter(|_| self.op() == Op::Move)
    }

    /// Whether it moves a whole word into a register.
    pub(crate) fn moves_word(&self) -> bool {
        self.op() == Op::Move && self.register_len(0) == 8 && self.number(1).is_none()
    }

    pub(crate) fn is_test(&self) -> bool {
        matches!(self.op(), Op::Compare | Op::Test)
    }

    pub(crate) fn tests_equality(&self) -> bool {
        matches!(self.condition(), Some((Relation::Equal, _)))
    }

    /// Whether it is a way to add or to subtract integers.
    pub(crate) fn is_sum(&self) -> bool {
        matches!(self.op(), Op::Add | Op::Subtract | Op::Step(_) | Op::Address)
    }

    /// The constant that such an instruction adds.
    pub(crate) fn added(&self) -> Option<i32> {
        match self.op() {
            Op::Step(step) => Some(step),
            Op::Add => Some(self.number(1)? as i32),
            Op::Subtract => (self.number(1)? as i32).checked_neg(),
            Op::Address => Some(self.offset() as i32),
            _ => None,
        }
    }
}
