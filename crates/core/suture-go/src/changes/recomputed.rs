//! Finds fields and results whose value the fix computes in another way, such as rights with a narrower mask.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use suture_change::paths::nearest;
use suture_delta::old_state::{TOO_INTRICATE, uncompared};
use suture_diff::formulas::{Formulas, Members, Role, Store, changed_calls};
use suture_flow::{
    Action, Body, Change, Effect, Keeper, PASSED, Place, Program as _, Search, Site, reach, roots,
};

use super::copies::{self, written};
use super::edits::{Edit, Edits};
use crate::analysis::Lifted;
use crate::analysis::{Analysis, Output, Sink};
use crate::arch::{Function, register};
use crate::link_map::Id;
use crate::names;

/// The fingerprint of an address, and a length.
type Field = (u32, usize);

/// Removed entries, the elements of buffers, the sources of copies and the keys of maps each count as one field.
const ENTRIES: Field = (0, 0);
const ELEMENTS: Field = (1, 0);
const COPIES: Field = (2, 0);
const KEYS: Field = (3, 0);
/// The stores in so many levels of callees count as those of a function.
const CALLEES_MAX: u32 = 2;
/// So do those in so many further levels, to which parameters are handed on.
const DELEGATIONS_MAX: u32 = 6;
/// So many calls of each such level are followed, which bounds the time.
const DELEGATES_MAX: usize = 2;
/// In the name of the generated method that finds the new fields of an object.
const FIELD_ACCESSOR: &str = ".suture_";

/// The memory that a step changes.
#[derive(Clone, Copy)]
struct Target<'d> {
    sink: Sink<'d>,
    /// The place of the pointer to it.
    base: Option<Place>,
    /// False if a callee can skip the store.
    is_certain: bool,
    /// The store itself, which may be in a callee.
    site: Site,
}

/// The keepers of values that the new version would have computed in another way, or would have reset.
/// The process shows the closures in `counted`.
pub(super) fn keepers(edits: &Edits<'_, '_>, edit: &Edit<'_>, counted: &[Id]) -> Vec<Keeper> {
    let (old, function) = (&edits.sides[0], edit.ids[0]);
    let mut formulas = [0, 1].map(|side| Formulas::new(edits.sides[side].code(edit.ids[side])));
    let calls = changed_calls(&mut formulas);
    let fields = Members::new([0, 1].map(|side| {
        let (analysis, id, calls) = (&edits.sides[side], edit.ids[side], &calls[side]);
        let all = stores(analysis, id, &mut formulas[side], calls, CALLEES_MAX + DELEGATIONS_MAX);
        let compared = all.iter().map(|(_, store)| store.detail.site).collect();
        if let Some(writer) = further_writer(analysis, id, calls, &compared) {
            old.doubt(function, || uncompared(analysis.name(writer)));
        }
        all
    }));
    let (body, mut outputs) = (old.body(function), results(edits, edit, &mut formulas));
    let (mut found, mut pointers) = unset(edits, edit, &fields, &mut formulas);
    let object = |at: usize| body.steps[at].pointer.map(|(base, _)| body.origins(at, base));
    let holds_counted = |output: &Output<'_>| output.functions.iter().any(|id| counted.contains(id));
    let takes_counted =
        |at: usize| body.operands(at).filter_map(|at| body.target(at)).any(|id| counted.contains(&id));
    // A closure is a new object that begins with the address of its code.
    let closures: Vec<_> = edit.outputs[0]
        .iter()
        .filter(|output| output.sink == Sink::Field(0) && takes_counted(output.at))
        .filter_map(|output| object(output.at))
        .collect();
    let live = LazyCell::new(|| old.outside_tests(function));
    for (_, &Store { at, ref detail, .. }) in
        fields.replaced(&mut formulas).into_iter().filter(|(_, store)| live.contains(&store.at))
    {
        match detail.base {
            None => found.extend(body.target(at).map(Keeper::Variable)),
            Some(_) if object(at).is_some_and(|object| closures.contains(&object)) => {}
            Some(base) if body.is(at, Action::Store) => {
                outputs.extend(
                    edit.outputs[0].iter().filter(|output| output.at == at && !holds_counted(output)),
                );
                found.extend(copies::serving_owner(old, function, (at, base)));
                let is_lookup = |made| body.is(made, Action::Call) && !names::is_runtime(body.callee(made));
                if body.makers(at, base).any(is_lookup) {
                    let (parameters, variables) = roots(old, function, (at, base));
                    pointers.extend(parameters.into_iter().map(|place| (0, place)));
                    found.extend(variables.into_iter().map(Keeper::Variable));
                }
            }
            Some(base) => pointers.push((at, base)),
        }
    }
    let outputs: Vec<_> = outputs.into_iter().map(|output| (output, Change::Computed)).collect();
    found.extend(pointers.iter().flat_map(|pointer| copies::serving_owner(old, function, *pointer)));
    found.extend(Search::owners(old, function, &pointers));
    found.extend(old.keepers(function, &outputs));
    if fields.are_cut(&formulas) {
        old.doubt(function, || TOO_INTRICATE.to_owned());
    }
    found
}

