//! The control flow graph of one function, with its jump tables resolved.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use iced_x86::{Decoder, DecoderOptions, FlowControl, Instruction, Mnemonic, Register};
use petgraph::algo::kosaraju_scc;
use petgraph::graph::DiGraph;

use super::index::{Target, immediate_address, operand_address, target};
use crate::fields::is_near_branch;
use crate::side::{EntityId, EntityKind, Side};

/// An instruction, by its position in [`Graph::code`].
pub(super) type Site = usize;

/// Separates the offsets from `rbp` from those from `rsp`.
const FROM_RBP: i64 = 1 << 40;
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

/// The instructions of a function and its fragments, by address.
pub(super) fn decode(side: &Side<'_, '_>, function: EntityId) -> Vec<Instruction> {
    let mut parts: Vec<_> = side.with_fragments(function).collect();
    parts.sort_unstable();
    let decoder = |part| {
        Decoder::with_ip(
            64,
            side.bytes(part).unwrap_or_default(),
            side.entity(part).address,
            DecoderOptions::NONE,
        )
    };
    parts.into_iter().flat_map(decoder).collect()
}

impl<'d> Graph<'d> {
    /// `returns` says whether anything follows the call of a function.
    pub(super) fn new(side: &Side<'_, 'd>, function: EntityId, returns: &dyn Fn(Target<'d>) -> bool) -> Self {
        let mut code = decode(side, function);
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
        let sets_up_frame = |pair: &[Instruction]| {
            pair[0].mnemonic() != Mnemonic::Sub
                && (pair[1].op0_register(), pair[1].op1_register()) == (Register::RBP, Register::RSP)
        };
        graph.has_frame_pointer = graph.code[graph.entry..].windows(2).take(4).any(sets_up_frame);
        // Before a loop, a compiler loads the functions that it calls there into registers.
        let (mut loaded, mut used) = (BTreeMap::new(), BTreeSet::new());
        for site in 0..graph.code.len() {
            let instruction = graph.code[site];
            let named = || {
                let address =
                    immediate_address(side, &instruction).or_else(|| operand_address(side, &instruction))?;
                target(side, address).filter(|found| !matches!(found, Target::Local(id) if side.entity(*id).kind == EntityKind::Object))
            };
            let flow = instruction.flow_control();
            let mut next = match flow {
                FlowControl::IndirectBranch => graph.cases(side, site),
                FlowControl::Call => Vec::new(),
                _ if is_near_branch(&instruction) => {
                    Vec::from_iter(graph.at(instruction.near_branch_target()))
                }
                _ => Vec::new(),
            };
            let is_call = instruction.mnemonic() == Mnemonic::Call;
            let mut continues = instruction.mnemonic() != Mnemonic::Jmp
                && !matches!(flow, FlowControl::Return | FlowControl::Exception);
            let register = instruction.op0_register().full_register();
            if is_call
                || next.is_empty() && (flow == FlowControl::IndirectBranch || is_near_branch(&instruction))
            {
                let in_register = loaded.get(&register).copied().flatten();
                used.extend(in_register);
                let callee = in_register.or_else(named);
                graph.calls.insert(site, callee);
                if is_call {
                    continues = callee.is_none_or(returns);
                } else {
                    graph.exits.push(site);
                }
            } else if flow == FlowControl::Return {
                graph.exits.push(site);
            } else if matches!(instruction.mnemonic(), Mnemonic::Mov | Mnemonic::Lea) {
                let function = named();
                graph.taken.extend(function);
                loaded.extend((register != Register::None).then_some((register, function)));
            }
            if continues && graph.code.get(site + 1).is_some_and(|after| after.ip() == instruction.next_ip())
            {
                next.push(site + 1);
            }
            graph.next.push(next);
        }
        graph.taken.retain(|function| !used.contains(function));
        graph
    }

    pub(super) fn at(&self, address: u64) -> Option<Site> {
        self.code.binary_search_by_key(&address, Instruction::ip).ok()
    }

    /// The targets of an indirect jump in the order of its table, if it uses one of addresses or of distances.
    fn cases(&self, side: &Side<'_, '_>, position: Site) -> Vec<Site> {
        let (jump, before) = (&self.code[position], &self.code[position.saturating_sub(1)]);
        let read = |table: u64, width: u64| -> Vec<Site> {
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
        if let Some(indexed) = [jump, before].into_iter().find(|one| one.memory_index_scale() == 8) {
            return read(indexed.memory_displacement64(), 8);
        }
        let is_sum =
            |one: &&Instruction| one.mnemonic() == Mnemonic::Add && one.op0_register() == jump.op0_register();
        let Some(sum) = self.code[..position].iter().rev().take(8).find(is_sum) else { return Vec::new() };
        let loads_table = |one: &&Instruction| {
            one.mnemonic() == Mnemonic::Lea
                && one.is_ip_rel_memory_operand()
                && [sum.op0_register(), sum.op1_register()].contains(&one.op0_register())
        };
        let tables = self.code[..position].iter().rev().chain(&self.code[position..]).filter(loads_table);
        tables
            .map(|load| read(load.ip_rel_memory_address(), 4))
            .find(|cases| !cases.is_empty())
            .unwrap_or_default()
    }

    pub(super) fn calls_of(&self, function: EntityId) -> Vec<Site> {
        let calls = self.calls.iter().filter(|(_, callee)| **callee == Some(Target::Local(function)));
        calls.map(|(site, _)| *site).collect()
    }

    /// For each instruction, whether `start` leads to it along the edges that `follows` accepts.
    pub(super) fn reach(&self, start: Site, follows: &dyn Fn(Site, Site) -> bool) -> Vec<bool> {
        let (mut reached, mut open) = (vec![false; self.code.len()], vec![start]);
        while let Some(site) = open.pop() {
            let mut site = site;
            // Most instructions have one successor, which needs no place in the list.
            while !reached[site] {
                reached[site] = true;
                match self.next[site][..] {
                    [next] if follows(site, next) => site = next,
                    ref all => open.extend(all.iter().filter(|next| follows(site, **next))),
                }
            }
        }
        reached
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
        let instruction = &self.code[site];
        let offset = instruction.memory_displacement64() as i64;
        match instruction.memory_base() {
            Register::RSP => Some(offset.wrapping_add(self.depths()[site])),
            Register::RBP if self.has_frame_pointer => Some(offset.wrapping_add(FROM_RBP)),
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
            let instruction = &self.code[site];
            let amount = || instruction.try_immediate(1).unwrap_or(0) as i64;
            let step = match (instruction.mnemonic(), instruction.op0_register()) {
                (Mnemonic::Push | Mnemonic::Pop, _) => instruction.stack_pointer_increment().into(),
                (Mnemonic::Add, Register::RSP) => amount(),
                (Mnemonic::Sub, Register::RSP) => -amount(),
                _ => 0,
            };
            for next in &self.next[site] {
                open.push((*next, depth + step));
            }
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
            let moved = found.op1_register().full_register();
            if found.mnemonic() != Mnemonic::Mov || moved == Register::None {
                break;
            }
            if earlier.op0_register().full_register() == moved
                && !matches!(earlier.mnemonic(), Mnemonic::Test | Mnemonic::Cmp)
            {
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
