//! Lists the branches, the calls and the results of a function.

use std::collections::BTreeSet;
use std::rc::Rc;

use suture_change::paths::{Branch, Condition, Operations, Outline, Paths};

use super::definitions::{Definitions, Location};
use super::{Code, FRAME, Formula, Formulas, OPAQUE, fingerprint};
use crate::arch::{Flow, Instruction, Op, Relation};

const EXPRESSION_DEPTH_MAX: u32 = 8;
const OPERATIONS_DEPTH_MAX: u32 = 2;

impl<C: Code> Formulas<C> {
    pub(super) fn paths(&mut self) -> Rc<Paths> {
        if let Some(known) = &self.paths {
            return known.clone();
        }
        let (mut branches, mut work) = (Vec::new(), Vec::new());
        for at in 0..self.code.instructions().len() {
            let instruction = self.code.instructions()[at];
            if self.code.successors()[at].len() > 1 {
                let sides = self.conditions(at);
                let operations = Operations { direct: self.tested(at, false), merged: self.tested(at, true) };
                branches.push(Branch { at, sides, operations });
            } else if instruction.is_memory(0)
                && !matches!(instruction.op(), Op::Compare | Op::Test | Op::Nothing | Op::Push)
                && self.code.slot(at).is_none()
            {
                work.push((at, instruction.offset()));
            }
        }
        let (_, calls) = branches_and_calls(&self.code);
        work.extend(calls.into_iter().map(|at| (at, self.written(at).number().into())));
        let mut results: Vec<_> =
            results(self).into_iter().map(|(at, value)| (at, value.number().into())).collect();
        if !results.is_empty() {
            results.extend(self.returned_parameters());
        }
        let (successors, entry, exits) = (self.code.successors(), self.code.entry(), self.code.exits());
        self.paths
            .insert(Rc::new(Paths::new(Outline { successors, entry, exits, branches, work, results })))
            .clone()
    }

    /// The copies that make a parameter the result, with their values.
    fn returned_parameters(&mut self) -> Vec<(usize, u64)> {
        let mut found = Vec::new();
        for exit in self.code.exits() {
            for location in self.code.results(exit).into_iter().map(Location::Register) {
                let writers = self.definitions.reaching(&self.code, exit, location);
                for &at in writers.iter().flatten() {
                    if let Some(own) = self.code.instructions()[at].moved()
                        && matches!(
                            self.definitions.origins(&self.code, at, Location::Register(own))[..],
                            [(None, _)]
                        )
                    {
                        found.push((at, self.result(at, location).number().into()));
                    }
                }
            }
        }
        found
    }

    fn conditions(&mut self, branch: usize) -> Vec<Condition> {
        let instruction = self.code.instructions()[branch];
        let (subject, limit, is_exact) =
            match self.definitions.reaching(&self.code, branch, Location::Flags)[..] {
                [Some(at)] if instruction.op() != Op::Call => {
                    let (test, is_exact) =
                        (self.code.instructions()[at], self.is_exact(at, EXPRESSION_DEPTH_MAX));
                    let flags = self.result(at, Location::Flags).number();
                    let has_limit = test.is_test() && test.number(1).is_some();
                    (
                        if self.is_skippable(at) {
                            OPAQUE
                        } else if has_limit {
                            self.operand(at, 0).number()
                        } else {
                            flags
                        },
                        flags,
                        is_exact,
                    )
                }
                _ => (0, 0, false),
            };
        let outcome = |(side, next): (usize, &usize)| match instruction.condition() {
            Some((own, holds)) if instruction.is_branch() => {
                fingerprint((own, holds != (*next == branch + 1)))
            }
            _ => fingerprint(side),
        };
        self.code.successors()[branch]
            .iter()
            .enumerate()
            .map(|side| Condition {
                subject: (![0, OPAQUE].contains(&subject)).then_some(subject.into()),
                test: fingerprint((limit, outcome(side))).into(),
                is_exact,
            })
            .collect()
    }

    /// A fingerprint of the last operations before a branch, whichever side or operand comes first.
    fn tested(&mut self, branch: usize, follows_merges: bool) -> u64 {
        let relation = Some(self.code.instructions()[branch])
            .filter(Instruction::is_branch)
            .and_then(|own| own.condition());
        let writers = self.definitions.reaching(&self.code, branch, Location::Flags);
        let (&[Some(at)], Some((comparison, _))) = (&writers[..], relation) else { return 0 };
        let test = self.code.instructions()[at];
        let is_first = |input: &Location| {
            let is = |operand| Some(*input) == test.register(operand).map(Location::Register);
            if test.is_memory(0) { !is(1) } else { is(0) }
        };
        let sides: [Vec<_>; 2] = self.inputs(at).into_iter().partition(is_first).into();
        let [mut left, mut right] =
            sides.map(|inputs| self.leading_to(at, inputs, follows_merges, OPERATIONS_DEPTH_MAX));
        let own = self.operations(at);
        // A load counts for its operand, also if it is a part of the test.
        if test.is_memory(0) { &mut left } else { &mut right }.extend(own.iter().skip(1));
        let (comparison, sides) = match comparison {
            Relation::NotGreater => (Relation::Less, [right, left]),
            Relation::NotAbove => (Relation::Below, [right, left]),
            Relation::Equal if right < left => (Relation::Equal, [right, left]),
            _ => (comparison, [left, right]),
        };
        fingerprint((own.first(), comparison, sides)).into()
    }

