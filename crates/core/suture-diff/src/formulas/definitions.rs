//! Finds the instructions that may have written a register, the flags or a slot of the frame.

use std::collections::{BTreeSet, VecDeque};

use rustc_hash::{FxHashMap, FxHashSet};
use suture_change::paths::{reached, reversed};

use super::{Code, Output};

use crate::arch::{Instruction, Op, OperandKind, Register, Relation};

/// A branch that is further from the use of a value, in instructions, is no part of its expression.
pub(super) const NEAR_MAX: usize = 256;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Location {
    Register(Register),
    Slot(i64),
    Flags,
}

pub(super) struct Definitions {
    previous: Vec<Vec<usize>>,
    /// The locations that each instruction writes, once a search has passed it.
    written: Vec<Option<Vec<Location>>>,
    /// The same for the slots that calls write.
    outputs: FxHashMap<usize, Vec<Output>>,
    /// The answers of earlier searches, at which later ones end.
    known: FxHashMap<(usize, Location), Vec<Option<usize>>>,
    /// Whether each instruction has such an answer.
    is_start: Vec<bool>,
    /// For each instruction, the number of the last search that has passed it.
    seen: Vec<usize>,
    searches: usize,
}

impl Definitions {
    pub(super) fn new(code: &impl Code) -> Self {
        let previous = reversed(code.successors());
        Self {
            written: vec![None; previous.len()],
            is_start: vec![false; previous.len()],
            seen: vec![0; previous.len()],
            searches: 0,
            previous,
            outputs: FxHashMap::default(),
            known: FxHashMap::default(),
        }
    }

    /// The writers of the value that an instruction finds in a location. `None` stands for another function.
    pub(super) fn reaching(&mut self, code: &impl Code, at: usize, location: Location) -> Vec<Option<usize>> {
        let (mut found, mut open) = (Vec::new(), vec![at]);
        self.searches += 1;
        while let Some(at) = open.pop() {
            if self.is_start[at]
                && let Some(known) = self.known.get(&(at, location))
            {
                found.extend(known);
                continue;
            }
            if at == code.entry() {
                found.push(None);
            }
            for index in 0..self.previous[at].len() {
                let before = self.previous[at][index];
                if std::mem::replace(&mut self.seen[before], self.searches) == self.searches {
                    continue;
                }
                if self.writes(code, before, location) {
                    found.push(Some(before));
                } else if let Some(output) = self.output(code, before, location) {
                    found.push(output.is_described.then_some(before));
                    open.extend((!output.is_result).then_some(before));
                } else {
                    open.push(before);
                }
            }
        }
        found.sort_unstable();
        found.dedup();
        self.known.insert((at, location), found.clone());
        self.is_start[at] = true;
        found
    }

    /// The same before all moves and spills, each with the location that it writes.
    pub(super) fn origins(
        &mut self,
        code: &impl Code,
        at: usize,
        location: Location,
    ) -> Vec<(Option<usize>, Location)> {
        let (mut found, mut open, mut seen) = (Vec::new(), vec![(at, location)], BTreeSet::new());
        while let Some((at, location)) = open.pop() {
            for writer in self.reaching(code, at, location) {
                match writer.and_then(|copy| Some((copy, copied(code, copy)?))) {
                    Some(copy) => open.extend(seen.insert(copy.0).then_some(copy)),
                    None if !found.contains(&(writer, location)) => found.push((writer, location)),
                    None => {}
                }
            }
        }
        found
    }

    /// The output of a call that has a location.
    fn output(&mut self, code: &impl Code, at: usize, location: Location) -> Option<&Output> {
        let (Location::Slot(slot), Op::Call) = (location, code.instructions()[at].op()) else {
            return None;
        };
        self.outputs
            .entry(at)
            .or_insert_with(|| code.outputs(at))
            .iter()
            .find(|output| output.slots.contains(&slot))
    }

    fn writes(&mut self, code: &impl Code, at: usize, location: Location) -> bool {
        let instruction = &code.instructions()[at];
        if instruction.op() == Op::Call {
            return matches!(location, Location::Register(register) if code.returns_in(at, register));
        }
        let written = self.written[at].get_or_insert_with(|| {
            let registers = instruction.registers().into_iter().filter(|(_, access)| access.writes);
            let is_store = instruction.is_memory(0) && instruction.has_result();
            registers
                .map(|(own, _)| Location::Register(own))
                .chain(code.slot(at).filter(|_| is_store).map(Location::Slot))
                .chain(instruction.flags().writes.then_some(Location::Flags))
                .collect()
        });
        written.contains(&location)
    }

