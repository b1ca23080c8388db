//! Finds input and flags that only the old version of a function puts into an object, such as a password or a right.

use std::collections::BTreeSet;

use suture_flow::{
    Action, Body, Effect, Keeper, PASSED, Phases as _, Place, Program as _, Search, Use, reach,
};

use super::edits::{Edit, Edits};
use crate::analysis::{Analysis, Input, Output, Sink, is_barrier_buffer};
use crate::link_map::Id;
use crate::names;

/// How a store finds its object. Stores with the same offset set different things if that differs.
#[derive(PartialEq)]
enum Route {
    Parameter,
    MapEntry,
    Other,
}

fn route(body: &Body<'_>, store: usize) -> Route {
    let is_passed = |base| body.origins(store, base).iter().any(|(origin, _)| origin.is_none());
    if body.steps[store].base().is_some_and(is_passed) {
        Route::Parameter
    } else if body.objects(store).any(|at| body.does(at, Effect::Assigns)) {
        Route::MapEntry
    } else {
        Route::Other
    }
}

/// Input that is stored or passed as it came.
#[derive(PartialEq)]
enum Plain {
    Parameter,
    Field(u64),
}

fn plain(body: &Body<'_>, output: &Output<'_>) -> Option<Plain> {
    let places = match &output.sink {
        Sink::Argument(_, place) => std::slice::from_ref(place),
        _ => &body.steps[output.at].reads,
    };
    let origins: Vec<_> =
        places.iter().flat_map(|place| body.origins(output.at, *place)).map(|(origin, _)| origin).collect();
    match origins[..] {
        _ if !matches!(Vec::from_iter(&output.inputs)[..], [Input::Parameter(_)]) => None,
        [Some(at)] if body.is(at, Action::Load) => body.steps[at].offset().map(Plain::Field),
        _ => origins.iter().all(Option::is_none).then_some(Plain::Parameter),
    }
}

/// The inputs of an output of a `helper`, as the new version of its caller knows them.
pub(super) fn in_caller<'d>(edit: &Edit<'d>, helper: &str, output: &Output<'d>) -> BTreeSet<Input<'d>> {
    let mut inputs = BTreeSet::new();
    for input in &output.inputs {
        if let Input::Parameter(index) = input {
            let arguments =
                edit.outputs[1].iter().filter(|own| own.sink == Sink::Argument(helper, PASSED[*index]));
            inputs.extend(arguments.flat_map(|argument| &argument.inputs));
        } else {
            inputs.insert(*input);
        }
    }
    inputs
}

/// The functions that only the new version calls.
fn new_helpers(edits: &Edits<'_, '_>, edit: &Edit<'_>) -> Vec<Id> {
    let [old, new] = &edits.sides;
    let is_new = |id: &Id| {
        new.is_function(*id) && old.targets(edit.ids[0]).all(|known| old.name(known) != new.name(*id))
    };
    new.targets(edit.ids[1]).filter(is_new).collect()
}

/// Whether a store or the call of a setter keeps an input of its function, and the fix no longer puts it there.
pub(super) fn is_dropped(edits: &Edits<'_, '_>, edit: &Edit<'_>, output: &Output<'_>) -> bool {
    let [old, new] = &edits.sides;
    if !output.has_parameter() {
        return false;
    }
    let (before, after) = (old.body(edit.ids[0]), new.body(edit.ids[1]));
    // Input that was stored as it came may give way to other input, or to a filtered value.
    let came = plain(&before, output);
    let is_altered = |other: &Output<'_>| {
        came.is_some()
            && (other.inputs != output.inputs || plain(&after, other).is_some_and(|is| Some(is) != came))
    };
    let mut sinks = vec![output.sink];
    match output.sink {
        Sink::Field(_) => {}
        Sink::Argument(name, place) if place != PASSED[0] && !names::is_runtime(name) => {
            if edit.outputs[1].iter().any(|other| other.sink == output.sink && !is_altered(other)) {
                return false;
            }
            let is_it =
                |input: &Input<'_>| matches!(input, Input::Parameter(index) if PASSED[*index] == place);
            let sets = |store: &Output<'_>| {
                matches!(store.sink, Sink::Field(_))
                    && store.inputs.len() == 1
                    && store.inputs.iter().all(is_it)
            };
            let setter = before.target(output.at).filter(|_| !names::is_standard(name));
            sinks.extend(
                setter.into_iter().flat_map(|id| old.outputs(id)).filter(sets).map(|store| store.sink),
            );
            if sinks.len() == 1 && !name.ends_with(").Store") {
                return false;
            }
        }
        _ => return false,
    }
    // A constant clears a copy. The length that `append` raises by one may be known to the compiler.
    let is_count = output.inputs.contains(&Input::Number(1));
    let replaces = |other: &Output<'_>| {
        sinks.contains(&other.sink) && (!other.is_constant() || is_count && !other.inputs.is_empty())
    };

    let is_same = |other: &Output<'_>| {
        replaces(other)
            && !is_altered(other)
            && (other.sink != output.sink || route(&before, output.at) == route(&after, other.at))
    };
    !edit.outputs[1].iter().any(is_same)
        && !new_helpers(edits, edit).into_iter().any(|helper| {
            new.outputs(helper).iter().any(|other| {
                replaces(other)
                    && (came.is_none() || in_caller(edit, new.name(helper), other) == output.inputs)
            })
        })
}

