//! Infers how many registers a callee without a signature reads at least.
//!
//! A call may overwrite all argument registers. So one that is set just before it, and isn't used otherwise, is an argument.

use std::collections::{BTreeMap, BTreeSet};

use super::graph::{Graph, Site};
use super::outputs::Version;

use crate::arch::{Flow, Instruction, Op, Register};

/// The callees of one function.
pub(super) struct Arities {
    names: BTreeMap<Site, String>,
    /// Of integers, and of floats.
    counts: BTreeMap<String, [usize; 2]>,
}

impl Arities {
    pub(super) fn of(version: Version<'_, '_>) -> Self {
        let graph = version.graph();
        let names: BTreeMap<_, _> = graph.calls.keys().map(|site| (*site, version.callee(*site))).collect();
        let mut calls: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (site, name) in &names {
            calls.entry(name.clone()).or_default().push(prepared(&graph, *site));
        }
        let count = |(name, calls): (String, Vec<BTreeSet<Register>>)| {
            // A call through a pointer has no name, and a variadic function gets a count in a register.
            let varies = name.is_empty() || calls.iter().any(|set| set.contains(&Register::VARIADIC));
            let counts = [&Register::ARGUMENTS[..], &Register::FLOATS].map(|registers| {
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
        &Register::FLOATS[..self.names.get(&call).map_or(0, |name| self.counts[name][1])]
    }
}

/// Whether the instructions after a call take a part of its result from a register.
pub(super) fn takes_result(graph: &Graph<'_>, call: Site, register: Register) -> bool {
    let goes_on = |one: &&Instruction| matches!(one.flow(), Flow::Next | Flow::Branch);
    let first = graph.code[call + 1..].iter().take_while(goes_on).find_map(|one| {
        // A conversion merges its result into a register, and a push may only align the stack.
        let is_input = one.op() != Op::Push && !one.merges();
        one.registers()
            .iter()
            .filter(|(own, _)| *own == register)
            .map(|(_, access)| is_input && access.reads)
            .max()
    });
    first == Some(true)
}

/// The registers that the instructions before a call set, and that none of them reads afterwards.
fn prepared(graph: &Graph<'_>, call: Site) -> BTreeSet<Register> {
    let (mut found, mut used) = (BTreeSet::new(), BTreeSet::new());
    let before = graph.code[..call].iter().rev().take_while(|one| one.flow() == Flow::Next);
    for instruction in std::iter::once(&graph.code[call]).chain(before) {
        // A compiler may pop into any register to free a slot.
        let is_set = instruction.has_result() && instruction.op() != Op::Pop;
        found.extend(instruction.register(0).filter(|own| is_set && !used.contains(own)));
        used.extend(instruction.registers().iter().filter(|(_, access)| access.reads).map(|(own, _)| *own));
    }
    found
}
