//! Finds the changed functions that a process has already run, and whose results are still in use.

use std::collections::{BTreeMap, BTreeSet};

use suture_delta::go::OldCode;
use suture_delta::old_state::{doubt_note, path_note};
use suture_delta::report::AlreadyRun;
use suture_flow::{
    Action, Change, Effect, Keeper, PASSED, Phases as _, Program as _, Root, Search, is_filled_on_demand,
    reach,
};

use super::edits::{Edit, Edits};
use super::{copies, recomputed, repairs};
use crate::analysis::{Analysis, Input, Output, Sink};
use crate::link_map::{Id, Kind};
use crate::names;

/// As a holder, it stands for all templates. Their set is flagged before it prepares one, and before one is executed.
pub(crate) const ESCAPER: &str = "html/template.escapeTemplate";
/// Functions of the standard library that prepare an object once, with the packages that do the work.
const PREPARERS: [(&str, &str, &str); 3] = [
    (ESCAPER, "html/template", "runs only at the first use of a template"),
    ("text/template/parse.(*Tree).Parse", "text/template/parse", "runs when a template is parsed"),
    ("regexp.compile", "regexp", "runs when a pattern is compiled"),
];

/// Results that depend on the frames of some functions.
pub(crate) struct InLoops {
    pub(crate) run: AlreadyRun,
    pub(crate) functions: BTreeSet<Id>,
    /// The serving loops and the holders that a process shows. Without any, no loop is known to wait for requests.
    pub(crate) shown: Vec<Id>,
    /// The function in the new build.
    pub(crate) successor: Id,
}

#[derive(Default)]
pub(super) struct Found {
    pub(super) lasting: Vec<AlreadyRun>,
    pub(super) in_loops: Vec<InLoops>,
    /// The path of each finding, and a doubt for each function whose results the search has not followed to their end.
    pub(super) notes: Vec<String>,
}

pub(super) fn find(
    edits: &Edits<'_, '_>,
    old_code: &[(Id, OldCode)],
    overwritten: &[(Id, Id)],
    has_base: bool,
) -> Found {
    let old = &edits.sides[0];
    let counted: Vec<Id> =
        old_code.iter().filter(|(_, code)| code.closure_size > 0).map(|(id, _)| *id).collect();
    let mut found = removed_values(edits, old_code);
    for (variable, _) in overwritten {
        let is_early =
            |site: &(Id, usize)| old.runs_at(*site).only_once().is_some() && !repairs::repeats(edits, site.0);
        let why = format!("has used {} at startup", old.name(*variable));
        found.extend(old.sites(*variable).into_iter().find(is_early).map(|(function, _)| (function, why)));
    }
    let mut all = of_edits(edits, &counted, has_base);
    all.lasting.extend(found.into_iter().map(|(id, why)| AlreadyRun::new(old.name(id), why)));
    all
}

/// The process shows the closures in `counted`. With a base patch, a loop may run in code that the old build lacks.
pub(super) fn of_edits(edits: &Edits<'_, '_>, counted: &[Id], has_base: bool) -> Found {
    let (old, mut found) = (&edits.sides[0], Found::default());
    for edit in &edits.all {
        let (id, name) = (edit.ids[0], old.name(edit.ids[0]));
        let (why, keepers) = why(edits, edit, counted).unzip();
        let keepers = keepers.unwrap_or_default();
        let path = keepers.first().and_then(|keeper| {
            let functions = old.memo().paths.borrow().get(&(id, *keeper))?.clone();
            let mut names: Vec<_> =
                functions.into_iter().chain([keeper.id()]).map(|id| old.name(id)).collect();
            names.dedup();
            Some(names).filter(|names| names.len() > 1)
        });
        found.notes.extend(path.map(|names| path_note(&names)));
        let others: Vec<_> =
            old.memo().loops.borrow().iter().filter(|own| own.0 == id).map(|own| own.1).collect();
        let carried = || format!("makes values that a loop of {} carries", old.name(others[0]));
        let shown = || escaper(old, id).or_else(|| guards(old, id)).or_else(|| shown(old, &keepers));
        let shown = why.as_ref().filter(|_| !has_base).and_then(|_| shown()).unwrap_or_default();
        let fillers = shown.iter().filter(|id| old.is_variable(**id)).flat_map(|id| old.using(*id));
        let loops = shown.iter().chain(&others).copied().filter(|id| !old.is_variable(*id));
        let functions = fillers.chain(loops).collect();
        match why {
            Some(why) if shown.is_empty() => found.lasting.push(AlreadyRun::new(name, why)),
            None if others.is_empty() => {}
            None if has_base => found.notes.push(doubt_note(name, &carried())),
            why => {
                let run = AlreadyRun::new(name, why.unwrap_or_else(carried));
                found.in_loops.push(InLoops { run, functions, shown, successor: edit.ids[1] });
            }
        }
    }
    let doubts: BTreeMap<_, _> =
        old.memo().doubts.take().into_iter().map(|(id, why)| (old.name(id), why)).collect();
    let open = doubts.into_iter().filter(|(name, _)| found.lasting.iter().all(|run| run.function != *name));
    found.notes.extend(open.map(|(name, why)| doubt_note(name, &why)));
    found
}

