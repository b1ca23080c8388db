//! Fingerprints how a value is computed, in the terms of a changed method.

use std::collections::{BTreeSet, HashMap};

use suture_classfile::opcode::{INVOKEVIRTUAL, NEW};
use suture_classfile::{Instruction, Member};

use super::flow::{Flow, digest, shallow};
use super::program::{Program, Side};
use crate::names::CONSTRUCTOR;

const DEPTH_MAX: u32 = 64;
const IOR: u8 = 0x80;
const LOR: u8 = 0x81;

/// Variables and checks that leave the method don't affect it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Origin(u64);

struct Walk<'a, 'p> {
    program: &'a Program<'p>,
    flow: &'a Flow<'a>,
    passed: Option<&'a [Origin]>,
    known: HashMap<usize, Origin>,
}

impl Origin {
    pub(super) const BYTES: Self = Self(0);
    /// A value that a loop computes, or that is nested too deeply.
    const OPAQUE: Self = Self(1);

    /// That of an operand in a method that was `passed` these arguments, or in the changed method itself.
    pub(super) fn of(
        program: &Program<'_>,
        flow: &Flow<'_>,
        place: usize,
        slot: usize,
        passed: Option<&[Self]>,
    ) -> Self {
        Walk { program, flow, passed, known: HashMap::new() }.operand(place, slot, 0)
    }
}

impl Walk<'_, '_> {
    fn operand(&mut self, place: usize, slot: usize, depth: u32) -> Origin {
        let flow = self.flow;
        let nodes = flow.operand(place, slot);
        let is_repeated = |node: &usize| {
            flow.instructions
                .iter()
                .skip(*node)
                .any(|later| matches!(later, Instruction::Jump(_, target) if target <= node))
        };
        let sets_flags =
            |node: &usize| matches!(flow.instructions.get(*node), Some(Instruction::Plain(IOR | LOR)));
        if depth > DEPTH_MAX
            || nodes.len() > 1 && nodes.iter().any(is_repeated) && !nodes.iter().any(sets_flags)
            || self.is_redeclared(place, &nodes)
        {
            return Origin::OPAQUE;
        }
        let mut parts: BTreeSet<_> = nodes.iter().map(|node| self.node(*node, depth)).collect();
        if parts.len() > 1 {
            let chooses = |places: &std::ops::Range<usize>| {
                !places.contains(&place)
                    && flow.operands[place][slot].iter().any(|node| places.contains(node))
            };
            parts.extend(
                flow.branches
                    .iter()
                    .filter(|(_, places)| chooses(places))
                    .map(|(branch, _)| self.node(*branch, depth)),
            );
        }
        match parts.first() {
            Some(only) if parts.len() == 1 => *only,
            _ => Origin(digest(parts)),
        }
    }

    /// Whether a call gets the result of a method whose parameters the fix changes, as when it passes a check down to a reader.
    fn is_redeclared(&self, user: usize, nodes: &[usize]) -> bool {
        let called = |at: usize| match self.flow.instructions.get(at) {
            Some(Instruction::Member(INVOKEVIRTUAL.., method)) => Some(method),
            _ => None,
        };
        let is_own =
            |method| [Side::Old, Side::New].map(|side| self.program.declaration(side, method).is_some());
        called(user).is_some()
            && nodes.iter().filter_map(|node| called(*node)).any(|method| {
                matches!(is_own(method), [true, false] | [false, true]) && self.is_named_in_both(method)
            })
    }

    fn is_named_in_both(&self, method: &Member) -> bool {
        let versions = self.program.versions;
        [&versions.old, &versions.new].iter().all(|jar| {
            jar.get(&*method.owner)
                .is_some_and(|class| class.methods.iter().any(|own| own.name == method.name))
        })
    }

    fn node(&mut self, node: usize, depth: u32) -> Origin {
        let flow = self.flow;
        let Some(instruction) = flow.instructions.get(node) else {
            let slot = node - flow.instructions.len();
            return self
                .passed
                .map_or(Origin(digest(slot)), |all| all.get(slot).copied().unwrap_or(Origin::OPAQUE));
        };
        if let Some(known) = self.known.get(&node) {
            return *known;
        }
        self.known.insert(node, Origin::OPAQUE);
        let constructs = |at: &usize| {
            matches!(&flow.instructions[*at], Instruction::Member(_, method) if method.name == CONSTRUCTOR)
                && flow.operand(*at, 0) == [node]
        };
        let user = match instruction {
            Instruction::Type(NEW, _) => (node..flow.instructions.len()).find(constructs).unwrap_or(node),
            _ => node,
        };
        let operands: Vec<_> =
            (0..flow.operands[user].len()).map(|slot| self.operand(user, slot, depth + 1)).collect();
        let found = Origin(digest((shallow(instruction), operands)));
        self.known.insert(node, found);
        found
    }
}
