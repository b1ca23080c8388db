//! The data flow and the control flow of one method.
//!
//! A *node* is the place of an instruction. The slots of the parameters follow the last place.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::ops::Range;
use std::rc::Rc;

use suture_change::paths::reach;
use suture_classfile::descriptor::{slots, split};
use suture_classfile::opcode::{
    ALOAD, ATHROW, CHECKCAST, GETFIELD, GETSTATIC, GOTO, ILOAD, IRETURN, NEW, PUTFIELD, PUTSTATIC, RETURN,
};
use suture_classfile::{Code, Instruction};

use super::idioms;
use crate::initialiser::effect;
use crate::names::CONSTRUCTOR;

/// Bounds the time and the memory for one method, in visited instructions and copied nodes.
const WORK_MAX: usize = 4_000_000;

/// The nodes that may have produced a value, and the stores to variables that the value has passed.
pub(super) type Sources = Rc<BTreeSet<usize>>;

pub(super) struct Flow<'c> {
    pub(super) instructions: &'c [Instruction],
    /// For each place, the sources of each stack slot that the instruction takes.
    pub(super) operands: Vec<Vec<Sources>>,
    /// Whether each path from a place throws.
    pub(super) throws: Vec<bool>,
    /// Each branch with the places that it controls. A branch that only rejects input by an exception is left out.
    pub(super) branches: Vec<(usize, Range<usize>)>,
    /// False if the method is too complex, so that operands may be missing.
    pub(super) is_complete: bool,
    digests: OnceCell<Vec<(u64, u64)>>,
}

#[derive(Clone, Default)]
struct Slots {
    locals: BTreeMap<u16, Sources>,
    stack: Vec<Sources>,
}

impl Slots {
    /// Returns whether a slot has gained a source.
    fn merge(&mut self, other: &Self, work: &mut usize) -> bool {
        let mut has_grown = false;
        let mut merge = |into: &mut Sources, from: &Sources| {
            *work += 1;
            if into.is_empty() {
                has_grown |= !from.is_empty();
                *into = from.clone();
            } else if !Rc::ptr_eq(into, from) && !from.is_subset(into) {
                Rc::make_mut(into).extend(from.iter());
                (has_grown, *work) = (true, *work + into.len());
            }
        };
        self.stack.resize(other.stack.len(), Sources::default());
        self.stack.iter_mut().zip(&other.stack).for_each(|(into, from)| merge(into, from));
        other.locals.iter().for_each(|(slot, from)| merge(self.locals.entry(*slot).or_default(), from));
        has_grown
    }

    /// Executes an instruction, and returns its operands.
    fn step(&mut self, place: usize, instruction: &Instruction) -> Vec<Sources> {
        let (stack, growth, mut result) = (&mut self.stack, effect(instruction), Rc::new([place].into()));
        let len = stack.len();
        let pushed = match instruction {
            Instruction::Local(ILOAD..=ALOAD, slot) => {
                result = self.locals.get(slot).cloned().unwrap_or_default();
                growth
            }
            Instruction::Local(_, slot) => {
                let mut value = stack.last().cloned().unwrap_or_default();
                Rc::make_mut(&mut value).insert(place);
                self.locals.insert(*slot, value);
                0
            }
            Instruction::Increment(slot, _) => return Vec::from_iter(self.locals.insert(*slot, result)),
            // The forms of `dup`, and `swap`.
            Instruction::Plain(opcode @ 89..=94) => {
                let first = len.saturating_sub(growth as usize);
                let (copy, at) =
                    (stack[first..].to_vec(), first.saturating_sub(usize::from(opcode - 89) % 3));
                stack.splice(at..at, copy);
                return Vec::new();
            }
            Instruction::Plain(95) => {
                stack[len.saturating_sub(2)..].reverse();
                0
            }
            Instruction::Plain(IRETURN..RETURN) => return Vec::from_iter(stack.pop()),
            Instruction::Plain(1..=15) | Instruction::Load(_) => growth,
            Instruction::Plain(47 | 49 | 133 | 135 | 138 | 140 | 141 | 143) => 2,
            Instruction::Plain(opcode @ 96..=131) => 1 + i32::from(opcode % 2),
            Instruction::Type(CHECKCAST, _) | Instruction::Member(PUTFIELD | PUTSTATIC, _) => 0,
            Instruction::Plain(46..=53 | 134..=152 | 190)
            | Instruction::Number(..)
            | Instruction::Type(..)
            | Instruction::Arrays(..) => 1,
            Instruction::Member(GETFIELD | GETSTATIC, field) => slots(&field.descriptor).into(),
            Instruction::Member(_, method) => slots(split(&method.descriptor).1).into(),
            Instruction::Dynamic(call) => slots(split(&call.descriptor).1).into(),
            _ => 0,
        };
        let operands = stack.split_off(len.saturating_sub((pushed - growth).max(0) as usize));
        if let Some(first) = operands.first().filter(|_| idioms::returns_its_argument(instruction)) {
            result = first.clone();
        }
        stack.extend((0..pushed).map(|_| result.clone()));
        operands
    }
}

