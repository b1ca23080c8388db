//! Reduces x86-64 instructions to the places that they read and write.

use std::ops::Range;

use iced_x86::{FlowControl, Instruction, InstructionInfoFactory, Mnemonic, OpAccess, OpKind, Register};
use suture_diff::formulas::has_implicit_operands;

use super::blocks::Block;
use super::{branch, instructions};

/// A place in which a function keeps a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Place {
    Register(Register),
    /// An offset in its frame.
    Slot(u64),
    Flags,
}

/// The registers of parameters and results, in their order (`cmd/compile/abi-internal.md`).
pub(crate) const PASSED: [Place; 9] = [
    Place::Register(Register::RAX),
    Place::Register(Register::RBX),
    Place::Register(Register::RCX),
    Place::Register(Register::RDI),
    Place::Register(Register::RSI),
    Place::Register(Register::R8),
    Place::Register(Register::R9),
    Place::Register(Register::R10),
    Place::Register(Register::R11),
];
/// The first registers of floating-point parameters and results.
pub(crate) const FLOATS: [Place; 4] = [
    Place::Register(Register::ZMM0),
    Place::Register(Register::ZMM1),
    Place::Register(Register::ZMM2),
    Place::Register(Register::ZMM3),
];
/// The register with the function value during a call of it.
pub(crate) const CLOSURE: Place = Place::Register(Register::RDX);
/// The only register that a write barrier changes.
pub(crate) const BARRIER_BUFFER: Place = PASSED[8];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Copy,
    Compute,
    /// Takes an address in the frame.
    FrameAddress,
    Load,
    Store,
    /// Reads and writes the same memory, as a counter or a lock does.
    Update,
    Compare,
    Call,
    Return,
    /// Jumps through a table.
    Switch,
}

/// The effect of one instruction.
#[derive(Debug, Clone)]
pub(crate) struct Operation {
    pub(crate) instruction: Instruction,
    pub(crate) bytes: Range<usize>,
    pub(crate) action: Action,
    pub(crate) reads: Vec<Place>,
    pub(crate) writes: Vec<Place>,
    /// The pointer through which it accesses memory outside the frame, and the offset from that.
    pub(crate) pointer: Option<(Place, u64)>,
    /// Its immediate operand, or 0.
    pub(crate) number: u64,
    /// Whether it subtracts, if it adds or subtracts.
    pub(crate) lowers: Option<bool>,
    /// The offset in the frame whose address it takes.
    pub(crate) address: Option<u64>,
    /// How far it moves a block within the frame.
    shift: Option<u64>,
    pub(crate) jump: Option<usize>,
    /// For a jump that tests for equality, whether that makes it jump.
    pub(crate) jumps_if_equal: Option<bool>,
    pub(crate) falls_through: bool,
}

impl Place {
    /// The slot of the word that has this one.
    pub(crate) fn word(self) -> Self {
        if let Self::Slot(offset) = self { Self::Slot(offset & !7) } else { self }
    }

    /// The same slot, counted from a stack pointer that is lower by `distance`.
    pub(crate) fn shifted(self, distance: u64) -> Self {
        if let Self::Slot(offset) = self { Self::Slot(offset.wrapping_add(distance)) } else { self }
    }
}

impl Operation {
    /// The index of the element that it loads.
    pub(crate) fn index(&self) -> Option<Place> {
        (self.action == Action::Load).then(|| place(self.instruction.memory_index()))?
    }

    /// The places to which a copy moves the value in one place.
    pub(crate) fn copies_of(&self, from: Place) -> impl Iterator<Item = Place> {
        let word = self.shift.map(|shift| from.shifted(shift).word());
        self.writes.iter().copied().filter(move |to| word.is_none_or(|word| word == to.word()))
    }

    /// The reverse of [`Self::copies_of`].
    pub(crate) fn sources_of(&self, to: Place) -> impl Iterator<Item = Place> {
        let word = self.shift.map(|shift| to.shifted(shift.wrapping_neg()).word());
        self.reads.iter().copied().filter(move |from| word.is_none_or(|word| word == from.word()))
    }
}

