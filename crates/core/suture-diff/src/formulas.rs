//! Fingerprints the values that machine code computes, so that two builds of a function can be compared.
//!
//! Each input gets an arbitrary number, and the code is evaluated on those. Sums and products are really computed,
//! because compilers write them in many ways. Other operations are hashed. Registers, spills and checks that leave the
//! function don't affect the result.

mod definitions;
mod loops;
mod members;
mod order;
mod outline;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::ops::Range;
use std::rc::Rc;

use rustc_hash::FxHashMap;
use suture_change::paths::Paths;

use self::definitions::{Definitions, Location, inputs};
pub use self::members::{Members, Role, Store, changed_calls};
use crate::arch::{Flow, Instruction, Op, OperandKind, Register};

/// Stands for a position that a loop advances, and for a value that is nested too deeply.
const OPAQUE: u32 = 0x9e37_79b9;
/// Stands for an address in the frame, and for a value that a caller or a callee has put there.
const FRAME: u32 = 0x7f4a_7c15;
/// Stands for the mask with which Go avoids a pointer past a slice. A new check can make it needless.
const SIGN: u32 = 0x5c3b_9d21;
const DEPTH_MAX: u32 = 64;

/// One function, with the conventions of its compiler. An instruction is known by its position.
pub trait Code {
    /// All its instructions.
    fn instructions(&self) -> &[Instruction];
    /// The first that runs.
    fn entry(&self) -> usize;
    /// The returns and tail calls.
    fn exits(&self) -> Vec<usize>;
    /// The registers with the results at one of those.
    fn results(&self, exit: usize) -> Vec<Register>;
    /// For each instruction, those that can run next.
    fn successors(&self) -> &[Vec<usize>];
    /// Whether an instruction is in a loop.
    fn is_repeated(&self, at: usize) -> bool;
    /// The offset in the frame that an instruction refers to.
    fn slot(&self, at: usize) -> Option<i64>;
    /// A [`fingerprint`] of the symbol that a call or a memory operand names, which is the same in all builds.
    fn symbol(&self, at: usize) -> Option<u32>;
    /// The same for an immediate operand that is an address.
    fn immediate_symbol(&self, _at: usize) -> Option<u32> {
        None
    }
    /// The registers that a call is known to read.
    fn arguments(&self, at: usize) -> Vec<Register>;
    /// Those that it may read.
    fn possible_arguments(&self, at: usize) -> Vec<Register> {
        self.arguments(at)
    }
    /// The registers with the destination and the source, if it calls a function that copies memory.
    fn copied(&self, at: usize) -> Option<[Register; 2]>;
    /// Whether a call leaves a result in a register.
    fn returns_in(&self, at: usize, register: Register) -> bool;
    /// The slots that it passes by reference.
    fn referenced(&self, _at: usize) -> Vec<i64> {
        Vec::new()
    }
    /// The parts of the frame that a call writes.
    fn outputs(&self, _at: usize) -> Vec<Output> {
        Vec::new()
    }
}

/// Slots that a callee writes through a pointer.
pub struct Output {
    /// Their offsets in the frame.
    pub slots: Range<i64>,
    /// Whether they take its result, so that their earlier content doesn't matter.
    pub is_result: bool,
    /// Whether the call describes their value. Otherwise it is unknown.
    pub is_described: bool,
}

/// How a value is computed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Formula {
    /// The fingerprint on each path.
    alternatives: BTreeSet<u32>,
    /// Those of the conditions that choose the path.
    conditions: BTreeSet<u32>,
}

impl Formula {
    fn of(number: u32) -> Self {
        Self { alternatives: [number].into(), conditions: BTreeSet::new() }
    }

    fn number(&self) -> u32 {
        match self.alternatives.first() {
            Some(only) if self.alternatives.len() == 1 => *only,
            _ => fingerprint(self),
        }
    }

    /// Whether it can yield a value that none of the `others` yields, under whatever condition.
    pub fn is_lost(&self, others: &[Self]) -> bool {
        let is_known = |number: &u32| others.iter().any(|other| other.alternatives.contains(number));
        !self.alternatives.iter().all(|number| *number == OPAQUE || is_known(number))
    }
}