pub(super) fn successors(place: usize, instruction: &Instruction) -> Vec<usize> {
    match instruction {
        Instruction::Plain(IRETURN..=RETURN | ATHROW) => Vec::new(),
        Instruction::Jump(GOTO, target) => vec![*target],
        Instruction::Jump(_, target) => vec![place + 1, *target],
        Instruction::Switch(default, cases) => cases.iter().map(|case| case.1).chain([*default]).collect(),
        _ => vec![place + 1],
    }
}

impl<'c> Flow<'c> {
    pub(super) fn of(code: &'c Code, parameter_slots: u16) -> Self {
        let (instructions, len) = (&code.instructions[..], code.instructions.len());
        let mut next: Vec<_> =
            instructions.iter().enumerate().map(|(at, step)| successors(at, step)).collect();
        let (mut throws, mut joins) = (vec![false; len], BTreeSet::new());
        for (place, targets) in next.iter_mut().enumerate().rev() {
            targets.retain(|target| *target < len);
            joins.extend(targets.iter().copied().filter(|target| *target != place + 1));
            throws[place] = instructions[place] == Instruction::Plain(ATHROW)
                || !targets.is_empty() && targets.iter().all(|target| throws[*target]);
        }
        let locals = (0..parameter_slots).map(|slot| (slot, Rc::new([len + usize::from(slot)].into())));
        let mut entries = BTreeMap::from([(0, Slots { locals: locals.collect(), stack: Vec::new() })]);
        let (mut pending, mut operands, mut work) = (BTreeSet::from([0]), vec![Vec::new(); len], 0);
        while let Some(first) = pending.pop_first().filter(|_| work < WORK_MAX) {
            let mut slots = entries[&first].clone();
            for place in first..len {
                operands[place] = slots.step(place, &instructions[place]);
                work += 1 + code.handlers.len() + operands[place].iter().map(|all| all.len()).sum::<usize>();
                let mut enter = |target: usize, slots: &Slots| {
                    let is_first = !entries.contains_key(&target);
                    if work < WORK_MAX
                        && (entries.entry(target).or_default().merge(slots, &mut work) || is_first)
                    {
                        pending.insert(target);
                    }
                };
                for [start, end, target] in code.handlers.iter().map(|handler| handler.places) {
                    if place == start || (start..end).contains(&place) && is_store(&instructions[place]) {
                        enter(
                            target,
                            &Slots { locals: slots.locals.clone(), stack: vec![Sources::default()] },
                        );
                    }
                }
                next[place].iter().filter(|at| joins.contains(*at)).for_each(|target| enter(*target, &slots));
                if joins.contains(&(place + 1)) || !next[place].contains(&(place + 1)) || work >= WORK_MAX {
                    break;
                }
            }
        }
        for targets in &mut next {
            targets.retain(|target| !throws[*target]);
        }
        let branches = (0..len).filter(|place| next[*place].len() > 1);
        let is_complete = work < WORK_MAX && branches.clone().count() * len < WORK_MAX;
        let branches =
            branches.filter(|_| is_complete).map(|at| (at, controlled(at, &next, &throws))).collect();
        Self { instructions, operands, throws, branches, is_complete, digests: OnceCell::new() }
    }

    /// The nodes that may have produced a value.
    pub(super) fn producers(&self, sources: &Sources) -> Vec<usize> {
        sources.iter().copied().filter(|node| !self.instructions.get(*node).is_some_and(is_store)).collect()
    }

    /// The same for one operand of an instruction.
    pub(super) fn operand(&self, place: usize, slot: usize) -> Vec<usize> {
        self.operands[place].get(slot).map_or_default(|sources| self.producers(sources))
    }

    /// The nodes that the last operand of an instruction is computed from, with the branches that choose among them.
    pub(super) fn slice(&self, place: usize) -> BTreeSet<usize> {
        let choosing = |node: usize| {
            let around =
                self.branches.iter().filter(move |(_, all)| all.contains(&node) && !all.contains(&place));
            around.map(|(branch, _)| *branch).chain([node])
        };
        let first = self.operands[place].last().into_iter().flat_map(|own| own.iter().copied());
        reach(first.flat_map(choosing), usize::MAX, |node| {
            self.operands
                .get(node)
                .into_iter()
                .flatten()
                .flat_map(|own| own.iter().copied())
                .flat_map(choosing)
        })
    }

