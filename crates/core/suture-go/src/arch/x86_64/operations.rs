//! Lifts x86-64 instructions to steps.

use std::ops::Range;

use iced_x86::{FlowControl, Instruction, InstructionInfoFactory, Mnemonic, OpAccess, OpKind, Register};

use suture_diff::arch;
use suture_flow::{Action, Operator, PASSED, Place, Step};

use super::blocks::Block;
use super::{branch, instructions};

/// The registers by their numbers in a [`Place`]: those of parameters and results (`cmd/compile/abi-internal.md`), and
/// that of a closure. The vector registers follow them.
const REGISTERS: [Register; 13] = {
    use Register::{R8, R9, R10, R11, R12, R13, R15, RAX, RBX, RCX, RDI, RDX, RSI};
    [RAX, RBX, RCX, RDI, RSI, R8, R9, R10, R11, RDX, R12, R13, R15]
};
/// The first registers of floating-point parameters and results.
pub(crate) const FLOATS: Range<u8> = 13..17;
/// The only register that a write barrier changes.
pub(crate) const BARRIER_BUFFER: Place = PASSED[8];

/// The instruction of a step.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Decoded {
    pub(super) instruction: Instruction,
    /// The offset in the symbol that it refers to.
    pub(crate) offset: i64,
    pub(crate) jump: Option<usize>,
    pub(crate) falls_through: bool,
}

impl Decoded {
    pub(crate) fn is_atomic(&self) -> bool {
        self.instruction.has_lock_prefix()
    }
}

/// The words of an object in the frame. Since Go 1.24, a variable beyond the limit is on the heap.
pub(crate) fn slots(start: u64, len: u64) -> impl Iterator<Item = Place> {
    const LEN_MAX: u64 = 128 << 10;
    (0..len.min(LEN_MAX)).step_by(8).map(move |offset| Place::Slot(start.wrapping_add(offset)))
}

/// For the bytes of an instruction that calls `duffcopy`, `duff` gives the offset in that function.
pub(crate) fn operations(
    code: &[u8],
    duff: impl Fn(Range<usize>) -> Option<i64>,
) -> (Vec<Step<'static>>, Vec<Decoded>) {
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
            copy(&mut step, block, [block.from, block.to].map(start_of));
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
            in_frame.retain(|(register, _)| {
                goes_on && place(*register).is_none_or(|own| !step.writes.contains(&own))
            });
            in_frame.extend(step.address.map(|start| (instruction.op0_register(), start)));
        }
        let jump = branch(&instruction).filter(|_| step.action != Action::Call).map(|to| to as usize);
        let goes_on =
            matches!(instruction.flow_control(), FlowControl::Next | FlowControl::ConditionalBranch);
        let falls_through = goes_on || step.action == Action::Call || called.is_some();
        steps.push((step, Decoded { instruction, offset: 0, jump, falls_through }));
    }
    steps.into_iter().unzip()
}

/// Makes a step the copy of a block, whose source and destination may be at known offsets in the frame.
fn copy(step: &mut Step<'_>, block: Block, [from, to]: [Option<u64>; 2]) {
    let words = |start: Option<u64>| start.into_iter().flat_map(|start| slots(start, block.len)).collect();
    (step.reads, step.writes, step.number) = (words(from), words(to), 0);
    step.shift = from.zip(to).map(|(from, to)| to.wrapping_sub(from));
    (step.action, step.pointer) = match (from, to) {
        (Some(_), Some(_)) => (Action::Copy, None),
        (None, Some(_)) => (Action::Load, place(block.from).map(|base| (base, 0))),
        (_, None) => (Action::Store, place(block.to).map(|base| (base, 0))),
    };
    step.reads.extend(place(block.from).filter(|_| from.or(to).is_none()));
}

/// The stack pointer, the goroutine and the zero register hold no values of the program.
pub(super) fn place(register: Register) -> Option<Place> {
    let full = register.full_register();
    let vector = (full.is_zmm() && full != Register::ZMM15).then(|| REGISTERS.len() + full.number());
    vector
        .or_else(|| REGISTERS.iter().position(|own| *own == full))
        .map(|number| Place::Register(number as u8))
}

/// The reverse of that.
pub(crate) fn register(place: Place) -> Option<arch::Register> {
    let Place::Register(number) = place else { return None };
    let vector = || Register::ZMM0 + u32::from(number - FLOATS.start);
    Some(arch::Register(REGISTERS.get(usize::from(number)).copied().unwrap_or_else(vector)))
}

fn operation(instruction: &Instruction, factory: &mut InstructionInfoFactory) -> Step<'static> {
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
    if arch::Instruction(*instruction).has_implicit_operands() {
        reads.extend(place(Register::RAX));
        writes.extend([Register::RAX, Register::RDX].into_iter().filter_map(place));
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
    Step {
        bytes: instruction.ip() as usize..instruction.next_ip() as usize,
        action,
        operator: operator(instruction, number),
        reads,
        writes,
        pointer,
        index: place(instruction.memory_index()).filter(|_| action == Action::Load),
        number,
        address: (action == Action::FrameAddress).then(|| instruction.memory_displacement64()),
        ..Step::default()
    }
}

fn operator(instruction: &Instruction, number: u64) -> Option<Operator> {
    let sum = |lowers| if lowers { Operator::Subtract } else { Operator::Add };
    Some(match instruction.mnemonic() {
        _ if arch::Instruction(*instruction).has_implicit_operands() => Operator::Scale,
        Mnemonic::Inc | Mnemonic::Add | Mnemonic::Xadd => sum(is_negative(number)),
        Mnemonic::Dec | Mnemonic::Sub | Mnemonic::Neg => sum(!is_negative(number)),
        Mnemonic::Lea => sum(is_negative(instruction.memory_displacement64())),
        Mnemonic::Xor | Mnemonic::Imul | Mnemonic::Addsd | Mnemonic::Subsd => Operator::Mix,
        Mnemonic::And | Mnemonic::Or => Operator::Logic,
        Mnemonic::Je => Operator::IfEqual,
        Mnemonic::Jne => Operator::IfUnequal,
        _ => return None,
    })
}

/// Whether an immediate operand of 32 or 64 bits is below zero.
pub(crate) fn is_negative(number: u64) -> bool {
    (number as u32).cast_signed() < 0
}