/// The arbitrary number that stands for something.
pub fn fingerprint(value: impl Hash) -> u32 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish() as u32
}

fn content(address: u32) -> u32 {
    fingerprint(address)
}

/// A sum of products. A compiler may shift and scale the variable of a loop, so a sum with one says nothing.
fn sum<const N: usize>(terms: [(u32, u32); N]) -> u32 {
    if terms.iter().any(|(factor, value)| [*factor, *value].contains(&OPAQUE)) {
        return OPAQUE;
    }
    terms.iter().map(|(factor, value)| factor.wrapping_mul(*value)).fold(0, u32::wrapping_add)
}

/// The formulas of one function, which are computed on demand.
pub struct Formulas<C> {
    code: C,
    definitions: Definitions,
    known: FxHashMap<(usize, Location), Formula>,
    /// The parameters, in the terms of a caller.
    passed: Vec<(Location, Formula)>,
    addressing: Option<BTreeSet<usize>>,
    paths: Option<Rc<Paths>>,
    depth: u32,
    /// Whether a value of this function or of a callee was too long to describe.
    is_cut: Rc<Cell<bool>>,
}

impl<C: Code> Formulas<C> {
    /// Takes time in proportion to the length of the function.
    pub fn new(code: C) -> Self {
        Self {
            definitions: Definitions::new(&code),
            code,
            known: FxHashMap::default(),
            passed: Vec::new(),
            addressing: None,
            paths: None,
            depth: 0,
            is_cut: Rc::default(),
        }
    }

    /// The formulas of the function that is called `at` an instruction, in the terms of this one.
    #[must_use]
    pub fn of_callee(&mut self, at: usize, callee: C) -> Self {
        let registers = self.code.possible_arguments(at).into_iter();
        let passed =
            registers.map(|register| (Location::Register(register), self.held(at, register))).collect();
        Self { passed, is_cut: self.is_cut.clone(), ..Self::new(callee) }
    }

    /// The value that an instruction writes to its first operand. For a call, it describes the callee and its arguments.
    pub fn written(&mut self, at: usize) -> Formula {
        self.result(at, Location::Slot(0))
    }

    /// A fingerprint of the address of a store, and its length. `None` if it fills a buffer with bytes.
    pub fn member(&mut self, at: usize) -> Option<(u32, usize)> {
        let instruction = self.code.instructions()[at];
        let (address, len) = (self.address(at), instruction.len());
        let is_buffer = len == 1 && instruction.index().is_some() && !self.is_in_struct(at);
        let address = if address == OPAQUE { instruction.offset() as u32 } else { address };
        (instruction.is_memory(0) && !is_buffer).then_some((address, len))
    }

    /// Whether the address of a store has an index that is multiplied by the size of a word or more, or by more than it stores.
    pub fn is_in_struct(&mut self, at: usize) -> bool {
        let store = self.code.instructions()[at];
        let scales = |one: &Instruction| match one.op() {
            Op::ShiftLeft => one.number(1) >= Some(3),
            Op::Multiply => one.number(2) >= Some(8),
            own => own == Op::Address && one.scale() == 8,
        };
        let mut origins = store
            .pointers()
            .flat_map(|own| self.definitions.origins(&self.code, at, Location::Register(own)));
        store.scale() == 8
            || store.scale() as usize > store.len().max(1)
            || origins
                .any(|(writer, _)| writer.is_some_and(|writer| scales(&self.code.instructions()[writer])))
    }

    /// The value of the elements that a store or a copying call writes. `None` for a terminator or a separator.
    pub fn element(&mut self, at: usize) -> Option<Formula> {
        let instruction = self.code.instructions()[at];
        let is_loaded = |code: &C, writer: usize| {
            let load = &code.instructions()[writer];
            matches!(load.op(), Op::Move | Op::Widen) && load.is_memory(1) && code.slot(writer).is_none()
        };
        let is_copy = self.code.copied(at).is_some()
            || instruction.moved().is_some_and(|own| {
                let origins = self.definitions.origins(&self.code, at, Location::Register(own));
                matches!(origins[..], [(Some(writer), _)] if is_loaded(&self.code, writer))
            });
        let value = if is_copy { Formula::of(content(OPAQUE)) } else { self.written(at) };
        (value.number() == 1 || value.number() > u8::MAX.into()).then_some(value)
    }