/// Whether a copy moves bytes within the buffer that the first parameter points to.
fn shifts(body: &Body<'_>, call: usize) -> bool {
    let origins = |(at, place)| body.origins(at, place).into_iter();
    let parameters = |place| -> BTreeSet<_> {
        let uses = reach([(call, place)], usize::MAX, |used| {
            let sums = body.makers(used.0, used.1).filter(|at| body.is(*at, Action::Compute));
            sums.flat_map(|at| {
                let step = &body.steps[at];
                step.reads.iter().copied().chain(step.base()).map(move |place| (at, place))
            })
        });
        uses.into_iter()
            .flat_map(origins)
            .filter(|(origin, _)| origin.is_none())
            .map(|(_, place)| place)
            .collect()
    };
    let [to, from] = [PASSED[0], PASSED[1]].map(parameters);
    to.contains(&PASSED[0]) && from.contains(&PASSED[0])
}

/// The field that a function of the standard library changes, and the place of the pointer to its object.
fn library_write(callee: &str) -> Option<(Field, Place)> {
    let is_shared_map = names::is_shared_map(callee);
    match callee.rsplit('.').next()? {
        "Delete" | "LoadAndDelete" | "CompareAndDelete" | "Clear" if is_shared_map => {
            Some((ENTRIES, PASSED[0]))
        }
        "Store" | "LoadOrStore" | "Swap" | "CompareAndSwap" if is_shared_map => Some((KEYS, PASSED[0])),
        _ if !callee.starts_with("runtime.") => None,
        "memmove" => Some((COPIES, PASSED[0])),
        name if name.starts_with("memclr") => Some((ENTRIES, PASSED[0])),
        name if name.starts_with("mapdelete") || name == "mapclear" => Some((ENTRIES, PASSED[1])),
        name => name.starts_with("mapassign").then_some((KEYS, PASSED[1])),
    }
}

/// Whether a step is the inlined part of a lock's method, whose other part is the next call on one of its paths.
fn is_locking((body, decoded): &Lifted<'_>, at: usize) -> bool {
    let is_atomic = |at: usize| decoded[at].is_atomic();
    let next = |step: usize| {
        let goes_on = step == at || !is_atomic(step) && !body.is(step, Action::Call);
        body.next[step].iter().copied().filter(move |_| goes_on)
    };
    let is_slow_path = |name: &str| {
        name.trim_start_matches("internal/").starts_with("sync.")
            && (name.ends_with("Slow") || name.contains("Semacquire"))
    };
    is_atomic(at) && reach([at], usize::MAX, next).into_iter().any(|step| is_slow_path(body.callee(step)))
}

fn target<'d>(lifted @ (body, _): &Lifted<'d>, site @ (_, at): Site) -> Option<Target<'d>> {
    let callee = body.callee(at);
    let (sink, base) = match library_write(callee) {
        Some((_, base)) => (Sink::Argument(callee, base), Some(base)),
        None => (written(body, at).filter(|_| !is_locking(lifted, at))?, body.steps[at].base()),
    };
    Some(Target { sink, base, is_certain: true, site })
}

