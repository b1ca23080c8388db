//! Data-flow analysis of a function's instructions, iterated to a fixed point.
//!
//! Forward data flow over a lattice of finite height (Kildall, "A unified approach to global
//! program optimization", 1973). Instructions with unknown predecessors (landing pads, jump table
//! cases) start with the join of all states.

use iced_x86::{Decoder, DecoderOptions, FlowControl, Instruction, Mnemonic};

use crate::arch::x86_64::operands::is_near_branch;
use crate::side::{EntityId, Side};

/// The abstract state before an instruction.
pub(crate) trait Lattice: Clone + PartialEq {
    /// Merges the states of two paths.
    fn join(&self, other: &Self) -> Self;
}

/// An instruction, and where it goes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ProgramPoint<'c> {
    pub(crate) instruction: &'c Instruction,
    /// The target of its branch, if that is not in this piece of code.
    pub(crate) outside: Option<u64>,
}

/// The instructions of a function and the state before each. Unreachable ones have `None`.
pub(crate) struct Known<S> {
    pub(crate) code: Vec<Instruction>,
    pub(crate) before: Vec<Option<S>>,
}

impl<S> Known<S> {
    /// The reachable instructions, each with the state before it.
    pub(crate) fn places(&self) -> impl Iterator<Item = (ProgramPoint<'_>, &S)> {
        let reached = self.code.iter().zip(&self.before);
        reached.filter_map(|(instruction, before)| {
            let outside = target(instruction).filter(|at| index_of(&self.code, *at).is_none());
            Some((ProgramPoint { instruction, outside }, before.as_ref()?))
        })
    }
}

/// The target of a direct branch.
fn target(instruction: &Instruction) -> Option<u64> {
    is_near_branch(instruction).then(|| instruction.near_branch_target())
}

fn index_of(code: &[Instruction], address: u64) -> Option<usize> {
    code.binary_search_by_key(&address, Instruction::ip).ok()
}

/// Analyses `function` from the state `entry`, with `step` as the transfer function. Returns `None`
/// if `step` does, or if the code is not in the file.
pub(crate) fn follow<S: Lattice>(
    side: &Side<'_, '_>,
    function: EntityId,
    entry: &S,
    mut step: impl FnMut(ProgramPoint<'_>, &S) -> Option<S>,
) -> Option<Known<S>> {
    let bytes = side.bytes(function)?;
    let decoder = Decoder::with_ip(64, bytes, side.entity(function).address, DecoderOptions::NONE);
    let code: Vec<Instruction> = decoder.into_iter().collect();
    let mut worklist = Worklist { before: vec![None; code.len()], open: Vec::new() };
    let mut anywhere = entry.clone();
    worklist.enter(0, entry);
    let jumps_anywhere = code.iter().any(|one| one.flow_control() == FlowControl::IndirectBranch);
    loop {
        while let Some(index) = worklist.open.pop() {
            let Some(state) = worklist.before[index].clone() else { continue };
            let instruction = &code[index];
            let target = target(instruction);
            let inside = target.and_then(|at| index_of(&code, at));
            let after =
                step(ProgramPoint { instruction, outside: target.filter(|_| inside.is_none()) }, &state)?;
            anywhere = anywhere.join(&after);
            if goes_on(instruction) {
                worklist.enter(index + 1, &after);
            }
            if let Some(target) = inside.filter(|_| instruction.flow_control() != FlowControl::Call) {
                worklist.enter(target, &after);
            }
        }
        for (index, instruction) in code.iter().enumerate() {
            let is_way_in = worklist.before[index].is_none() && !is_padding(instruction);
            if is_way_in || jumps_anywhere {
                worklist.enter(index, &anywhere);
            }
        }
        if worklist.open.is_empty() {
            return Some(Known { code, before: worklist.before });
        }
    }
}

struct Worklist<S> {
    before: Vec<Option<S>>,
    open: Vec<usize>,
}

impl<S: Lattice> Worklist<S> {
    /// Merges `state` into the state before an instruction, and queues it if that changed.
    fn enter(&mut self, index: usize, state: &S) {
        let Some(known) = self.before.get_mut(index) else { return };
        let merged = known.as_ref().map_or_else(|| state.clone(), |known| known.join(state));
        if known.as_ref() != Some(&merged) {
            *known = Some(merged);
            self.open.push(index);
        }
    }
}

/// Whether the instruction is padding, and so not a jump target.
fn is_padding(instruction: &Instruction) -> bool {
    matches!(instruction.mnemonic(), Mnemonic::Nop | Mnemonic::Int3)
}

fn goes_on(instruction: &Instruction) -> bool {
    !matches!(
        instruction.flow_control(),
        FlowControl::Return | FlowControl::UnconditionalBranch | FlowControl::IndirectBranch
    )
}
