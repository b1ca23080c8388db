//! Begins a search at some outputs. Those that are mostly parsed input are followed only so far.

use suture_flow::{Change, Keeper, Program as _, Search, Start};

use super::{Analysis, Input, Output, Sink, passing};
use crate::link_map::Id;

const BYTES: &str = "[]uint8";

impl Analysis<'_, '_> {
    /// The places that keep these outputs of a function.
    pub(crate) fn keepers(&self, function: Id, outputs: &[(&Output<'_>, Change)]) -> Vec<Keeper> {
        let start = |&(output, change): &(&Output<'_>, Change)| {
            // A token or the unread rest of a parser.
            let is_piece =
                self.is_parser(function) && [BYTES, "string"].contains(&self.result_type(function, output));
            let is_certain = !is_piece && !self.is_transformed(function, output);
            Start {
                used: (output.at, output.place),
                change,
                is_certain,
                is_plain: self.is_plain(function, output),
            }
        };
        Search::keepers(self, function, outputs.iter().map(start))
    }

    /// Whether an output is what other functions, or the standard library, make of a parameter.
    fn is_transformed(&self, function: Id, output: &Output<'_>) -> bool {
        let is_function = |name: &str| {
            self.program.find(name, false).is_some_and(|id| self.is_function(id) && !self.is_runtime(id))
        };
        let is_call = |input: &Input<'_>| matches!(input, Input::Symbol(name) if is_function(name));
        output.has_parameter() && (self.is_library(function) || output.inputs.iter().any(is_call))
    }

    /// Whether an output is a truth value or a number that a function outside the standard library returns.
    pub(crate) fn is_plain(&self, function: Id, output: &Output<'_>) -> bool {
        let kind = self.result_type(function, output).trim_end_matches(char::is_numeric);
        !self.is_library(function) && ["bool", "int", "uint", "float", "time.Duration"].contains(&kind)
    }

    /// Empty for an output that is no result.
    fn result_type(&self, function: Id, output: &Output<'_>) -> &str {
        let mut results = passing::typed(self.program, function, true).into_iter();
        results.find(|(place, _)| output.sink == Sink::Result(*place)).map_or("", |(_, kind)| kind)
    }

    /// Whether a function takes bytes and returns some of them.
    pub(crate) fn is_parser(&self, function: Id) -> bool {
        let has_bytes = |is_result| {
            passing::typed(self.program, function, is_result).iter().any(|(_, kind)| *kind == BYTES)
        };
        has_bytes(false) && has_bytes(true)
    }
}
