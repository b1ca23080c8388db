//! Finds renumbered constants that are declared in a function. Only its code shows them, since they have no debug information.

use std::collections::{BTreeMap, BTreeSet};

use suture_delta::refusal::{Refusal, RefusalCode};
use suture_diff::{DataAction, Options};
use suture_flow::{Action, Body, Place, Program as _, reach};

use super::edits::Edits;
use super::{RESTART, constants};
use crate::analysis::{Analysis, Field};
use crate::link_map::Id;
use crate::names;

/// A place in which a number outlives a call.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Cell<'p> {
    Variable(&'p str),
    Field(Field<'p>),
    /// This offset in the values of any map.
    Entry(u64),
}

/// The constants that a function stores in one cell, and those that it compares the cell with.
#[derive(Default)]
struct Numbers {
    stored: BTreeSet<u64>,
    tested: BTreeSet<u64>,
}

pub(super) fn compare(edits: &Edits<'_, '_>, options: &Options) -> Vec<Refusal> {
    let (old, new) = (edits.pairs.old, edits.pairs.new);
    let declared = std::cell::LazyCell::new(|| constants::renumbered(&old.facts, &new.facts));
    let mut refusals = Vec::new();
    for edit in &edits.all {
        let name = new.symbol(edit.ids[1]).name;
        // Few fixes remove a comparison with a constant, and only those are worth the search.
        let limits = |side: usize| {
            let analysis = &edits.sides[side];
            let mut all = Vec::new();
            for part in parts(analysis, edit.ids[side]) {
                all.extend(
                    analysis
                        .body(part)
                        .steps
                        .iter()
                        .filter(|step| step.action == Action::Compare)
                        .map(|step| step.number),
                );
            }
            all
        };
        let (was, is) = (limits(0), limits(1));
        let count = |all: &[u64], number: u64| all.iter().filter(|own| **own == number).count();
        if was.iter().all(|number| count(&was, *number) <= count(&is, *number)) {
            continue;
        }
        let [before, after] = [0, 1].map(|side| numbers(&edits.sides[side], edit.ids[side]));
        // A changed limit changes the same numbers, but then no test expects a value that old code has stored.
        let reused = before.iter().find_map(|(cell, was)| {
            let is = after.get(cell)?;
            let has_moved = !is.stored.is_subset(&was.stored) && !was.tested.is_subset(&is.tested);
            was.stored.intersection(&is.tested).find(|number| has_moved && **number != 0)
        });
        let reused = reused.copied().or_else(|| {
            // Calls don't show which numbers share a place, so each constant has to be both passed and tested.
            let [was, is] = [0, 1].map(|side| in_calls(&edits.sides[side], edit.ids[side]));
            let has_moved = !is.stored.is_subset(&was.stored)
                && was.tested.difference(&is.tested).any(|number| was.stored.contains(number));
            let is_reused =
                |number: &u64| *number != 0 && was.stored.contains(number) && is.stored.contains(number);
            is.tested.iter().copied().find(is_reused).filter(|_| has_moved)
        });
        // The author has already accepted the renumbered constants of a package.
        let is_accepted = || {
            options.data.get(name) == Some(&DataAction::Keep)
                || declared.iter().any(|(_, constant)| names::package(constant) == names::package(name))
        };
        if let Some(number) = reused.filter(|_| !is_accepted()) {
            let message =
                format!("it renumbers its constants, so a stored {number} has another meaning for new code");
            let help = format!(
                "give new constants values that were free, or {RESTART}; if the process stores none of them, say --data '{name}=keep'"
            );
            refusals.push(new.refusal(edit.ids[1], RefusalCode::TypeLayoutChanged, &message, &help));
        }
    }
    refusals
}

/// Its closures count as part of a function, since they see its constants.
fn parts(analysis: &Analysis<'_, '_>, function: Id) -> BTreeSet<Id> {
    let is_part = |id: &Id| {
        analysis.is_function(*id) && names::stem(analysis.name(*id)) == names::stem(analysis.name(function))
    };
    reach([function], usize::MAX, |id| analysis.targets(id).filter(is_part))
}

fn numbers<'p, 'd: 'p>(analysis: &Analysis<'p, 'd>, function: Id) -> BTreeMap<Cell<'p>, Numbers> {
    let mut all = BTreeMap::<_, Numbers>::new();
    for part in parts(analysis, function) {
        let body = analysis.body(part);
        // The numbers in a string or a slice are lengths.
        let is_number = |kind: &str| kind != "string" && !kind.starts_with("[]");
        let cell = |at: usize| {
            if let Some((id, name)) = body.steps[at].symbol {
                return (analysis.is_variable(id) && is_number(analysis.type_of(id)))
                    .then_some(Cell::Variable(name));
            }
            let (base, offset) = body.steps[at].pointer?;
            let mut owners = body.makers(at, base);
            if owners.any(|owner| body.callee(owner).starts_with("runtime.mapa")) {
                return Some(Cell::Entry(offset));
            }
            analysis.field(part, at).filter(|field| is_number(field.kind)).map(Cell::Field)
        };
        for (at, step) in body.steps.iter().enumerate() {
            let Some(cell) = cell(at) else { continue };
            match step.action {
                Action::Store => all.entry(cell).or_default().stored.extend(stored(&body, at)),
                Action::Compare if step.reads.is_empty() => {
                    all.entry(cell).or_default().tested.extend([step.number]);
                }
                Action::Load => {
                    let uses = body.users(at);
                    let tests =
                        uses.map(|(user, place)| (&body.steps[user], place)).filter(|(user, place)| {
                            user.action == Action::Compare
                                && user.pointer.is_none()
                                && user.reads.iter().all(|read| read == place)
                        });
                    all.entry(cell).or_default().tested.extend(tests.map(|(user, _)| user.number));
                }
                _ => {}
            }
        }
    }
    all
}

/// The constants that a function passes to its helpers as numbers, and those that it compares their results with.
fn in_calls(analysis: &Analysis<'_, '_>, function: Id) -> Numbers {
    let mut all = Numbers::default();
    for body in parts(analysis, function).into_iter().map(|part| analysis.body(part)) {
        for at in body.all(Action::Call).filter(|at| !names::is_standard(body.callee(*at))) {
            let Some(callee) = body.target(at) else { continue };
            let arguments = analysis.words(callee, false).flat_map(|place| body.makers(at, place));
            let constants = arguments.filter(|from| is_constant(&body, *from));
            all.stored.extend(constants.map(|from| body.steps[from].number));
            let uses = analysis.words(callee, true).flat_map(|place| body.uses((Some(at), place)));
            let tests = uses
                .map(|(user, _)| &body.steps[user])
                .filter(|user| user.action == Action::Compare && user.pointer.is_none());
            all.tested.extend(tests.map(|test| test.number));
        }
    }
    all
}

fn is_constant(body: &Body<'_>, at: usize) -> bool {
    let step = &body.steps[at];
    step.action == Action::Compute
        && body.steps[at].symbol.is_none()
        && step.address.is_none()
        && step
            .reads
            .iter()
            .all(|place| step.number == 0 && step.reads.len() == 2 && step.writes.first() == Some(place))
}

/// The constants that a store writes, directly or through a register.
fn stored(body: &Body<'_>, at: usize) -> Vec<u64> {
    // A conditional move chooses between its operands.
    let operands = |step: usize| {
        let reads = &body.steps[step].reads;
        let places = reads
            .iter()
            .filter(move |place| **place != Place::Flags && (step == at || reads.contains(&Place::Flags)));
        places.flat_map(move |place| body.makers(step, *place))
    };
    if body.steps[at].reads.is_empty() {
        return vec![body.steps[at].number];
    }
    reach([at], usize::MAX, operands)
        .into_iter()
        .filter(|at| is_constant(body, *at))
        .map(|at| body.steps[at].number)
        .collect()
}