/// The functions and variables of these keepers, if a process shows them all.
fn shown(old: &Analysis<'_, '_>, keepers: &[Keeper]) -> Option<Vec<Id>> {
    let shown = |keeper: &Keeper| match *keeper {
        Keeper::Variable(id) => is_filled_on_demand(old, id).then_some(id),
        _ => matches!(keeper, Keeper::Loop(_)).then(|| keeper.id()),
    };
    keepers.iter().map(shown).collect()
}

/// The escaper, if a function runs only for flagged templates. Only those lead to a call of the package's function values.
fn escaper(old: &Analysis<'_, '_>, function: Id) -> Option<Vec<Id>> {
    let ((_, package, why), first) = (PREPARERS[0], old.program.find(ESCAPER, false)?);
    prepares(old, function).filter(|own| *own == why)?;
    let callers = reach([function], usize::MAX, |id| old.using(id).filter(move |_| id != first));
    let is_open = |name| names::package(name) != package || names::is_exported(name) || names::is_init(name);
    (!callers.iter().any(|id| is_open(old.name(*id)))).then(|| vec![first])
}

/// The variables of type `sync.Once`, if a function runs only under those, and no code resets them.
fn guards(old: &Analysis<'_, '_>, function: Id) -> Option<Vec<Id>> {
    let (runs, mut all) = (old.runs(function), Vec::new());
    runs.only_once()?;
    for root in runs.roots {
        let Root::Once(user) = root else { return None };
        let body = old.body(user);
        let calls = body.all(Action::Call).filter(|at| body.does(*at, Effect::RunsOnce));
        let origins: Vec<_> = calls.flat_map(|at| body.origins(at, PASSED[0])).collect();
        origins.first()?;
        for (origin, _) in origins {
            all.push(body.target(origin?).filter(|id| old.type_of(*id) == "sync.Once")?);
        }
    }
    let is_reset = |(user, at)| old.body(user).is(at, Action::Store);
    (!all.iter().flat_map(|id| old.sites(*id)).any(is_reset)).then_some(all)
}

/// The removed functions that removed code has stored as values or in interfaces. A process can't count those.
fn removed_values(edits: &Edits<'_, '_>, old_code: &[(Id, OldCode)]) -> Vec<(Id, String)> {
    let (old, pairs) = (&edits.sides[0], edits.pairs);
    let is_gone = |id: Id| pairs.new.namesake(old.program.symbol(id)).is_none();
    let is_removed = |id: Id| pairs.left_behind(id) == Some(None);
    // An old error has no check to skip.
    let is_table = |id: &Id| {
        is_gone(*id)
            && matches!(old.program.symbol(*id).kind, Kind::Itab | Kind::Constant | Kind::Variable)
            && !old.name(*id).ends_with(",error")
    };
    let keeper = |function: Id| {
        let tables = reach([function], usize::MAX, |id| old.users(id).filter(is_table));
        let is_taker = |user: Id, id: Id| old.takes(user, id) && is_removed(user);
        let sites = tables.into_iter().flat_map(|id| {
            let takers = old.users(id).filter(move |user| is_taker(*user, id));
            takers
                .flat_map(move |user| old.body(user).steps_with(id).map(|at| (user, at)).collect::<Vec<_>>())
        });
        sites.flat_map(|site| Search::keepers_of_address(old, site)).find_map(|keeper| match keeper {
            Keeper::Variable(id) if is_gone(id) || repairs::changes(edits, old.name(id)) => None,
            keeper => Some(keeper.id()),
        })
    };
    let removed = old_code.iter().filter(|(id, code)| code.closure_size == 0 && is_removed(*id));
    removed
        .filter_map(|(id, _)| {
            Some((*id, format!("is removed, but {} keeps it as a value", old.name(keeper(*id)?))))
        })
        .collect()
}

