//! Fingerprints the values that loops compute, and distinguishes them from positions in memory.

use std::collections::{BTreeSet, VecDeque};

use iced_x86::{Instruction, Mnemonic, OpKind};
use rustc_hash::FxHashSet;

use super::definitions::{Location, NEAR_MAX};
use super::{Code, Formula, Formulas, OPAQUE, Role, fingerprint};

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
            let mut negated = self.code.instructions()[branch];
            negated.negate_condition_code();
            parts.insert(fingerprint(
                negated.condition_code().min(self.code.instructions()[branch].condition_code()),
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
        for location in self.definitions.operands(&self.code, at) {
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
                            self.definitions
                                .operands(&self.code, writer)
                                .into_iter()
                                .map(|read| (writer, read)),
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
        use Mnemonic as M;
        let instruction = &self.code.instructions()[at];
        let immediate = (0..instruction.op_count()).find_map(|number| instruction.try_immediate(number).ok());
        let number = self.code.immediate_symbol(at).or(immediate.map(|number| number as u32));
        let place = self
            .code
            .symbol(at)
            .or_else(|| self.code.slot(at).is_none().then(|| instruction.memory_displacement32()));
        let is_twice = instruction.op1_kind() == OpKind::Register
            && instruction.op0_register() == instruction.op1_register();
        let operation = match instruction.mnemonic() {
            M::Inc => Some((M::Add, Some(1))),
            M::Dec => Some((M::Add, Some(u32::MAX))),
            M::Sub if number.is_some() => Some((M::Add, number.map(u32::wrapping_neg))),
            M::Lea => Some((M::Add, place.filter(|offset| *offset != 0))),
            M::Xor if is_twice => Some((M::Mov, Some(0))),
            M::Test if is_twice => Some((M::Cmp, Some(0))),
            M::Call => Some((M::Call, self.code.symbol(at))),
            _ if is_move(instruction) => number.map(|_| (M::Mov, number)),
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
                let mut pointers = code.copied(at).map(Vec::from).unwrap_or_default();
                if uses_memory(instruction) && code.slot(at).is_none() {
                    pointers.extend([instruction.memory_base(), instruction.memory_index()]);
                }
                open.extend(
                    pointers
                        .into_iter()
                        .filter(|register| register.is_gpr())
                        .map(|register| (at, Location::of(register))),
                );
            }
            while let Some((at, location)) = open.pop() {
                for writer in definitions.reaching(code, at, location).into_iter().flatten() {
                    let instruction = &code.instructions()[writer];
                    if found.insert(writer) && (is_step(instruction) || is_move(instruction)) {
                        open.extend(
                            definitions.operands(code, writer).into_iter().map(|read| (writer, read)),
                        );
                    }
                }
            }
            found
        })
    }
}

fn uses_memory(instruction: &Instruction) -> bool {
    !matches!(instruction.mnemonic(), Mnemonic::Lea | Mnemonic::Nop)
        && instruction.op_kinds().any(|kind| kind == OpKind::Memory)
}

fn is_step(instruction: &Instruction) -> bool {
    use Mnemonic as M;
    matches!(instruction.mnemonic(), M::Add | M::Sub | M::Inc | M::Dec | M::Lea | M::Shl)
}

fn is_move(instruction: &Instruction) -> bool {
    use Mnemonic as M;
    matches!(instruction.mnemonic(), M::Mov | M::Movzx | M::Movsx | M::Movsxd | M::Cdqe)
}
