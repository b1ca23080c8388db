//! Refuses a changed hash function, since new code would look for the entries of live tables in other places.

use std::collections::BTreeSet;

use iced_x86::{FlowControl, Instruction, Mnemonic};
use suture_delta::refusal::{Refusal, RefusalCode};

use super::callbacks;
use super::outputs::Version;
use super::program::Program;
use super::results::Change;
use super::values::{Source, Store};
use crate::data;
use crate::side::EntityId;

/// How many callers may pass a hash on before it selects a place.
const CALLERS_MAX: u32 = 3;

pub(super) fn check(change: &Change<'_, '_>) -> Option<Refusal> {
    let Version { program, function, .. } = change.old;
    let numbers = |version: Version<'_, '_>| -> BTreeSet<_> {
        let values = version.program.values(version.function);
        values.returned.iter().copied().filter(|source| matches!(source, Source::Number(1..))).collect()
    };
    let (graph, values) = (program.graph(function), program.values(function));
    let is_of_key = |source: &Source| matches!(source, Source::Argument(_) | Source::InArgument(_));
    if !values.stores.is_empty()
        || !values.returned.iter().any(is_of_key)
        || numbers(change.old).is_subset(&numbers(change.new))
        || !program.has_result(function)
    {
        return None;
    }
    let name = program.name(function).to_lowercase();
    let is_named =
        name.split(['(', '<']).any(|path| path.rsplit("::").next().is_some_and(|own| own.contains("hash")));
    let mixes = graph.calls.is_empty()
        && graph
            .code
            .iter()
            .any(|one| matches!(one.mnemonic(), Mnemonic::Imul | Mnemonic::Rol | Mnemonic::Crc32));
    // A compiler also multiplies to test a remainder. A result that such a test chooses may select a counter.
    let chooses = |one: &Instruction| one.rflags_read() != 0 && one.flow_control() == FlowControl::Next;
    let may_be_status = graph.code.iter().any(chooses);
    let is_in_table = |store: &Store| {
        is_named || program.variable_behind(&store.base).is_some() && !(may_be_status && store.is_update())
    };
    let is_hash = is_named && callbacks::is_callback(program, function)
        || (is_named || mixes) && selects_place(program, function, &is_in_table, 0);
    is_hash.then(|| {
        data::refusal(
            RefusalCode::TypeLayoutChanged,
            program.side.entity(function),
            "it computes other hashes, so new code would not find the entries of live tables",
            "rebuild the tables in a hook, or restart with the new build",
        )
    })
}

/// Whether the result of a function says where a caller stores an entry.
fn selects_place(
    program: &Program<'_, '_>,
    function: EntityId,
    is_in_table: &dyn Fn(&Store) -> bool,
    depth: u32,
) -> bool {
    program.index().users(function).any(|caller| {
        let values = program.values(caller);
        program.graph(caller).calls_of(function).into_iter().map(Source::Result).any(|hash| {
            let is_entry = |store: &Store| {
                (store.index.contains(&hash) || store.base.contains(&hash) && store.base.len() > 1)
                    && store.value != [Source::Number(0)]
                    && is_in_table(store)
            };
            values.stores.iter().any(is_entry)
                || depth < CALLERS_MAX
                    && values.returned.contains(&hash)
                    && selects_place(program, caller, is_in_table, depth + 1)
        })
    })
}
