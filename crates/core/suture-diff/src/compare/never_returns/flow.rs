//! The paths through the instructions of one function.

use std::collections::{BTreeMap, BTreeSet};

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};

use crate::arch::{self, Instruction, Op, decode};
use crate::referent::{self, Meaning};
use crate::side::{EntityId, EntityKind, Side};

/// What a call instruction calls.
#[derive(Debug, Clone, Copy)]
pub(super) enum Callee<'d> {
    Own(EntityId),
    Imported(&'d str),
}

/// The instructions of a function and its fragments. They are named by their places in the list.
pub(super) struct Flow<'d> {
    code: Vec<Instruction>,
    pub(super) entry: usize,
    /// The calls whose targets are known.
    pub(super) calls: BTreeMap<usize, Callee<'d>>,
    /// The functions that it names in other instructions. Before a loop, a compiler loads those that it calls there.
    pub(super) loaded: Vec<Callee<'d>>,
}

/// Where the paths from an instruction lead.
#[derive(Debug, Default)]
pub(super) struct Reach {
    /// The instructions after it.
    pub(super) reached: BTreeSet<usize>,
    /// Whether one leaves the function. Control flow that can't be followed counts as leaving.
    pub(super) leaves: bool,
}

impl<'d> Flow<'d> {
    pub(super) fn read(side: &Side<'_, 'd>, function: EntityId) -> Option<Self> {
        let (mut code, mut targets) = (Vec::new(), BTreeMap::new());
        for part in side.with_fragments(function) {
            let address = side.entity(part).address;
            code.extend(decode(side.bytes(part)?, address));
            for field in side.code_fields(part) {
                let callee = match referent::referent_through_got(side, &field) {
                    Some(Meaning::Entity(id, 0)) if side.entity(id).kind == EntityKind::Function => {
                        Callee::Own(id)
                    }
                    Some(Meaning::Import(import, _)) => Callee::Imported(import.name),
                    _ => continue,
                };
                targets.insert(address + u64::from(field.offset) + u64::from(field.len), callee);
            }
        }
        code.sort_by_key(Instruction::start);
        let entry = code.binary_search_by_key(&side.entity(function).address, Instruction::start).ok()?;
        let calls = code.iter().enumerate().filter(|(_, own)| own.op() == Op::Call);
        let calls = calls.filter_map(|(index, own)| Some((index, targets.remove(&own.end())?))).collect();
        Some(Self { code, entry, calls, loaded: targets.into_values().collect() })
    }

    /// Whether any instruction returns, or jumps where it can't be followed.
    pub(super) fn can_return(&self) -> bool {
        (0..self.code.len())
            .any(|index| !self.is_call(index) && self.jumps(index).is_some_and(|to| to.contains(&None)))
    }

    pub(super) fn is_call(&self, index: usize) -> bool {
        self.code[index].op() == Op::Call
    }

    /// Follows all paths from `start`. They end at a trap, and at each call for which `ends` holds.
    pub(super) fn reach(&self, start: usize, ends: &dyn Fn(usize) -> bool) -> Reach {
        let (mut reach, mut open) = (Reach::default(), vec![start]);
        while let Some(index) = open.pop() {
            for next in self.successors(index, ends) {
                match next {
                    Some(next) => open.extend(reach.reached.insert(next).then_some(next)),
                    None => reach.leaves = true,
                }
            }
        }
        reach
    }

    /// Whether no path ends at all, not even at a trap.
    pub(super) fn is_endless(&self) -> bool {
        let reach = self.reach(self.entry, &|_| false);
        let goes_on = |index: &usize| self.code[*index].flow() != arch::Flow::Trap;
        !reach.leaves && !reach.reached.is_empty() && reach.reached.iter().all(goes_on)
    }

    /// The instructions that lie in loops.
    pub(super) fn loops(&self, ends: &dyn Fn(usize) -> bool) -> BTreeSet<usize> {
        let edges = (0..self.code.len())
            .flat_map(|from| self.successors(from, ends).into_iter().flatten().map(move |to| (from, to)));
        let graph = DiGraph::<(), (), usize>::from_edges(edges);
        let mut cycles = kosaraju_scc(&graph);
        cycles.retain(|cycle| cycle.len() > 1 || graph.contains_edge(cycle[0], cycle[0]));
        cycles.into_iter().flatten().map(NodeIndex::index).collect()
    }

    fn successors(&self, index: usize, ends: &dyn Fn(usize) -> bool) -> Vec<Option<usize>> {
        if self.is_call(index) && ends(index) || self.code[index].flow() == arch::Flow::Trap {
            return Vec::new();
        }
        self.jumps(index).unwrap_or_else(|| vec![self.behind(index)])
    }

    fn at(&self, address: u64) -> Option<usize> {
        self.code.binary_search_by_key(&address, Instruction::start).ok()
    }

    fn behind(&self, index: usize) -> Option<usize> {
        self.at(self.code[index].end())
    }

    /// Where an instruction goes, if it is a jump or a return. A target outside the function is `None`.
    fn jumps(&self, index: usize) -> Option<Vec<Option<usize>>> {
        let instruction = &self.code[index];
        let target = instruction.target().and_then(|to| self.at(to));
        Some(match instruction.flow() {
            arch::Flow::Jump => vec![target],
            arch::Flow::Branch => vec![self.behind(index), target],
            arch::Flow::IndirectJump if self.is_switch(index) => {
                let begins_block = |index: &usize| self.code[index - 1].flow() != arch::Flow::Next;
                (1..self.code.len()).filter(begins_block).map(Some).collect()
            }
            arch::Flow::IndirectJump | arch::Flow::Return => {
                vec![None]
            }
            _ => return None,
        })
    }

    /// A jump table holds distances, so its jump follows the sum of two registers.
    fn is_switch(&self, index: usize) -> bool {
        let before = index.checked_sub(1).map(|index| &self.code[index]);
        before.is_some_and(|sum| {
            sum.op() == Op::Add
                && sum.register(1).is_some()
                && sum.register(0) == self.code[index].register(0)
        })
    }
}
