//! Lists the instructions of a method that change fields.

use suture_classfile::Instruction;
use suture_classfile::opcode::{
    DSUB, GETFIELD, GETSTATIC, IADD, INVOKEINTERFACE, INVOKEVIRTUAL, NEW, PUTFIELD, PUTSTATIC,
};

use super::flow::Flow;
use super::idioms;
use super::origins::Origin;
use super::program::{Id, Program, Side};

/// An instruction that sets a field, or changes the array or collection in it.
pub(super) struct Write<'p> {
    pub(super) place: usize,
    pub(super) field: Id<'p>,
    /// The operand with the value, and its nodes.
    slot: usize,
    pub(super) value: Vec<usize>,
}

impl Write<'_> {
    pub(super) fn origin(&self, program: &Program<'_>, flow: &Flow<'_>, passed: Option<&[Origin]>) -> Origin {
        let of = |place, slot| Origin::of(program, flow, place, slot, passed);
        match &flow.instructions[self.place] {
            Instruction::Member(_, method) if method.name == "arraycopy" => {
                of(self.place, 0).and(of(self.place, 1))
            }
            _ => of(self.place, self.slot),
        }
    }
}

pub(super) fn is_in_new_object(flow: &Flow<'_>, place: usize) -> bool {
    let is_new = |node: &usize| matches!(flow.instructions.get(*node), Some(Instruction::Type(NEW, _)));
    !matches!(flow.instructions[place], Instruction::Member(PUTSTATIC, _))
        && flow.operand(place, 0).iter().all(is_new)
}

/// Whether a write does more than advance in an array.
pub(super) fn is_kept(flow: &Flow<'_>, write: &Write<'_>) -> bool {
    let is_own = |node: &usize| matches!(flow.instructions.get(*node), Some(Instruction::Member(GETFIELD | GETSTATIC, field)) if field.name == write.field[1]);
    let is_sum = |node: &usize| matches!(flow.instructions.get(*node), Some(Instruction::Plain(IADD..=DSUB)));
    !(write.value.iter().all(is_sum)
        && flow.slice(write.place).iter().any(is_own)
        && flow.indexes().any(|node| is_own(&node)))
}

/// Those after which a method can return.
pub(super) fn writes<'p>(program: &Program<'p>, side: Side, flow: &Flow<'_>) -> Vec<Write<'p>> {
    all_writes(program, side, flow).into_iter().filter(|write| !flow.throws[write.place]).collect()
}

pub(super) fn all_writes<'p>(program: &Program<'p>, side: Side, flow: &Flow<'_>) -> Vec<Write<'p>> {
    let mut found = Vec::new();
    for (place, instruction) in flow.instructions.iter().enumerate() {
        let last = flow.operands[place].len().saturating_sub(1);
        let (holders, slot) = match instruction {
            Instruction::Member(PUTFIELD | PUTSTATIC, _) => (vec![place], last),
            Instruction::Member(_, method) if method.name == "arraycopy" => (flow.operand(place, 2), 0),
            Instruction::Member(_, method) if idioms::changes_content(method) => {
                (flow.operand(place, 0), last)
            }
            _ if idioms::is_array_store(instruction) => (flow.operand(place, 0), last),
            _ => continue,
        };
        let whole = |node: usize| match flow.instructions.get(node) {
            Some(Instruction::Member(INVOKEVIRTUAL | INVOKEINTERFACE, method))
                if idioms::returns_a_part(method) =>
            {
                flow.operand(node, 0)
            }
            _ => vec![node],
        };
        for node in holders.into_iter().flat_map(whole).flat_map(whole) {
            if let Some(Instruction::Member(GETSTATIC..=PUTFIELD, member)) = flow.instructions.get(node)
                && let Some(field) = program.declaration(side, member)
            {
                found.push(Write { place, field, slot, value: flow.operand(place, slot) });
            }
        }
    }
    found
}