    /// The address from which a call copies.
    pub fn source(&mut self, at: usize) -> Option<Formula> {
        let [_, source] = self.code.copied(at)?;
        Some(self.held(at, source))
    }

    /// Whether an instruction runs in each call, or in each that runs one of the `others`. The outcome of a new check does neither.
    pub fn is_usual(&self, at: usize, others: &[usize]) -> bool {
        self.definitions.accompanies(&self.code, at, &[others, &[self.code.entry()]].concat())
    }

    /// The value that a register has before an instruction.
    pub fn held(&mut self, at: usize, register: Register) -> Formula {
        self.read(at, Location::Register(register))
    }

    /// The result of the function at a return or a tail call.
    pub fn returned(&mut self, at: usize, register: Register) -> Formula {
        if self.code.instructions()[at].flow() == Flow::Return {
            self.held(at, register)
        } else {
            self.result(at, Location::Register(register))
        }
    }

    fn read(&mut self, at: usize, location: Location) -> Formula {
        let writers = self.definitions.reaching(&self.code, at, location);
        if (writers.len() > 1 || !self.code.is_repeated(at))
            && writers.iter().flatten().any(|writer| self.code.is_repeated(*writer))
        {
            return self.after_loop(at, location, &writers);
        }
        let mut parts: Vec<_> = writers.iter().map(|writer| self.origin(*writer, location)).collect();
        // The other paths are the loop's special cases, which the compiler chooses.
        if parts.contains(&Formula::of(OPAQUE)) {
            return Formula::of(OPAQUE);
        }
        parts.dedup();
        let mut found = Formula::default();
        if parts.len() > 1 {
            for (branch, condition) in self.definitions.choosing(&self.code, at, &writers) {
                found.conditions.insert(fingerprint((condition, self.read(branch, Location::Flags))));
            }
        }
        for part in parts {
            found.alternatives.extend(part.alternatives);
            found.conditions.extend(part.conditions);
        }
        found
    }

    fn origin(&mut self, writer: Option<usize>, location: Location) -> Formula {
        match writer {
            Some(writer) => self.result(writer, location),
            None => self.parameter(location),
        }
    }

    fn parameter(&self, location: Location) -> Formula {
        match (location, self.passed.iter().find(|(passed, _)| *passed == location)) {
            (_, Some((_, argument))) => argument.clone(),
            (Location::Register(Register::ZERO), _) => Formula::of(0),
            (Location::Register(register), _) => Formula::of(fingerprint(register)),
            _ => Formula::of(FRAME),
        }
    }

    fn result(&mut self, at: usize, location: Location) -> Formula {
        if let Some(known) = self.known.get(&(at, location)) {
            return known.clone();
        }
        self.known.insert((at, location), Formula::of(OPAQUE));
        self.depth += 1;
        self.is_cut.update(|is_cut| is_cut || self.depth > DEPTH_MAX);
        let found = if self.depth > DEPTH_MAX { Formula::of(OPAQUE) } else { self.evaluate(at, location) };
        self.depth -= 1;
        self.known.insert((at, location), found.clone());
        found
    }

