//! Finds the calls that test or convert a value, such as `strcmp` and the helpers around it.

use std::collections::BTreeSet;

use super::graph::Site;
use super::library;
use super::program::Program;
use super::values::Source;
use crate::side::EntityId;

/// How many nested helpers are followed.
const HELPERS_MAX: u32 = 3;

/// Whether the result of a call depends on one of its arguments.
pub(super) fn inspects(program: &Program<'_, '_>, call: (EntityId, Site), number: usize) -> bool {
    inspects_within(program, call, number, HELPERS_MAX)
}

fn inspects_within(
    program: &Program<'_, '_>,
    (function, site): (EntityId, Site),
    number: usize,
    depth: u32,
) -> bool {
    if let Some(arity) = library::inspects(program.callee(function, site)) {
        return number < arity;
    }
    let Some(callee) = program.local_callee(function, site).filter(|id| depth > 0 && program.has_result(*id))
    else {
        return false;
    };
    let values = program.values(callee);
    let is_it =
        |source: &Source| matches!(source, Source::Argument(own) | Source::InArgument(own) if *own == number);
    let sources: BTreeSet<_> = values.returned.iter().chain(values.tests.values().flatten()).collect();
    sources.into_iter().any(|source| match source {
        Source::Result(at) | Source::InResult(at) => values.calls.get(at).is_some_and(|call| {
            (0..).zip(&call.arguments).any(|(inner, value)| {
                value.iter().any(is_it) && inspects_within(program, (callee, *at), inner, depth - 1)
            })
        }),
        _ => is_it(source),
    })
}