/// Those of a function, and those that the callees at `calls` make through their parameters.
fn stores<'a, 'd>(
    analysis: &'a Analysis<'a, 'd>,
    function: Id,
    formulas: &mut Formulas<Function<'a, 'd>>,
    calls: &BTreeSet<usize>,
    levels: u32,
) -> Vec<(Field, Store<Target<'d>>)> {
    let (lifted, body, mut found) = (analysis.lifted(function), analysis.body(function), Vec::new());
    for at in 0..body.steps.len() {
        let Some(detail) = target(&lifted, (function, at)) else { continue };
        let (source, is_call) = (formulas.source(at), body.is(at, Action::Call));
        let address = formulas.address(at);
        let field = if is_call {
            library_write(body.callee(at)).map(|(field, _)| field).filter(|field| *field != COPIES)
        } else {
            formulas.member(at).filter(|_| !body.appends(at))
        };
        if let Some(field) = field {
            let role = match field {
                _ if !is_call => role(analysis, &body, formulas, at),
                ENTRIES => Role::Removal,
                _ => Role::Value,
            };
            found.extend(words((field, Store { at, address, value: formulas.written(at), role, detail })));
        } else {
            let parts = [
                (ELEMENTS, formulas.element(at)),
                (COPIES, source.filter(|_| !(analysis.is_parser(function) && shifts(&body, at)))),
            ]
            .into_iter();
            found.extend(parts.filter_map(|(field, value)| {
                Some((field, Store { at, address, value: value?, role: Role::Content, detail }))
            }));
        }
    }
    for &at in calls.iter().filter(|at| !names::is_standard(body.callee(**at))) {
        let Some(id) = body.target(at).filter(|_| body.is(at, Action::Call)) else { continue };
        let (callee, mut inner) = (analysis.body(id), formulas.of_callee(at, analysis.code(id)));
        let usual = callee.all(Action::Call).filter(|call| levels > 1 && inner.is_usual(*call, &[]));
        let deeper = if levels > DELEGATIONS_MAX + 1 {
            usual.collect()
        } else {
            usual.filter(|call| delegates(&callee, *call)).take(DELEGATES_MAX).collect()
        };
        for (field, store) in stores(analysis, id, &mut inner, &deeper, levels - 1) {
            if let Some([(None, place)]) =
                store.detail.base.map(|base| callee.origins(store.at, base)).as_deref()
            {
                let detail = Target {
                    base: Some(*place),
                    is_certain: store.detail.is_certain && inner.is_usual(store.at, &[]),
                    ..store.detail
                };
                let is_length =
                    store.role == Role::Total && body.operands(at).any(|made| parses(analysis, &body, made));
                let role = if is_length { Role::Position } else { store.role };
                found.push((field, Store { at, role, detail, ..store }));
            }
        }
    }
    found
}

/// A function at any depth below `calls` with a store that may last, but isn't among the `compared` ones.
fn further_writer(
    analysis: &Analysis<'_, '_>,
    function: Id,
    calls: &BTreeSet<usize>,
    compared: &BTreeSet<Site>,
) -> Option<Id> {
    // Each function comes with the parameters that lead to an object which is older than the call.
    let lasts = |(id, older): (Id, [bool; PASSED.len()]), used| {
        let (parameters, variables) = roots(analysis, id, used);
        !variables.is_empty()
            || PASSED.iter().zip(older).any(|(own, is_older)| is_older && parameters.contains(own))
    };
    let callees = |caller @ (id, _), is_chosen: &dyn Fn(usize) -> bool| -> Vec<_> {
        let body = analysis.body(id);
        let older =
            |at: usize| PASSED.map(|own| body.steps[at].reads.contains(&own) && lasts(caller, (at, own)));
        let is_own = |name: &str| !names::is_standard(name) && !names::keeps_new_fields(name);
        let chosen = body.all(Action::Call).filter(|at| is_chosen(*at) && is_own(body.callee(*at)));
        chosen
            .filter_map(|at| Some((body.target(at).filter(|id| analysis.is_function(*id))?, older(at))))
            .collect()
    };
    let is_writer = |callee @ (id, _)| {
        let lifted = analysis.lifted(id);
        let left_out = (0..lifted.0.steps.len())
            .filter(|at| !compared.contains(&(id, *at)) && !lifted.0.is(*at, Action::Update));
        left_out
            .filter_map(|at| target(&lifted, (id, at)))
            .any(|own| own.base.is_none_or(|base| lasts(callee, (own.site.1, base))))
    };
    let first = callees((function, [true; PASSED.len()]), &|at| calls.contains(&at));
    nearest(first, is_writer, |caller| callees(caller, &|_| true)).map(|(id, _)| id)
}

/// Whether a call gets two parameters of its caller, such as an object and a value.
fn delegates(body: &Body<'_>, call: usize) -> bool {
    let is_passed = |place: &&Place| matches!(body.origins(call, **place)[..], [(None, _)]);
    body.steps[call].reads.iter().filter(is_passed).count() >= 2
}

fn parses(analysis: &Analysis<'_, '_>, body: &Body<'_>, at: usize) -> bool {
    body.is(at, Action::Call) && body.target(at).is_some_and(|callee| analysis.is_parser(callee))
}

