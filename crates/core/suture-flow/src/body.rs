//! The control flow of one function, and the ways of its values through registers and its frame.

use std::collections::BTreeSet;

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};
use suture_change::paths::{reach, reached};

use crate::models::{Effect, Models};
use crate::step::{Action, Id, PASSED, Place, Step};

/// A value: the step that has written a place, or `None` for a parameter.
pub type Origin = (Option<usize>, Place);
/// A step, and the place in which it finds a value.
pub type Use = (usize, Place);

/// The code of a function. A step is known by its index, and the first one is the entry.
#[derive(Debug)]
pub struct Body<'d> {
    /// A call reads its arguments, and writes its results that are no errors. A return reads those.
    pub steps: Vec<Step<'d>>,
    /// For each step, those that can follow it. A branch has its target last.
    pub next: Vec<Vec<usize>>,
    /// The reverse of that.
    pub previous: Vec<Vec<usize>>,
    /// The distance from its stack pointer to that of its caller.
    pub frame_size: u64,
    pub(crate) models: &'d Models,
}

/// The steps that a search has passed, for each place.
#[derive(Default)]
struct Visited(Vec<(Place, Vec<bool>)>);

impl<'d> Body<'d> {
    /// Each index in `next` must be that of a step.
    pub fn new(steps: Vec<Step<'d>>, next: Vec<Vec<usize>>, frame_size: u64, models: &'d Models) -> Self {
        Self { previous: suture_change::paths::reversed(&next), steps, next, frame_size, models }
    }

    /// The place in which this function finds a parameter or leaves a result that its caller has in `place`.
    pub fn inside(&self, place: Place) -> Place {
        place.shifted(self.frame_size)
    }

    /// The reverse of [`Self::inside`].
    pub fn outside(&self, place: Place) -> Place {
        place.shifted(self.frame_size.wrapping_neg())
    }

    /// The symbol that a step refers to.
    pub fn target(&self, at: usize) -> Option<Id> {
        self.steps[at].symbol.map(|(id, _)| id)
    }

    /// The steps that refer to a symbol.
    pub fn steps_with(&self, id: Id) -> impl Iterator<Item = usize> {
        (0..self.steps.len()).filter(move |at| self.target(*at) == Some(id))
    }

    /// Whether a step has an action.
    pub fn is(&self, at: usize, action: Action) -> bool {
        self.steps[at].action == action
    }

    /// The steps that have it.
    pub fn all(&self, action: Action) -> impl Iterator<Item = usize> {
        (0..self.steps.len()).filter(move |at| self.is(*at, action))
    }

    /// Whether a step calls an address that it reads.
    pub fn is_indirect(&self, at: usize) -> bool {
        self.is(at, Action::Call) && self.target(at).is_none()
    }

