//! Tells whether the hooks of a patch repair the results of a changed function.

use std::collections::BTreeSet;

use suture_flow::Program as _;

use super::edits::{Edit, Edits};
use crate::analysis::{Input, Output, Sink};
use crate::link_map::Id;
use crate::names;

/// Whether a hook may change a variable. Any use of a pointer counts, since the hook may write through it.
pub(super) fn changes(edits: &Edits<'_, '_>, name: &str) -> bool {
    let new = &edits.sides[1];
    let is_only_read = |id: Id| {
        let mut sites =
            new.sites(id).into_iter().filter(|(function, _)| edits.hooked.contains(new.name(*function)));
        new.is_variable(id)
            && !new.program.module.is_scanned(new.program.symbol(id).address)
            && !sites.any(|site| new.modifies(site))
    };
    edits.hooked.contains(name) && !new.program.find(name, false).is_some_and(is_only_read)
}

/// Whether the hooks have some of the constants that a function newly stores, passes or returns, and lack others.
pub(super) fn is_partial(edits: &Edits<'_, '_>, edit: &Edit<'_>) -> bool {
    let new = &edits.sides[1];
    if edits.hooked.is_empty() || edits.hooked.contains(new.name(edit.ids[1])) {
        return false;
    }
    let [before, after] = edit.outputs.each_ref().map(|outputs| constants(outputs));
    let hooks = edits.hooked.iter().filter_map(|name| new.program.find(name, false));
    let hooks =
        hooks.chain(edits.closures.iter().copied()).filter(|id| new.is_function(*id) && !new.is_library(*id));
    let known: BTreeSet<_> = hooks.flat_map(|id| constants(&new.outputs(id))).collect();
    // The lengths of new strings, and of the tables that hold them, follow from those strings.
    let is_text = |input: &&Input<'_>| matches!(input, Input::Data(_));
    let has_text = after.difference(&before).any(|input| is_text(&input));
    let added = || after.difference(&before).filter(|input| is_text(input) == has_text);
    added().any(|input| known.contains(input)) && added().any(|input| !known.contains(input))
}

fn constants<'d>(outputs: &[Output<'d>]) -> BTreeSet<Input<'d>> {
    // The standard library mostly gets messages.
    let is_state = |output: &&Output<'_>| !matches!(output.sink, Sink::Argument(name, _) if names::is_standard(name) && !name.starts_with("runtime.mapassign"));
    let inputs = outputs.iter().filter(is_state).flat_map(|output| &output.inputs);
    inputs.filter(|input| matches!(input, Input::Number(_) | Input::Data(_))).copied().collect()
}

/// Whether a hook calls a function again, changes one of its variables, or calls the new function that sets one for it.
pub(super) fn repeats(edits: &Edits<'_, '_>, function: Id) -> bool {
    let old = &edits.sides[0];
    let is_state =
        |id: &Id| old.is_variable(*id) && !old.is_library(*id) && !old.type_of(*id).ends_with("Mutex");
    let successor = edits.all.iter().filter(|edit| edit.ids[0] == function).map(|edit| edit.ids[1]);
    let new = &edits.sides[1];
    let sets_variable = |id| {
        new.is_function(id)
            && !new.is_library(id)
            && new
                .targets(id)
                .filter(|target| new.is_variable(*target))
                .any(|variable| new.body(id).steps_with(variable).any(|at| new.modifies((id, at))))
    };
    let added = successor
        .flat_map(|id| new.targets(id))
        .filter(|id| new.is_variable(*id) || sets_variable(*id))
        .filter(|id| edits.pairs.old_of(*id).is_none());
    let known = old.targets(function).filter(is_state).chain([function]).map(|id| old.name(id));
    known.chain(added.map(|id| new.name(id))).any(|name| changes(edits, name))
}
