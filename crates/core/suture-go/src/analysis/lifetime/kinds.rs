//! Tells the outputs that are followed without a limit from those that are mostly parsed input.

use crate::analysis::{Analysis, Input, Output, Sink, passing};
use crate::link_map::Id;
use crate::names;

const BYTES: &str = "[]uint8";

/// Whether an output is what other functions, or the standard library, make of a parameter. Most such values are parsed input.
pub(super) fn is_transformed(analysis: &Analysis<'_, '_>, function: Id, output: &Output<'_>) -> bool {
    let is_call = |input: &Input<'_>| matches!(input, Input::Symbol(name) if !names::is_runtime(name) && analysis.program.find(name, false).is_some_and(|id| analysis.is_function(id)));
    output.inputs.iter().any(|input| matches!(input, Input::Parameter(_)))
        && (names::is_standard(analysis.name(function)) || output.inputs.iter().any(is_call))
}

/// Whether an output is a truth value or a number that a function outside the standard library returns.
pub(crate) fn is_plain(analysis: &Analysis<'_, '_>, function: Id, output: &Output<'_>) -> bool {
    let is_scalar = |kind: &str| {
        ["bool", "int", "uint", "float", "time.Duration"].contains(&kind.trim_end_matches(char::is_numeric))
    };
    let results = || passing::typed(analysis.program, function, true);
    !names::is_standard(analysis.name(function))
        && matches!(output.sink, Sink::Result(place) if results().iter().any(|(own, kind)| *own == place && is_scalar(kind)))
}

/// Whether an output is a token or the unread rest of a parser.
pub(super) fn is_piece(analysis: &Analysis<'_, '_>, function: Id, output: &Output<'_>) -> bool {
    let Sink::Result(place) = output.sink else { return false };
    let results = passing::typed(analysis.program, function, true);
    is_parser(analysis, function)
        && [BYTES, "string"].into_iter().any(|kind| results.contains(&(place, kind)))
}

/// Whether a function takes bytes and returns some of them.
pub(crate) fn is_parser(analysis: &Analysis<'_, '_>, function: Id) -> bool {
    [false, true].into_iter().all(|is_result| {
        passing::typed(analysis.program, function, is_result).iter().any(|(_, kind)| *kind == BYTES)
    })
}
