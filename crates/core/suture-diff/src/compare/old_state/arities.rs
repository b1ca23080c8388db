//! Infers how many registers a callee without a signature reads at least.
//!
//! A call may overwrite all argument registers. So one that is set just before it, and isn't used otherwise, is an argument.

use std::collections::{BTreeMap, BTreeSet};

use iced_x86::{FlowControl, Instruction, InstructionInfoFactory, Mnemonic, Register};

use super::conventions::FLOATS;
use super::graph::{Graph, Site};
use super::outputs::Version;
use crate::dataflow::{reads, writes};

pub(super) const ARGUMENTS: [Register; 6] =
    [Register::RDI, Register::RSI, Register::RDX, Register::RCX, Register::R8, Register::R9];

/// The callees of one function.
pub(super) struct Arities {
    names: BTreeMap<Site, String>,
    /// Of integers, and of floats.
    counts: BTreeMap<String, [usize; 2]>,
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
            let counts = [&ARGUMENTS[..], &FLOATS].map(|registers| {
                let lasts =
                    calls.iter().map(|set| registers.iter().rposition(|register| set.contains(register)));
                let last = if varies { lasts.min() } else { lasts.max() };
                last.flatten().map_or(0, |last| last + 1)
            });
            (name, counts)
        };
        Self { names, counts: calls.into_iter().map(count).collect() }
    }

    /// One version may pass a parameter on without touching its register.
    pub(super) fn share(&mut self, other: &mut Self) {
        for (name, count) in &other.counts {
            let own = self.counts.entry(name.clone()).or_default();
            *own = [0, 1].map(|class| own[class].max(count[class]));
        }
        other.counts.clone_from(&self.counts);
    }

    pub(super) fn at(&self, call: Site) -> usize {
        self.names.get(&call).map_or(0, |name| self.counts[name][0])
    }

    pub(super) fn floats(&self, call: Site) -> &'static [Register] {
        &FLOATS[..self.names.get(&call).map_or(0, |name| self.counts[name][1])]
    }
}

/// Whether the instructions after a call take a part of its result from a register.
pub(super) fn takes_result(graph: &Graph<'_>, call: Site, register: Register) -> bool {
    let goes_on =
        |one: &&Instruction| matches!(one.flow_control(), FlowControl::Next | FlowControl::ConditionalBranch);
    let mut factory = InstructionInfoFactory::new();
    let first = graph.code[call + 1..].iter().take_while(goes_on).find_map(|one| {
        let own = factory
            .info(one)
            .used_registers()
            .iter()
            .filter(|used| used.register().full_register() == register);
        // A conversion merges its result into a register, and a push may only align the stack.
        let is_input = !matches!(one.mnemonic(), Mnemonic::Push | Mnemonic::Cvtsi2sd | Mnemonic::Cvtsi2ss);
        own.map(|used| is_input && reads(used.access())).max()
    });
    first == Some(true)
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
