//! Describes a Go function to [`suture_diff::formulas`].

use std::collections::BTreeSet;
use std::rc::Rc;

use iced_x86::{Instruction, Register};
use suture_diff::formulas::{Code, Formulas, fingerprint};

use super::{Analysis, Body};
use crate::arch::{Action, Place};
use crate::link_map::{Id, Kind};
use crate::names;

pub(crate) struct Function<'a, 'd> {
    analysis: &'a Analysis<'a, 'd>,
    body: Rc<Body<'d>>,
    instructions: Vec<Instruction>,
    loops: Vec<BTreeSet<usize>>,
}

impl<'d> Analysis<'_, 'd> {
    pub(crate) fn code(&self, id: Id) -> Function<'_, 'd> {
        let body = self.body(id);
        let instructions = body.steps.iter().map(|step| step.instruction).collect();
        Function { analysis: self, instructions, loops: body.loops(), body }
    }

    pub(crate) fn formulas(&self, id: Id) -> Formulas<Function<'_, 'd>> {
        Formulas::new(self.code(id))
    }
}

fn register(place: &Place) -> Option<Register> {
    if let Place::Register(register) = place { Some(*register) } else { None }
}

impl Code for Function<'_, '_> {
    fn instructions(&self) -> &[Instruction] {
        &self.instructions
    }

    fn entry(&self) -> usize {
        0
    }

    fn exits(&self) -> Vec<usize> {
        (0..self.instructions.len()).filter(|at| self.body.steps[*at].action == Action::Return).collect()
    }

    fn results(&self, exit: usize) -> Vec<Register> {
        self.body.steps[exit].reads.iter().filter_map(register).collect()
    }

    fn successors(&self) -> &[Vec<usize>] {
        &self.body.next
    }

    fn is_repeated(&self, at: usize) -> bool {
        self.loops.iter().any(|steps| steps.contains(&at))
    }

    fn slot(&self, at: usize) -> Option<i64> {
        let instruction = &self.instructions[at];
        (instruction.memory_base() == Register::RSP).then(|| instruction.memory_displacement64() as i64)
    }

    /// The name of an allocator depends on the size.
    fn symbol(&self, at: usize) -> Option<u32> {
        if self.body.is_indirect(at) {
            return self.body.table_load(at).map(|(.., offset)| offset as u32);
        }
        let program = self.analysis.program;
        let symbol = program.symbol(self.body.target(at).filter(|_| !self.body.allocates(at))?);
        let start = if symbol.is_named || symbol.kind == Kind::Function {
            fingerprint(names::stem(symbol.name))
        } else {
            fingerprint(symbol.references.is_empty().then(|| program.bytes(symbol)))
        };
        Some(start.wrapping_add(self.body.offsets[at] as u32))
    }

    /// An indirect call reads its target first, which is no argument.
    fn arguments(&self, at: usize) -> Vec<Register> {
        let places = self.body.steps[at]
            .reads
            .iter()
            .skip(self.body.is_indirect(at).into())
            .filter(|_| !self.body.allocates(at));
        places.filter_map(register).collect()
    }

    fn copied(&self, at: usize) -> Option<[Register; 2]> {
        (self.body.callee(at) == "runtime.memmove").then_some([Register::RAX, Register::RBX])
    }

    /// The rewriter moves a new object to make room for added fields. It still counts as the same.
    fn returns_in(&self, at: usize, register: Register) -> bool {
        if self.body.callee(at).contains(".sutureMade_") {
            return false;
        }
        let step = &self.body.steps[at];
        step.writes.contains(&Place::Register(register))
            || step.action == Action::Call && register != Register::ZMM15
    }
}