/// The keepers of dropped copies that a [`Search`] from the `outdated` outputs doesn't find.
pub(super) fn keepers<'o, 'd: 'o>(
    edits: &Edits<'_, 'd>,
    edit: &Edit<'d>,
    outdated: impl Iterator<Item = &'o Output<'d>>,
) -> Vec<Keeper> {
    let ([old, new], [before, after]) = (&edits.sides, edit.ids);
    let body = old.body(before);
    let mut others = array_copies(old, before);
    if !others.is_empty() {
        let functions = new_helpers(edits, edit).into_iter().chain([after]);
        let remaining: usize = functions.map(|id| moves(&new.body(id)).count()).sum();
        if remaining >= moves(&body).count() || array_copies(new, after).len() >= others.len() {
            others.clear();
        }
    }
    let mut variables = Vec::new();
    for at in dropped_flags(edits, edit) {
        match (body.steps[at].action, body.target(at)) {
            (Action::Call, _) => others.push((at, PASSED[0])),
            (_, Some(variable)) => variables.push(Keeper::Variable(variable)),
            (_, None) => others.extend(body.steps[at].pointer.map(|(base, _)| (at, base))),
        }
    }
    let stores = outdated.filter(|output| is_dropped(edits, edit, output));
    let stores =
        stores.map(|output| (output.at, body.steps[output.at].pointer.map_or(PASSED[0], |(base, _)| base)));
    let served = stores.chain(others.clone()).flat_map(|pointer| serving_owner(old, before, pointer));
    served.chain(Search::owners(old, before, &others)).chain(variables).collect()
}

/// The variable or field that a step writes.
pub(super) fn written<'d>(body: &Body<'d>, at: usize) -> Option<Sink<'d>> {
    let step = Some(&body.steps[at]).filter(|step| matches!(step.action, Action::Store | Action::Update))?;
    body.steps[at].symbol.map(|(_, name)| Sink::Variable(name)).or(step
        .pointer
        .filter(|(base, _)| !is_barrier_buffer(body, at, *base))
        .map(|(_, offset)| Sink::Field(offset)))
}

/// The function that a step calls and its store, if it does nothing else.
fn setter(analysis: &Analysis<'_, '_>, body: &Body<'_>, at: usize) -> Option<(Id, usize)> {
    let id = body.target(at).filter(|_| body.is(at, Action::Call) && !names::is_standard(body.callee(at)))?;
    let calls_others =
        analysis.targets(id).any(|callee| analysis.is_function(callee) && !analysis.is_runtime(callee));
    let setter = (!calls_others).then(|| analysis.body(id))?;
    let mut stores = (0..setter.steps.len()).filter(|at| written(&setter, *at).is_some());
    let store = stores.next()?;
    (stores.next().is_none() && setter.all(Action::Call).all(|call| !setter.is_indirect(call)))
        .then_some((id, store))
}

/// The steps that set bits, or call a setter of one field, where the new version leaves that field alone.
fn dropped_flags(edits: &Edits<'_, '_>, edit: &Edit<'_>) -> Vec<usize> {
    let ([old, new], [before, after]) = (&edits.sides, edit.ids);
    let body = old.body(before);
    let flag = |at: usize| match &body.steps[at] {
        step if step.action == Action::Update && step.lowers().is_none() => Some((at, written(&body, at)?)),
        _ => {
            let (setter, store) = setter(old, &body, at)?;
            let is_gone = new.targets(after).all(|id| new.name(id) != body.callee(at));
            let setter =
                Some(old.body(setter)).filter(|setter| is_gone && setter.steps[store].lowers().is_none())?;
            Some((at, written(&setter, store)?))
        }
    };
    let mut flags: Vec<_> = (0..body.steps.len()).filter_map(flag).collect();
    for function in [after].into_iter().chain(new_helpers(edits, edit)) {
        flags.retain(|(was, sink)| {
            let (fixed, old_step) = (new.body(function), &body.steps[*was]);
            let has_bits =
                |at: usize| !fixed.is(at, Action::Update) || old_step.number & !fixed.steps[at].number == 0;
            !(0..fixed.steps.len()).any(|at| written(&fixed, at) == Some(*sink) && has_bits(at))
        });
    }
    flags.into_iter().map(|(at, _)| at).collect()
}

fn moves(body: &Body<'_>) -> impl Iterator<Item = usize> {
    body.all(Action::Call).filter(|at| body.callee(*at) == "runtime.memmove")
}

/// For each `copy` into a field of a parameter, the step that finds the field, and the place of that parameter.
fn array_copies(analysis: &Analysis<'_, '_>, function: Id) -> Vec<(usize, Place)> {
    let body = analysis.body(function);
    let of_parameter = |call| {
        let [(Some(at), _)] = body.origins(call, PASSED[0])[..] else { return None };
        let step =
            Some(&body.steps[at]).filter(|step| step.action != Action::Call && step.reads.len() <= 1)?;
        let base = step.base().or(step.reads.first().copied())?;
        body.is_parameter(at, base).then_some((at, base))
    };
    moves(&body).filter_map(of_parameter).collect()
}

/// The functions whose serving loops pass down the object that a step uses, which then lives as long as a connection.
pub(super) fn serving_owner(old: &Analysis<'_, '_>, function: Id, (at, place): Use) -> Vec<Keeper> {
    let origins = |(id, at, place)| old.body(id).origins(at, place).into_iter();
    let uses = reach([(function, at, place)], usize::MAX, |used| {
        let parameters = origins(used).filter(|(origin, place)| origin.is_none() && PASSED.contains(place));
        parameters
            .flat_map(move |(_, place)| old.sites(used.0).into_iter().map(move |(id, at)| (id, at, place)))
    });
    let is_kept = |used @ &(id, at, _): &_| {
        let serving = old.serving(id);
        serving.contains(&at) && origins(*used).any(|(made, _)| made.is_none_or(|at| !serving.contains(&at)))
    };
    uses.into_iter()
        .filter(is_kept)
        .flat_map(|(id, at, _)| Search::holders(old, function, (id, at)))
        .collect()
}
