//! Refuses a changed hash function, since new code would look for the entries of live tables in other places.

use std::collections::BTreeSet;

use suture_delta::refusal::{Refusal, RefusalCode};

use super::callbacks;
use super::outputs::Version;
use super::program::Program;
use super::results::Change;
use super::values::{Source, Store};

use crate::arch::{Flow, Instruction, Op, Register};
use crate::side::EntityId;

/// How many callers may pass a hash on before it selects a place.
const CALLERS_MAX: u32 = 3;
/// A smaller factor may be the size of an element.
const MIXER_MIN: u64 = 1 << 24;

pub(super) fn check(change: &Change<'_, '_>) -> Option<Refusal> {
    (returns_other_hash(change) || has_other_inlined_hash(change)).then(|| {
        change.refusal(
            RefusalCode::TypeLayoutChanged,
            "it computes other hashes, so new code would not find the entries of live tables",
            "rebuild the tables in hooks for apply and revert, or restart with the new build",
        )
    })
}

/// The constants by which a function multiplies. A wide one is in a register, so all wide constants count.
pub(super) fn multipliers(Version { program, function, .. }: Version<'_, '_>) -> BTreeSet<u64> {
    let graph = program.graph(function);
    let multiplies = graph.code.iter().any(Instruction::multiplies);
    let factor = |one: &Instruction| match one.op() {
        Op::Multiply => one.number(2).map(|factor| u64::from(factor as u32)),
        _ => one.wide_number(64).filter(|_| multiplies),
    };
    graph.code.iter().filter_map(factor).collect()
}

/// Whether a function stores entries at an index that it mixes from a key, and the fix replaces a constant of that.
fn has_other_inlined_hash(change: &Change<'_, '_>) -> bool {
    let mixed = |version: Version<'_, '_>| -> BTreeSet<u64> {
        let Version { program, function, .. } = version;
        let (graph, values, factors) =
            (program.graph(function), program.values(function), multipliers(version));
        let is_in_table = |store: &&Store| {
            graph.code[store.site].len() > 1
                && (program.variable_behind(&store.base).is_some()
                    || store.base.iter().any(|source| matches!(source, Source::InArgument(_))))
        };
        let numbers = |store: &Store| -> Vec<u64> {
            store
                .index
                .iter()
                .chain(&store.base)
                .filter_map(Source::number)
                .filter(|number| *number >= MIXER_MIN)
                .collect()
        };
        let indices = values.stores.iter().filter(is_in_table).map(numbers);
        indices.flatten().filter(|number| factors.contains(number)).collect()
    };
    let (before, after) = (mixed(change.old), mixed(change.new));
    !before.is_subset(&multipliers(change.new)) && !after.is_subset(&multipliers(change.old))
}

/// Whether a product goes into the result of a function without branches, other than by deciding a comparison.
fn returns_product(code: &[Instruction]) -> bool {
    let mut holding = BTreeSet::new();
    for one in code {
        let used = one.registers();
        let is_passed = used.iter().any(|(own, access)| access.is_input() && holding.contains(own));
        let is_product =
            one.op() == Op::Multiply || one.register_len(0) > 1 && !one.spreads_carry() && is_passed;
        for (register, _) in used.into_iter().filter(|(_, access)| access.writes) {
            if is_product {
                holding.insert(register)
            } else {
                holding.remove(&register)
            };
        }
    }
    holding.contains(&Register::RESULT)
}

fn returns_other_hash(change: &Change<'_, '_>) -> bool {
    let Version { program, function, .. } = change.old;
    let numbers = |version: Version<'_, '_>| -> BTreeSet<_> {
        let values = version.values();
        values.returned.iter().copied().filter(|source| matches!(source, Source::Number(1..))).collect()
    };
    let (graph, values) = (program.graph(function), program.values(function));
    let is_of_key = |source: &Source| matches!(source, Source::Argument(_) | Source::InArgument(_));
    if !values.stores.is_empty()
        || !values.returned.iter().any(is_of_key)
        || numbers(change.old).is_subset(&numbers(change.new))
        || !program.has_result(function)
    {
        return false;
    }
    let name = program.name(function).to_lowercase();
    let is_named =
        name.split(['(', '<']).any(|path| path.rsplit("::").next().is_some_and(|own| own.contains("hash")));
    let mixes = graph.calls.is_empty() && graph.code.iter().any(Instruction::mixes);
    // A compiler also multiplies to test a remainder. A result that such a test chooses may select a counter.
    let chooses = |one: &Instruction| one.flags().reads && one.flow() == Flow::Next;
    let may_be_status = graph.code.iter().any(chooses) && !returns_product(&graph.code);
    let is_in_table = |store: &Store| {
        is_named || program.variable_behind(&store.base).is_some() && !(may_be_status && store.is_update())
    };
    is_named && callbacks::is_callback(program, function)
        || (is_named || mixes) && selects_place(program, function, &is_in_table, 0)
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
