//! The control flow of one function, and the ways of its values through registers and its frame.

use std::collections::BTreeSet;

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};
use rustc_hash::FxHashSet;

use super::loans::{self, Loan};
use super::{passing, reach};
use crate::arch::{self, Action, Operation, PASSED, Place};
use crate::descriptor::ITAB_METHODS;
use crate::link_map::Id;
use crate::names;
use crate::program::Program;

/// The step that has written a place, or `None` for a parameter.
pub(crate) type Origin = (Option<usize>, Place);

pub(crate) struct Body<'d> {
    /// A call reads its arguments, and writes its results that are no errors. A return reads those.
    pub(crate) steps: Vec<Operation>,
    /// The symbol that each step refers to.
    pub(crate) targets: Vec<Option<(Id, &'d str)>>,
    /// The offset in that symbol.
    pub(super) offsets: Vec<i64>,
    pub(crate) next: Vec<Vec<usize>>,
    pub(crate) previous: Vec<Vec<usize>>,
    /// The distance from its stack pointer to that of its caller.
    frame_size: u64,
    loans: Vec<Loan>,
    /// The calls that put an element of a container into a slot.
    filled: Vec<(usize, Place)>,
}

/// A field in code: its offset, its target, and the offset in that.
pub(crate) type Link = (usize, Id, i64);

/// The steps that a search has passed, for each place.
#[derive(Default)]
struct Visited(Vec<(Place, Vec<bool>)>);

impl<'d> Body<'d> {
    pub(super) fn read(program: &Program<'_, 'd>, function: Id) -> Self {
        let symbol = program.symbol(function);
        let fields = symbol.references.iter().filter(|reference| reference.field().is_some());
        let links: Vec<_> =
            fields.map(|reference| (reference.offset as usize, reference.target, reference.addend)).collect();
        Self::of_code(program, function, program.bytes(symbol), &links)
    }

    /// Decodes any version of a function. `links` ascend, and lead to symbols of `program`.
    pub(crate) fn of_code(program: &Program<'_, 'd>, function: Id, code: &[u8], links: &[Link]) -> Self {
        let link = |bytes: std::ops::Range<usize>| {
            links[..links.partition_point(|link| link.0 < bytes.end)]
                .last()
                .filter(|link| link.0 >= bytes.start)
        };
        let duff = |bytes| {
            link(bytes).filter(|link| program.symbol(link.1).name == "runtime.duffcopy").map(|link| link.2)
        };
        let (mut steps, mut targets, frame_size) =
            (arch::operations(code, duff), Vec::new(), arch::frame_size(code));
        // An addend is lower by the distance from its field to the end of the instruction.
        let offsets = steps
            .iter()
            .map(|step| {
                link(step.bytes.clone())
                    .map_or(0, |link| link.2.wrapping_add((step.bytes.end - link.0) as i64))
            })
            .collect();
        for step in &mut steps {
            let target = link(step.bytes.clone()).map(|link| program.behind_value(link.1));
            let target = target.filter(|id| program.symbol(*id).name != "runtime.duffcopy");
            match step.action {
                Action::Call => describe_call(program, target, step),
                Action::Return => {
                    let results = passing::places(program, function, true).into_iter();
                    step.reads = results.map(|place| place.shifted(frame_size)).collect();
                }
                _ => {}
            }
            targets.push(target.map(|id| (id, program.symbol(id).name)));
        }
        let (next, previous) = (vec![Vec::new(); steps.len()], vec![Vec::new(); steps.len()]);
        let mut body = Self {
            steps,
            targets,
            offsets,
            next,
            previous,
            frame_size,
            loans: Vec::new(),
            filled: Vec::new(),
        };
        body.connect();
        body.ignore_stack_growth();
        body.add_small_fields();
        body.pass_messages();
        body.filled = body.filled_slots();
        body.loans = loans::find(program, &body);
        body
    }

    /// The registers are saved for `morestack` before the frame exists, so those slots are none of the frame's.
    fn ignore_stack_growth(&mut self) {
        let call = self
            .targets
            .iter()
            .rposition(|target| target.is_some_and(|(_, name)| name.starts_with("runtime.morestack")));
        let before = self.steps[..call.unwrap_or(0)].iter_mut().rev();
        before.take_while(|step| step.action == Action::Copy).for_each(|step| step.reads.clear());
    }