/// Why the results of a function stay in use, and the keepers in the old build if that is all.
fn why<'d>(edits: &Edits<'_, 'd>, edit: &Edit<'d>, counted: &[Id]) -> Option<(String, Vec<Keeper>)> {
    let ([old, new], [before, after]) = (&edits.sides, edit.ids);
    let runs = old.runs(before);
    let mut outputs = outdated(edits, edit, counted);
    let mut found = old.keepers(before, &outputs);
    if !found.is_empty() {
        let (live, len) = (old.outside_tests(before), outputs.len());
        outputs.retain(|(output, _)| {
            live.contains(&output.at)
                && !is_outlined(edits, edit, output)
                && !is_only_widened(old, edit, output)
        });
        if outputs.len() < len {
            old.memo().doubts.borrow_mut().remove(&before);
            old.memo().loops.borrow_mut().retain(|own| own.0 != before);
            found = old.keepers(before, &outputs);
        }
    }
    found.extend(copies::keepers(edits, edit, outputs.iter().map(|(output, _)| *output)));
    found.extend(recomputed::keepers(edits, edit, counted));
    let mut keepers: Vec<_> = found.into_iter().map(|keeper| (old, keeper)).collect();
    if !runs.roots.is_empty() || old.is_guarded(before) {
        let is_added = |output: &&Output<'_>| {
            !matches!(output.sink, Sink::Result(_))
                && !output.is_among(&edit.outputs[0])
                && !is_counter(output)
        };
        let added: Vec<_> =
            edit.outputs[1].iter().filter(is_added).map(|output| (output, Change::Computed)).collect();
        let is_live = |keeper: &Keeper| matches!(keeper, Keeper::Variable(id) if edits.pairs.old_of(*id).is_some() || edits.provided.contains(id));
        keepers.extend(new.keepers(after, &added).into_iter().filter(is_live).map(|keeper| (new, keeper)));
    }
    let is_kept = !keepers.is_empty();
    keepers.retain(
        |(side, keeper)| !matches!(keeper, Keeper::Variable(id) if repairs::changes(edits, side.name(*id))),
    );
    if keepers.is_empty() && (is_kept || repairs::repeats(edits, before)) {
        let is_open = (is_kept || runs.only_once().is_some()) && repairs::is_partial(edits, edit);
        return is_open
            .then(|| ("has several new values, and the hooks set only some of them".to_owned(), Vec::new()));
    }
    // The process shows whether a goroutine is still in its loop.
    let is_loop = || old.is_thread(before) && !old.serving(before).is_empty();
    let why = match (runs.only_once().filter(|_| !is_loop()), keepers.first()) {
        (Some(Root::Startup), _) => "runs only at startup".to_owned(),
        (Some(Root::Once(_)), _) => "runs only once, under a sync.Once".to_owned(),
        (_, Some((_, Keeper::Pool(_)))) => "makes values that a sync.Pool keeps".to_owned(),
        (_, Some((side, Keeper::Callers(id)))) => {
            format!("makes values that the callers of {} may keep", side.name(*id))
        }
        (_, Some((side, keeper))) => format!("makes values that {} keeps", side.name(keeper.id())),
        (None, None) => prepares(old, before)?.to_owned(),
    };
    let is_all = keepers.iter().all(|(side, _)| std::ptr::eq(*side, old)) && prepares(old, before).is_none();
    Some((why, keepers.into_iter().filter(|_| is_all).map(|(_, keeper)| keeper).collect()))
}

