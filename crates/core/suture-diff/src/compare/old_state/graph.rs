//! The control flow graph of one function, with its jump tables resolved.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use petgraph::algo::kosaraju_scc;
use petgraph::graph::DiGraph;
use suture_change::paths::reached;

use super::index::{Target, immediate_address, operand_address, target};

use crate::arch::{Flow, Instruction, Op, Register, has_frame_pointer, jump_tables};
use crate::side::{EntityId, EntityKind, Side};

/// An instruction, by its position in [`Graph::code`].
pub(super) type Site = usize;

/// Separates the offsets from the frame pointer from those from the stack pointer.
const FROM_FRAME_POINTER: i64 = 1 << 40;
const PRODUCER_DISTANCE_MAX: usize = 32;

pub(super) struct Graph<'d> {
    pub(super) code: Vec<Instruction>,
    pub(super) entry: Site,
    pub(super) next: Vec<Vec<Site>>,
    /// Calls and tail calls, with their targets if the code shows them.
    pub(super) calls: BTreeMap<Site, Option<Target<'d>>>,
    /// Returns and tail calls.
    pub(super) exits: Vec<Site>,
    /// The functions whose address it takes without calling it.
    pub(super) taken: BTreeSet<Target<'d>>,
    has_frame_pointer: bool,
    depths: OnceCell<Vec<i64>>,
}

