//! Traces where the values come from that a function stores, passes, tests and returns.
//!
//! Registers are followed along each path. A slot of the frame has all values that are ever stored in it.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use iced_x86::{
    FlowControl, Instruction, InstructionInfoFactory, InstructionInfoOptions, Mnemonic, OpKind, Register,
};
use rustc_hash::FxHashMap;

use super::graph::{Graph, Site};
use super::index::{Target, immediate_address, operand_address, target};
use super::values::{Call, Source, Store, THREAD, Value, Values};
use crate::dataflow::{reads, writes};
use crate::formulas::has_implicit_operands;
use crate::referent;
use crate::side::Side;

pub(super) const SOURCES_MAX: usize = 16;
/// The numbers of the argument registers, and of those that a call preserves (psABI x86-64, 3.2.1).
const ARGUMENTS: [usize; 6] = [7, 6, 2, 1, 8, 9];
const PRESERVED: [usize; 7] = [3, 4, 5, 12, 13, 14, 15];
const RAX: usize = 0;
const RDX: usize = 2;
const XMM0: usize = 16;
const FLAGS: usize = 32;

/// An index into [`Tracer::sets`].
type Set = u32;
const EMPTY: Set = 0;
type Registers = [Set; FLAGS + 1];

const UNIONS_LEN: usize = 1024;

/// The value of an operand, and all that it depends on: its number, and the registers of its address.
#[derive(Clone, Copy)]
struct Operand {
    inputs: [Set; 3],
    value: Set,
}

struct Tracer<'t, 'b, 'd> {
    side: &'t Side<'b, 'd>,
    graph: &'t Graph<'d>,
    sets: Vec<Value>,
    numbers: FxHashMap<Value, Set>,
    /// Recent unions with their operands, by a hash of the operands.
    unions: Vec<[Set; 3]>,
    /// The last operand that each instruction has read from memory or from itself.
    operands: Vec<Option<Operand>>,
    slots: BTreeMap<i64, Set>,
    stores: BTreeMap<Site, (Set, i64, Set)>,
    pointers: BTreeMap<Site, Set>,
    stacks: BTreeMap<Site, Set>,
    pushes: BTreeMap<Site, Set>,
    info: InstructionInfoFactory,
}

pub(super) fn trace<'d>(side: &Side<'_, 'd>, graph: &Graph<'d>) -> Values {
    let mut tracer = Tracer {
        side,
        graph,
        sets: vec![Vec::new()],
        numbers: FxHashMap::from_iter([(Vec::new(), EMPTY)]),
        unions: vec![[EMPTY; 3]; UNIONS_LEN],
        operands: vec![None; graph.code.len()],
        slots: BTreeMap::new(),
        stores: BTreeMap::new(),
        pointers: BTreeMap::new(),
        stacks: BTreeMap::new(),
        pushes: BTreeMap::new(),
        info: InstructionInfoFactory::new(),
    };
    let before = tracer.solve();
    tracer.collect(&before)
}

fn number_of(register: Register) -> Option<usize> {
    let number = register.full_register().number();
    if register.is_gpr() {
        Some(number)
    } else {
        (register.is_vector_register() && number < 16).then_some(XMM0 + number)
    }
}

/// The lowest sources of two values.
fn merged(mut left: &[Source], mut right: &[Source]) -> Value {
    let mut both = Vec::with_capacity(SOURCES_MAX);
    while both.len() < SOURCES_MAX {
        let order = match (left, right) {
            ([a, ..], [b, ..]) => a.cmp(b),
            ([], []) => break,
            (_, []) => Ordering::Less,
            ([], _) => Ordering::Greater,
        };
        both.push(if order.is_le() { left[0] } else { right[0] });
        left = &left[usize::from(order.is_le())..];
        right = &right[usize::from(order.is_ge())..];
    }
    both
}

pub(super) fn digest(bytes: &[u8]) -> Source {
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    Source::Literal(hasher.finish())
}

