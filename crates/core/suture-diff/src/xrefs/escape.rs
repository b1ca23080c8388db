//! Escape analysis: whether a function passes an address to memory, a callee or its caller.
//!
//! The users of an escaped address can't be found. Registers are tracked along all paths. The
//! analysis is conservative: an address in an argument register at a call escapes, even if it is
//! only left over.

use std::collections::HashMap;

use iced_x86::{
    Decoder, DecoderOptions, FlowControl, Instruction, InstructionInfoFactory, Mnemonic, OpAccess, OpKind,
    Register, UsedMemory,
};

use suture_elf::BuildKind;

use crate::arch::x86_64::operands::{reads, writes};
use crate::dataflow::{self, Lattice, ProgramPoint};
use crate::side::{EntityId, Side};

/// An instruction that refers to an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReferenceSite {
    /// Offset of its end in the function.
    pub(super) end: u32,
    /// The address that it names.
    pub(super) address: u64,
    /// Whether it names a word of the offset table, which holds the object's address.
    pub(super) is_slot: bool,
}

/// The size of a pointer in bytes.
const POINTER_LEN: usize = 8;
/// Bytes of the shortest address: in a program that is not position-independent.
const ADDRESS_LEN_MIN: usize = 4;
/// Argument registers (psABI x86-64, 3.2.3) and the static chain.
const ARGUMENTS: [Register; 15] = [
    Register::RDI,
    Register::RSI,
    Register::RDX,
    Register::RCX,
    Register::R8,
    Register::R9,
    Register::R10,
    Register::XMM0,
    Register::XMM1,
    Register::XMM2,
    Register::XMM3,
    Register::XMM4,
    Register::XMM5,
    Register::XMM6,
    Register::XMM7,
];
/// Result registers. The second ones are omitted: they rarely hold results and often hold stale
/// values.
const RESULTS: [Register; 2] = [Register::RAX, Register::XMM0];

/// The kinds of escape that count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EscapeRoute {
    /// Every kind, including stores to the function's own frame.
    Any,
    /// Stores outside the function's frame, which may outlive the call. Callees are not considered.
    Stored,
    /// Such stores, and return values.
    Kept,
    /// Such stores, return values and call arguments.
    PassedOn,
}

/// Which registers hold addresses, a bit each.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Held {
    /// Registers that point to the object.
    object: u64,
    /// Registers that point to data that points to the object. Loads through them may yield its
    /// address.
    link: u64,
}

impl Lattice for Held {
    fn join(&self, other: &Self) -> Self {
        Self { object: self.object | other.object, link: self.link | other.link }
    }
}

impl Held {
    fn has(self, register: Register) -> bool {
        (self.object | self.link) & bit(register) != 0
    }

    fn any_of(self, registers: &[Register]) -> bool {
        registers.iter().any(|register| self.has(*register))
    }
}

/// The effect of an instruction.
struct Step {
    after: Held,
    /// Whether an address is in an argument register at a call.
    passes_on: bool,
    /// Whether an address is written to memory.
    stores: bool,
}

/// Whether an address that `function` takes at `spots` escapes by `way`. Spots marked `true` refer
/// to data that points to the object.
pub(super) fn escapes(
    side: &Side<'_, '_>,
    function: EntityId,
    spots: &[(ReferenceSite, bool)],
    way: EscapeRoute,
) -> bool {
    let start = side.entity(function).address;
    let mut at_end: HashMap<u64, Vec<(ReferenceSite, bool)>> = HashMap::new();
    for (spot, is_link) in spots {
        at_end.entry(start + u64::from(spot.end)).or_default().push((*spot, *is_link));
    }
    let none = Vec::new();
    let has_frame = way != EscapeRoute::Any && has_frame_pointer(side, function);
    let is_fixed = side.build.kind() == BuildKind::Executable;
    let address_len = if is_fixed { ADDRESS_LEN_MIN } else { POINTER_LEN };
    let mut info = InstructionInfoFactory::new();
    let known = dataflow::follow(side, function, &Held::default(), |place, held| {
        let ProgramPoint { instruction, outside } = place;
        let here = at_end.get(&instruction.next_ip()).unwrap_or(&none);
        let step = step(&mut info, instruction, *held, here);
        let escapes = match way {
            EscapeRoute::Any => {
                step.passes_on || step.stores || leaves(side, function, instruction, outside, step.after)
            }
            EscapeRoute::Stored | EscapeRoute::Kept | EscapeRoute::PassedOn => {
                let returns = way != EscapeRoute::Stored && instruction.flow_control() == FlowControl::Return;
                let stores = step.stores && stays(&mut info, instruction, has_frame, address_len);
                stores
                    || (returns && held.has(Register::RAX))
                    || (way == EscapeRoute::PassedOn
                        && (step.passes_on || leaves(side, function, instruction, outside, step.after)))
            }
        };
        (!escapes).then_some(step.after)
    });
    known.is_none()
}

/// Whether an address escapes through this control transfer. `outside` is the branch target, if it
/// is outside this piece of code.
fn leaves(
    side: &Side<'_, '_>,
    function: EntityId,
    instruction: &Instruction,
    outside: Option<u64>,
    held: Held,
) -> bool {
    match instruction.flow_control() {
        FlowControl::Return => held.any_of(&RESULTS),
        FlowControl::Call | FlowControl::IndirectCall | FlowControl::IndirectBranch => {
            held.any_of(&ARGUMENTS)
        }
        _ => outside.is_some_and(|target| {
            let is_own = side.at(target).is_some_and(|id| side.whole(id) == side.whole(function));
            held.any_of(&ARGUMENTS) || (is_own && held != Held::default())
        }),
    }
}

