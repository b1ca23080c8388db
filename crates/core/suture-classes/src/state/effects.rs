//! Follows a change through one method, to the result and to the state that the method leaves.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

use suture_classfile::opcode::{
    AALOAD, GETFIELD, GETSTATIC, IFNONNULL, INVOKESTATIC, INVOKEVIRTUAL, IRETURN, NEW, PUTFIELD, PUTSTATIC,
    RETURN,
};
use suture_classfile::{Instruction, Member, Value};

use super::flow::{Flow, Sources};
use super::idioms;
use super::program::{Id, Program, Side, key};
use crate::names::{self, CONSTRUCTOR};

/// How many calls deep the effects of an added or removed call are read. Names decide below that.
const CALLEE_DEPTH: u8 = 3;
/// The methods that fill a cache.
const INSERTIONS: [&str; 4] = ["put", "putIfAbsent", "add", "computeIfAbsent"];

/// How an instruction differs between the jars.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    None,
    /// It runs under another condition.
    Condition,
    /// Only one jar has it with these operands.
    Operands,
}

/// How a method reaches an object.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Root {
    Static,
    Parameter(usize),
    /// The instruction at this place has produced it.
    Local(usize),
}

/// A root, and the first field on the path from there.
pub(super) type Location<'p> = (Root, Option<Id<'p>>);

/// The differences that the caller of a method can see.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Effects<'p> {
    pub(super) changes_result: bool,
    /// Whether it may throw for other input than before.
    pub(super) changes_check: bool,
    pub(super) writes: BTreeSet<Location<'p>>,
    /// Whether a changed argument may go to a callee that is too deep to read.
    pub(super) is_cut: bool,
    /// The changed methods that they stem from.
    pub(super) causes: BTreeSet<Cause<'p>>,
}

/// A changed method, with what a JVM must have for its result to have come this far.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cause<'p> {
    pub(super) method: Id<'p>,
    /// The class of the first constructor on the way, which must be initialised.
    pub(super) constructed: Option<&'p str>,
    /// The class of its result, as long as each caller has passed that object on.
    pub(super) product: Option<&'p str>,
}

type Callee<'p> = (Side, Id<'p>, u8);

pub(super) struct Analysis<'a, 'p> {
    pub(super) program: &'a Program<'p>,
    /// The effects that are known to differ, by the [`key`] of the method.
    pub(super) changed: HashMap<&'p str, BTreeMap<Id<'p>, Effects<'p>>>,
    callees: RefCell<HashMap<Callee<'p>, Rc<Effects<'p>>>>,
}

/// A change, followed through a method.
pub(super) struct Trace<'t, 'p> {
    analysis: &'t Analysis<'t, 'p>,
    side: Side,
    depth: u8,
    pub(super) flow: &'t Flow<'t>,
    pub(super) changes: Vec<Change>,
    /// The places whose value differs.
    values: BTreeSet<usize>,
    /// Those among them that call a method with another result.
    pub(super) results: BTreeSet<usize>,
    /// The branches and calls that may reject other input than before.
    checks: BTreeSet<usize>,
    /// The writes that differ, each with its place.
    pub(super) writes: BTreeSet<(usize, Location<'p>)>,
    pub(super) effects: Effects<'p>,
}

impl<'a, 'p> Analysis<'a, 'p> {
    pub(super) fn new(program: &'a Program<'p>) -> Self {
        Self { program, changed: HashMap::new(), callees: RefCell::default() }
    }

    /// `changes` has the differences of the method's own code.
    pub(super) fn trace<'t>(
        &'t self,
        side: Side,
        flow: &'t Flow<'t>,
        mut changes: Vec<Change>,
        depth: u8,
    ) -> Trace<'t, 'p> {
        if !flow.is_complete {
            changes.fill(Change::Operands);
        }
        let (values, results, checks, writes, effects) = Default::default();
        let mut trace =
            Trace { analysis: self, side, depth, flow, changes, values, results, checks, writes, effects };
        loop {
            let before = trace.values.len();
            (0..flow.instructions.len())
                .filter(|place| !flow.throws[*place])
                .for_each(|place| trace.visit(place));
            // In a callee, all instructions differ from the start.
            if depth > 0 || trace.values.len() == before {
                break;
            }
        }
        trace.effects.changes_check = !trace.checks.is_empty();
        trace.effects.writes = trace.writes.iter().map(|(_, location)| *location).collect();
        trace
    }