/// Splits a store that clears or copies two fields at once.
fn words(((address, len), store): (Field, Store<Target<'_>>)) -> Vec<(Field, Store<Target<'_>>)> {
    let (16, Sink::Field(offset)) = (len, store.detail.sink) else { return vec![((address, len), store)] };
    let detail = Target { sink: Sink::Field(offset.wrapping_add(8)), ..store.detail };
    let second =
        Store { address: store.address.wrapping_add(8), value: store.value.clone(), detail, ..store };
    vec![((address, 8), store), ((address.wrapping_add(8), 8), second)]
}

/// A store that extends a list, or that keeps the rest of a parser's input, sets a position.
fn role(
    analysis: &Analysis<'_, '_>,
    body: &Body<'_>,
    formulas: &mut Formulas<Function<'_, '_>>,
    store: usize,
) -> Role {
    let memory = |at: usize| (body.target(at), body.steps[at].offset());
    let passes_slice = |at: usize| body.does(at, Effect::Grows) || parses(analysis, body, at);
    let summands = |at: usize| {
        let is_followed = at == store || body.steps[at].lowers().is_some() || passes_slice(at);
        body.operands(at).filter(move |_| is_followed)
    };
    let parts = reach([store], usize::MAX, summands);
    let is_own = |&at: &usize| {
        at != store && memory(at) == memory(store) && formulas.address(at) == formulas.address(store)
    };
    if body.steps[store].lowers().is_none() && !parts.iter().any(is_own) {
        Role::Value
    } else if parts.iter().any(|at| passes_slice(*at)) {
        Role::Position
    } else {
        formulas.role_of_sum(store)
    }
}

/// The truth values, numbers and selected texts or objects that only the old version returns.
fn results<'e, 'd>(
    edits: &Edits<'_, '_>,
    edit: &'e Edit<'d>,
    formulas: &mut [Formulas<Function<'_, '_>>; 2],
) -> Vec<&'e Output<'d>> {
    let is_lost = |was: &&Output<'d>| {
        let Sink::Result(place) = was.sink else { return false };
        let Some(register) = register(place) else { return false };
        let same = edit.outputs[1].iter().filter(|is| is.sink == was.sink);
        let after: Vec<_> = same.map(|is| formulas[1].held(is.at, register)).collect();
        formulas[0].held(was.at, register).is_lost(&after)
    };
    let (old, function) = (&edits.sides[0], edit.ids[0]);
    let body = old.body(function);
    let selects = |at: usize| match body.steps[at].action {
        Action::Load => true,
        Action::Call => body.callee(at).contains("strconv."),
        _ => body.steps[at].reads.is_empty() && body.target(at).is_some(),
    };
    let is_selected = |was: &Output<'_>| {
        let Sink::Result(place) = was.sink else { return false };
        !old.is_library(function)
            && body.origins(was.at, place).iter().all(|(made, _)| made.is_some_and(selects))
    };
    edit.outputs[0]
        .iter()
        .filter(|was| old.is_plain(function, was) || is_selected(was))
        .filter(is_lost)
        .collect()
}

/// The variables and the parameters with a field that only the new version sets.
fn unset(
    edits: &Edits<'_, '_>,
    edit: &Edit<'_>,
    fields: &Members<Field, Target<'_>>,
    formulas: &mut [Formulas<Function<'_, '_>>; 2],
) -> (Vec<Keeper>, Vec<(usize, Place)>) {
    let ([old, new], [before, after]) = (&edits.sides, edit.ids);
    let (body, mut variables, mut parameters) = (new.body(after), Vec::new(), Vec::new());
    // The fix may have changed the way to the object, or may have inlined a callee.
    let is_gone =
        |id: &Id| old.is_function(*id) && new.targets(after).all(|is| new.name(is) != old.name(*id));
    let added = fields.added(formulas);
    let mut was_set = |sink| {
        old.targets(before).filter(is_gone).chain([before]).any(|id| {
            let was = old.lifted(id);
            (0..was.0.steps.len()).any(|at| {
                target(&was, (id, at)).is_some_and(|other| other.sink == sink)
                    && !(id == before && formulas[0].member(at).is_some_and(|field| fields.is_set(&field)))
            })
        })
    };
    for (field, Store { at, detail, role, .. }) in added {
        // A sum in a new field starts at a stated value, and [`super::counts`] checks how it is lowered.
        let is_new_field =
            |base| body.makers(*at, base).any(|call| body.callee(call).contains(FIELD_ACCESSOR));
        if *role == Role::Total && detail.base.is_some_and(is_new_field)
            || !detail.is_certain
            || !fields.was_set(field) && was_set(detail.sink)
        {
            continue;
        }
        let mut kept = BTreeSet::from_iter(body.target(*at).filter(|id| new.is_variable(*id)));
        if let Some(base) = detail.base {
            let (places, tables) = roots(new, after, (*at, base));
            kept.extend(tables);
            // Only the new build shows which captured value leads to the object.
            if new.is_closure(after)
                && places.iter().any(|place| !PASSED.contains(place))
                && !Search::owners(new, after, &[(*at, base)]).is_empty()
            {
                variables.push(Keeper::Callers(before));
            }
            parameters.extend(places.into_iter().map(|place| (0, place)));
        }
        variables.extend(kept.into_iter().filter_map(|id| edits.pairs.old_of(id)).map(Keeper::Variable));
    }
    (variables, parameters)
}