/// The words of an object in the frame. Since Go 1.24, a variable beyond the limit is on the heap.
pub(crate) fn slots(start: u64, len: u64) -> impl Iterator<Item = Place> {
    const LEN_MAX: u64 = 128 << 10;
    (0..len.min(LEN_MAX)).step_by(8).map(move |offset| Place::Slot(start.wrapping_add(offset)))
}

/// For the bytes of an instruction that calls `duffcopy`, `duff` gives the offset in that function.
pub(crate) fn operations(code: &[u8], duff: impl Fn(Range<usize>) -> Option<i64>) -> Vec<Operation> {
    let mut factory = InstructionInfoFactory::new();
    let all: Vec<_> =
        instructions(code, 0).filter(|instruction| instruction.mnemonic() != Mnemonic::Nop).collect();
    // The registers that point into the frame, as they do while a struct is copied.
    let (mut in_frame, mut steps, mut at) = (Vec::<(Register, u64)>::new(), Vec::new(), 0);
    while let Some(mut instruction) = all.get(at).copied() {
        let start_of =
            |wanted| in_frame.iter().find(|(register, _)| *register == wanted).map(|(_, start)| *start);
        if instruction.mnemonic() == Mnemonic::Movups
            && let Some(start) = start_of(instruction.memory_base())
        {
            instruction.set_memory_base(Register::RSP);
            instruction.set_memory_displacement64(start.wrapping_add(instruction.memory_displacement64()));
        }
        let mut step = operation(&instruction, &mut factory);
        let called = if instruction.mnemonic() == Mnemonic::Call { duff(step.bytes.clone()) } else { None };
        if let Some(block) = Block::at(&all, at, called) {
            at += block.instructions;
            step.bytes.end = all[at - 1].next_ip() as usize;
            step.copy(block, [block.from, block.to].map(start_of));
            in_frame.retain(|(register, _)| [block.from, block.to].contains(register));
            for (_, start) in &mut in_frame {
                *start = start.wrapping_add(block.len);
            }
        } else {
            at += 1;
            if instruction.mnemonic() == Mnemonic::Mov && instruction.op0_kind() == OpKind::Register {
                let from = instruction.op1_register();
                step.address = if from == Register::RSP { Some(0) } else { start_of(from) };
            }
            let goes_on = instruction.flow_control() == FlowControl::Next;
            in_frame.retain(|(register, _)| goes_on && !step.writes.contains(&Place::Register(*register)));
            in_frame.extend(step.address.map(|start| (instruction.op0_register(), start)));
        }
        steps.push(step);
    }
    steps
}

impl Operation {
    /// Becomes the copy of a block, whose source and destination may be at known offsets in the frame.
    fn copy(&mut self, block: Block, [from, to]: [Option<u64>; 2]) {
        let words =
            |start: Option<u64>| start.into_iter().flat_map(|start| slots(start, block.len)).collect();
        (self.reads, self.writes, self.number, self.falls_through) = (words(from), words(to), 0, true);
        self.shift = from.zip(to).map(|(from, to)| to.wrapping_sub(from));
        (self.action, self.pointer) = match (from, to) {
            (Some(_), Some(_)) => (Action::Copy, None),
            (None, Some(_)) => (Action::Load, place(block.from).map(|base| (base, 0))),
            (_, None) => (Action::Store, place(block.to).map(|base| (base, 0))),
        };
        self.reads.extend(place(block.from).filter(|_| from.or(to).is_none()));
    }
}

/// The stack pointer, the goroutine and the zero register hold no values of the program.
fn place(register: Register) -> Option<Place> {
    const FIXED: [Register; 6] =
        [Register::None, Register::RIP, Register::RSP, Register::RBP, Register::R14, Register::ZMM15];
    Some(register.full_register()).filter(|full| !FIXED.contains(full)).map(Place::Register)
}