    /// The name of the function that a step calls directly, or an empty one.
    pub fn callee(&self, at: usize) -> &'d str {
        self.steps[at].symbol.filter(|_| self.is(at, Action::Call)).map_or("", |(_, name)| name)
    }

    /// The argument on which that function has an effect.
    pub fn argument(&self, at: usize, effect: Effect) -> Option<Place> {
        self.is(at, Action::Call).then(|| self.models.argument(effect, self.callee(at)))?
    }

    /// Whether it has that effect.
    pub fn does(&self, at: usize, effect: Effect) -> bool {
        self.argument(at, effect).is_some()
    }

    /// Whether a store fills a new element of a slice.
    pub fn appends(&self, store: usize) -> bool {
        let addresses = |at: usize| {
            let is_sum = self.is(at, Action::Compute);
            let operands = self.operands(at).filter(move |_| is_sum);
            operands.chain(self.objects(at).filter(move |_| is_sum || at == store))
        };
        reach([store], 2, addresses).into_iter().any(|at| self.does(at, Effect::Grows))
    }

    /// Whether it compares a variable with zero, as it does to find out whether that is set.
    pub fn tests(&self, variable: Id) -> bool {
        self.steps_with(variable).any(|at| self.is_tested(at))
    }

    /// Whether it compares the memory that a step reads with zero.
    pub fn is_tested(&self, at: usize) -> bool {
        let is_test = |at: usize, operand: Option<Place>| {
            let step = &self.steps[at];
            (step.action, step.number) == (Action::Compare, 0)
                && step.reads.iter().all(|place| Some(*place) == operand)
        };
        is_test(at, None)
            || self
                .users(at)
                .any(|(user, place)| self.steps[user].pointer.is_none() && is_test(user, Some(place)))
    }

    /// The steps of each outermost loop.
    pub fn loops(&self) -> Vec<BTreeSet<usize>> {
        let edges =
            (0_u32..).zip(&self.next).flat_map(|(at, next)| next.iter().map(move |to| (at, *to as u32)));
        let parts = kosaraju_scc(&DiGraph::<(), ()>::from_edges(edges)).into_iter();
        parts
            .filter(|part| part.len() > 1)
            .map(|part| part.into_iter().map(NodeIndex::index).collect())
            .collect()
    }

    /// A step, and those that can follow it along the edges that are open.
    pub fn after(&self, at: usize, is_open: impl Fn(usize, usize) -> bool) -> BTreeSet<usize> {
        let found = reached(&self.next, vec![at], |(from, side)| is_open(from, self.next[from][side]));
        (0..found.len()).filter(|at| found[*at]).collect()
    }

    /// The origins of the value that a step finds in a place. Copies are skipped.
    pub fn origins(&self, at: usize, place: Place) -> Vec<Origin> {
        self.find_origins(at, place, false)
    }

    /// Those of them that are steps.
    pub fn makers(&self, at: usize, place: Place) -> impl Iterator<Item = usize> + use<> {
        self.origins(at, place).into_iter().filter_map(|(origin, _)| origin)
    }

    /// Whether there are none, so that the value is a parameter.
    pub fn is_parameter(&self, at: usize, place: Place) -> bool {
        self.makers(at, place).next().is_none()
    }

    /// The makers of all that a step reads.
    pub fn operands(&self, at: usize) -> impl Iterator<Item = usize> {
        self.steps[at].reads.iter().flat_map(move |place| self.makers(at, *place))
    }

    /// The makers of its pointer.
    pub fn objects(&self, at: usize) -> impl Iterator<Item = usize> {
        self.steps[at].base().into_iter().flat_map(move |base| self.makers(at, base))
    }

    /// With `has_elements`, an element of a container comes from the call that has put it into the frame.
    pub(crate) fn find_origins(&self, at: usize, place: Place, has_elements: bool) -> Vec<Origin> {
        let (mut found, mut copies, mut visited) = (Vec::new(), vec![(at, place)], Visited::default());
        while let Some((at, place)) = copies.pop() {
            let (seen, mut open) = (visited.of(place, self), vec![at]);
            while let Some(at) = open.pop() {
                found.extend((at == 0).then_some((None, place)));
                for &before in &self.previous[at] {
                    let step = &self.steps[before];
                    let fills = || has_elements && step.containers.iter().any(|own| own.1 == Some(place));
                    match step.action {
                        _ if std::mem::replace(&mut seen[before], true) => {}
                        _ if !step.overwrites(place) && !fills() => open.push(before),
                        Action::Copy => copies.extend(step.sources_of(place).map(|from| (before, from))),
                        _ => found.push((Some(before), place)),
                    }
                }
            }
        }
        found
    }

    /// The steps that read a value or access memory through it. Copies are skipped.
    pub fn uses(&self, value: Origin) -> Vec<Use> {
        self.find_uses(value, false).0
    }

    /// Those of all that a step writes.
    pub fn users(&self, at: usize) -> impl Iterator<Item = Use> {
        self.steps[at].writes.iter().flat_map(move |place| self.uses((Some(at), *place)))
    }

    /// The uses, the loads with that index, the indirect calls that have the value in a register for arguments,
    /// and the calls that get its address.
    pub fn possible_uses(&self, value: Origin) -> Vec<Use> {
        self.find_uses(value, true).0
    }

    /// The places that a value is in or is copied to.
    pub fn places(&self, value: Origin) -> impl Iterator<Item = Place> + use<> {
        self.find_uses(value, false).1.0.into_iter().map(|(place, _)| place)
    }

    fn find_uses(&self, value: Origin, has_doubtful: bool) -> (Vec<Use>, Visited) {
        let (mut found, mut copies, mut visited) = (Vec::new(), vec![value], Visited::default());
        while let Some((origin, place)) = copies.pop() {
            let (seen, mut open) =
                (visited.of(place, self), origin.map_or(vec![0], |at| self.next[at].clone()));
            while let Some(at) = open.pop() {
                let Some(step) = self.steps.get(at).filter(|_| !std::mem::replace(&mut seen[at], true))
                else {
                    continue;
                };
                let may_read =
                    || self.is_indirect(at) && PASSED.contains(&place) || step.index == Some(place);
                if step.reads.contains(&place) || step.base() == Some(place) || has_doubtful && may_read() {
                    match step.action {
                        Action::Copy => copies.extend(step.copies_of(place).map(|to| (Some(at), to))),
                        _ => found.push((at, place)),
                    }
                }
                let loans = step.loans.iter().filter(|loan| has_doubtful && loan.1 == place);
                found.extend(loans.map(|loan| (at, loan.0)));
                if !step.overwrites(place) {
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
