//! Finds the frames that must not call the other build's functions, so that a switch has to wait for them.
//!
//! Independent changes of a caller and a callee need no wait. Changes depend on each other if work moves between the two,
//! if an argument, a result or a message changes its meaning, or if two functions change a lock or a variable that spans both.

mod messages;
mod results;
mod work;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use suture_delta::refusal::{Refusal, RefusalCode};
use suture_flow::{Action, Body, Phases as _, Program as _, reach};

use super::RESTART;
use super::edits::{Edit, Edits};
use super::escapes::Uses;
use crate::analysis::{Analysis, Input, Output, Sink};
use crate::link_map::Id;
use crate::names;
use work::{Difference, Work};

/// Within how many calls the common caller of two functions that belong together is looked for first.
const PAIR_DEPTH: usize = 3;
/// Within how many calls any work may move between the code of different authors.
const MOVE_DEPTH: usize = 2;
const ON_STACK: &str = "has an object on its stack that the other build has on the heap";

/// The code of one function that has to be free of goroutines.
#[derive(Debug, Clone, Default)]
pub(crate) struct Wait {
    pub(crate) why: String,
    /// Its offsets, or none for all of it.
    pub(crate) parts: Vec<Range<usize>>,
    /// The replaced functions whose other version it must not meet. An empty name stands for an unknown one.
    pub(crate) partners: BTreeSet<String>,
    /// Those of them that matter only because they may get an object on its stack.
    pub(crate) borrowers: BTreeSet<String>,
}

impl Wait {
    pub(super) fn merge(&mut self, other: &Self) {
        let others = &(&self.partners - &self.borrowers) | &(&other.partners - &other.borrowers);
        self.partners.extend(other.partners.iter().cloned());
        self.borrowers = &self.partners - &others;
        if self.parts.is_empty() || other.parts.is_empty() {
            self.parts.clear();
        } else {
            self.parts.extend(
                other.parts.iter().filter(|part| !self.parts.contains(part)).cloned().collect::<Vec<_>>(),
            );
        }
    }
}

#[derive(Default)]
pub(super) struct Mixed {
    /// In the old build and in the new one.
    pub(super) awaited: [BTreeMap<Id, Wait>; 2],
    pub(super) refusals: Vec<Refusal>,
}

pub(super) fn find(edits: &Edits<'_, '_>) -> Mixed {
    let mut found = Mixed::default();
    if edits.all.len() < 2 {
        return found;
    }
    let all: Vec<_> = edits.all.iter().map(|edit| (edit, Difference::of(edits, edit))).collect();
    let replaced = || all.iter().filter(|(edit, _)| edit.is_replaced);
    for (side, analysis) in edits.sides.iter().enumerate() {
        let leading = callers(analysis, replaced().map(|(edit, _)| edit.ids[side]), usize::MAX);
        for edit in &edits.all {
            let function = edit.ids[side];
            match passes_otherwise(edits, edit, side, &leading) {
                Some((why, Some(callee))) => found.wait(side, function, why, Some(callee)),
                // Any replaced function below may get the object. A call of a value gets none that is on the stack.
                Some((why, None)) => {
                    let callees = |id| analysis.targets(id).filter(|id| leading.contains(id));
                    let below = reach(callees(function), usize::MAX, callees);
                    let all = replaced().map(|(other, _)| other.ids[side]).filter(|id| below.contains(id));
                    let mut borrowers: BTreeSet<_> = all.map(|id| analysis.name(id).to_owned()).collect();
                    borrowers.extend(borrowers.is_empty().then(String::new));
                    let wait = Wait { why, parts: Vec::new(), partners: borrowers.clone(), borrowers };
                    found.awaited[side].insert(function, wait);
                }
                None => {}
            }
        }
        for (inner, below) in replaced() {
            let (callee, above) = (inner.ids[side], std::cell::OnceCell::new());
            for (outer, work) in
                all.iter().filter(|(outer, work)| outer.ids != inner.ids && work.depends_on(below, side))
            {
                let function = outer.ids[side];
                // No mere comparison moves to a distant function of other authors.
                if !names::have_same_authors(analysis.name(function), analysis.name(callee))
                    && !work.belongs_with(below)
                    && !callers(analysis, [callee], MOVE_DEPTH).contains(&function)
                {
                    continue;
                }
                if above.get_or_init(|| callers(analysis, [callee], usize::MAX)).contains(&function)
                    || may_call_indirectly(analysis, function, callee)
                    || work.belongs_with(below) && messages::feeds(analysis, callee, function)
                {
                    found.wait(
                        side,
                        function,
                        format!("shares its work with {} in another way", analysis.name(callee)),
                        Some(analysis.name(callee)),
                    );
                }
            }
        }
    }
    for edit in &edits.all {
        if let Some(callee) = results::reinterpreted(edits, edit) {
            for (side, id) in edit.ids.into_iter().enumerate() {
                found.wait(
                    side,
                    id,
                    format!("reads the result of {callee} in another way than the other build"),
                    Some(callee),
                );
            }
        }
        if let Some(sender) = messages::sender_of_new_kind(edits, edit) {
            found.wait(
                0,
                edit.ids[0],
                format!("has no case for a message that the new {sender} sends"),
                None,
            );
        }
    }
    for (first, earlier) in replaced() {
        for (second, later) in replaced().filter(|(second, _)| second.ids != first.ids) {
            let is_lock = earlier.changes_acquiring && later.changes_releasing;
            if is_lock || earlier.belongs_with(later) {
                found.pair(edits, [first, second], is_lock);
            }
        }
    }
    found
}

