//! Refuses new code that relies on a field which only the new version of a constructor sets.

use suture_delta::refusal::{Refusal, RefusalCode};
use suture_flow::{Action, Change, Program as _};

use super::RESTART;
use super::edits::{Edit, Edits};
use crate::analysis::{Analysis, Field, Input, Output, Sink};
use crate::link_map::Id;

/// The memory that a step reaches through a pointer.
#[derive(Clone, Copy)]
struct Access<'p> {
    offset: u64,
    field: Option<Field<'p>>,
}

impl<'p> Access<'p> {
    fn of(side: &Analysis<'p, '_>, function: Id, at: usize) -> Option<Self> {
        let (_, offset) = side.body(function).steps[at].pointer?;
        Some(Self { offset, field: side.field(function, at) })
    }

    fn may_be(self, other: Self) -> bool {
        self.field.zip(other.field).map_or(self.offset == other.offset, |(one, other)| one == other)
    }
}

pub(super) fn compare(edits: &Edits<'_, '_>) -> Vec<Refusal> {
    let [old, new] = &edits.sides;
    // The variables of a closure are only used by the code that it was made with.
    let may_be_live = |field: Field<'_>| {
        old.program.facts.layouts.contains_key(field.owner) && !field.owner.contains("{ F uintptr")
    };
    let refusal = |maker: &Edit<'_>| {
        let [known, mut added] = [0, 1].map(|side| {
            let stores = maker.outputs[side].iter().filter(|output| sets_pointer(output));
            let access = |at| Access::of(&edits.sides[side], maker.ids[side], at);
            stores.filter_map(|output| Some((output, access(output.at)?))).collect::<Vec<_>>()
        });
        let relies_on = |edit: &Edit<'_>, access| {
            let [(loads, tests), (new_loads, new_tests)] =
                [0, 1].map(|side| uses(&edits.sides[side], edit.ids[side], access));
            new_loads > 0 && new_tests < tests || new_loads > loads && new_tests == tests
        };
        let others = || edits.all.iter().filter(|edit| edit.ids != maker.ids);
        // The search for keepers costs most, so it comes last.
        added.retain(|(output, access)| {
            access.field.is_none_or(may_be_live)
                && !new.body(maker.ids[1]).appends(output.at)
                && !known.iter().any(|(_, other)| access.may_be(*other))
                && others().any(|edit| relies_on(edit, *access))
                && !new.keepers(maker.ids[1], &[(*output, Change::Computed)]).is_empty()
        });
        let user = others().find(|edit| added.iter().any(|(_, access)| relies_on(edit, *access)))?;
        let message = format!(
            "it now sets a field that is nil in live objects, and the new {} uses that without a test",
            old.name(user.ids[0])
        );
        let help = format!("test the field, or set it in a hook, or {RESTART}");
        Some(old.program.refusal(maker.ids[0], RefusalCode::InitialiserChanged, &message, &help))
    };
    edits.all.iter().filter_map(refusal).collect()
}

/// Whether a field gets an address, or the result of a call.
fn sets_pointer(output: &Output<'_>) -> bool {
    matches!(output.sink, Sink::Field(_))
        && output.inputs.iter().any(|input| matches!(input, Input::Symbol(_)))
}

/// How often a function loads a field, and how often it compares it with nil.
fn uses<'p>(side: &Analysis<'p, '_>, function: Id, wanted: Access<'p>) -> (usize, usize) {
    let body = side.body(function);
    let is_use = |at: &usize| {
        matches!(body.steps[*at].action, Action::Load | Action::Compare)
            && Access::of(side, function, *at).is_some_and(|access| access.may_be(wanted))
    };
    let all: Vec<_> = (0..body.steps.len()).filter(is_use).collect();
    let loads = all.iter().filter(|at| body.is(**at, Action::Load));
    (loads.count(), all.iter().filter(|at| body.is_tested(**at)).count())
}
