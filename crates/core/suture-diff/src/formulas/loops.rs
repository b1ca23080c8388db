//! Fingerprints the values that loops compute, and distinguishes them from positions in memory.

use std::collections::{BTreeSet, VecDeque};

use rustc_hash::FxHashSet;

use super::definitions::{Definitions, Location, NEAR_MAX};
use super::{Code, Formula, Formulas, OPAQUE, Role, fingerprint};
use crate::arch::{Instruction, Op};

/// The instructions in loops that a value is computed by, and the writers of their other inputs.
#[derive(Default)]
struct Slice {
    repeated: BTreeSet<usize>,
    inputs: BTreeSet<(Option<usize>, Location)>,
}

impl<C: Code> Formulas<C> {
    /// The role of a store that adds to the value that it replaces.
    pub fn role_of_sum(&mut self, at: usize) -> Role {
        let address = self.address(at);
        let addressing = self.addressing().clone();
        let is_own =
            |load: usize| uses_memory(&self.code.instructions()[load]) && self.address(load) == address;
        if address != OPAQUE && addressing.into_iter().any(is_own) { Role::Position } else { Role::Total }
    }

    /// A value of which some `writers` are in a loop.
    pub(super) fn after_loop(&mut self, at: usize, location: Location, writers: &[Option<usize>]) -> Formula {
        let origins = self.definitions.origins(&self.code, at, location);
        if let [(writer, location)] = origins[..]
            && (self.code.is_repeated(at) || !writer.is_some_and(|writer| self.feeds_itself(writer)))
        {
            return self.origin(writer, location);
        }
        let steps = origins
            .iter()
            .filter_map(|(writer, _)| *writer)
            .filter(|at| is_step(&self.code.instructions()[*at]));
        let moving: Vec<_> =
            steps.chain(writers.iter().flatten().copied()).filter(|at| self.code.is_repeated(*at)).collect();
        if moving.iter().any(|writer| self.addressing().contains(writer)) {
            return Formula::of(OPAQUE);
        }
        let mut slice = Slice::default();
        self.extend(&mut slice, at, location);
        // A rejection returns its own constant after the loop.
        let is_earlier = self.definitions.leading_to(moving.clone());
        let is_late = |writer: &usize| !is_earlier[*writer];
        let rejections: BTreeSet<_> =
            origins.iter().filter_map(|(writer, _)| *writer).filter(is_late).collect();
        slice.inputs.retain(|(writer, _)| writer.is_none_or(|writer| !rejections.contains(&writer)));
        let ends = slice.repeated.iter().copied().chain(moving).chain([at]).collect();
        let mut parts = BTreeSet::new();
        for branch in self.deciding(&ends, &rejections) {
            parts.insert(fingerprint(
                self.code.instructions()[branch].condition().map(|(relation, _)| relation),
            ));
            self.extend(&mut slice, branch, Location::Flags);
        }
        parts.extend(slice.repeated.iter().flat_map(|at| self.operations(*at)));
        parts.extend(
            slice.inputs.into_iter().map(|(writer, location)| self.origin(writer, location).number()),
        );
        Formula::of(fingerprint(parts))
    }

    fn feeds_itself(&mut self, at: usize) -> bool {
        let mut slice = Slice::default();
        for location in Definitions::operands(&self.code, at) {
            self.extend(&mut slice, at, location);
        }
        slice.repeated.contains(&at)
    }

    fn extend(&mut self, slice: &mut Slice, at: usize, location: Location) {
        let mut open = vec![(at, location)];
        while let Some((at, location)) = open.pop() {
            for (writer, location) in self.definitions.origins(&self.code, at, location) {
                match writer.filter(|writer| self.code.is_repeated(*writer)) {
                    Some(writer) if slice.repeated.insert(writer) => {
                        open.extend(
                            Definitions::operands(&self.code, writer).into_iter().map(|read| (writer, read)),
                        );
                    }
                    Some(_) => {}
                    None => slice.inputs.extend([(writer, location)]),
                }
            }
        }
    }