    /// All effects of code that only one jar runs. The filling of a cache is none.
    pub(super) fn all_effects(&self, side: Side, flow: &Flow<'_>, depth: u8) -> Effects<'p> {
        let trace = self.trace(side, flow, vec![Change::Operands; flow.instructions.len()], depth);
        let writes = trace.writes.iter().filter(|(place, location)| !trace.fills_cache(*place, *location));
        let writes = writes.map(|(_, location)| *location).collect();
        Effects { writes, is_cut: trace.effects.is_cut, ..Effects::default() }
    }

    /// Whether a hit in a cache lets a method skip a call of one with these names.
    pub(super) fn has_cache_around(&self, method: Id<'p>, checks: &BTreeSet<&str>) -> bool {
        let code = self.program.method(Side::New, method).and_then(|own| own.code.as_ref());
        let inserts =
            code.into_iter().flat_map(names::uses).any(|(_, used)| INSERTIONS.contains(&&*used.name));
        let Some(flow) = inserts.then(|| self.program.flow(Side::New, method)).flatten() else {
            return false;
        };
        let mut trace = self.trace(Side::New, &flow, vec![Change::None; flow.instructions.len()], 1);
        let is_check = |place: &usize| matches!(&flow.instructions[*place], Instruction::Member(INVOKEVIRTUAL.., own) if checks.contains(&*own.name) || own.name == "computeIfAbsent");
        trace.checks = (0..flow.instructions.len()).filter(is_check).collect();
        !trace.bypassing_caches().is_empty()
    }

    fn callee(&self, key @ (side, method, depth): Callee<'p>) -> Option<Rc<Effects<'p>>> {
        let known = self.callees.borrow().get(&key).cloned();
        known.or_else(|| {
            let effects = Rc::new(self.all_effects(side, &*self.program.flow(side, method)?, depth));
            self.callees.borrow_mut().insert(key, effects.clone());
            Some(effects)
        })
    }
}

impl<'p> Trace<'_, 'p> {
    /// Whether a changed branch controls `inner`, but not `outer`.
    fn is_chosen(&self, inner: usize, outer: usize) -> bool {
        self.flow.branches.iter().any(|(branch, places)| {
            self.changes[*branch] == Change::Operands && places.contains(&inner) && !places.contains(&outer)
        })
    }

    /// Whether an operand of the instruction at `place` has another value.
    pub(super) fn differs(&self, place: usize, sources: &Sources) -> bool {
        sources.iter().any(|node| self.values.contains(node))
            || sources.len() > 1
                && self.flow.producers(sources).len() > 1
                && sources.iter().any(|node| self.is_chosen(*node, place))
    }

    /// Whether an instruction returns or stores the very result of a changed callee, and nothing that is derived from it.
    pub(super) fn passes_result_on(&self, place: usize) -> bool {
        let sources = self.flow.operands[place].last().into_iter().flat_map(|sources| sources.iter());
        let mut differing = sources.filter(|node| self.values.contains(node)).peekable();
        differing.peek().is_some() && differing.all(|node| self.results.contains(node))
    }

    fn visit(&mut self, place: usize) {
        let flow = self.flow;
        // A variable only passes a value on.
        if matches!(flow.instructions[place], Instruction::Local(..)) {
            return;
        }
        if self.changes[place] == Change::Operands
            || flow.operands[place].iter().any(|all| self.differs(place, all))
        {
            self.changes[place] = Change::Operands;
            let is_check = match &flow.instructions[place] {
                Instruction::Jump(_, target) => {
                    [place + 1, *target].iter().any(|next| flow.throws.get(*next) == Some(&true))
                }
                Instruction::Member(INVOKEVIRTUAL.., method) => {
                    let program = self.analysis.program;
                    self.depth == 0
                        && (idioms::is_check(method)
                            || program.declaration(self.side, method).is_some_and(|id| !program.is_kept(id)))
                }
                _ => false,
            };
            self.checks.extend(is_check.then_some(place));
            if self.values.insert(place)
                && let Ok(index) = flow.branches.binary_search_by_key(&place, |branch| branch.0)
            {
                for change in &mut self.changes[flow.branches[index].1.clone()] {
                    *change = Change::Condition.max(*change);
                }
            }
        }
        match &flow.instructions[place] {
            Instruction::Member(opcode @ INVOKEVIRTUAL.., method) if !idioms::is_logging(method) => {
                self.call(place, place, *opcode, method);
                if idioms::calls_its_argument(method) {
                    for node in flow.operands[place].iter().flat_map(|sources| sources.iter()) {
                        if let Some(Instruction::Dynamic(lambda)) = flow.instructions.get(*node)
                            && let Some(Value::Handle(kind, body)) = lambda.bootstrap.get(2)
                            && self.call(place, *node, names::of_handle(*kind), body)
                        {
                            self.values.insert(*node);
                        }
                    }
                }
            }
            _ if self.changes[place] == Change::None => {}
            Instruction::Plain(IRETURN..RETURN) => self.effects.changes_result = true,
            Instruction::Member(opcode @ (PUTFIELD | PUTSTATIC), field) => {
                let root = if *opcode == PUTFIELD { Root::Parameter(0) } else { Root::Static };
                self.write(place, place, (root, self.analysis.program.declaration(self.side, field)), false);
            }
            // The stores to arrays.
            Instruction::Plain(79..=86) => self.write(place, place, (Root::Parameter(0), None), false),
            _ => {}
        }
    }

    /// The operands of the place `arguments` go to the method. Returns whether its code gives another result.
    fn call(&mut self, place: usize, arguments: usize, opcode: u8, method: &Member) -> bool {
        let (analysis, mut changes_result) = (self.analysis, false);
        let named = analysis.changed.get(key(&method.owner, &method.name)).filter(|_| self.depth == 0);
        let is_exact = named.is_some() && analysis.program.is_exact(method);
        let named = named.into_iter().flatten().filter(|(target, _)| !is_exact || target[0] == method.owner);
        for (_, effects) in named.filter(|(target, _)| analysis.program.may_reach(method, **target)) {
            changes_result |= effects.changes_result || opcode == NEW;
            self.checks.extend(effects.changes_check.then_some(place));
            self.effects.causes.extend(&effects.causes);
            effects.writes.iter().for_each(|location| self.write(place, arguments, *location, true));
        }
        self.values.extend(changes_result.then_some(place));
        self.results.extend(changes_result.then_some(place));
        if self.changes[place] != Change::None {
            let declared = analysis.program.declaration(self.side, method);
            let target = declared.filter(|_| self.depth < CALLEE_DEPTH);
            let known = target.and_then(|target| analysis.callee((self.side, target, self.depth + 1)));
            let is_passed = |sources: &Sources| match self.depth {
                0 => self.differs(arguments, sources),
                _ => sources.iter().any(|node| *node >= self.flow.instructions.len()),
            };
            self.effects.is_cut |= known.as_ref().map_or(declared != target, |own| own.is_cut)
                && self.flow.operands[arguments].iter().skip((opcode != INVOKESTATIC).into()).any(is_passed);
            let mut writes = known.as_ref().map_or_default(|effects| effects.writes.clone());
            if known.is_none() || method.name == CONSTRUCTOR && self.is_fresh(arguments) {
                let slot = idioms::changed_argument(opcode, method).filter(|_| method.owner != names::OBJECT);
                writes.extend(slot.map(|slot| (Root::Parameter(slot), None)));
                writes.extend(
                    (opcode == INVOKESTATIC && idioms::changes_global_state(method))
                        .then_some((Root::Static, None)),
                );
            }
            for location in writes {
                self.write(place, arguments, location, false);
            }
        }
        changes_result
    }

    fn is_fresh(&self, place: usize) -> bool {
        self.flow.operand(place, 0).iter().all(|node| *node < self.flow.instructions.len())
    }

    /// Notes a write whose parameters are the operands of the place `arguments`. Added and removed fields are judged elsewhere.
    fn write(&mut self, place: usize, arguments: usize, (root, field): Location<'p>, is_in_callee: bool) {
        let bases = match root {
            Root::Parameter(slot) => self.locations(arguments, slot),
            _ => [(root, None)].into(),
        };
        for (root, first) in bases {
            match root {
                _ if first.iter().chain(&field).any(|field| !self.analysis.program.is_kept(*field)) => {}
                Root::Local(node) => {
                    if is_in_callee || self.changes[place] > self.changes[node] || self.is_chosen(place, node)
                    {
                        self.values.insert(node);
                    }
                }
                _ => _ = self.writes.insert((place, (root, first.or(field)))),
            }
        }
    }

    /// Where the object in an operand may come from. The result of a call counts as a part of the receiver.
    pub(super) fn locations(&self, place: usize, slot: usize) -> BTreeSet<Location<'p>> {
        let (flow, mut found, mut seen) = (self.flow, BTreeSet::new(), BTreeSet::new());
        let declared = |field| self.analysis.program.declaration(self.side, field);
        let mut pending = vec![(place, slot, None)];
        while let Some((place, slot, field)) = pending.pop() {
            for node in flow.operand(place, slot).into_iter().filter(|node| seen.insert(*node)) {
                match flow.instructions.get(node) {
                    None => _ = found.insert((Root::Parameter(node - flow.instructions.len()), field)),
                    Some(Instruction::Member(GETSTATIC, member)) => {
                        found.insert((Root::Static, declared(member)));
                    }
                    Some(Instruction::Member(GETFIELD, member)) => pending.push((node, 0, declared(member))),
                    Some(Instruction::Plain(AALOAD)) => pending.push((node, 0, field)),
                    Some(instruction) => {
                        found.insert((Root::Local(node), field));
                        match instruction {
                            Instruction::Member(INVOKESTATIC, method) if self.is_static_getter(method) => {
                                found.insert((Root::Static, field));
                            }
                            Instruction::Member(opcode, _) if *opcode != INVOKESTATIC => {
                                pending.push((node, 0, field));
                            }
                            _ => {}
                        }
                    }
                }
            }
        }
        found
    }

