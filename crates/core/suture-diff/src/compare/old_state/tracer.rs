//! Traces where the values come from that a function stores, passes, tests and returns.
//!
//! Registers are followed along each path. A slot of the frame has all values that are ever stored in it.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use rustc_hash::FxHashMap;

use super::graph::{Graph, Site};
use super::index::{Target, immediate_address, operand_address, target};
use super::values::{Call, Source, Store, THREAD, Value, Values};

use crate::arch::{Flow, Instruction, Op, OperandKind, Register};
use crate::referent;
use crate::side::Side;

pub(super) const SOURCES_MAX: usize = 16;
const FLAGS: usize = Register::OTHER + 1;

/// An index into [`Tracer::sets`].
type Set = u32;
const EMPTY: Set = 0;
type Registers = [Set; FLAGS + 1];

const UNIONS_LEN: usize = 1024;

/// The value of an operand, and all that it depends on: its number, and the registers of its address.
#[derive(Clone, Copy)]
struct Read {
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
    operands: Vec<Option<Read>>,
    slots: BTreeMap<i64, Set>,
    stores: BTreeMap<Site, (Set, i64, Set)>,
    pointers: BTreeMap<Site, Set>,
    stacks: BTreeMap<Site, Set>,
    pushes: BTreeMap<Site, Set>,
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
    };
    let before = tracer.solve();
    tracer.collect(&before)
}

