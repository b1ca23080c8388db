//! Refuses variables that would lack their new values in a running process.

use std::collections::BTreeSet;

use suture_delta::refusal::{Refusal, RefusalCode};
use suture_diff::{DataAction, Options};
use suture_flow::{Action, Phases as _, Program as _, Root, reach};

use super::RESTART;
use super::edits::Edits;
use crate::analysis::{Analysis, Input, Output, Sink};
use crate::link_map::Id;
use crate::names;

pub(super) fn compare(edits: &Edits<'_, '_>, options: &Options) -> Vec<Refusal> {
    let [old, new] = &edits.sides;
    let is_open =
        |name: &str| options.data.get(name) != Some(&DataAction::Keep) && !edits.prepared.contains(name);
    let [lost, added] = [(old, new), (new, old)].map(|(side, other)| {
        let all = side
            .program
            .symbols()
            .filter(|(id, symbol)| side.is_variable(*id) && other.program.namesake(symbol).is_none());
        all.filter(|(_, symbol)| is_open(symbol.name)).map(|(id, _)| id).collect::<Vec<_>>()
    });
    let mut refusals = Vec::new();
    for id in grown_slices(edits).into_iter().filter(|id| is_open(new.name(*id))) {
        let message =
            "the fix makes it longer and changes code that uses it, but the process has the short one";
        let help = format!(
            "replace it in a PreApply hook, or {RESTART}; if the old length is safe, say --data '{}=keep'",
            new.name(id)
        );
        refusals.push(new.program.refusal(id, RefusalCode::InitialiserChanged, message, &help));
    }
    for former in lost {
        let Some(heir) = added.iter().find(|id| succeeds(edits, former, **id)) else { continue };
        let message = format!(
            "it is gone, and its live value would not reach new variables such as {}",
            new.name(*heir)
        );
        let help = format!(
            "keep it under its name, or {RESTART}; if its value may be lost, say --data '{}=keep'",
            old.name(former)
        );
        refusals.push(old.program.refusal(former, RefusalCode::InitialiserChanged, &message, &help));
    }
    for id in added {
        let name = new.name(id);
        let (message, help) = if is_unknown_setting(edits, id) {
            let help = "port the fix with --module, or write `#` before the name of the setting and remove its calls of IncNonDefault";
            (
                "it is a GODEBUG setting that the process doesn't know, so its first use would panic"
                    .to_owned(),
                help.to_owned(),
            )
        } else if let Some(setter) = earlier_setter(edits, id, options) {
            (
                format!(
                    "it is new, and gets its value in {}, which the process has already run",
                    new.name(setter)
                ),
                format!(
                    "set it at its first use or in a PreApply hook, or {RESTART}; if its initial value is right, say --data '{name}=keep'"
                ),
            )
        } else {
            continue;
        };
        refusals.push(new.program.refusal(id, RefusalCode::InitialiserChanged, &message, &help));
    }
    refusals
}

/// The slices that one changed function makes with a larger constant, and another uses.
fn grown_slices(edits: &Edits<'_, '_>) -> BTreeSet<Id> {
    let new = &edits.sides[1];
    let size = |outputs: &[Output<'_>], variable| {
        let stores = outputs.iter().filter(|output| output.sink == Sink::Variable(new.name(variable)));
        let inputs = stores.flat_map(|output| &output.inputs);
        let is_made = inputs.clone().any(|input| *input == Input::Symbol("runtime.makeslice"));
        inputs
            .filter_map(|input| if let Input::Number(number) = input { Some(*number) } else { None })
            .max()
            .filter(|_| is_made)
    };
    let users =
        |variable| edits.all.iter().filter(|edit| new.targets(edit.ids[1]).any(|id| id == variable)).count();
    let mut grown = BTreeSet::new();
    for edit in &edits.all {
        let is_longer =
            |id| size(&edit.outputs[0], id).is_some_and(|old| size(&edit.outputs[1], id) > Some(old));
        grown.extend(
            new.targets(edit.ids[1]).filter(|id| new.is_variable(*id) && is_longer(*id) && users(*id) > 1),
        );
    }
    grown
}