    /// A step that moves several words of the frame also moves the fields that begin inside them.
    fn add_small_fields(&mut self) {
        let all = self.steps.iter().flat_map(|step| step.reads.iter().chain(&step.writes));
        let mut seen = FxHashSet::default();
        let small: Vec<_> =
            all.copied().filter(|place| place.word() != *place && seen.insert(*place)).collect();
        for places in self.steps.iter_mut().flat_map(|step| [&mut step.reads, &mut step.writes]) {
            if !small.is_empty() && places.iter().filter(|place| matches!(place, Place::Slot(_))).count() > 1
            {
                let inside: Vec<_> =
                    small.iter().copied().filter(|field| places.contains(&field.word())).collect();
                places.extend(inside);
            }
        }
    }

    /// A message for a channel leaves through slots that the function only writes.
    fn pass_messages(&mut self) {
        let sends: Vec<_> = self.calls().filter(|at| names::sends(self.callee(*at))).collect();
        if sends.is_empty() {
            return;
        }
        let mut known: FxHashSet<_> = self.steps.iter().flat_map(|step| &step.reads).collect();
        let written = self.steps.iter().flat_map(|step| &step.writes);
        let slots: Vec<_> =
            written.filter(|place| matches!(place, Place::Slot(_)) && known.insert(place)).copied().collect();
        for at in sends {
            self.steps[at].reads.extend(&slots);
        }
    }

    /// The slots that an argument of a call points to.
    pub(super) fn lent(&self, call: usize, argument: Place) -> impl Iterator<Item = Place> {
        let loans = self.loans.iter().filter(move |loan| (loan.call, loan.argument) == (call, argument));
        loans.flat_map(|loan| loan.slots.iter().copied())
    }

    /// The place in which this function finds a parameter or leaves a result that its caller has in `place`.
    pub(crate) fn inside(&self, place: Place) -> Place {
        place.shifted(self.frame_size)
    }

    /// The reverse of [`Self::inside`].
    pub(crate) fn outside(&self, place: Place) -> Place {
        place.shifted(self.frame_size.wrapping_neg())
    }

    fn connect(&mut self) {
        let len = self.steps.len();
        for (at, step) in self.steps.iter().enumerate() {
            let jump = step.jump.map(|to| self.steps.partition_point(|other| other.bytes.start < to));
            let all = step.falls_through.then_some(at + 1).into_iter().chain(jump);
            // The jump to the entry only repeats the check of the stack.
            for to in all.filter(|to| (1..len).contains(to)) {
                self.next[at].push(to);
                self.previous[to].push(at);
            }
        }
        // The cases of a jump table are the code that nothing else leads to.
        let cases: Vec<_> = (1..len).filter(|at| self.previous[*at].is_empty()).collect();
        for at in (0..len).filter(|at| self.steps[*at].action == Action::Switch) {
            for case in &cases {
                self.next[at].push(*case);
                self.previous[*case].push(at);
            }
        }
    }

    pub(crate) fn target(&self, at: usize) -> Option<Id> {
        self.targets[at].map(|(id, _)| id)
    }

    pub(crate) fn steps_with(&self, id: Id) -> impl Iterator<Item = usize> {
        (0..self.steps.len()).filter(move |at| self.target(*at) == Some(id))
    }

    pub(crate) fn calls(&self) -> impl Iterator<Item = usize> {
        (0..self.steps.len()).filter(|at| self.steps[*at].action == Action::Call)
    }

    /// For an indirect call: the step that loads its address, the place of the table, and the offset in that.
    pub(crate) fn table_load(&self, at: usize) -> Option<(usize, Place, u64)> {
        let address = self.steps[at].reads.first().filter(|_| self.is_indirect(at))?;
        self.origins(at, *address).into_iter().find_map(|(origin, _)| {
            let (table, offset) = self.steps[origin?].pointer?;
            Some((origin?, table, offset))
        })
    }

    pub(crate) fn is_indirect(&self, at: usize) -> bool {
        self.steps[at].action == Action::Call && self.targets[at].is_none()
    }

    /// Whether a step calls a function value, and no method of an interface.
    pub(crate) fn calls_value(&self, at: usize) -> bool {
        self.table_load(at).is_some_and(|(.., offset)| offset < ITAB_METHODS as u64)
    }