impl<'d> Graph<'d> {
    /// `returns` says whether anything follows the call of a function.
    pub(super) fn new(side: &Side<'_, 'd>, function: EntityId, returns: &dyn Fn(Target<'d>) -> bool) -> Self {
        let mut parts: Vec<_> = side.with_fragments(function).collect();
        parts.sort_unstable();
        let mut code: Vec<_> = parts.into_iter().flat_map(|part| side.instructions(part)).collect();
        if code.is_empty() {
            code.push(Instruction::default());
        }
        let mut graph = Self {
            code,
            entry: 0,
            next: Vec::new(),
            calls: BTreeMap::new(),
            exits: Vec::new(),
            taken: BTreeSet::new(),
            has_frame_pointer: false,
            depths: OnceCell::new(),
        };
        graph.entry = graph.at(side.entity(function).address).unwrap_or(0);
        graph.has_frame_pointer = has_frame_pointer(&graph.code[graph.entry..]);
        // Before a loop, a compiler loads the functions that it calls there into registers.
        let (mut loaded, mut used) = (BTreeMap::new(), BTreeSet::new());
        for site in 0..graph.code.len() {
            let instruction = graph.code[site];
            let named = || {
                let address =
                    immediate_address(side, &instruction).or_else(|| operand_address(side, &instruction))?;
                target(side, address).filter(|found| !matches!(found, Target::Local(id) if side.entity(*id).kind == EntityKind::Object))
            };
            let (flow, register, is_call) =
                (instruction.flow(), instruction.register(0), instruction.op() == Op::Call);
            let mut next = match flow {
                Flow::IndirectJump => graph.cases(side, site),
                Flow::Call => Vec::new(),
                _ => Vec::from_iter(instruction.target().and_then(|to| graph.at(to))),
            };
            let mut continues = !matches!(flow, Flow::Jump | Flow::IndirectJump | Flow::Return | Flow::Trap);
            if is_call || next.is_empty() && (flow == Flow::IndirectJump || instruction.target().is_some()) {
                let in_register = loaded.get(&register).copied().flatten();
                used.extend(in_register);
                let callee = in_register.or_else(named);
                graph.calls.insert(site, callee);
                if is_call {
                    continues = callee.is_none_or(returns);
                } else {
                    graph.exits.push(site);
                }
            } else if flow == Flow::Return {
                graph.exits.push(site);
            } else if matches!(instruction.op(), Op::Move | Op::Address) {
                let function = named();
                graph.taken.extend(function);
                loaded.extend(register.is_some().then_some((register, function)));
            }
            if continues && graph.code.get(site + 1).is_some_and(|after| after.start() == instruction.end()) {
                next.push(site + 1);
            }
            graph.next.push(next);
        }
        graph.taken.retain(|function| !used.contains(function));
        graph
    }

    pub(super) fn at(&self, address: u64) -> Option<Site> {
        self.code.binary_search_by_key(&address, Instruction::start).ok()
    }

    /// The targets of an indirect jump in the order of its table, if it uses one of addresses or of distances.
    fn cases(&self, side: &Side<'_, '_>, position: Site) -> Vec<Site> {
        let read = |(table, width): (u64, u64)| -> Vec<Site> {
            let count = side.next_boundary(table).map_or(u32::MAX.into(), |end| (end - table) / width);
            let case = |number: u64| {
                let entry = table.checked_add(number * width)?;
                self.at(if width == 8 {
                    side.build.read_u64(entry)?
                } else {
                    table.wrapping_add_signed(
                        i32::from_le_bytes(side.build.read(entry, 4)?.try_into().ok()?).into(),
                    )
                })
            };
            let mut seen = BTreeSet::new();
            (0..count).map_while(case).filter(|site| seen.insert(*site)).collect()
        };
        let mut all = jump_tables(&self.code, position).into_iter().map(read);
        all.find(|cases| !cases.is_empty()).unwrap_or_default()
    }

    pub(super) fn calls_of(&self, function: EntityId) -> Vec<Site> {
        let calls = self.calls.iter().filter(|(_, callee)| **callee == Some(Target::Local(function)));
        calls.map(|(site, _)| *site).collect()
    }

    /// For each instruction, whether `start` leads to it along the edges that `follows` accepts.
    pub(super) fn reach(&self, start: Site, follows: &dyn Fn(Site, Site) -> bool) -> Vec<bool> {
        reached(&self.next, vec![start], |(from, side)| follows(from, self.next[from][side]))
    }

    pub(super) fn after(&self, start: Site) -> Vec<bool> {
        self.reach(start, &|_, _| true)
    }

    /// Whether the function can return without executing an instruction.
    pub(super) fn can_skip(&self, site: Site) -> bool {
        let reached = self.reach(self.entry, &|from, _| from != site);
        self.exits.iter().any(|exit| *exit != site && reached[*exit])
    }

    /// The slot of the frame that an instruction refers to.
    pub(super) fn slot(&self, site: Site) -> Option<i64> {
        let offset = self.code[site].offset() as i64;
        match self.code[site].base()? {
            Register::STACK => Some(offset.wrapping_add(self.depths()[site])),
            Register::FRAME if self.has_frame_pointer => Some(offset.wrapping_add(FROM_FRAME_POINTER)),
            _ => None,
        }
    }

    /// For each instruction, how far the stack pointer is from where it was at the entry.
    pub(super) fn depths(&self) -> &[i64] {
        self.depths.get_or_init(|| self.find_depths())
    }

    fn find_depths(&self) -> Vec<i64> {
        let (mut depths, mut open) = (vec![None; self.code.len()], vec![(self.entry, 0_i64)]);
        while let Some((site, depth)) = open.pop() {
            if depths[site].is_some() {
                continue;
            }
            depths[site] = Some(depth);
            open.extend(self.next[site].iter().map(|next| (*next, depth + self.code[site].stack_change())));
        }
        depths.into_iter().map(Option::unwrap_or_default).collect()
    }

    /// The instruction that makes the value of a store. That is the store itself, unless it moves a register.
    pub(super) fn producer(&self, store: Site) -> &Instruction {
        let mut found = &self.code[store];
        let leads_on = |at: &Site| self.next[*at].contains(&(at + 1)) && !self.calls.contains_key(at);
        for earlier in
            (0..store).rev().take_while(leads_on).take(PRODUCER_DISTANCE_MAX).map(|at| &self.code[at])
        {
            let Some(moved) = found.moved() else { break };
            if earlier.register(0) == Some(moved) && !earlier.is_test() {
                found = earlier;
            }
        }
        found
    }

    /// The outermost loops.
    pub(super) fn loops(&self) -> Vec<BTreeSet<Site>> {
        Self::cycles(self.edges())
    }

    /// The loops around an instruction from the outermost on, each with the instructions at which it is entered.
    pub(super) fn loops_around(&self, site: Site) -> Vec<(BTreeSet<Site>, BTreeSet<Site>)> {
        let mut found: Vec<(BTreeSet<_>, BTreeSet<_>)> = Vec::new();
        loop {
            let inner = self.edges().filter(|(from, to)| {
                found.last().is_none_or(|(body, heads)| body.contains(from) && !heads.contains(to))
            });
            let body = Self::cycles(inner).into_iter().find(|body| body.contains(&site)).unwrap_or_default();
            let entered = self.edges().filter(|(from, _)| !body.contains(from)).map(|(_, to)| to);
            let heads: BTreeSet<_> = entered.chain([self.entry]).filter(|to| body.contains(to)).collect();
            if heads.is_empty() {
                return found;
            }
            found.push((body, heads));
        }
    }

    fn edges(&self) -> impl Iterator<Item = (Site, Site)> {
        self.next.iter().enumerate().flat_map(|(from, next)| next.iter().map(move |to| (from, *to)))
    }

    fn cycles(edges: impl Iterator<Item = (Site, Site)>) -> Vec<BTreeSet<Site>> {
        kosaraju_scc(&DiGraph::<(), (), usize>::from_edges(edges))
            .into_iter()
            .filter(|cycle| cycle.len() > 1)
            .map(|cycle| cycle.iter().map(|node| node.index()).collect())
            .collect()
    }
}