    /// The branches in loops that decide which of the `ends` runs next.
    fn deciding(&self, ends: &BTreeSet<usize>, rejections: &BTreeSet<usize>) -> Vec<usize> {
        let next_ends = |start: &usize| {
            let (mut found, mut open, mut seen) =
                (BTreeSet::new(), VecDeque::from([*start]), FxHashSet::default());
            while let Some(at) = open.pop_front().filter(|_| seen.len() < NEAR_MAX) {
                if ends.contains(&at) {
                    found.insert(at);
                } else if !rejections.contains(&at) {
                    open.extend(self.code.successors()[at].iter().filter(|next| seen.insert(**next)));
                }
            }
            found
        };
        let decides = |branch: &usize| {
            let sides: Vec<_> = self.code.successors()[*branch].iter().map(next_ends).collect();
            matches!(&sides[..], [one, other] if one != other && !one.is_empty() && !other.is_empty())
        };
        let branches = self.definitions.last_branches(&self.code, ends.iter().copied().collect());
        branches
            .into_iter()
            .map(|(branch, _)| branch)
            .filter(|at| self.code.is_repeated(*at))
            .filter(decides)
            .collect()
    }

    /// What an instruction does, and the member that it loads, whichever registers it uses.
    pub(super) fn operations(&self, at: usize) -> Vec<u32> {
        let instruction = &self.code.instructions()[at];
        let immediate = (0..instruction.arity()).find_map(|operand| instruction.number(operand));
        let number = self.code.immediate_symbol(at).or(immediate.map(|number| number as u32));
        let place = self
            .code
            .symbol(at)
            .or_else(|| self.code.slot(at).is_none().then(|| instruction.offset() as u32));
        let operation = match instruction.op() {
            Op::Step(step) => Some((Op::Add, Some(step as u32))),
            Op::Subtract if number.is_some() => Some((Op::Add, number.map(u32::wrapping_neg))),
            Op::Address => Some((Op::Add, place.filter(|offset| *offset != 0))),
            Op::Xor if instruction.clears() => Some((Op::Move, Some(0))),
            Op::Test if instruction.has_one_register() => Some((Op::Compare, Some(0))),
            Op::Call => Some((Op::Call, self.code.symbol(at))),
            _ if is_move(instruction) => number.map(|_| (Op::Move, number)),
            name => Some((name, number)),
        };
        operation
            .map(fingerprint)
            .into_iter()
            .chain(place.filter(|_| uses_memory(instruction)).map(fingerprint))
            .collect()
    }

    /// The instructions whose results are parts of addresses.
    fn addressing(&mut self) -> &BTreeSet<usize> {
        let Self { code, definitions, addressing, .. } = self;
        addressing.get_or_insert_with(|| {
            let (mut found, mut open) = (BTreeSet::new(), Vec::new());
            for (at, instruction) in code.instructions().iter().enumerate() {
                let mut pointers = code.copied(at).map_or_default(Vec::from);
                if uses_memory(instruction) && code.slot(at).is_none() {
                    pointers.extend(instruction.pointers());
                }
                open.extend(pointers.into_iter().map(|register| (at, Location::Register(register))));
            }
            while let Some((at, location)) = open.pop() {
                for writer in definitions.reaching(code, at, location).into_iter().flatten() {
                    let instruction = &code.instructions()[writer];
                    if found.insert(writer) && (is_step(instruction) || is_move(instruction)) {
                        open.extend(
                            Definitions::operands(code, writer).into_iter().map(|read| (writer, read)),
                        );
                    }
                }
            }
            found
        })
    }
}

fn uses_memory(instruction: &Instruction) -> bool {
    !matches!(instruction.op(), Op::Address | Op::Nothing) && instruction.has_memory()
}

fn is_step(instruction: &Instruction) -> bool {
    instruction.is_sum() || instruction.op() == Op::ShiftLeft
}

fn is_move(instruction: &Instruction) -> bool {
    matches!(instruction.op(), Op::Move | Op::Widen | Op::WidenSigned)
}