    /// The name of the function that a step calls directly, or an empty one.
    pub(crate) fn callee(&self, at: usize) -> &'d str {
        self.targets[at].filter(|_| self.steps[at].action == Action::Call).map_or("", |(_, name)| name)
    }

    pub(crate) fn allocates(&self, at: usize) -> bool {
        let allocators = ["runtime.newobject", "runtime.mallocgc", "runtime.make"];
        allocators.iter().any(|start| self.callee(at).starts_with(start))
    }

    /// Whether a store fills a new element of a slice.
    pub(crate) fn appends(&self, store: usize) -> bool {
        let addresses = |at: usize| {
            let step = &self.steps[at];
            let base =
                step.pointer.filter(|_| at == store || step.action == Action::Compute).map(|(base, _)| base);
            let operands = step.reads.iter().copied().filter(|_| step.action == Action::Compute);
            operands
                .chain(base)
                .flat_map(move |place| self.origins(at, place))
                .filter_map(|(origin, _)| origin)
        };
        reach([store], 2, addresses).into_iter().any(|at| self.callee(at).starts_with("runtime.growslice"))
    }

    /// Whether the function appends its argument to a slice, and then wakes the consumer.
    pub(super) fn enqueues(&self, store: usize) -> bool {
        let wakes = |at: usize| {
            at > store && ["runtime.selectnbsend", "sync.(*Cond).Signal"].contains(&self.callee(at))
        };
        let mut values = self.steps[store].reads.iter().flat_map(|place| self.origins(store, *place));
        self.calls().any(wakes) && self.appends(store) && values.all(|(origin, _)| origin.is_none())
    }

    /// Whether it compares a variable with zero, as it does to find out whether that is set.
    pub(crate) fn tests(&self, variable: Id) -> bool {
        self.steps_with(variable).any(|at| self.is_tested(at))
    }

    /// Whether it compares the memory that a step reads with zero.
    pub(crate) fn is_tested(&self, at: usize) -> bool {
        let is_test = |at: usize, operand: Option<Place>| {
            let step = &self.steps[at];
            (step.action, step.number) == (Action::Compare, 0)
                && step.reads.iter().all(|place| Some(*place) == operand)
        };
        let mut users = self.steps[at].writes.iter().flat_map(|place| self.uses(Some(at), *place));
        is_test(at, None)
            || users.any(|(user, place)| self.steps[user].pointer.is_none() && is_test(user, Some(place)))
    }

    /// The steps of each outermost loop.
    pub(crate) fn loops(&self) -> Vec<BTreeSet<usize>> {
        let edges =
            (0_u32..).zip(&self.next).flat_map(|(at, next)| next.iter().map(move |to| (at, *to as u32)));
        let parts = kosaraju_scc(&DiGraph::<(), ()>::from_edges(edges)).into_iter();
        parts
            .filter(|part| part.len() > 1)
            .map(|part| part.into_iter().map(NodeIndex::index).collect())
            .collect()
    }

    /// A step, and those that can follow it.
    pub(crate) fn after(&self, at: usize) -> BTreeSet<usize> {
        reach([at], usize::MAX, |step| self.next[step].iter().copied())
    }

    pub(super) fn overwrites(&self, at: usize, place: Place) -> bool {
        let step = &self.steps[at];
        step.writes.contains(&place) || step.action == Action::Call && !matches!(place, Place::Slot(_))
    }

    /// The origins of the value that a step finds in a place. Copies are skipped.
    pub(crate) fn origins(&self, at: usize, place: Place) -> Vec<Origin> {
        self.find_origins(at, place, &[])
    }

    /// Whether a use can get a value that `origin` made before it last ran.
    pub(super) fn outlives_next_run(&self, origin: usize, used: (usize, Place)) -> bool {
        let is_own = |at, place| self.origins(at, place).iter().any(|(own, _)| *own == Some(origin));
        let copies = self.steps.iter().filter(|step| step.action == Action::Copy);
        is_own(used.0, used.1)
            && copies.flat_map(|step| &step.writes).collect::<BTreeSet<_>>().into_iter().any(|&place| {
                !self.overwrites(origin, place)
                    && is_own(origin, place)
                    && self.possible_uses(Some(origin), place).contains(&used)
            })
    }

    /// The same, but an element of a container comes from the call that has put it into the frame.
    pub(super) fn object_origins(&self, at: usize, place: Place) -> Vec<Origin> {
        self.find_origins(at, place, &self.filled)
    }

    fn find_origins(&self, at: usize, place: Place, filled: &[(usize, Place)]) -> Vec<Origin> {
        let (mut found, mut copies, mut visited) = (Vec::new(), vec![(at, place)], Visited::default());
        while let Some((at, place)) = copies.pop() {
            let (seen, mut open) = (visited.of(place, self), vec![at]);
            while let Some(at) = open.pop() {
                if at == 0 {
                    found.push((None, place));
                }
                for &before in &self.previous[at] {
                    let step = &self.steps[before];
                    match () {
                        () if std::mem::replace(&mut seen[before], true) => {}
                        () if !self.overwrites(before, place) && !filled.contains(&(before, place)) => {
                            open.push(before);
                        }
                        () if step.action == Action::Copy => {
                            copies.extend(step.sources_of(place).map(|from| (before, from)));
                        }
                        () => found.push((Some(before), place)),
                    }
                }
            }
        }
        found
    }

    /// The steps that read a value or access memory through it, each with the place where it is then. Copies are skipped.
    pub(crate) fn uses(&self, origin: Option<usize>, place: Place) -> Vec<(usize, Place)> {
        self.find_uses(origin, place, false).0
    }

    /// The same, the loads with that index, the indirect calls that have the value in a register for arguments,
    /// and the calls that get its address.
    pub(crate) fn possible_uses(&self, origin: Option<usize>, place: Place) -> Vec<(usize, Place)> {
        self.find_uses(origin, place, true).0
    }

    /// The places that a value is in or is copied to.
    pub(super) fn places(&self, origin: Option<usize>, place: Place) -> impl Iterator<Item = Place> {
        self.find_uses(origin, place, false).1.0.into_iter().map(|(place, _)| place)
    }

    /// Whether an offset from the stack pointer lies in the caller's frame.
    pub(super) fn is_argument(&self, offset: u64) -> bool {
        offset >= self.frame_size
    }

    fn find_uses(
        &self,
        origin: Option<usize>,
        place: Place,
        has_indirect: bool,
    ) -> (Vec<(usize, Place)>, Visited) {
        let (mut found, mut copies, mut visited) = (Vec::new(), vec![(origin, place)], Visited::default());
        while let Some((origin, place)) = copies.pop() {
            let (seen, mut open) =
                (visited.of(place, self), origin.map_or(vec![0], |at| self.next[at].clone()));
            while let Some(at) = open.pop() {
                let Some(step) = self.steps.get(at).filter(|_| !std::mem::replace(&mut seen[at], true))
                else {
                    continue;
                };
                if step.reads.contains(&place)
                    || step.pointer.is_some_and(|(base, _)| base == place)
                    || has_indirect
                        && (self.is_indirect(at) && PASSED.contains(&place) || step.index() == Some(place))
                {
                    match step.action {
                        Action::Copy => copies.extend(step.copies_of(place).map(|to| (Some(at), to))),
                        _ => found.push((at, place)),
                    }
                }
                if has_indirect && step.action == Action::Call {
                    let loans =
                        self.loans.iter().filter(|loan| loan.call == at && loan.slots.contains(&place));
                    found.extend(loans.map(|loan| (at, loan.argument)));
                }
                if !self.overwrites(at, place) {
                    open.extend(&self.next[at]);
                }
            }
        }
        (found, visited)
    }
}