    /// The operations that make some inputs of an instruction.
    fn leading_to(
        &mut self,
        at: usize,
        inputs: Vec<Location>,
        follows_merges: bool,
        depth: u32,
    ) -> BTreeSet<u32> {
        let mut found = BTreeSet::new();
        for input in inputs {
            let origins = self.definitions.origins(&self.code, at, input);
            for &(writer, location) in origins.iter().filter(|_| follows_merges || origins.len() <= 2) {
                let value = self.origin(writer, location).number();
                match writer {
                    // The way to clear a variable depends on whether it is in the frame.
                    _ if [0, FRAME].contains(&value) => {}
                    Some(writer) if i16::try_from(value as i32).is_err() => {
                        if follows_merges || origins.len() == 1 {
                            found.extend(self.operations(writer));
                            let is_call = self.code.instructions()[writer].op() == Op::Call;
                            let inputs = if depth > 1 && (follows_merges || !is_call) {
                                self.inputs(writer)
                            } else {
                                Vec::new()
                            };
                            found.extend(self.leading_to(writer, inputs, follows_merges, depth - 1));
                        }
                    }
                    _ => found.extend([value]),
                }
            }
        }
        found
    }

    /// The operands of an instruction, with the parts of the address that it loads from.
    fn inputs(&self, at: usize) -> Vec<Location> {
        let pointers = self.code.instructions()[at].pointers().filter(|_| self.code.slot(at).is_none());
        Definitions::operands(&self.code, at).into_iter().chain(pointers.map(Location::Register)).collect()
    }

    /// Whether a tested value is constant on some path, which a compiler may then lead past the test.
    fn is_skippable(&mut self, test: usize) -> bool {
        let Some(register) = self.code.instructions()[test].register(0).filter(|own| !own.is_vector()) else {
            return false;
        };
        let origins = self.definitions.origins(&self.code, test, Location::Register(register));
        origins.into_iter().any(|(writer, location)| self.origin(writer, location).number() <= 1)
    }

    /// Whether an instruction gets each of its inputs from one expression of parameters, constants and calls.
    fn is_exact(&mut self, at: usize, depth: u32) -> bool {
        depth > 0
            && self.inputs(at).into_iter().all(|input| {
                match self.definitions.origins(&self.code, at, input)[..] {
                    [(Some(writer), _)] => self.is_exact(writer, depth - 1),
                    [(None, location)] => matches!(location, Location::Register(_)),
                    _ => false,
                }
            })
    }

    /// The offset and the length of a store that is exact in that sense.
    pub(super) fn exact_member(&mut self, at: usize) -> Option<(u64, usize)> {
        let store = self.code.instructions()[at];
        (store.op() != Op::Call && store.base().is_some() && self.is_exact(at, EXPRESSION_DEPTH_MAX))
            .then(|| (store.offset(), store.len()))
    }
}

/// The instructions that make the results of a function, with their values.
pub(super) fn results(formulas: &mut Formulas<impl Code>) -> Vec<(usize, Formula)> {
    let mut writers = Vec::new();
    for exit in formulas.code.exits() {
        for location in formulas.code.results(exit).into_iter().map(Location::Register) {
            if formulas.code.instructions()[exit].flow() == Flow::Return {
                writers.extend(formulas.definitions.origins(&formulas.code, exit, location));
            } else {
                writers.push((Some(exit), location));
            }
        }
    }
    writers.into_iter().filter_map(|(at, location)| Some((at?, formulas.result(at?, location)))).collect()
}

/// The conditional jumps, and the calls that return.
pub(super) fn branches_and_calls(code: &impl Code) -> (Vec<usize>, Vec<usize>) {
    let all = code.instructions();
    let returning =
        (0..all.len()).filter(|at| all[*at].op() == Op::Call && !code.successors()[*at].is_empty());
    let tails = code.exits().into_iter().filter(|at| all[*at].flow() != Flow::Return);
    ((0..all.len()).filter(|at| all[*at].is_branch()).collect(), returning.chain(tails).collect())
}