    /// The nodes that are used as positions in arrays or texts.
    pub(super) fn indexes(&self) -> impl Iterator<Item = usize> {
        self.instructions.iter().enumerate().flat_map(|(place, instruction)| match instruction {
            Instruction::Member(_, method) if method.name == "arraycopy" => {
                [self.operand(place, 1), self.operand(place, 3)].concat()
            }
            Instruction::Member(_, method) if method.name.starts_with("charAt") => self.operand(place, 1),
            // The loads and the stores of elements.
            Instruction::Plain(46..=53 | 79..=86) => self.operand(place, 1),
            _ => Vec::new(),
        })
    }

    /// Whether each call makes the object or assigns the field before it gets to `place`, so that it reads no earlier value there.
    pub(super) fn has_assigned(&self, place: usize, field: &suture_classfile::Member) -> bool {
        let objects = self.operand(place, 0);
        let is_new = |node: &usize| matches!(self.instructions.get(*node), Some(Instruction::Type(NEW, _)));
        !objects.is_empty() && objects.iter().all(is_new)
            || (0..place).any(|at| {
                matches!(&self.instructions[at], Instruction::Member(PUTFIELD, set) if set == field)
                    && self.operand(at, 0) == objects
                    && self.branches.iter().all(|(_, places)| !places.contains(&at))
            })
    }

    /// Whether the last operand of an instruction depends on no parameter, and not on `this`.
    pub(super) fn is_constant(&self, place: usize) -> bool {
        let slice = self.slice(place);
        let is_construction = |at: &usize| {
            matches!(&self.instructions[*at], Instruction::Member(_, method) if method.name == CONSTRUCTOR)
                && self.operand(*at, 0).iter().any(|node| slice.contains(node))
        };
        let mut arguments = (0..place)
            .filter(is_construction)
            .flat_map(|at| &self.operands[at])
            .flat_map(|sources| sources.iter());
        let is_fixed = |node: &usize| self.operands.get(*node).is_some_and(Vec::is_empty);
        slice.last() < Some(&self.instructions.len()) && arguments.all(is_fixed)
    }

    /// For each place, a digest of its expression and one of the branches that control it. Neither depends on numbers of variables or places.
    pub(super) fn digests(&self) -> &[(u64, u64)] {
        self.digests.get_or_init(|| self.compute_digests())
    }

    fn compute_digests(&self) -> Vec<(u64, u64)> {
        let mut all: Vec<_> = self.instructions.iter().map(|step| (shallow(step), 0_u64)).collect();
        for (place, operands) in self.operands.iter().enumerate() {
            let of_node =
                |node: usize| all.get(node).map_or_else(|| (node - all.len()) as u64, |known| known.0);
            let of_operand =
                |sources| self.producers(sources).into_iter().map(of_node).collect::<BTreeSet<_>>();
            all[place].0 = digest((all[place].0, operands.iter().map(of_operand).collect::<Vec<_>>()));
        }
        for (branch, places) in &self.branches {
            let condition = all[*branch].0;
            let target = successors(*branch, &self.instructions[*branch]).pop().unwrap_or(0);
            for place in places.clone() {
                all[place].1 = all[place].1.wrapping_add(condition.rotate_left((place < target).into()));
            }
        }
        all
    }
}

/// A digest of an instruction without its operands.
pub(super) fn shallow(instruction: &Instruction) -> u64 {
    match instruction {
        Instruction::Local(opcode, _) | Instruction::Jump(opcode, _) | Instruction::Plain(opcode) => {
            digest(opcode)
        }
        Instruction::Increment(_, amount) => digest(amount),
        Instruction::Switch(_, cases) => digest(cases.iter().map(|case| case.0).collect::<Vec<_>>()),
        Instruction::Member(_, member) => digest((&member.owner, &member.name, &member.descriptor)),
        other => digest(format!("{other:?}")),
    }
}

pub(super) fn digest(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

pub(super) fn is_store(instruction: &Instruction) -> bool {
    matches!(instruction, Instruction::Local(opcode, _) if *opcode > ALOAD)
}

/// The places up to where the paths of a branch meet again, in code that is laid out as its source is.
fn controlled(branch: usize, next: &[Vec<usize>], throws: &[bool]) -> Range<usize> {
    let (mut place, mut end) = (branch, branch + 1);
    while place < end && end < next.len() {
        for target in next[place].iter().copied() {
            // `continue` skips the rest of its loop.
            let loop_end = || next.iter().rposition(|targets| targets.contains(&target)).unwrap_or(0) + 1;
            end = end.max(if target <= branch { loop_end() } else { target });
        }
        if next[place].is_empty() && !throws[place] {
            end = next.len();
        }
        place += 1;
    }
    next[branch].iter().copied().min().unwrap_or(end)..end
}