    fn evaluate(&mut self, at: usize, location: Location) -> Formula {
        let instruction = self.code.instructions()[at];
        let last = instruction.arity().saturating_sub(1);
        let mut operand = |number| self.operand(at, number).number();
        Formula::of(match instruction.op() {
            _ if instruction.clears() => 0,
            Op::Test if instruction.has_one_register() => operand(0),
            Op::Add => sum([(1, operand(0)), (1, operand(1))]),
            Op::Subtract => sum([(1, operand(0)), (u32::MAX, operand(1))]),
            Op::Compare => operand(0).wrapping_sub(operand(1)),
            Op::Step(step) => sum([(1, operand(0)), (step as u32, 1)]),
            Op::Negate => sum([(u32::MAX, operand(0))]),
            Op::Multiply if last > 0 => {
                let factors = (operand(last - 1), operand(last));
                // Each squaring loses bits, until all numbers give 0 or 1.
                let is_worn = factors.0.min(factors.1) > 1 && sum([factors]) % (1 << 24) <= 1;
                self.is_cut.update(|is_cut| is_cut || is_worn);
                sum([factors])
            }
            Op::ShiftLeft if operand(1) < 16 => sum([(1 << operand(1), operand(0))]),
            Op::ShiftRight if operand(1) == 63 => SIGN,
            Op::And if [operand(0), operand(1)].contains(&SIGN) => operand(0) ^ operand(1) ^ SIGN,
            Op::And | Op::Test => fingerprint((Op::And, BTreeSet::from([operand(0), operand(1)]))),
            name @ (Op::Or | Op::Xor) => fingerprint((name, BTreeSet::from([operand(0), operand(1)]))),
            Op::Address => self.address(at),
            Op::Push => return self.operand(at, 0),
            Op::Exchange if Some(location) == instruction.register(1).map(Location::Register) => {
                return self.operand(at, 0);
            }
            Op::Widen if self.definitions.narrows(&self.code, at) => {
                fingerprint((instruction.register_len(1), self.operand(at, 1)))
            }
            Op::Move | Op::Widen | Op::WidenSigned | Op::MoveFloat | Op::MoveVector | Op::Exchange => {
                return self.operand(at, 1);
            }
            _ if instruction.flow() != Flow::Next => {
                let mut arguments: Vec<_> =
                    self.code.arguments(at).into_iter().map(|register| self.held(at, register)).collect();
                arguments.extend(
                    self.code.referenced(at).into_iter().map(|slot| self.read(at, Location::Slot(slot))),
                );
                // The layout of the frame differs between builds.
                let register = matches!(location, Location::Register(_)).then_some(location);
                fingerprint((self.code.symbol(at), arguments, register))
            }
            name => {
                let (operands, implied) = inputs(&instruction);
                let mut inputs: Vec<_> =
                    operands.into_iter().map(|number| self.operand(at, number)).collect();
                inputs.extend(implied.map(|location| self.read(at, location)));
                fingerprint((name, inputs, instruction.has_implicit_operands().then_some(location)))
            }
        })
    }

    fn operand(&mut self, at: usize, number: u32) -> Formula {
        let instruction = self.code.instructions()[at];
        match (instruction.operand(number), self.code.slot(at)) {
            (OperandKind::Register(Register::STACK), _) => Formula::of(FRAME),
            (OperandKind::Register(own), _) => self.held(at, own),
            (OperandKind::Memory, Some(slot)) => self.read(at, Location::Slot(slot)),
            (OperandKind::Memory, None) => Formula::of(content(match self.address(at) {
                // The members of a loop's element differ by their offsets. Those of a changed member or a buffer's bytes say nothing.
                OPAQUE if number > 0 && matches!(instruction.len(), 4 | 8) => {
                    OPAQUE.wrapping_add(instruction.offset() as u32)
                }
                address => address,
            })),
            _ => {
                let immediate = instruction.number(number).unwrap_or(0);
                let is_short = u32::try_from(immediate).is_ok() || i32::try_from(immediate as i64).is_ok();
                let symbol = self.code.immediate_symbol(at);
                Formula::of(symbol.unwrap_or(if is_short {
                    immediate as u32
                } else {
                    fingerprint(immediate)
                }))
            }
        }
    }

    /// A fingerprint of the address in the memory operand of an instruction.
    pub fn address(&mut self, at: usize) -> u32 {
        if self.code.slot(at).is_some() {
            return FRAME;
        }
        let instruction = self.code.instructions()[at];
        let [base, index] = [instruction.base(), instruction.index()]
            .map(|register| register.map_or(0, |own| self.held(at, own).number()));
        let offset = if instruction.is_relative() { 0 } else { instruction.offset() as u32 };
        let start = self.code.symbol(at).unwrap_or(offset);
        sum([(1, start), (1, base), (instruction.scale(), index)])
    }
}
