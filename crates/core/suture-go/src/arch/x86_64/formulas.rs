//! Describes a Go function to [`suture_diff::formulas`].

use std::collections::BTreeSet;
use std::rc::Rc;

use iced_x86::Register::{RAX, RBX, RSP};
use suture_diff::arch::{Instruction, Register};
use suture_diff::formulas::Code;
use suture_flow::{Action, Body, Effect};

use super::Decoded;
use super::operations::{place, register};

pub(crate) struct Function<'a, 'd> {
    body: Rc<Body<'d>>,
    instructions: Vec<Instruction>,
    loops: Vec<BTreeSet<usize>>,
    symbol: Box<dyn Fn(usize) -> Option<u32> + 'a>,
}

impl<'a, 'd> Function<'a, 'd> {
    /// `symbol` gives the fingerprint of what a step refers to.
    pub(crate) fn new(
        body: Rc<Body<'d>>,
        decoded: &[Decoded],
        symbol: impl Fn(usize) -> Option<u32> + 'a,
    ) -> Self {
        let instructions = decoded.iter().map(|own| Instruction(own.instruction)).collect();
        Self { instructions, loops: body.loops(), body, symbol: Box::new(symbol) }
    }
}

impl Code for Function<'_, '_> {
    fn instructions(&self) -> &[Instruction] {
        &self.instructions
    }

    fn entry(&self) -> usize {
        0
    }

    fn exits(&self) -> Vec<usize> {
        self.body.all(Action::Return).collect()
    }

    fn results(&self, exit: usize) -> Vec<Register> {
        self.body.steps[exit].reads.iter().copied().filter_map(register).collect()
    }

    fn successors(&self) -> &[Vec<usize>] {
        &self.body.next
    }

    fn is_repeated(&self, at: usize) -> bool {
        self.loops.iter().any(|steps| steps.contains(&at))
    }

    fn slot(&self, at: usize) -> Option<i64> {
        let instruction = &self.instructions[at].0;
        (instruction.memory_base() == RSP).then(|| instruction.memory_displacement64() as i64)
    }

    fn symbol(&self, at: usize) -> Option<u32> {
        (self.symbol)(at)
    }

    /// An indirect call reads its target first, which is no argument.
    fn arguments(&self, at: usize) -> Vec<Register> {
        let places = self.body.steps[at].reads.iter().skip(self.body.is_indirect(at).into());
        places.filter(|_| !self.body.does(at, Effect::Allocates)).copied().filter_map(register).collect()
    }

    fn copied(&self, at: usize) -> Option<[Register; 2]> {
        (self.body.callee(at) == "runtime.memmove").then_some([RAX, RBX].map(Register))
    }

    /// The rewriter moves a new object to make room for added fields. It still counts as the same.
    fn returns_in(&self, at: usize, register: Register) -> bool {
        let step = &self.body.steps[at];
        !self.body.callee(at).contains(".sutureMade_")
            && place(register.0).is_some_and(|own| step.action == Action::Call || step.writes.contains(&own))
    }
}