fn step(
    info: &mut InstructionInfoFactory,
    instruction: &Instruction,
    held: Held,
    spots: &[(ReferenceSite, bool)],
) -> Step {
    let used = info.info(instruction);
    if matches!(instruction.flow_control(), FlowControl::Call | FlowControl::IndirectCall) {
        let passes_on = held.any_of(&ARGUMENTS);
        let result = !bit(Register::RAX);
        let after = Held { object: held.object & result, link: held.link & result };
        return Step { after, passes_on, stores: false };
    }
    let is_lea = instruction.mnemonic() == Mnemonic::Lea;
    let is_address = |register: Register| {
        let parts = [instruction.memory_base(), instruction.memory_index()];
        !is_lea && parts.iter().any(|part| part.full_register() == register.full_register())
    };
    let is_operand = |register: Register| {
        (0..instruction.op_count()).any(|operand| {
            instruction.op_kind(operand) == OpKind::Register
                && instruction.op_register(operand).full_register() == register.full_register()
                && reads(used.op_access(operand))
        })
    };
    let mut taken = Held::default();
    let loads = |memory: &UsedMemory| reads(memory.access()) && memory.memory_size().size() >= POINTER_LEN;
    for register in used.used_registers().iter().filter(|register| reads(register.access())) {
        let register = register.register();
        if register.size() < ADDRESS_LEN_MIN {
            continue;
        }
        if !is_address(register) || is_operand(register) {
            taken.object |= held.object & bit(register);
            taken.link |= held.link & bit(register);
        }
    }
    for memory in used.used_memory().iter().filter(|memory| !is_lea && loads(memory)) {
        taken.link |= held.link & (bit(memory.base()) | bit(memory.index()));
    }
    for (spot, is_link) in spots {
        let is_there = !is_lea && !spot.is_slot && names_memory(instruction, spot.address);
        let is_taken = !is_there || (*is_link && used.used_memory().iter().any(loads));
        let from_here = if is_taken { u64::MAX } else { 0 };
        if *is_link {
            taken.link |= from_here;
        } else {
            taken.object |= from_here;
        }
    }
    let has_address = taken != Held::default();
    let stores = used.used_memory().iter().any(|memory| writes(memory.access()));
    let mut after = held;
    for register in used.used_registers().iter().filter(|register| writes(register.access())) {
        let bit = bit(register.register());
        if register.access() == OpAccess::Write && register.register().size() >= ADDRESS_LEN_MIN {
            after = Held { object: after.object & !bit, link: after.link & !bit };
        }
        after.object |= if taken.object == 0 { 0 } else { bit };
        after.link |= if taken.link == 0 { 0 } else { bit };
    }
    Step { after, passes_on: false, stores: has_address && stores }
}

/// Where a function takes the address of a place in the middle of itself.
pub(super) fn labels(side: &Side<'_, '_>, function: EntityId) -> Vec<ReferenceSite> {
    let entity = side.entity(function);
    let middle = entity.address + 1..entity.address + entity.size;
    let bytes = side.bytes(function).unwrap_or_default();
    let code = Decoder::with_ip(64, bytes, entity.address, DecoderOptions::NONE).into_iter();
    let is_fixed = side.build.kind() == BuildKind::Executable;
    let spot = |one: Instruction| {
        let distance = one.is_ip_rel_memory_operand() && one.mnemonic() == Mnemonic::Lea;
        let immediate =
            || (0..one.op_count()).find(|n| is_immediate(one.op_kind(*n))).map(|n| one.immediate(n));
        let address =
            if distance { Some(one.ip_rel_memory_address()) } else { immediate().filter(|_| is_fixed) };
        let end = (one.next_ip() - entity.address) as u32;
        Some(ReferenceSite { end, address: address.filter(|at| middle.contains(at))?, is_slot: false })
    };
    code.filter_map(spot).collect()
}

fn is_immediate(kind: OpKind) -> bool {
    matches!(kind, OpKind::Immediate32 | OpKind::Immediate32to64 | OpKind::Immediate64)
}

/// Whether the function has made `rbp` the base of its frame.
fn has_frame_pointer(side: &Side<'_, '_>, function: EntityId) -> bool {
    let bytes = side.bytes(function).unwrap_or_default();
    let mut code = Decoder::with_ip(64, bytes, 0, DecoderOptions::NONE).into_iter();
    code.any(|one| {
        one.mnemonic() == Mnemonic::Mov
            && one.op0_register() == Register::RBP
            && one.op1_register() == Register::RSP
    })
}

/// Whether the instruction stores at least `address_len` bytes outside the function's frame.
fn stays(
    info: &mut InstructionInfoFactory,
    instruction: &Instruction,
    has_frame: bool,
    address_len: usize,
) -> bool {
    let is_own = |base: Register| base == Register::RSP || (has_frame && base == Register::RBP);
    let mut written = info.info(instruction).used_memory().iter().filter(|memory| writes(memory.access()));
    written.any(|memory| !is_own(memory.base()) && memory.memory_size().size() >= address_len)
}

/// Whether the instruction has `address` as a memory operand, rather than as an immediate.
fn names_memory(instruction: &Instruction, address: u64) -> bool {
    let has_memory =
        (0..instruction.op_count()).any(|operand| instruction.op_kind(operand) == OpKind::Memory);
    // For a RIP-relative operand, iced also returns the absolute address.
    has_memory && instruction.memory_displacement64() == address
}

/// The bit of a register: general-purpose registers first, then vector registers. Others have none.
fn bit(register: Register) -> u64 {
    if register.is_gpr() {
        1 << register.full_register().number()
    } else if register.is_vector_register() {
        1 << (16 + register.number())
    } else {
        0
    }
}
