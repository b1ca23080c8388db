//! The control flow of one function, and the ways of its values through registers and its frame.

use std::collections::{BTreeSet, HashMap, HashSet};

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};

use super::reach;
use crate::arch::{self, Action, Operation, PASSED, Place};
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
    pub(crate) next: Vec<Vec<usize>>,
    pub(crate) previous: Vec<Vec<usize>>,
    /// Whether a result is too large for registers.
    pub(crate) has_large_result: bool,
}

/// The steps that a search has passed, for each place.
#[derive(Default)]
struct Visited(HashMap<Place, Vec<bool>>);

impl<'d> Body<'d> {
    pub(super) fn read(program: &Program<'_, 'd>, function: Id) -> Self {
        let symbol = program.symbol(function);
        let (mut steps, mut targets) = (arch::operations(program.bytes(symbol)), Vec::new());
        let mut references =
            symbol.references.iter().filter(|reference| reference.field().is_some()).peekable();
        for step in &mut steps {
            let mut target = None;
            while let Some(reference) = references.next_if(|next| (next.offset as usize) < step.bytes.end) {
                target = Some(program.behind_value(reference.target));
            }
            match step.action {
                Action::Call => describe_call(program, target, step),
                Action::Return => step.reads = passed(program, function, true),
                _ => {}
            }
            targets.push(target.map(|id| (id, program.symbol(id).name)));
        }
        let (next, previous) = (vec![Vec::new(); steps.len()], vec![Vec::new(); steps.len()]);
        let has_large_result = program.facts.signature(symbol.address).iter().any(|parameter| {
            parameter.is_result
                && program.facts.registers(parameter.kind).is_none_or(|count| count > PASSED.len())
        });
        let mut body = Self { steps, targets, next, previous, has_large_result };
        body.connect();
        body.pass_slots();
        body
    }

    /// A large result and a message for a channel leave through slots that the function only writes.
    fn pass_slots(&mut self) {
        let is_exit = |at: &usize| {
            self.has_large_result && self.steps[*at].action == Action::Return
                || names::sends(self.callee(*at))
        };
        let exits: Vec<_> = (0..self.steps.len()).filter(is_exit).collect();
        if exits.is_empty() {
            return;
        }
        let mut known: HashSet<_> = self.steps.iter().flat_map(|step| &step.reads).collect();
        let written = self.steps.iter().flat_map(|step| &step.writes);
        let slots: Vec<_> =
            written.filter(|place| matches!(place, Place::Slot(_)) && known.insert(place)).copied().collect();
        for at in exits {
            self.steps[at].reads.extend(&slots);
        }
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

    /// The indirect calls whose addresses are loaded from an offset in a table.
    pub(crate) fn calls_through(&self, offset: u64) -> impl Iterator<Item = usize> {
        self.calls().filter(move |at| {
            let address = self.steps[*at].reads.first().filter(|_| self.targets[*at].is_none());
            let origins = address.into_iter().flat_map(|place| self.origins(*at, *place));
            origins.filter_map(|(origin, _)| self.steps[origin?].pointer).any(|(_, found)| found == offset)
        })
    }

    /// The name of the function that a step calls directly, or an empty one.
    pub(crate) fn callee(&self, at: usize) -> &'d str {
        self.targets[at].filter(|_| self.steps[at].action == Action::Call).map_or("", |(_, name)| name)
    }

    pub(crate) fn allocates(&self, at: usize) -> bool {
        let allocators = ["runtime.newobject", "runtime.mallocgc", "runtime.make"];
        allocators.iter().any(|start| self.callee(at).starts_with(start))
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

    fn overwrites(&self, at: usize, place: Place) -> bool {
        let step = &self.steps[at];
        step.writes.contains(&place) || step.action == Action::Call && !matches!(place, Place::Slot(_))
    }

    /// The origins of the value that a step finds in a place. Copies are skipped.
    pub(crate) fn origins(&self, at: usize, place: Place) -> Vec<Origin> {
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
                        () if !self.overwrites(before, place) => open.push(before),
                        () if step.action == Action::Copy => {
                            copies.extend(step.reads.iter().map(|from| (before, *from)));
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
        let (mut found, mut copies, mut visited) = (Vec::new(), vec![(origin, place)], Visited::default());
        while let Some((origin, place)) = copies.pop() {
            let (seen, mut open) =
                (visited.of(place, self), origin.map_or(vec![0], |at| self.next[at].clone()));
            while let Some(at) = open.pop() {
                let Some(step) = self.steps.get(at).filter(|_| !std::mem::replace(&mut seen[at], true))
                else {
                    continue;
                };
                if step.reads.contains(&place) || step.pointer.is_some_and(|(base, _)| base == place) {
                    match step.action {
                        Action::Copy => copies.extend(step.writes.iter().map(|to| (Some(at), *to))),
                        _ => found.push((at, place)),
                    }
                }
                if !self.overwrites(at, place) {
                    open.extend(&self.next[at]);
                }
            }
        }
        found
    }
}

impl Visited {
    fn of(&mut self, place: Place, body: &Body<'_>) -> &mut [bool] {
        self.0.entry(place).or_insert_with(|| vec![false; body.steps.len()])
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
    } else {
        (step.reads, step.writes) = (passed(program, callee, false), passed(program, callee, true));
    }
}

/// The registers with the parameters of a function, or with its results that are no errors.
fn passed(program: &Program<'_, '_>, function: Id, is_result: bool) -> Vec<Place> {
    let all = typed_registers(program, function, is_result).into_iter();
    all.filter(|(_, kind)| !is_result || *kind != "error").map(|(place, _)| place).collect()
}

/// The registers with the parameters or the results of a function, each with the type that it is a part of.
pub(super) fn typed_registers<'p>(
    program: &'p Program<'_, '_>,
    function: Id,
    is_result: bool,
) -> Vec<(Place, &'p str)> {
    let symbol = program.symbol(function);
    let signature = program.facts.signature(symbol.address);
    let (mut free, mut places) = (&PASSED[..], Vec::new());
    let has_hidden_dictionary = !is_result
        && symbol.name.contains("[go.shape.")
        && signature.iter().all(|parameter| parameter.name != ".dict");
    let kinds =
        signature.iter().filter(|parameter| parameter.is_result == is_result).map(|parameter| parameter.kind);
    for kind in has_hidden_dictionary.then_some("uintptr").into_iter().chain(kinds) {
        if let Some((taken, rest)) =
            program.facts.registers(kind).and_then(|count| free.split_at_checked(count))
        {
            places.extend(taken.iter().map(|place| (*place, kind)));
            free = rest;
        }
    }
    // The debug information of a function that is also inlined lacks its unnamed results.
    if is_result
        && signature.iter().all(|parameter| !parameter.is_result)
        && program.facts.is_inlined(symbol.address)
    {
        places.extend(PASSED[..2].iter().map(|place| (*place, "")));
    }
    places
}
