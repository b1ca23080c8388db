//! Which function or object refers to which, in one build.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use suture_change::paths::reach;
use suture_elf::relocations::kind;
use suture_elf::{BuildKind, Slot};

use crate::arch::{Flow, Instruction, Op, Register};
use crate::fields;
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
        let (mut writers, mut member_calls, mut stack_switchers) = (Vec::new(), Vec::new(), Vec::new());
        for (id, entity) in (0..).zip(&side.entities).filter(|(_, entity)| entity.kind != EntityKind::Object)
        {
            let function = side.whole(id);
            // The offset from which each register was last loaded, and whether that was from a fixed address.
            let mut loaded = [(None, false); Register::OTHER + 1];
            for instruction in side.instructions(id) {
                let is_call = instruction.op() == Op::Call;
                if instruction.moves_word()
                    && let Some(register) = instruction.register(0)
                {
                    let switches = register == Register::STACK && may_load_other_stack(&instruction);
                    stack_switchers.extend(switches.then_some(function));
                    loaded[register.number()] = (instruction.member_offset(), instruction.is_relative());
                } else if is_call && instruction.target().is_none()
                    || instruction.flow() == Flow::IndirectJump
                {
                    let (offset, is_fixed) = instruction
                        .register(0)
                        .map_or((instruction.member_offset(), true), |own| loaded[own.number()]);
                    if offset.is_some() || side.has_rust && !is_fixed && is_call {
                        member_calls.push(MemberCall {
                            caller: function,
                            address: instruction.start(),
                            offset,
                        });
                    }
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
                    add(address, instruction.reads_memory());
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
    instruction.register(1) != Some(Register::FRAME)
        && !matches!(instruction.base(), Some(Register::STACK | Register::FRAME))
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
    let named = instruction.target().or_else(|| instruction.is_relative().then(|| instruction.offset()));
    named.or_else(|| fixed_address(side, instruction.offset()))
}

/// The address that an instruction of a position-dependent program has as its immediate.
pub(super) fn immediate_address(side: &Side<'_, '_>, instruction: &Instruction) -> Option<u64> {
    let number = instruction.wide_number(32)?;
    matches!(instruction.op(), Op::Move | Op::Add | Op::Compare).then(|| fixed_address(side, number))?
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