    /// The last branches before these writers whose other side also leads to `user`, with the conditions for the writers.
    pub(super) fn choosing(
        &self,
        code: &impl Code,
        user: usize,
        writers: &[Option<usize>],
    ) -> Vec<(usize, Option<(Relation, bool)>)> {
        let mut found = self.last_branches(code, writers.iter().flatten().copied().collect());
        found.retain(|(branch, _)| code.successors()[*branch].iter().all(|next| is_near(code, *next, user)));
        found
    }

    /// The last branches before these instructions, with the conditions that lead to those.
    pub(super) fn last_branches(
        &self,
        code: &impl Code,
        mut open: Vec<usize>,
    ) -> Vec<(usize, Option<(Relation, bool)>)> {
        let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
        while let Some(at) = open.pop() {
            for &before in &self.previous[at] {
                let branch = code.instructions()[before];
                if branch.is_branch() {
                    found.push((
                        before,
                        branch.condition().map(|(own, holds)| (own, holds != (before + 1 == at))),
                    ));
                } else {
                    open.extend((branch.op() != Op::Call && seen.insert(before)).then_some(before));
                }
            }
        }
        found
    }

    /// The registers, the slot and the flags that an instruction computes with, without the address of a load.
    pub(super) fn operands(code: &impl Code, at: usize) -> Vec<Location> {
        let (instruction, slot) = (&code.instructions()[at], code.slot(at));
        let (numbers, implied) = inputs(instruction);
        let registers = match instruction.op() {
            Op::Call => code.arguments(at),
            Op::Address if slot.is_none() => instruction.pointers().collect(),
            _ => numbers.iter().filter_map(|number| instruction.register(*number)).collect(),
        };
        let slot = slot.filter(|_| {
            instruction.op() != Op::Call && numbers.iter().any(|own| instruction.is_memory(*own))
        });
        let registers = registers.into_iter().filter(|own| *own != Register::STACK);
        registers.map(Location::Register).chain(slot.map(Location::Slot)).chain(implied).collect()
    }

    /// For each instruction, whether one of these can run after it.
    pub(super) fn leading_to(&self, ends: Vec<usize>) -> Vec<bool> {
        reached(&self.previous, ends, |_| true)
    }

    /// Whether each call that runs one of `others` also runs the instruction `at`.
    pub(super) fn accompanies(&self, code: &impl Code, at: usize, others: &[usize]) -> bool {
        let sides = [(code.successors(), vec![code.entry()]), (&self.previous[..], code.exits())];
        sides.into_iter().any(|(edges, ends)| {
            let (through, around) =
                (reached(edges, vec![at], |_| true), reached(edges, ends, |(from, _)| from != at));
            others.iter().any(|other| *other == at || through[*other] && !around[*other])
        })
    }

    /// Whether an extension drops bits that its register may have, as a mask does.
    pub(super) fn narrows(&mut self, code: &impl Code, at: usize) -> bool {
        let (len, mut open, mut seen) = (code.instructions()[at].register_len(1), vec![at], BTreeSet::new());
        while let Some((at, source)) =
            open.pop().and_then(|at| Some((at, code.instructions()[at].register(1)?)))
        {
            for writer in self.reaching(code, at, Location::Register(source)) {
                let Some(writer) = writer else { return true };
                let one = &code.instructions()[writer];
                if one.moved().is_some() {
                    open.extend(seen.insert(writer).then_some(writer));
                } else if !matches!(one.op(), Op::Widen | Op::Call) && one.register_len(0) > len {
                    return true;
                }
            }
        }
        false
    }
}

/// The operands that an instruction reads, and the location that it reads without naming it.
pub(super) fn inputs(instruction: &Instruction) -> (Vec<u32>, Option<Location>) {
    let read = instruction.accesses().filter(|(_, access)| access.is_input() && !instruction.spreads_carry());
    let result = instruction.multiplies_or_divides().then_some(Location::Register(Register::RESULT));
    (
        read.map(|(number, _)| number).collect(),
        result.or(instruction.flags().reads.then_some(Location::Flags)),
    )
}

fn is_near(code: &impl Code, from: usize, to: usize) -> bool {
    let (mut open, mut seen) = (VecDeque::from([from]), FxHashSet::default());
    while let Some(at) = open.pop_front().filter(|_| seen.len() < NEAR_MAX) {
        if at == to {
            return true;
        }
        open.extend(code.successors()[at].iter().filter(|next| seen.insert(**next)));
    }
    false
}

/// The register or the slot that an instruction moves.
fn copied(code: &impl Code, at: usize) -> Option<Location> {
    let instruction = &code.instructions()[at];
    match (instruction.op(), instruction.operand(1)) {
        (Op::Move, OperandKind::Register(own)) if own != Register::STACK => Some(Location::Register(own)),
        (Op::Move, OperandKind::Memory) => code.slot(at).map(Location::Slot),
        _ => None,
    }
}
