//! Fingerprints how a value is computed, in the terms of a changed method.

use std::collections::{BTreeSet, HashMap};

use suture_classfile::Instruction;
use suture_classfile::opcode::{INVOKEVIRTUAL, NEW};

use super::flow::{Flow, digest, shallow};
use super::products::returns;
use super::program::{Program, Side};
use crate::names::CONSTRUCTOR;

const DEPTH_MAX: u32 = 64;
const CALLEES_MAX: u32 = 3;

/// Variables and checks that leave the method don't affect it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Origin(u64);

struct Walk<'a, 'p> {
    program: &'a Program<'p>,
    flow: &'a Flow<'a>,
    passed: Option<&'a [Origin]>,
    known: HashMap<usize, Origin>,
    /// How many calls lead here.
    level: u32,
}

impl Origin {
    /// A position that a loop advances, or a value that is nested too deeply.
    const OPAQUE: Self = Self(1);

    /// Whether it is a parameter of the changed method, which has at most 255 slots of them.
    pub(super) fn is_parameter(self) -> bool {
        (0..255_usize).any(|slot| self.0 == digest(slot))
    }

    pub(super) fn and(self, other: Self) -> Self {
        Self(digest((self, other)))
    }

    /// That of an operand in a method that was `passed` these arguments, or in the changed method itself.
    pub(super) fn of(
        program: &Program<'_>,
        flow: &Flow<'_>,
        place: usize,
        slot: usize,
        passed: Option<&[Self]>,
    ) -> Self {
        Walk { program, flow, passed, known: HashMap::new(), level: 0 }.operand(place, slot, 0)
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
        self.program.is_cut.update(|is_cut| is_cut || depth > DEPTH_MAX);
        if depth > DEPTH_MAX
            || nodes.len() > 1 && flow.indexes().any(|index| nodes.contains(&index) && is_repeated(&index))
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

    /// The result of a method that only one version has, as when the fix adds a parameter to pass a check down.
    fn inlined(&self, instruction: &Instruction, arguments: &[Origin]) -> Option<Origin> {
        let (program, Instruction::Member(INVOKEVIRTUAL.., method)) = (self.program, instruction) else {
            return None;
        };
        let flow = match [Side::Old, Side::New].map(|side| program.declaration(side, method)) {
            _ if self.level == CALLEES_MAX => None,
            [Some(id), None] => program.flow(Side::Old, id),
            [None, Some(id)] => program.flow(Side::New, id),
            _ => None,
        }?;
        let mut walk = Walk {
            program,
            flow: &flow,
            passed: Some(arguments),
            known: HashMap::new(),
            level: self.level + 1,
        };
        let result = |place| {
            let branches = flow.branches.iter().filter(|(_, places)| places.contains(&place));
            branches.fold(walk.operand(place, 0, 0), |value, (branch, _)| value.and(walk.node(*branch, 0)))
        };
        returns(&flow).map(result).reduce(Origin::and)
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
        let found = self
            .inlined(instruction, &operands)
            .unwrap_or_else(|| Origin(digest((shallow(instruction), operands))));
        self.known.insert(node, found);
        found
    }
}
