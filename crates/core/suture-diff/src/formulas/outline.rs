//! Lists the branches, the calls and the results of a function.

use std::rc::Rc;

use iced_x86::{FlowControl, Mnemonic, OpKind};
use suture_change::paths::{Condition, Outline, Paths};

use super::definitions::Location;
use super::{Code, Formula, Formulas, OPAQUE, fingerprint};

const EXPRESSION_DEPTH_MAX: u32 = 8;

impl<C: Code> Formulas<C> {
    pub(super) fn paths(&mut self) -> Rc<Paths> {
        if let Some(known) = &self.paths {
            return known.clone();
        }
        let (mut branches, mut work) = (Vec::new(), Vec::new());
        for at in 0..self.code.instructions().len() {
            let instruction = self.code.instructions()[at];
            if self.code.successors()[at].len() > 1 {
                branches.push((at, self.conditions(at)));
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
        let results = results(self).into_iter().map(|(at, value)| (at, value.number().into())).collect();
        let (successors, entry, exits) = (self.code.successors(), self.code.entry(), self.code.exits());
        self.paths
            .insert(Rc::new(Paths::new(Outline { successors, entry, exits, branches, work, results })))
            .clone()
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
        let instruction = self.code.instructions()[at];
        let mut inputs = self.definitions.operands(&self.code, at);
        let pointers = [instruction.memory_base(), instruction.memory_index()].into_iter();
        inputs.extend(
            pointers.filter(|register| register.is_gpr() && self.code.slot(at).is_none()).map(Location::of),
        );
        depth > 0
            && inputs.into_iter().all(|input| match self.definitions.origins(&self.code, at, input)[..] {
                [(Some(writer), _)] => self.is_exact(writer, depth - 1),
                [(None, location)] => matches!(location, Location::Register(_)),
                _ => false,
            })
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