/// The outputs of the old function that the new one may not have made. The process shows the closures in `counted`.
fn outdated<'e, 'd>(
    edits: &Edits<'_, 'd>,
    edit: &'e Edit<'d>,
    counted: &[Id],
) -> Vec<(&'e Output<'d>, Change)> {
    let (old, function, [before, after]) = (&edits.sides[0], edit.ids[0], &edit.outputs);
    let signature = old.program.facts.signature(old.program.symbol(function).address);
    let can_fail = signature.iter().any(|parameter| parameter.is_result && parameter.kind == "error");
    let change = |output: &Output<'d>| match output.sink {
        _ if output.functions.iter().any(|id| counted.contains(id)) || is_counter(output) => None,
        Sink::Result(_) if output.is_among(after) => {
            Some(if can_fail { Change::Checked } else { Change::Chosen })
        }
        _ if copies::is_dropped(edits, edit, output) => Some(Change::Computed),
        _ if output.is_among(after) => None,
        Sink::Argument(..) | Sink::Indirect(..) if after.iter().all(|other| other.sink != output.sink) => {
            None
        }
        Sink::Field(_) if !is_setting(old, function, output) => None,
        _ => Some(Change::Computed),
    };
    before.iter().filter_map(|output| Some((output, change(output)?))).collect()
}

/// Whether the new function makes the same store in a helper that the old one had inlined.
fn is_outlined(edits: &Edits<'_, '_>, edit: &Edit<'_>, store: &Output<'_>) -> bool {
    let [old, new] = &edits.sides;
    let is_same =
        |helper: Id, other: &Output<'_>| copies::in_caller(edit, new.name(helper), other) == store.inputs;
    let mut helpers = new
        .targets(edit.ids[1])
        .filter(|id| new.is_function(*id) && old.program.inlines(edit.ids[0], new.name(*id)));
    matches!(store.sink, Sink::Field(_))
        && helpers.any(|helper| {
            new.outputs(helper).iter().any(|other| other.sink == store.sink && is_same(helper, other))
        })
}

/// Whether an output differs only in that the rewriter allocates new fields behind its object.
fn is_only_widened(old: &Analysis<'_, '_>, edit: &Edit<'_>, output: &Output<'_>) -> bool {
    edit.outputs[1].iter().filter(|other| other.sink == output.sink).any(|other| {
        let made = other.inputs.iter().find_map(|input| match input {
            Input::Symbol(name) => name.split_once("sutureMade_"),
            _ => None,
        });
        made.is_some_and(|(package, own)| {
            let kind = [package, own].concat();
            output.inputs.symmetric_difference(&other.inputs).all(|input| match input {
                Input::Symbol(name) => {
                    names::of_type(name) == kind
                        || name.contains(".sutureMade_")
                        || name.contains(".sutureWide_")
                }
                Input::Field(offset) => *offset >= old.program.facts.size(&kind),
                _ => false,
            })
        })
    })
}

fn is_counter(output: &Output<'_>) -> bool {
    matches!(output.sink, Sink::Variable(name) if output.inputs.contains(&Input::Symbol(name)))
}

/// Whether a store puts a new object, a constant or an entry of a map somewhere. Other stores advance a parser or append to a log.
///
/// A store into a new object is no setting, since the outputs with that object describe it.
fn is_setting(old: &Analysis<'_, '_>, function: Id, output: &Output<'_>) -> bool {
    let body = old.body(function);
    let is_in = |effect| body.objects(output.at).any(|at| body.does(at, effect));
    let is_made = body.operands(output.at).any(|at| {
        let callee = body.callee(at);
        body.does(at, Effect::Allocates)
            || !callee.is_empty() && !names::is_runtime(callee) && !body.steps[at].writes.is_empty()
    });
    !is_in(Effect::Allocates)
        && (is_made || is_in(Effect::Assigns) || output.is_constant() && !is_in(Effect::Grows))
}

fn prepares(old: &Analysis<'_, '_>, function: Id) -> Option<&'static str> {
    let (first, package, why) =
        PREPARERS.iter().find(|(_, package, _)| old.name(function).starts_with(package))?;
    let is_inside =
        |id: &Id| old.name(*id).starts_with(package) && old.program.symbol(*id).kind != Kind::Type;
    let all = reach(old.program.find(first, false), usize::MAX, |id| old.targets(id).filter(is_inside));
    all.contains(&function).then_some(why)
}