    fn is_static_getter(&self, method: &Member) -> bool {
        let program = self.analysis.program;
        let code = program
            .declaration(self.side, method)
            .and_then(|id| program.method(self.side, id)?.code.as_ref());
        code.is_some_and(|code| matches!(code.instructions[..], [.., Instruction::Member(GETSTATIC, _), _]))
    }

    /// The caches whose hits skip a changed check, so that input which the old code has admitted stays admitted.
    pub(super) fn bypassing_caches(&self) -> BTreeSet<Location<'p>> {
        let (flow, mut found) = (self.flow, BTreeSet::new());
        let calls = |place: usize, names: &[&str]| matches!(flow.instructions.get(place), Some(Instruction::Member(INVOKEVIRTUAL.., method)) if names.contains(&&*method.name));
        for place in self.checks.iter().filter(|place| calls(**place, &["computeIfAbsent"])) {
            found.extend(self.locations(*place, 0));
        }
        for (branch, places) in &flow.branches {
            let is_check = |place: &usize| {
                self.checks.contains(place)
                    || self.changes[*place] == Change::Operands
                        && matches!(flow.instructions[*place], Instruction::Jump(..))
            };
            for lookup in flow
                .operand(*branch, 0)
                .into_iter()
                .filter(|node| calls(*node, &["get", "getIfPresent", "contains", "containsKey"]))
            {
                let after_check = places.clone().skip_while(|place| !is_check(place));
                for store in after_check.filter(|place| calls(*place, &INSERTIONS)) {
                    found.extend(&self.locations(lookup, 0) & &self.locations(store, 0));
                }
            }
        }
        found.retain(|(root, field)| {
            !matches!(root, Root::Local(_)) && field.is_some_and(|field| self.analysis.program.is_kept(field))
        });
        found
    }

    /// Whether a write keeps a computed value for later calls, or happens only in the first call.
    pub(super) fn fills_cache(&self, place: usize, location: Location<'p>) -> bool {
        let (flow, program) = (self.flow, self.analysis.program);
        let value = flow.operands[place].last().filter(|value| self.differs(place, value));
        let is_read_back = |value: &Sources| {
            flow.instructions.iter().enumerate().any(|(at, instruction)| match instruction {
                Instruction::Plain(IRETURN..RETURN) => {
                    flow.operand(at, 0).iter().any(|node| value.contains(node))
                }
                Instruction::Member(INVOKEVIRTUAL.., method) => {
                    method.name == "get"
                        && self.locations(at, 0).contains(&location)
                        && !flow.slice(place).contains(&at)
                }
                _ => false,
            })
        };
        if let (Some(value), Some([_, name, _]), Instruction::Member(_, member)) =
            (value, location.1, &flow.instructions[place])
            && (member.name == "computeIfAbsent"
                || member.name.starts_with("put")
                    && (name.to_lowercase().contains("cache") || is_read_back(value)))
        {
            return true;
        }
        flow.branches.iter().filter(|(_, places)| places.contains(&place)).any(|(branch, places)| {
            let [node] = flow.operand(*branch, 0)[..] else { return false };
            let Some(Instruction::Member(read @ (GETFIELD | GETSTATIC), flag)) = flow.instructions.get(node)
            else {
                return false;
            };
            let is_write = |(user, opcode): &(Id<'_>, u8)| *opcode == read + 1 && !user[1].starts_with('<');
            let is_lazy_constant = || {
                matches!(flow.instructions[*branch], Instruction::Jump(IFNONNULL, _))
                    && value.is_some()
                    && flow.is_constant(place)
            };
            let has_one_write = |flag| program.users(flag).into_iter().filter(is_write).count() == 1;
            (flag.descriptor == "Z" || flag.descriptor.len() > 1)
                && (self.changes[place] != Change::Condition || self.is_chosen(place, *branch))
                && flow.instructions[places.clone()].contains(&Instruction::Member(read + 1, flag.clone()))
                && program.declaration(self.side, flag).is_some_and(|flag| {
                    *read == GETSTATIC
                        || location.1 == Some(flag) && is_lazy_constant()
                        || has_one_write(flag)
                })
        })
    }
}