impl Tracer<'_, '_, '_> {
    /// The registers before each instruction that is reached.
    fn solve(&mut self) -> Vec<Option<Registers>> {
        let graph = self.graph;
        let (mut before, mut entry) = (vec![None; graph.code.len()], [EMPTY; FLAGS + 1]);
        for (number, register) in ARGUMENTS.into_iter().enumerate() {
            entry[register] = self.set(vec![Source::Argument(number)]);
        }
        before[graph.entry] = Some(entry);
        let (mut open, mut ways_in) = (vec![false; graph.code.len()], vec![0_u32; graph.code.len()]);
        for site in graph.next.iter().flatten().chain([&graph.entry]) {
            ways_in[*site] += 1;
        }
        open[graph.entry] = true;
        loop {
            let slots = self.slots.clone();
            // Sweeping in the order of the code merges the paths of a loop before it is traced again.
            while let Some(first) = open.iter().position(|is_open| *is_open) {
                self.sweep(first, &mut before, &mut open, &ways_in);
            }
            if slots == self.slots {
                return before;
            }
            open = (0..graph.code.len()).map(|site| self.graph.slot(site).is_some()).collect();
        }
    }

    /// Traces each open instruction from `first` on. Its loops use no iterators, which only release builds inline.
    fn sweep(&mut self, first: Site, before: &mut [Option<Registers>], open: &mut [bool], ways_in: &[u32]) {
        let (graph, mut site) = (self.graph, first);
        while site < open.len() {
            if open[site] {
                open[site] = false;
                if let Some(mut after) = before[site] {
                    self.step(site, &mut after);
                    let mut rest = &graph.next[site][..];
                    while let [next, others @ ..] = rest {
                        open[*next] |= self.enter(&mut before[*next], &after, ways_in[*next] > 1);
                        rest = others;
                    }
                }
            }
            site += 1;
        }
    }

    /// Adds the registers of one path to those before an instruction. Returns whether they have changed.
    fn enter(&mut self, before: &mut Option<Registers>, after: &Registers, is_join: bool) -> bool {
        match before {
            Some(known) if known == after => false,
            Some(known) if is_join => {
                let (earlier, mut at) = (*known, 0);
                while at <= FLAGS {
                    known[at] = self.union(known[at], after[at]);
                    at += 1;
                }
                *known != earlier
            }
            _ => {
                *before = Some(*after);
                true
            }
        }
    }

    fn collect(&self, before: &[Option<Registers>]) -> Values {
        let value = |set: Set| self.sets[set as usize].clone();
        let mut found =
            Values { stacks: self.stacks.values().copied().map(value).collect(), ..Values::default() };
        found.in_frame = self.slots.values().copied().flat_map(value).collect();
        for (site, (base, offset, stored)) in &self.stores {
            let index = number_of(self.graph.code[*site].memory_index()).zip(before[*site].as_ref());
            found.stores.push(Store {
                index: index.map(|(at, registers)| value(registers[at])).unwrap_or_default(),
                site: *site,
                base: value(*base),
                offset: *offset,
                value: value(*stored),
            });
        }
        for (site, (instruction, registers)) in self.graph.code.iter().zip(before).enumerate() {
            let Some(registers) = registers else { continue };
            if instruction.op0_kind() == OpKind::Memory {
                found.slots.extend(self.graph.slot(site).map(|slot| (site, slot)));
            }
            if instruction.rflags_read() != 0 {
                found.tests.insert(site, value(registers[FLAGS]));
            }
            if let Some(pointer) = self.pointers.get(&site) {
                let arguments = ARGUMENTS.map(|register| value(registers[register]));
                let pushed = if arguments[5].is_empty() { Vec::new() } else { self.pushed(site) };
                found.calls.insert(site, Call { pointer: value(*pointer), arguments, pushed });
                found.returned.extend(self.graph.exits.contains(&site).then_some(Source::Result(site)));
            } else if instruction.flow_control() == FlowControl::Return {
                found.returned.extend(value(registers[RAX]));
            }
        }
        found
    }

    /// The arguments of a call that are pushed, or else moved to the top of the frame.
    fn pushed(&self, call: Site) -> Vec<Value> {
        let argument = |slot: i64| {
            let mut pushes = self.pushes.range(..call).rev();
            let push = pushes.find(|(site, _)| self.graph.depths()[**site] == slot + 8).map(|(_, set)| set);
            self.slots.get(&slot).or(push).map(|set| self.sets[*set as usize].clone())
        };
        (self.graph.depths()[call]..).step_by(8).map_while(argument).collect()
    }

    fn set(&mut self, mut sources: Value) -> Set {
        sources.sort_unstable();
        sources.dedup();
        sources.truncate(SOURCES_MAX);
        self.sorted_set(sources)
    }

    fn sorted_set(&mut self, sources: Value) -> Set {
        *self.numbers.entry(sources).or_insert_with_key(|sources| {
            self.sets.push(sources.clone());
            self.sets.len() as Set - 1
        })
    }

    #[inline]
    fn union(&mut self, a: Set, b: Set) -> Set {
        if a == b || a == EMPTY || b == EMPTY {
            return a | b;
        }
        let entry = (a as usize * 61 + b as usize) % UNIONS_LEN;
        let [first, second, known] = self.unions[entry];
        if first == a && second == b {
            return known;
        }
        let (left, right) = (&self.sets[a as usize], &self.sets[b as usize]);
        let sources = merged(left, right);
        let both = if sources == *left {
            a
        } else if sources == *right {
            b
        } else {
            self.sorted_set(sources)
        };
        self.unions[entry] = [a, b, both];
        both
    }

    fn step(&mut self, site: Site, registers: &mut Registers) {
        let instruction = &self.graph.code[site];
        let mnemonic = instruction.mnemonic();
        if instruction.flow_control() != FlowControl::Next && self.graph.calls.contains_key(&site) {
            let pointer = self.read(site, 0, registers);
            self.pointers.insert(site, pointer);
            if mnemonic == Mnemonic::Call {
                // gcc keeps values in the registers that a callee leaves alone, but they are no arguments then.
                let before = std::mem::replace(registers, [EMPTY; FLAGS + 1]);
                for at in PRESERVED {
                    registers[at] = before[at];
                }
                registers[RAX] = self.set(vec![Source::Result(site)]);
                registers[XMM0] = registers[RAX];
                if super::arities::takes_result(self.graph, site, Register::RDX) {
                    registers[Register::RDX.number()] = registers[RAX];
                }
            }
            return;
        }
        if mnemonic == Mnemonic::Push {
            let pushed = self.read(site, 0, registers);
            self.pushes.insert(site, pushed);
            return;
        }
        if mnemonic == Mnemonic::Nop || instruction.flow_control() != FlowControl::Next {
            return;
        }
        let only_operands =
            InstructionInfoOptions::NO_MEMORY_USAGE | InstructionInfoOptions::NO_REGISTER_USAGE;
        let info = self.info.info_options(instruction, only_operands);
        let accesses = [info.op0_access(), info.op1_access(), info.op2_access()];
        let operands = || (0..instruction.op_count()).zip(accesses);
        let mut value = if instruction.rflags_read() == 0 { EMPTY } else { registers[FLAGS] };
        for (operand, access) in operands() {
            // A conditional move may keep its destination.
            if reads(access)
                || access == iced_x86::OpAccess::CondWrite
                || mnemonic == Mnemonic::Lea && operand == 1
            {
                let read = self.read(site, operand, registers);
                value = self.union(value, read);
            }
        }
        if has_implicit_operands(instruction) {
            value = self.union(value, registers[RAX]);
            (registers[RAX], registers[RDX]) = (value, value);
        }
        let is_twice = instruction.op0_register() != Register::None
            && instruction.op0_register() == instruction.op1_register();
        if is_twice && matches!(mnemonic, Mnemonic::Xor | Mnemonic::Pxor | Mnemonic::Xorps | Mnemonic::Test) {
            let zero = self.set(vec![Source::Number(0)]);
            value = self.union(value, zero);
        }
        if mnemonic == Mnemonic::Mov && instruction.op0_register() == Register::RSP {
            self.stacks.insert(site, value);
        }
        if instruction.rflags_modified() != 0 {
            registers[FLAGS] = value;
        }
        // An exchange gives each operand the value of the other alone. Atomic stores are such exchanges.
        let exchanged = matches!(mnemonic, Mnemonic::Xchg | Mnemonic::Cmpxchg)
            .then(|| [1, 0].map(|other| self.read(site, other, registers)));
        for (operand, _) in operands().filter(|(_, access)| writes(*access)) {
            let value = exchanged.and_then(|values| values.get(operand as usize).copied()).unwrap_or(value);
            if instruction.op_kind(operand) == OpKind::Register {
                if let Some(number) = number_of(instruction.op_register(operand)) {
                    registers[number] = value;
                }
            } else if instruction.op_kind(operand) != OpKind::Memory {
                self.stores.insert(site, (registers[ARGUMENTS[0]], 0, value));
            } else if let Some(slot) = self.graph.slot(site) {
                let all = self.union(self.slots.get(&slot).copied().unwrap_or(EMPTY), value);
                self.slots.insert(slot, all);
            } else {
                let (base, offset) = self.address(instruction, registers);
                self.stores.insert(site, (base, offset, value));
            }
        }
    }

    fn read(&mut self, site: Site, operand: u32, registers: &Registers) -> Set {
        let instruction = &self.graph.code[site];
        let held = |register| if let Some(at) = number_of(register) { registers[at] } else { EMPTY };
        let (kind, register) = (instruction.op_kind(operand), instruction.op_register(operand));
        if kind == OpKind::Register && register != Register::RSP {
            return held(register);
        }
        let inputs = [operand, held(instruction.memory_base()), held(instruction.memory_index())];
        if let Some(known) = self.operands[site]
            && known.inputs == inputs
        {
            return known.value;
        }
        let sources = match kind {
            OpKind::Register => vec![Source::Frame(self.graph.depths()[site])],
            OpKind::Memory if instruction.mnemonic() == Mnemonic::Lea => self.sum(site, registers),
            OpKind::Memory => self.load(site, registers),
            _ => Vec::from_iter(match immediate_address(self.side, instruction) {
                Some(address) => self.pointer(address),
                // The same number is extended with or without its sign, depending on the instruction.
                None => instruction.try_immediate(operand).ok().map(|number| {
                    Source::Number(if i32::try_from(number as i64).is_ok() {
                        u64::from(number as u32)
                    } else {
                        number
                    })
                }),
            }),
        };
        let value = self.set(sources);
        // The content of a slot also depends on the stores to it.
        self.operands[site] = self.graph.slot(site).is_none().then_some(Operand { inputs, value });
        value
    }

    /// The result of `lea`.
    fn sum(&mut self, site: Site, registers: &Registers) -> Value {
        let instruction = &self.graph.code[site];
        if let Some(slot) = self.graph.slot(site) {
            return vec![Source::Frame(slot)];
        }
        let (base, offset) = self.address(instruction, registers);
        let all = self.union(base, number_of(instruction.memory_index()).map_or(EMPTY, |at| registers[at]));
        let mut sources = self.sets[all as usize].clone();
        // The compiler is free to derive an address from any other in the same object.
        let is_address = sources.iter().any(|source| matches!(source, Source::Address(_)));
        sources.extend((offset != 0 && !is_address).then_some(Source::Number(u64::from(offset as u32))));
        sources
    }

    fn load(&mut self, at: Site, registers: &Registers) -> Value {
        let instruction = &self.graph.code[at];
        let side = self.side;
        if let Some(slot) = self.graph.slot(at) {
            // A struct is copied in pieces that hold several members.
            let covered = slot..slot.saturating_add(instruction.memory_size().size().max(1) as i64);
            let stored = self.slots.range(covered).flat_map(|(_, set)| &self.sets[*set as usize]);
            return stored.copied().chain([Source::Slot(slot)]).collect();
        }
        if let Some(address) = operand_address(side, instruction) {
            if referent::is_slot(side, address) {
                let Some(Target::Local(id)) = target(side, address) else { return Vec::new() };
                return vec![Source::Address((id, 0))];
            }
            if matches!(self.pointer(address), Some(Source::Literal(_)))
                && instruction.memory_index() == Register::None
            {
                return Vec::from_iter(
                    side.build.read(address, instruction.memory_size().size() as u64).map(digest),
                );
            }
        }
        let (base, offset) = self.address(instruction, registers);
        let content = |source: &Source| match *source {
            Source::Argument(number) => Some(Source::InArgument(number)),
            Source::Result(call) => Some(Source::InResult(call)),
            Source::Address((id, start)) => Some(Source::Content((id, start.wrapping_add(offset)))),
            Source::Frame(slot) => Some(Source::Slot(slot.wrapping_add(offset))),
            Source::Content(_) | Source::InArgument(_) | Source::InResult(_) => Some(*source),
            Source::Number(_) | Source::Literal(_) | Source::Slot(_) => None,
        };
        let mut sources: Value = self.sets[base as usize].iter().filter_map(content).collect();
        // An entry of a static table also depends on the result that selects it.
        if let Some(index) = number_of(instruction.memory_index()) {
            let both = self.union(base, registers[index]);
            let parts = &self.sets[both as usize];
            if parts.iter().any(|source| matches!(source, Source::Address(_) | Source::Literal(_))) {
                sources.extend(parts.iter().filter(|source| matches!(source, Source::Result(_))));
            }
        }
        sources
    }

    /// The base and the offset of a memory operand outside the frame.
    fn address(&mut self, instruction: &Instruction, registers: &Registers) -> (Set, i64) {
        let offset = instruction.memory_displacement64() as i64;
        if instruction.segment_prefix() == Register::FS {
            return (self.set(vec![Source::Address((THREAD, 0))]), offset);
        }
        if let Some(address) = operand_address(self.side, instruction) {
            return (self.set(Vec::from_iter(self.pointer(address))), 0);
        }
        let held = |register| number_of(register).map_or(EMPTY, |at| registers[at]);
        let index =
            if instruction.memory_index_scale() == 1 { held(instruction.memory_index()) } else { EMPTY };
        (self.union(held(instruction.memory_base()), index), offset)
    }

    /// An address as a source. Unnamed data with pointers is left out, since its bytes depend on the linker.
    fn pointer(&self, address: u64) -> Option<Source> {
        let side = self.side;
        if let Some(id) = side.at(address).filter(|id| !side.is_content(*id)) {
            return Some(Source::Address((id, (address - side.entity(id).address) as i64)));
        }
        literal(side, address).map(digest)
    }
}

/// The constant at an address, up to its first zero.
pub(super) fn literal<'d>(side: &Side<'_, 'd>, address: u64) -> Option<&'d [u8]> {
    let section = side.build.section_at(address).filter(|section| section.name.starts_with(".rodata"))?;
    if !side.build.relocations_in(address, address.saturating_add(1)).is_empty() {
        return None;
    }
    let end = if side.ends_with_nul(address) {
        section.address.saturating_add(section.size)
    } else {
        side.area(address).end
    };
    let bytes = side.build.read(address, end.saturating_sub(address))?;
    bytes.split(|byte| *byte == 0).next()
}