fn operation(instruction: &Instruction, factory: &mut InstructionInfoFactory) -> Operation {
    use Mnemonic::{Cmp, Lea, Mov, Movsd, Movsx, Movsxd, Movups, Movzx, Sar, Test, Xchg};
    let (info, flow, mnemonic) =
        (factory.info(instruction), instruction.flow_control(), instruction.mnemonic());
    let (mut reads, mut writes, mut pointer, mut number) = (Vec::new(), Vec::new(), None, 0);
    let mut action = Action::Compute;
    for (operand, kind) in (0..).zip(instruction.op_kinds()) {
        let access = info.op_access(operand);
        let is_read = !matches!(access, OpAccess::Write | OpAccess::None);
        let is_written =
            !matches!(access, OpAccess::Read | OpAccess::CondRead | OpAccess::None | OpAccess::NoMemAccess);
        let (base, offset) = (instruction.memory_base(), instruction.memory_displacement64());
        let mut places = [None; 2];
        match kind {
            OpKind::Register => places[0] = place(instruction.op_register(operand)),
            OpKind::Memory if mnemonic == Lea && base == Register::RSP => action = Action::FrameAddress,
            OpKind::Memory if mnemonic == Lea => {
                places = [base, instruction.memory_index()].map(place);
                // The compiler chooses between this, `add`, `inc` and `dec`.
                if base != Register::RIP && ![1, u64::MAX].contains(&offset) {
                    number = offset;
                }
            }
            OpKind::Memory if base == Register::RSP => {
                let second = (mnemonic == Movups).then_some(offset.wrapping_add(8));
                places = [Some(offset), second].map(|slot| slot.map(Place::Slot));
            }
            OpKind::Memory => {
                pointer = place(base).map(|base| (base, offset));
                action = match (is_read && mnemonic != Xchg, is_written) {
                    (true, true) => Action::Update,
                    (false, true) => Action::Store,
                    (_, false) => Action::Load,
                };
            }
            // The compiler masks slices with such a shift, unless a check makes that needless.
            _ if mnemonic == Sar => {}
            _ => number = instruction.try_immediate(operand).unwrap_or(0),
        }
        reads.extend(places.into_iter().flatten().filter(|_| is_read));
        writes.extend(places.into_iter().flatten().filter(|_| is_written));
    }
    if has_implicit_operands(instruction) {
        reads.push(Place::Register(Register::RAX));
        writes.extend([Register::RAX, Register::RDX].map(Place::Register));
    }
    let is_nil_check = mnemonic == Test && pointer.is_some() && number == 0;
    action = match (flow, mnemonic) {
        (FlowControl::Call | FlowControl::IndirectCall, _) => Action::Call,
        (FlowControl::Return, _) => Action::Return,
        (FlowControl::IndirectBranch, _) => Action::Switch,
        (_, Cmp | Test) if !is_nil_check && instruction.memory_base() != Register::R14 => Action::Compare,
        (_, Mov | Movups | Movsd | Movzx | Movsx | Movsxd)
            if action == Action::Compute && !reads.is_empty() =>
        {
            Action::Copy
        }
        _ => action,
    };
    reads.extend((instruction.rflags_read() != 0).then_some(Place::Flags));
    writes.extend((instruction.rflags_modified() != 0).then_some(Place::Flags));
    Operation {
        instruction: *instruction,
        bytes: instruction.ip() as usize..instruction.next_ip() as usize,
        action,
        reads,
        writes,
        pointer,
        number,
        address: (action == Action::FrameAddress).then(|| instruction.memory_displacement64()),
        lowers: lowers(instruction, number),
        shift: None,
        jump: branch(instruction).filter(|_| action != Action::Call).map(|to| to as usize),
        jumps_if_equal: matches!(mnemonic, Mnemonic::Je | Mnemonic::Jne).then_some(mnemonic == Mnemonic::Je),
        falls_through: action == Action::Call
            || matches!(flow, FlowControl::Next | FlowControl::ConditionalBranch),
    }
}

fn lowers(instruction: &Instruction, number: u64) -> Option<bool> {
    match instruction.mnemonic() {
        Mnemonic::Inc | Mnemonic::Add | Mnemonic::Xadd => Some(is_negative(number)),
        Mnemonic::Dec | Mnemonic::Sub | Mnemonic::Neg => Some(!is_negative(number)),
        Mnemonic::Lea => Some(is_negative(instruction.memory_displacement64())),
        _ => None,
    }
}

/// Whether an immediate operand of 32 or 64 bits is below zero.
pub(crate) fn is_negative(number: u64) -> bool {
    (number as u32).cast_signed() < 0
}