impl Visited {
    fn of(&mut self, place: Place, body: &Body<'_>) -> &mut [bool] {
        // A value passes few places, so hashing would cost more than it saves.
        let index = self.0.iter().position(|(known, _)| *known == place).unwrap_or(self.0.len());
        if index == self.0.len() {
            self.0.push((place, vec![false; body.steps.len()]));
        }
        &mut self.0[index].1
    }
}

fn describe_call(program: &Program<'_, '_>, callee: Option<Id>, step: &mut Operation) {
    let Some(callee) = callee else {
        // Nothing describes an indirect call. Most have a receiver, which follows the address here.
        step.reads.push(PASSED[0]);
        return;
    };
    let name = program.symbol(callee).name;
    let is_any =
        |starts: &[&str]| starts.iter().any(|start| name.trim_start_matches("runtime.").starts_with(start));
    if is_any(&["gcWriteBarrier", "duff"]) {
        step.action = Action::Compute;
        step.writes
            .extend(name.ends_with(|last: char| last.is_ascii_digit()).then_some(arch::BARRIER_BUFFER));
    } else if name.starts_with("runtime.") && is_any(&["panic", "goPanic", "gopanic", "morestack"]) {
        (step.action, step.falls_through) = (Action::Compute, is_any(&["morestack"]));
    } else if let "runtime.memequal" | "runtime.cmpstring" = name {
        // Assembly has no signature.
        (step.reads, step.writes) = (PASSED[..if is_any(&["cmp"]) { 4 } else { 3 }].into(), vec![PASSED[0]]);
    } else {
        [step.reads, step.writes] =
            [false, true].map(|is_result| passing::places(program, callee, is_result));
    }
}
