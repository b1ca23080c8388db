//! Finds the changed functions that exchange messages through a channel, and so depend on each other without a call.

use std::collections::BTreeSet;

use suture_flow::{Action, PASSED, Place, Program as _, reach};

use crate::analysis::{Analysis, Input, Output, Sink};
use crate::changes::edits::{Edit, Edits};
use crate::link_map::{Id, Kind};
use crate::names;

fn receives(analysis: &Analysis<'_, '_>, function: Id) -> bool {
    analysis.targets(function).any(|id| names::receives(analysis.name(id)))
}

/// A function, and those of its package that it leads to.
fn within_package(analysis: &Analysis<'_, '_>, function: Id) -> BTreeSet<Id> {
    let package = analysis.package(function);
    let is_near = |id: &Id| analysis.is_function(*id) && analysis.package(*id) == package;
    reach([function], usize::MAX, |id| analysis.targets(id).filter(is_near))
}

/// Whether a function or one of its helpers sends to a channel from which `receiver` receives.
pub(super) fn feeds(analysis: &Analysis<'_, '_>, function: Id, receiver: Id) -> bool {
    receives(analysis, receiver)
        && within_package(analysis, function)
            .into_iter()
            .any(|id| id != receiver && analysis.sends_to(id, receiver))
}

/// A function that sends a kind of message for which only the new version of `receiver` has a case.
pub(super) fn sender_of_new_kind<'d>(edits: &Edits<'_, 'd>, receiver: &Edit<'d>) -> Option<&'d str> {
    let new = &edits.sides[1];
    if !receives(&edits.sides[0], receiver.ids[0]) {
        return None;
    }
    let [before, after] = [0, 1].map(|side| cases(&edits.sides[side], receiver.ids[side]));
    let added = Some(&after - &before).filter(|added| !added.is_empty())?;
    let sends = |function: Id, outputs: &[Output<'d>]| {
        outputs.iter().any(|output| {
            let Sink::Argument(name, place) = output.sink else { return false };
            output.inputs.iter().any(|input| added.contains(&as_number(*input)))
                && if names::sends(name) {
                    (place == PASSED[1] || matches!(place, Place::Slot(_)))
                        && new.sends_to(function, receiver.ids[1])
                } else {
                    new.body(function)
                        .target(output.at)
                        .is_some_and(|callee| feeds(new, callee, receiver.ids[1]))
                }
        })
    };
    let is_added = |id: &Id| new.is_function(*id) && edits.pairs.old_of(*id).is_none();
    let replaced = edits.all.iter().filter(|edit| edit.is_replaced && edit.ids != receiver.ids);
    let senders = reach(replaced.map(|edit| edit.ids[1]), usize::MAX, |id| new.targets(id).filter(is_added));
    let found = senders.into_iter().find(|id| match edits.all.iter().find(|edit| edit.ids[1] == *id) {
        Some(edit) => sends(*id, &edit.outputs[1]),
        None => sends(*id, &new.outputs(*id)),
    });
    found.map(|id| new.name(id))
}

/// A constant message lies in the program's data.
fn as_number(input: Input<'_>) -> Input<'_> {
    match input {
        Input::Data(bytes) if bytes.len() <= size_of::<u64>() => {
            Input::Number(bytes.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
        }
        _ => input,
    }
}

/// The numbers, variables and types that a function compares with.
fn cases<'d>(analysis: &Analysis<'_, 'd>, function: Id) -> BTreeSet<Input<'d>> {
    let (body, mut all) = (analysis.body(function), BTreeSet::new());
    for (at, step) in body.steps.iter().enumerate().filter(|(_, step)| step.action == Action::Compare) {
        let origins: Vec<_> = body.operands(at).collect();
        // The result of a `select` is the index of a case.
        if step.number != 0 && !origins.iter().any(|from| names::receives(body.callee(*from))) {
            all.insert(Input::Number(step.number));
        }
        let symbols = origins.into_iter().chain([at]).filter_map(|from| body.target(from));
        let is_kind = |id: &Id| {
            analysis.is_variable(*id) || matches!(analysis.program.symbol(*id).kind, Kind::Type | Kind::Itab)
        };
        all.extend(symbols.filter(is_kind).map(|id| Input::Symbol(analysis.name(id))));
    }
    all
}
