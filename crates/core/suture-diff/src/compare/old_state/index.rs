//! Which function or object refers to which, in one build.

use std::collections::BTreeSet;

use iced_x86::{Code, Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};
use rustc_hash::FxHashMap;
use suture_change::paths::reach;
use suture_elf::relocations::kind;
use suture_elf::{BuildKind, Slot};

use crate::fields::{self, is_near_branch};
use crate::referent::{self, Meaning};
use crate::side::{EntityId, EntityKind, Side};

/// A function or object that code names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target<'d> {
    Local(EntityId),
    Imported(&'d str),
}

/// A call through a pointer in an object or in its table of methods.
pub(super) struct MemberCall {
    pub(super) caller: EntityId,
    pub(super) address: u64,
    /// `None` if the caller has got the pointer as an argument, because the optimiser has moved the load out of it.
    pub(super) offset: Option<u64>,
}

/// The references of a build. A fragment counts as its function.
pub(super) struct Index<'d> {
    /// Function and target, ascending.
    forward: Vec<(EntityId, EntityId)>,
    /// Target and function, ascending.
    backward: Vec<(EntityId, EntityId)>,
    /// Imported names, each with a function that uses it, ascending.
    imports: Vec<(&'d str, EntityId)>,
    /// Variable and function, ascending, if the function does more with the variable than read it.
    writers: Vec<(EntityId, EntityId)>,
    /// The functions that may switch to another stack with their own instructions.
    pub(super) stack_switchers: Vec<EntityId>,
    pub(super) member_calls: Vec<MemberCall>,
    /// The addresses of the pointers to each function in data.
    pointers: FxHashMap<EntityId, Vec<u64>>,
}

impl<'d> Index<'d> {
    pub(super) fn new(side: &Side<'_, 'd>) -> Self {
        let (mut forward, mut imports, mut known) = (Vec::new(), Vec::new(), FxHashMap::default());
        let (mut instruction, mut stack_switchers) = (Instruction::default(), Vec::new());
        let (mut writers, mut member_calls) = (Vec::new(), Vec::new());
        for (id, entity) in (0..).zip(&side.entities).filter(|(_, entity)| entity.kind != EntityKind::Object)
        {
            let (bytes, function) = (side.bytes(id).unwrap_or_default(), side.whole(id));
            let mut decoder = Decoder::with_ip(64, bytes, entity.address, DecoderOptions::NONE);
            // The offset from which each register was last loaded, and whether that was from a fixed address.
            let (mut loaded, mut is_fixed) = ([None; 16], [false; 16]);
            while decoder.can_decode() {
                decoder.decode_out(&mut instruction);
                let register = instruction.op0_register();
                match instruction.code() {
                    Code::Mov_r64_rm64 | Code::Mov_rm64_r64 if register == Register::RSP => {
                        stack_switchers.extend(may_load_other_stack(&instruction).then_some(function));
                    }
                    Code::Mov_r64_rm64 => {
                        loaded[register.number()] = member_offset(&instruction);
                        is_fixed[register.number()] = instruction.is_ip_rel_memory_operand();
                    }
                    Code::Call_rm64 | Code::Jmp_rm64 => {
                        let offset = if register.is_gpr() {
                            loaded[register.number()]
                        } else {
                            member_offset(&instruction)
                        };
                        let may_be_argument =
                            side.has_rust && register.is_gpr() && !is_fixed[register.number()];
                        if offset.is_some() || may_be_argument && instruction.mnemonic() == Mnemonic::Call {
                            member_calls.push(MemberCall {
                                caller: function,
                                address: instruction.ip(),
                                offset,
                            });
                        }
                    }
                    _ => {}
                }
                let mut add = |address: u64, only_reads: bool| {
                    if address.wrapping_sub(entity.address) < entity.size {
                        return;
                    }
                    let resolve = || (target(side, address), referent::is_slot(side, address));
                    match *known.entry(address).or_insert_with(resolve) {
                        (Some(Target::Local(to)), is_slot) if to != function => {
                            forward.push((function, to));
                            if side.entity(to).writable && (is_slot || !only_reads) {
                                writers.push((to, function));
                            }
                        }
                        (Some(Target::Imported(name)), _) => imports.push((name, function)),
                        _ => {}
                    }
                };
                if let Some(address) = operand_address(side, &instruction) {
                    add(address, reads_memory(&instruction));
                }
                if let Some(address) = immediate_address(side, &instruction) {
                    add(address, false);
                }
            }
        }
        forward.sort_unstable();
        forward.dedup();
        let mut backward: Vec<_> = forward.iter().map(|(from, to)| (*to, *from)).collect();
        backward.sort_unstable();
        imports.sort_unstable();
        imports.dedup();
        writers.sort_unstable();
        writers.dedup();
        Self { forward, backward, imports, writers, stack_switchers, member_calls, pointers: pointers(side) }
    }

    /// The functions that use an import whose name `is_meant` accepts.
    pub(super) fn importers(&self, is_meant: &dyn Fn(&str) -> bool) -> Vec<EntityId> {
        let by_name = self.imports.chunk_by(|a, b| a.0 == b.0);
        by_name.filter(|uses| is_meant(uses[0].0)).flatten().map(|(_, user)| *user).collect()
    }

