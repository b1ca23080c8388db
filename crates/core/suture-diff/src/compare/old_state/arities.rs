//! Infers how many registers a callee without a signature reads at least.
//!
//! A call may overwrite all argument registers. So one that is set just before it, and isn't used otherwise, is an argument.

use std::collections::{BTreeMap, BTreeSet};

use iced_x86::{FlowControl, Instruction, InstructionInfoFactory, Register};

use super::graph::{Graph, Site};
use super::outputs::Version;
use crate::dataflow::{reads, writes};
use crate::formulas::has_implicit_operands;

pub(super) const ARGUMENTS: [Register; 6] =
    [Register::RDI, Register::RSI, Register::RDX, Register::RCX, Register::R8, Register::R9];

/// The callees of one function.
pub(super) struct Arities {
    names: BTreeMap<Site, String>,
    counts: BTreeMap<String, usize>,
}

impl Arities {
    pub(super) fn of(version: Version<'_, '_>) -> Self {
        let graph = version.program.graph(version.function);
        let names: BTreeMap<_, _> = graph.calls.keys().map(|site| (*site, version.callee(*site))).collect();
        let mut calls: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (site, name) in &names {
            calls.entry(name.clone()).or_default().push(prepared(&graph, *site));
        }
        let count = |(name, calls): (String, Vec<BTreeSet<Register>>)| {
            // A call through a pointer has no name, and a variadic function gets a count in `al`.
            let varies = name.is_empty() || calls.iter().any(|set| set.contains(&Register::RAX));
            let lasts = calls.iter().map(|set| ARGUMENTS.iter().rposition(|register| set.contains(register)));
            let last = if varies { lasts.min() } else { lasts.max() };
            (name, last.flatten().map_or(0, |last| last + 1))
        };
        Self { names, counts: calls.into_iter().map(count).collect() }
    }

    /// One version may pass a parameter on without touching its register.
    pub(super) fn share(&mut self, other: &mut Self) {
        for (name, count) in &other.counts {
            let own = self.counts.entry(name.clone()).or_default();
            *own = (*own).max(*count);
        }
        other.counts.clone_from(&self.counts);
    }

    pub(super) fn at(&self, call: Site) -> usize {
        self.names.get(&call).map_or(0, |name| self.counts[name])
    }
}

/// Whether the instructions after a call take the second word of its result.
pub(super) fn returns_pair(graph: &Graph<'_>, call: Site) -> bool {
    let goes_on =
        |one: &&Instruction| matches!(one.flow_control(), FlowControl::Next | FlowControl::ConditionalBranch);
    let is_second = |register: Register| register.full_register() == Register::RDX;
    let mut after = graph.code[call + 1..].iter().take_while(goes_on);
    let first = after.find(|one| {
        is_second(one.op0_register()) || is_second(one.op1_register()) || has_implicit_operands(one)
    });
    first.is_some_and(|one| is_second(one.op1_register()) && !is_second(one.op0_register()))
}

/// The registers that the instructions before a call set, and that none of them reads afterwards.
fn prepared(graph: &Graph<'_>, call: Site) -> BTreeSet<Register> {
    let (mut found, mut used, mut factory) =
        (BTreeSet::new(), BTreeSet::new(), InstructionInfoFactory::new());
    let before = graph.code[..call].iter().rev().take_while(|one| one.flow_control() == FlowControl::Next);
    for instruction in std::iter::once(&graph.code[call]).chain(before) {
        let (info, register) = (factory.info(instruction), instruction.op0_register().full_register());
        // A compiler may pop into any register to free a slot.
        if writes(info.op0_access()) && !used.contains(&register) && !instruction.is_stack_instruction() {
            found.insert(register);
        }
        let inputs = info.used_registers().iter().filter(|one| reads(one.access()));
        used.extend(inputs.map(|one| one.register().full_register()));
    }
    found
}
