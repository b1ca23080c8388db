//! Lists the branches, the calls and the results of a function.

use std::collections::BTreeSet;
use std::rc::Rc;

use iced_x86::{ConditionCode, FlowControl, Mnemonic, OpKind};
use suture_change::paths::{Branch, Condition, Operations, Outline, Paths};

use super::definitions::Location;
use super::{Code, FRAME, Formula, Formulas, OPAQUE, fingerprint};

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
            } else if instruction.op0_kind() == OpKind::Memory
                && !matches!(
                    instruction.mnemonic(),
                    Mnemonic::Cmp | Mnemonic::Test | Mnemonic::Nop | Mnemonic::Push
                )
                && self.code.slot(at).is_none()
            {
                work.push((at, instruction.memory_displacement64()));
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
            for location in self.code.results(exit).into_iter().map(Location::of) {
                let writers = self.definitions.reaching(&self.code, exit, location);
                for &at in writers.iter().flatten() {
                    let copy = self.code.instructions()[at];
                    if copy.mnemonic() == Mnemonic::Mov
                        && copy.op1_kind() == OpKind::Register
                        && matches!(
                            self.definitions.origins(&self.code, at, Location::of(copy.op1_register()))[..],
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
                [Some(at)] if instruction.mnemonic() != Mnemonic::Call => {
                    let (test, is_exact) =
                        (self.code.instructions()[at], self.is_exact(at, EXPRESSION_DEPTH_MAX));
                    let flags = self.result(at, Location::Flags).number();
                    let has_limit = matches!(test.mnemonic(), Mnemonic::Cmp | Mnemonic::Test)
                        && test.try_immediate(1).is_ok();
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
        let mut negated = instruction;
        negated.negate_condition_code();
        let outcome = |(side, next): (usize, &usize)| match instruction.is_jcc_short_or_near() {
            true if *next == branch + 1 => negated.condition_code() as u64,
            true => instruction.condition_code() as u64,
            false => fingerprint(side).into(),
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
        use ConditionCode as Cc;
        let mut negated = self.code.instructions()[branch];
        negated.negate_condition_code();
        let comparison = negated.condition_code().min(self.code.instructions()[branch].condition_code());
        let writers = self.definitions.reaching(&self.code, branch, Location::Flags);
        let (&[Some(at)], true) = (&writers[..], negated.is_jcc_short_or_near()) else { return 0 };
        let test = self.code.instructions()[at];
        let is_first = |input: &Location| match test.op0_kind() {
            OpKind::Memory => *input != Location::of(test.op1_register()),
            _ => *input == Location::of(test.op0_register()),
        };
        let sides: [Vec<_>; 2] = self.inputs(at).into_iter().partition(is_first).into();
        let [mut left, mut right] =
            sides.map(|inputs| self.leading_to(at, inputs, follows_merges, OPERATIONS_DEPTH_MAX));
        let own = self.operations(at);
        // A load counts for its operand, also if it is a part of the test.
        if test.op0_kind() == OpKind::Memory { &mut left } else { &mut right }.extend(own.iter().skip(1));
        let (comparison, sides) = match comparison {
            Cc::le => (Cc::l, [right, left]),
            Cc::be => (Cc::b, [right, left]),
            Cc::e if right < left => (Cc::e, [right, left]),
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
                            let is_call = self.code.instructions()[writer].mnemonic() == Mnemonic::Call;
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
    fn inputs(&mut self, at: usize) -> Vec<Location> {
        let instruction = self.code.instructions()[at];
        let mut inputs = self.definitions.operands(&self.code, at);
        let pointers = [instruction.memory_base(), instruction.memory_index()].into_iter();
        inputs.extend(
            pointers.filter(|register| register.is_gpr() && self.code.slot(at).is_none()).map(Location::of),
        );
        inputs
    }

    /// Whether a tested value is constant on some path, which a compiler may then lead past the test.
    fn is_skippable(&mut self, test: usize) -> bool {
        let register = self.code.instructions()[test].op0_register();
        register.is_gpr()
            && self
                .definitions
                .origins(&self.code, test, Location::of(register))
                .into_iter()
                .any(|(writer, location)| self.origin(writer, location).number() <= 1)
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
        (store.mnemonic() != Mnemonic::Call
            && store.memory_base().is_gpr()
            && self.is_exact(at, EXPRESSION_DEPTH_MAX))
        .then(|| (store.memory_displacement64(), store.memory_size().size()))
    }
}

/// The instructions that make the results of a function, with their values.
pub(super) fn results(formulas: &mut Formulas<impl Code>) -> Vec<(usize, Formula)> {
    let mut writers = Vec::new();
    for exit in formulas.code.exits() {
        for location in formulas.code.results(exit).into_iter().map(Location::of) {
            if formulas.code.instructions()[exit].flow_control() == FlowControl::Return {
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
    let returning = (0..all.len())
        .filter(|at| all[*at].mnemonic() == Mnemonic::Call && !code.successors()[*at].is_empty());
    let tails = code.exits().into_iter().filter(|at| all[*at].flow_control() != FlowControl::Return);
    ((0..all.len()).filter(|at| all[*at].is_jcc_short_or_near()).collect(), returning.chain(tails).collect())
}
