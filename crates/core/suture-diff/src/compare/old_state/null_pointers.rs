//! Refuses new code that relies on a pointer which only the new version of a constructor sets.

use std::collections::BTreeSet;

use iced_x86::{Instruction, Mnemonic, OpKind, Register};
use suture_delta::refusal::{Refusal, RefusalCode};

use super::index::operand_address;
use super::outputs::Version;
use super::results::Change;
use super::values::{Place, Source};
use crate::data;

/// How many instructions may lie between the load of a pointer and its test.
const TEST_DISTANCE: usize = 4;

/// Where a pointer is kept. Machine code doesn't show the type of the object.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Location {
    Variable(Place),
    Member(u64),
}

/// `maker` is a function whose old results are still in use.
pub(super) fn check(maker: &Change<'_, '_>, changes: &[Change<'_, '_>]) -> Option<Refusal> {
    let added = &stores(maker.new, true) - &stores(maker.old, false);
    let relies = |change: &&Change<'_, '_>| {
        change.old.function != maker.old.function
            && added.iter().any(|location| {
                let [(loads, tests), (new_loads, new_tests)] =
                    [change.old, change.new].map(|version| accesses(version, *location));
                new_loads > 0 && new_tests < tests || new_loads > loads && new_tests == tests
            })
    };
    let (program, user) = (maker.old.program, changes.iter().find(relies)?);
    let message = format!(
        "it now sets a pointer that is null in the process, and the new {} uses that without a test",
        program.name(user.old.function)
    );
    let help = "test the pointer, or set it in a suture_pre_apply hook, or restart with the new build";
    Some(data::refusal(RefusalCode::InitChanged, program.side.entity(maker.old.function), &message, help))
}

/// The locations that get a value other than zero. With `only_pointers`, that is an address or the result of a call.
fn stores(version: Version<'_, '_>, only_pointers: bool) -> BTreeSet<Location> {
    let (graph, values) = (version.program.graph(version.function), version.program.values(version.function));
    let counts = |source: &Source| match source {
        Source::Address(_) | Source::Result(_) | Source::Literal(_) => true,
        _ => !only_pointers && *source != Source::Number(0),
    };
    let stores = values.stores.iter().filter(|store| store.value.iter().any(counts));
    stores.filter_map(|store| location(version, &graph.code[store.site])).collect()
}

/// How often a function loads a location, and how often it tests it.
fn accesses(version: Version<'_, '_>, wanted: Location) -> (usize, usize) {
    let (graph, mut loads, mut tests) = (version.program.graph(version.function), 0, 0);
    for (site, access) in
        graph.code.iter().enumerate().filter(|(_, one)| location(version, one) == Some(wanted))
    {
        let is_test = |one: &Instruction| {
            one.op0_register() == access.op0_register()
                && (one.mnemonic() == Mnemonic::Test
                    || one.mnemonic() == Mnemonic::Cmp
                        && one.try_immediate(1).is_ok_and(|number| number == 0))
        };
        loads += usize::from(access.op1_kind() == OpKind::Memory || graph.calls.contains_key(&site));
        tests += usize::from(graph.code[site..].iter().take(TEST_DISTANCE).any(is_test));
    }
    (loads, tests)
}

fn location(version: Version<'_, '_>, instruction: &Instruction) -> Option<Location> {
    let side = version.program.side;
    if instruction.op_kinds().all(|kind| kind != OpKind::Memory)
        || instruction.memory_size().size() != size_of::<u64>()
        || instruction.memory_base() == Register::RSP
    {
        return None;
    }
    let Some(address) = operand_address(side, instruction) else {
        return Some(Location::Member(instruction.memory_displacement64()));
    };
    let id = side.at(address)?;
    version.old_place((id, (address - side.entity(id).address) as i64)).map(Location::Variable)
}
