//! Refuses new code that relies on a field which only the new version of a constructor sets.

use std::collections::BTreeSet;

use suture_delta::refusal::{Refusal, RefusalCode};

use super::RESTART;
use super::edits::{Edit, Edits};
use crate::analysis::{Body, Change, Input, Output, Search, Sink};
use crate::arch::Action;

pub(super) fn compare(edits: &Edits<'_, '_>) -> Vec<Refusal> {
    let [old, new] = &edits.sides;
    let refusal = |maker: &Edit<'_>| {
        let known: BTreeSet<_> = maker.outputs[0].iter().filter_map(pointer).collect();
        let added: Vec<_> = maker.outputs[1]
            .iter()
            .filter_map(|output| Some((output, pointer(output).filter(|offset| !known.contains(offset))?)))
            .collect();
        let user = edits.all.iter().filter(|edit| edit.ids != maker.ids).find(|edit| {
            added.iter().any(|(output, offset)| {
                let [(loads, tests), (new_loads, new_tests)] =
                    [0, 1].map(|side| accesses(&edits.sides[side].body(edit.ids[side]), *offset));
                (new_loads > 0 && new_tests < tests || new_loads > loads && new_tests == tests)
                    && !Search::keepers(new, maker.ids[1], &[(*output, Change::Computed)]).is_empty()
            })
        })?;
        let message = format!(
            "it now sets a field that is nil in live objects, and the new {} uses that without a test",
            old.name(user.ids[0])
        );
        let help = format!("test the field, or set it in a hook, or {RESTART}");
        Some(old.program.refusal(maker.ids[0], RefusalCode::InitialiserChanged, &message, &help))
    };
    edits.all.iter().filter_map(refusal).collect()
}

/// The offset of a field that gets an address, or the result of a call.
fn pointer(output: &Output<'_>) -> Option<u64> {
    let Sink::Field(offset) = output.sink else { return None };
    output.inputs.iter().any(|input| matches!(input, Input::Symbol(_))).then_some(offset)
}

/// How often a function loads a field at this offset, and how often it compares one with nil.
fn accesses(body: &Body<'_>, offset: u64) -> (usize, usize) {
    let all =
        (0..body.steps.len()).filter(|at| body.steps[*at].pointer.is_some_and(|(_, found)| found == offset));
    let loads = all.clone().filter(|at| body.steps[*at].action == Action::Load);
    (loads.count(), all.filter(|at| body.is_tested(*at)).count())
}