impl Mixed {
    fn wait(&mut self, side: usize, function: Id, why: String, partner: Option<&str>) {
        let wait = self.awaited[side].entry(function).or_insert(Wait { why, ..Wait::default() });
        wait.parts.clear();
        wait.borrowers.remove(partner.unwrap_or_default());
        wait.partners.insert(partner.unwrap_or_default().to_owned());
    }

    /// No goroutine may have called the first function in one build, and call the second in the other.
    fn pair(&mut self, edits: &Edits<'_, '_>, pair: [&Edit<'_>; 2], is_lock: bool) {
        let [first, second] = pair.map(|edit| edits.sides[0].name(edit.ids[0]));
        let mut has_caller = false;
        for (side, analysis) in edits.sides.iter().enumerate() {
            let within = |depth| pair.map(|edit| callers(analysis, [edit.ids[side]], depth));
            let mut above = within(PAIR_DEPTH);
            // Far callers in the standard library include `Read`, where each idle connection would block the switch.
            if !is_lock
                && ![first, second].into_iter().any(names::is_standard)
                && above[0].is_disjoint(&above[1])
            {
                above = within(usize::MAX);
            }
            for function in above[0].intersection(&above[1]) {
                let body = analysis.body(*function);
                let [mut starts, ends] = [0, 1].map(|index| {
                    let leads = |id: Id| above[index].contains(&id) && !above[1 - index].contains(&id);
                    (0..body.steps.len()).filter(|at| body.target(*at).is_some_and(leads)).collect::<Vec<_>>()
                });
                // Startup code counts as already run, and no wait would end.
                starts.retain(|at| is_lock || analysis.runs_at((*function, *at)).only_once().is_none());
                // Only a lock stays held from one round of a serving loop to the next.
                let serving = analysis.serving(*function);
                let is_head = |at: &usize| {
                    !is_lock && body.previous[*at].iter().any(|before| !serving.contains(before))
                };
                let parts =
                    between(&body, &starts, &ends, &serving.iter().copied().filter(is_head).collect());
                if !parts.is_empty() {
                    has_caller = true;
                    let why = format!("calls {first} and then {second}, which change together");
                    let partners = [first, second].map(str::to_owned).into();
                    let wait = Wait { why, parts, partners, ..Wait::default() };
                    self.awaited[side]
                        .entry(*function)
                        .and_modify(|known| known.merge(&wait))
                        .or_insert(wait);
                }
            }
        }
        if is_lock && !has_caller {
            let message = format!(
                "it takes a lock that {second} releases, both change that, and no stack shows who holds the lock"
            );
            let help = format!("keep the lock as it is, or {RESTART}");
            self.refusals.push(edits.pairs.new.refusal(
                pair[0].ids[1],
                RefusalCode::NeverReturns,
                &message,
                &help,
            ));
        }
    }
}

/// The offsets at which a frame is between two calls, or in one. No way from a serving loop leads through its `heads`.
fn between(body: &Body<'_>, starts: &[usize], ends: &[usize], heads: &BTreeSet<usize>) -> Vec<Range<usize>> {
    let is_call = |at: &usize| body.is(*at, Action::Call);
    let mut steps = BTreeSet::new();
    for start in starts.iter().copied().filter(is_call) {
        let is_near = |at: &usize| !heads.contains(at) || !body.after(*at, |_, _| true).contains(&start);
        let near = body.after(start, |_, to| is_near(&to));
        let ends: Vec<_> = ends.iter().copied().filter(|end| near.contains(end)).collect();
        let until = |at: usize| if ends.contains(&at) && is_call(&at) { &[][..] } else { &body.next[at] };
        let after = reach([start], usize::MAX, |at| until(at).iter().copied().filter(is_near));
        let before = reach(ends.iter().copied(), usize::MAX, |at| {
            body.previous[at].iter().copied().filter(move |_| at != start)
        });
        // A deferred call runs when the function ends.
        let is_deferred = !ends.iter().all(is_call);
        steps.extend(after.into_iter().filter(|at| is_deferred || before.contains(at)));
    }
    let steps: Vec<_> = steps.into_iter().collect();
    // A frame has the address behind its call.
    let part = |run: &[usize]| {
        body.steps[run[0]].bytes.start + usize::from(starts.contains(&run[0]))
            ..body.steps[run[run.len() - 1]].bytes.end + 1
    };
    steps.chunk_by(|a, b| a + 1 == *b).map(part).collect()
}

/// Some functions, and those whose direct calls lead to them.
pub(super) fn callers(
    analysis: &Analysis<'_, '_>,
    functions: impl IntoIterator<Item = Id>,
    depth: usize,
) -> BTreeSet<Id> {
    reach(functions, depth, |id| analysis.using(id))
}

pub(super) fn may_call_indirectly(analysis: &Analysis<'_, '_>, function: Id, callee: Id) -> bool {
    let body = analysis.body(function);
    let is_value = |id: Id| {
        analysis.users(id).any(|user| {
            analysis
                .receivers(user, id)
                .iter()
                .any(|receiver| receiver.is_some_and(|name| name != "runtime.newproc"))
        })
    };
    body.all(Action::Call).any(|at| body.target(at).is_none())
        && callers(analysis, [callee], 1).into_iter().any(is_value)
}

/// Why the arguments of a frame on one side don't suit the functions of the other, and the callee if only that matters.
/// `leading` reach a replaced function.
fn passes_otherwise<'d>(
    edits: &Edits<'_, 'd>,
    edit: &Edit<'d>,
    side: usize,
    leading: &BTreeSet<Id>,
) -> Option<(String, Option<&'d str>)> {
    // The compiler passes the bytes of a string itself to a function that doesn't write to them.
    const COPY: Input<'_> = Input::Symbol("runtime.stringtoslicebyte");
    let (analysis, function) = (&edits.sides[side], edit.ids[side]);
    analysis.targets(function).find(|id| leading.contains(id))?;
    let [here, there] = [side, 1 - side].map(|side| Uses::of(edits.sides[side].program, edit.ids[side]));
    if here.keeps_more_than(&there) {
        return Some((ON_STACK.to_owned(), None));
    }
    let (body, ours, theirs) = (analysis.body(function), &edit.outputs[side], &edit.outputs[1 - side]);
    let is_allocator =
        |input: &Input<'_>| matches!(input, Input::Symbol(name) if super::escapes::is_allocator(name));
    let why = |output: &Output<'_>| {
        let Sink::Argument(name, _) = output.sink else { return None };
        let callee = body.target(output.at).filter(|id| leading.contains(id))?;
        let is_replaced = edits.all.iter().any(|other| other.is_replaced && other.ids[side] == callee);
        theirs.iter().filter(|other| other.sink == output.sink && !other.is_among(ours)).find_map(|other| {
            let lacking = || other.inputs.difference(&output.inputs);
            let is_only_copied_here = output.inputs.contains(&COPY) && !other.inputs.contains(&COPY);
            if output.inputs.contains(&Input::Frame)
                && !is_only_copied_here
                && (!other.inputs.contains(&Input::Frame) || lacking().any(is_allocator))
            {
                return Some((ON_STACK.to_owned(), None));
            }
            let differs = lacking().any(|input| *input == COPY || is_replaced && *input != Input::Frame);
            let why = || format!("passes other arguments to {name} than the other build");
            differs.then(|| (why(), Some(analysis.name(callee))))
        })
    };
    ours.iter().filter(|output| !output.is_among(theirs)).find_map(why)
}

impl Difference<'_> {
    /// Whether a frame of this caller on one side would skip or repeat work with the callee of the other side.
    fn depends_on(&self, callee: &Self, side: usize) -> bool {
        let (ours, theirs) = (&self.surplus[side], &self.surplus[1 - side]);
        let is_skipped = !theirs.is_disjoint(&callee.surplus[side]);
        // A check does no harm if it runs twice.
        let is_repeated = ours
            .intersection(&callee.surplus[1 - side])
            .any(|work| !matches!(work, Work::Check | Work::Limit(_)));
        is_skipped || is_repeated
    }

    /// Whether this function hands work to another, takes some from it, or begins to share a variable with it.
    fn belongs_with(&self, other: &Self) -> bool {
        [0, 1].into_iter().any(|side| {
            self.surplus[side].intersection(&other.surplus[1 - side]).any(Work::is_distinctive)
                || self.surplus[side]
                    .intersection(&other.surplus[side])
                    .any(|work| matches!(work, Work::Write(_)))
        })
    }
}
