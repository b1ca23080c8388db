//! Finds the callers that read the result of a replaced function in another way than the other build does.

use std::collections::{BTreeMap, BTreeSet};

use suture_flow::{Action, Body, Operator, Place, Program as _};

use crate::analysis::Analysis;
use crate::changes::edits::{Edit, Edits};
use crate::link_map::Id;
use crate::names;

/// What a function does with the results of one callee.
#[derive(Default)]
struct Reading<'d> {
    /// The constants that it compares them with, and those that it computes with.
    tested: BTreeSet<u64>,
    operands: BTreeSet<u64>,
    /// The next call if a result equals a constant, and the next one otherwise.
    branches: BTreeSet<[&'d str; 2]>,
}

/// The name of a callee whose result has changed its meaning for this function.
pub(super) fn reinterpreted<'d>(edits: &Edits<'_, 'd>, edit: &Edit<'d>) -> Option<&'d str> {
    let called: BTreeSet<_> = edits.sides[0].targets(edit.ids[0]).collect();
    let mut callees = edits.all.iter().filter(|callee| callee.is_replaced && called.contains(&callee.ids[0]));
    let found = callees.find(|callee| {
        let [Some(was), Some(is)] =
            [0, 1].map(|side| Reading::of(&edits.sides[side], edit.ids[side], callee.ids[side]))
        else {
            return false;
        };
        let is_inverted = was
            .branches
            .difference(&is.branches)
            .any(|[equal, other]| is.branches.contains(&[*other, *equal]));
        let [before, after] = [0, 1].map(|side| constants(&edits.sides[side].body(callee.ids[side])));
        let has_moved = |number: &u64| before.get(number) != after.get(number);
        // An old frame would take a new code, such as -1, for an ordinary result.
        let has_other_codes =
            was.tested.symmetric_difference(&is.tested).any(|number| *number != 0 && has_moved(number));
        is_inverted || has_other_codes || was.operands != is.operands && before != after
    });
    found.map(|callee| edits.sides[0].name(callee.ids[0]))
}

/// How often a function computes with each constant.
fn constants(body: &Body<'_>) -> BTreeMap<u64, usize> {
    let mut counts = BTreeMap::new();
    for step in body.steps.iter().filter(|step| step.action == Action::Compute && step.number != 0) {
        if step.writes.iter().any(|place| *place != Place::Flags) {
            *counts.entry(step.number).or_default() += 1;
        }
    }
    counts
}

impl<'d> Reading<'d> {
    /// `None` if the function doesn't call the other.
    fn of(analysis: &Analysis<'_, 'd>, function: Id, callee: Id) -> Option<Self> {
        let (body, mut found) = (analysis.body(function), None::<Self>);
        let signature = analysis.program.facts.signature(analysis.program.symbol(callee).address);
        // The constants for other results are mostly offsets and lengths.
        let is_plain = signature
            .iter()
            .filter(|own| own.is_result)
            .all(|own| own.kind != "string" && !own.kind.starts_with(['*', '[']));
        for call in body.all(Action::Call).filter(|at| body.target(*at) == Some(callee)) {
            let reading = found.get_or_insert_default();
            for (at, _) in body.users(call) {
                let step = &body.steps[at];
                match step.action {
                    Action::Compare if step.pointer.is_none() => {
                        reading.tested.insert(step.number);
                        let jumps = body.uses((Some(at), Place::Flags)).into_iter();
                        reading.branches.extend(jumps.filter_map(|(jump, _)| branches(&body, jump)));
                    }
                    Action::Compute if is_plain && step.number != 0 => reading.operands.extend([step.number]),
                    _ => {}
                }
            }
        }
        found
    }
}

fn branches<'d>(body: &Body<'d>, jump: usize) -> Option<[&'d str; 2]> {
    let [behind, taken] = body.next[jump][..] else { return None };
    let next_call = |first: usize| {
        let steps = std::iter::successors(Some(first), |at| body.next[*at].first().copied());
        let mut callees = steps.take(body.steps.len()).map(|at| body.callee(at));
        callees.find(|name| !name.is_empty() && !names::is_runtime(name)).unwrap_or_default()
    };
    match body.steps[jump].operator? {
        Operator::IfEqual => Some([taken, behind].map(next_call)),
        test => (test == Operator::IfUnequal).then(|| [behind, taken].map(next_call)),
    }
}