fn held(registers: &Registers, register: Option<Register>) -> Set {
    register.map_or(EMPTY, |own| registers[own.number()])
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
        for (number, register) in Register::ARGUMENTS.into_iter().enumerate() {
            entry[register.number()] = self.set(vec![Source::Argument(number)]);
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
            let index = before[*site].as_ref().map(|own| held(own, self.graph.code[*site].index()));
            found.stores.push(Store {
                index: index.map_or_default(value),
                site: *site,
                base: value(*base),
                offset: *offset,
                value: value(*stored),
            });
        }
        for (site, (instruction, registers)) in self.graph.code.iter().zip(before).enumerate() {
            let Some(registers) = registers else { continue };
            if instruction.is_memory(0) {
                found.slots.extend(self.graph.slot(site).map(|slot| (site, slot)));
            }
            if instruction.flags().reads {
                found.tests.insert(site, value(registers[FLAGS]));
            }
            if let Some(pointer) = self.pointers.get(&site) {
                let arguments = Register::ARGUMENTS.map(|register| value(registers[register.number()]));
                let pushed = if arguments[5].is_empty() { Vec::new() } else { self.pushed(site) };
                found.calls.insert(site, Call { pointer: value(*pointer), arguments, pushed });
                found.returned.extend(self.graph.exits.contains(&site).then_some(Source::Result(site)));
            } else if instruction.flow() == Flow::Return {
                found.returned.extend(value(registers[Register::RESULT.number()]));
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
        let (op, [[first, second], [float, _]]) = (instruction.op(), Register::RESULTS);
        if instruction.flow() != Flow::Next && self.graph.calls.contains_key(&site) {
            let pointer = self.read(site, 0, registers);
            self.pointers.insert(site, pointer);
            if op == Op::Call {
                // gcc keeps values in the registers that a callee leaves alone, but they are no arguments then.
                let before = std::mem::replace(registers, [EMPTY; FLAGS + 1]);
                for own in Register::PRESERVED.into_iter().chain([Register::STACK]) {
                    registers[own.number()] = before[own.number()];
                }
                let has_second = super::arities::takes_result(self.graph, site, second);
                for own in [first, float].into_iter().chain(has_second.then_some(second)) {
                    registers[own.number()] = self.set(vec![Source::Result(site)]);
                }
            }
            return;
        }
        if op == Op::Push {
            let pushed = self.read(site, 0, registers);
            self.pushes.insert(site, pushed);
            return;
        }
        if op == Op::Nothing || instruction.flow() != Flow::Next {
            return;
        }
        let accesses = instruction.accesses().take(3);
        let mut value = if instruction.flags().reads { registers[FLAGS] } else { EMPTY };
        for (operand, access) in accesses.clone() {
            if access.is_input() || op == Op::Address && operand == 1 {
                let read = self.read(site, operand, registers);
                value = self.union(value, read);
            }
        }
        if instruction.has_implicit_operands() {
            value = self.union(value, registers[first.number()]);
            (registers[first.number()], registers[second.number()]) = (value, value);
        }
        if instruction.clears() || op == Op::Test && instruction.has_one_register() {
            let zero = self.set(vec![Source::Number(0)]);
            value = self.union(value, zero);
        }
        if op == Op::Move && instruction.register(0) == Some(Register::STACK) {
            self.stacks.insert(site, value);
        }
        if instruction.flags().writes {
            registers[FLAGS] = value;
        }
        // An exchange gives each operand the value of the other alone. Atomic stores are such exchanges.
        let exchanged = matches!(op, Op::Exchange | Op::CompareExchange)
            .then(|| [1, 0].map(|other| self.read(site, other, registers)));
        for (operand, _) in accesses.filter(|(_, access)| access.writes) {
            let value = exchanged.and_then(|values| values.get(operand as usize).copied()).unwrap_or(value);
            if let Some(own) = instruction.register(operand) {
                registers[own.number()] = value;
                registers[Register::OTHER] = EMPTY;
            } else if let OperandKind::Behind(own) = instruction.operand(operand) {
                self.stores.insert(site, (registers[own.number()], 0, value));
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
        let kind = instruction.operand(operand);
        if let OperandKind::Register(own) = kind
            && own != Register::STACK
        {
            return registers[own.number()];
        }
        let inputs = [operand, held(registers, instruction.base()), held(registers, instruction.index())];
        if let Some(known) = self.operands[site]
            && known.inputs == inputs
        {
            return known.value;
        }
        let sources = match kind {
            OperandKind::Register(_) => vec![Source::Frame(self.graph.depths()[site])],
            OperandKind::Memory if instruction.op() == Op::Address => self.sum(site, registers),
            OperandKind::Memory => self.load(site, registers),
            _ => Vec::from_iter(match immediate_address(self.side, instruction) {
                Some(address) => self.pointer(address),
                // The same number is extended with or without its sign, depending on the instruction.
                None => instruction.number(operand).map(|number| {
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
        self.operands[site] = self.graph.slot(site).is_none().then_some(Read { inputs, value });
        value
    }

    /// The result of [`Op::Address`].
    fn sum(&mut self, site: Site, registers: &Registers) -> Value {
        let instruction = &self.graph.code[site];
        if let Some(slot) = self.graph.slot(site) {
            return vec![Source::Frame(slot)];
        }
        let (base, offset) = self.address(instruction, registers);
        let all = self.union(base, held(registers, instruction.index()));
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
            let covered = slot..slot.saturating_add(instruction.len().max(1) as i64);
            let stored = self.slots.range(covered).flat_map(|(_, set)| &self.sets[*set as usize]);
            return stored.copied().chain([Source::Slot(slot)]).collect();
        }
        if let Some(address) = operand_address(side, instruction) {
            if referent::is_slot(side, address) {
                let Some(Target::Local(id)) = target(side, address) else { return Vec::new() };
                return vec![Source::Address((id, 0))];
            }
            if matches!(self.pointer(address), Some(Source::Literal(_))) && instruction.index().is_none() {
                return Vec::from_iter(side.build.read(address, instruction.len() as u64).map(digest));
            }
        }
        let (base, offset) = self.address(instruction, registers);
        let mut sources: Value =
            self.sets[base as usize].iter().filter_map(|own| own.content(offset)).collect();
        // An entry of a static table also depends on the result that selects it.
        if let Some(index) = instruction.index() {
            let both = self.union(base, registers[index.number()]);
            let parts = &self.sets[both as usize];
            if parts.iter().any(|source| matches!(source, Source::Address(_) | Source::Literal(_))) {
                sources.extend(parts.iter().filter(|source| matches!(source, Source::Result(_))));
            }
        }
        sources
    }

    /// The base and the offset of a memory operand outside the frame.
    fn address(&mut self, instruction: &Instruction, registers: &Registers) -> (Set, i64) {
        let offset = instruction.offset() as i64;
        if instruction.is_thread_local() {
            return (self.set(vec![Source::Address((THREAD, 0))]), offset);
        }
        if let Some(address) = operand_address(self.side, instruction) {
            return (self.set(Vec::from_iter(self.pointer(address))), 0);
        }
        let index = instruction.index().filter(|_| instruction.scale() == 1);
        (self.union(held(registers, instruction.base()), held(registers, index)), offset)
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