/// The steps that refer to a variable. Changes of initialisers have their own refusal.
fn sites(side: &Analysis<'_, '_>, variable: Id) -> Vec<(Id, usize)> {
    side.sites(variable).into_iter().filter(|(function, _)| !names::is_init(side.name(*function))).collect()
}

/// Whether a new variable may take the place of an old one that has state.
fn succeeds(edits: &Edits<'_, '_>, former: Id, added: Id) -> bool {
    let [old, new] = &edits.sides;
    let is_related = old.package(former) == new.package(added)
        || edits.all.iter().any(|edit| {
            old.targets(edit.ids[0]).any(|id| id == former) && new.targets(edit.ids[1]).any(|id| id == added)
        });
    let has_state = |side: &Analysis<'_, '_>, id| sites(side, id).into_iter().any(|site| side.modifies(site));
    is_related && has_state(old, former) && has_state(new, added)
}

/// The function that sets a new variable for other code, if the process won't run it first.
fn earlier_setter(edits: &Edits<'_, '_>, variable: Id, options: &Options) -> Option<Id> {
    let new = &edits.sides[1];
    let (all, kind) = (sites(new, variable), new.type_of(variable));
    if kind.ends_with("Mutex") || kind == "sync.Once" || kind == "sync.Pool" {
        return None;
    }
    let is_new = |id: Id| edits.pairs.old_of(id).is_none();
    let has_passed = |root: &Root| match root {
        Root::Startup => true,
        Root::Once(user) => {
            !new.targets(*user).any(|id| new.is_variable(id) && is_new(id) && has_once(new, id))
        }
    };
    let action = |(function, at): (Id, usize)| new.body(function).steps[at].action;
    let loads = |function: Id| all.iter().any(|site| site.0 == function && action(*site) == Action::Load);
    let tests = |function: Id| new.body(function).tests(variable);
    let stores = |function: Id| all.iter().any(|site| site.0 == function && action(*site) == Action::Store);
    let is_nil = ["*", "map[", "func(", "chan "].iter().any(|start| kind.starts_with(start))
        && new.program.symbol(variable).references.is_empty();
    let is_lazy = all.iter().any(|(function, _)| stores(*function) && tests(*function));
    let is_missed = |site: &&(Id, usize)| {
        let (function, runs) = (site.0, new.runs_at(**site));
        // A reader that calls the setter gets the value.
        let mut readers = all.iter().map(|(other, _)| *other).filter(|other| *other != function);
        let is_early = !runs.roots.is_empty() && runs.roots.iter().all(has_passed);
        if !runs.later {
            return is_early && readers.next().is_some();
        }
        let mut readers = readers.filter(|other| new.targets(*other).all(|callee| callee != function));
        let is_assignment = action(**site) == Action::Store && !is_lazy;
        is_assignment
            && readers.any(|other| is_early || is_nil && loads(other) && !tests(other) && !stores(other))
    };
    let setters =
        all.iter().filter(|site| new.modifies(**site) && !options.ignored_symbols.contains(new.name(site.0)));
    setters.into_iter().find(is_missed).map(|(function, _)| *function)
}

fn has_once(side: &Analysis<'_, '_>, variable: Id) -> bool {
    let members = |kind| side.program.facts.layouts.get(kind).into_iter().flat_map(|layout| &layout.members);
    reach([side.type_of(variable)], 2, |kind: &str| members(kind).map(|(.., member)| member.as_str()))
        .contains("sync.Once")
}

/// `internal/godebug` panics for a name that its table lacks, unless that begins with `#`.
fn is_unknown_setting(edits: &Edits<'_, '_>, variable: Id) -> bool {
    fn texts<'d>(side: &Analysis<'_, 'd>, id: Id) -> Vec<&'d [u8]> {
        let parts =
            reach([id], 2, |part| side.targets(part)).into_iter().map(|part| side.program.symbol(part));
        parts.filter(|part| part.references.is_empty()).map(|part| side.program.bytes(part)).collect()
    }
    let [old, new] = &edits.sides;
    new.type_of(variable) == "*internal/godebug.Setting"
        && old.program.find("internal/godebugs.All", false).is_some_and(|table| {
            let known = texts(old, table);
            texts(new, variable).iter().any(|name| !name.starts_with(b"#") && !known.contains(name))
        })
}