    /// The functions that write a variable or take its address.
    pub(super) fn writers(&self, variable: EntityId) -> impl Iterator<Item = EntityId> + '_ {
        neighbours(&self.writers, variable)
    }

    pub(super) fn refers(&self, function: EntityId, to: EntityId) -> bool {
        self.forward.binary_search(&(function, to)).is_ok()
    }

    /// The functions that refer to a function or an object.
    pub(super) fn users(&self, id: EntityId) -> impl Iterator<Item = EntityId> + '_ {
        neighbours(&self.backward, id)
    }

    /// The functions and objects that a function refers to.
    pub(super) fn used_by(&self, function: EntityId) -> impl Iterator<Item = EntityId> + '_ {
        neighbours(&self.forward, function)
    }

    pub(super) fn pointers_to(&self, function: EntityId) -> &[u64] {
        self.pointers.get(&function).map_or(&[], Vec::as_slice)
    }

    /// The functions, and all that they refer to directly or indirectly.
    pub(super) fn below(&self, functions: Vec<EntityId>) -> BTreeSet<EntityId> {
        self.below_where(functions, &|_| true)
    }

    /// The same, as far as `passes` accepts them.
    pub(super) fn below_where(&self, functions: Vec<EntityId>, passes: Filter<'_>) -> BTreeSet<EntityId> {
        closure(&self.forward, functions, passes)
    }

    /// The functions and their direct and indirect users, as far as `passes` accepts them.
    pub(super) fn above(&self, functions: Vec<EntityId>, passes: Filter<'_>) -> BTreeSet<EntityId> {
        closure(&self.backward, functions, passes)
    }
}

type Filter<'f> = &'f dyn Fn(EntityId) -> bool;

/// Whether a move into the stack pointer does more than leave the frame.
fn may_load_other_stack(instruction: &Instruction) -> bool {
    instruction.op1_register() != Register::RBP
        && ![Register::RSP, Register::RBP].contains(&instruction.memory_base())
}

/// The offset of a memory operand that is a member of some object.
pub(super) fn member_offset(instruction: &Instruction) -> Option<u64> {
    let is_member = !matches!(instruction.memory_base(), Register::None | Register::RSP | Register::RIP)
        && instruction.memory_index() == Register::None;
    is_member.then(|| instruction.memory_displacement64())
}

/// Whether an instruction with a memory operand only reads it.
pub(super) fn reads_memory(instruction: &Instruction) -> bool {
    use Mnemonic::{Call, Cmp, Div, Idiv, Imul, Jmp, Lea, Mul, Nop, Push, Test};
    match instruction.mnemonic() {
        Lea | Nop => false,
        Cmp | Test | Div | Idiv | Mul | Imul | Call | Jmp | Push => true,
        _ => instruction.op0_kind() != OpKind::Memory,
    }
}

fn neighbours(edges: &[(EntityId, EntityId)], id: EntityId) -> impl Iterator<Item = EntityId> + '_ {
    let first = edges.partition_point(|(from, _)| *from < id);
    edges[first..].iter().take_while(move |(from, _)| *from == id).map(|(_, to)| *to)
}

fn closure(edges: &[(EntityId, EntityId)], first: Vec<EntityId>, passes: Filter<'_>) -> BTreeSet<EntityId> {
    let passes = |id: &EntityId| passes(*id);
    reach(first.into_iter().filter(passes), usize::MAX, |id| neighbours(edges, id).filter(passes))
}

fn pointers(side: &Side<'_, '_>) -> FxHashMap<EntityId, Vec<u64>> {
    let mut found: FxHashMap<EntityId, Vec<u64>> = FxHashMap::default();
    for relocation in side.build.relocations().iter().filter(|relocation| relocation.kind == kind::ABS64) {
        if side.build.section_at(relocation.address).is_some_and(|section| !section.is_code())
            && let Some(address) = fields::pointer(side.build, relocation.address)
            && let Some(id) = side.at(address)
            && side.entity(id).kind == EntityKind::Function
            && side.entity(id).address == address
        {
            found.entry(id).or_default().push(relocation.address);
        }
    }
    found
}

/// Smaller numbers are no addresses, because Linux maps nothing there.
const ADDRESS_MIN: u64 = 0x1_0000;

fn fixed_address(side: &Side<'_, '_>, value: u64) -> Option<u64> {
    let may_be = value >= ADDRESS_MIN && side.build.kind() == BuildKind::Executable;
    (may_be && side.build.section_at(value).is_some()).then_some(value)
}

/// The address in the branch or memory operand of an instruction.
pub(super) fn operand_address(side: &Side<'_, '_>, instruction: &Instruction) -> Option<u64> {
    if is_near_branch(instruction) {
        Some(instruction.near_branch_target())
    } else if instruction.is_ip_rel_memory_operand() {
        Some(instruction.ip_rel_memory_address())
    } else {
        fixed_address(side, instruction.memory_displacement64())
    }
}

/// The address that an instruction of a position-dependent program has as its immediate.
pub(super) fn immediate_address(side: &Side<'_, '_>, instruction: &Instruction) -> Option<u64> {
    let is_wide =
        matches!(instruction.op1_kind(), OpKind::Immediate32 | OpKind::Immediate32to64 | OpKind::Immediate64);
    if is_wide && matches!(instruction.mnemonic(), Mnemonic::Mov | Mnemonic::Add | Mnemonic::Cmp) {
        fixed_address(side, instruction.immediate(1))
    } else {
        None
    }
}

/// The function or object at an address, or behind the stub or slot there.
pub(super) fn target<'d>(side: &Side<'_, 'd>, address: u64) -> Option<Target<'d>> {
    let meaning = if referent::is_slot(side, address) {
        match side.build.slot(address) {
            Some(Slot::Import(import, _)) => Meaning::Import(import, 0),
            _ => referent::held(side, address)?,
        }
    } else {
        referent::by_address(side, address)
    };
    match meaning {
        Meaning::Entity(id, _) => Some(Target::Local(side.whole(id))),
        Meaning::Chosen(resolver) => side.at(resolver).map(Target::Local),
        Meaning::Import(import, _) => Some(Target::Imported(import.name)),
        _ => None,
    }
}
