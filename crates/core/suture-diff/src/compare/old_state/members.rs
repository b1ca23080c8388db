//! Refuses new code that would misread a member of a live object: one that only the new constructor sets, or one with
//! renumbered values or another unit.

use std::collections::{BTreeMap, BTreeSet};

use suture_delta::refusal::{Refusal, RefusalCode};

use super::hashes::multipliers;
use super::index::operand_address;
use super::outputs::Version;
use super::results::Change;
use super::values::Source;
use crate::arch::{Instruction, Op, Register};
use crate::side::EntityId;

/// How many instructions may lie between the load of a member and its test.
const TEST_DISTANCE: usize = 4;
const POINTER_LEN: usize = 8;

/// A byte of a variable, or of any object. Machine code doesn't show the type of an object.
pub(super) type Location = (Option<EntityId>, u64);

/// An instruction that reads a location.
struct Read {
    location: Location,
    len: usize,
    /// The number that it is compared with, and whether that test is one for equality or for bits.
    test: Option<(u32, bool)>,
    is_tested_for_zero: bool,
}

/// `maker` is a function whose old results are still in use. With `is_compatible`, the author vouches for numbers.
pub(super) fn unset(
    maker: &Change<'_, '_>,
    changes: &[Change<'_, '_>],
    transient_users: &BTreeSet<EntityId>,
    is_compatible: bool,
) -> Option<Refusal> {
    let before = written(maker.old, false);
    let (added, pointers) = (&written(maker.new, false) - &before, &written(maker.new, true) - &before);
    if added.is_empty() {
        return None;
    }
    let relies = |change: &&Change<'_, '_>| {
        let mut both = [change.old, change.new].map(reads);
        both[1].extend(added_callees(change).flat_map(reads));
        both[1].iter().filter(|read| added.contains(&read.location)).any(|wanted| {
            let [(loads, tests), (new_loads, new_tests)] = both.each_ref().map(|all| {
                let here = || all.iter().filter(|read| read.location == wanted.location);
                (here().count(), here().filter(|read| read.is_tested_for_zero).count())
            });
            if wanted.len == POINTER_LEN && pointers.contains(&wanted.location) {
                new_tests < tests || new_loads > loads && new_tests == tests
            } else {
                !is_compatible && loads == 0 && new_tests == 0
            }
        })
    };
    // Their offsets move with the new layout of a type that has no live values, and Rust leaves no other member unset.
    let is_shifted = |own: &Change<'_, '_>| {
        transient_users.contains(&own.new.function) && own.new.program.is_rust(own.new.function)
    };
    let is_other = |own: &&Change<'_, '_>| {
        own.old.function != maker.old.function && (is_compatible || !is_shifted(maker) || !is_shifted(own))
    };
    let user = changes.iter().filter(is_other).find(relies)?;
    let program = maker.old.program;
    let message = format!(
        "it now sets a value that is unset in the process, and the new {} uses that without a test",
        program.name(user.old.function)
    );
    let help = "test the value for zero, or set it in a suture_pre_apply hook, or restart with the new build";
    Some(maker.refusal(RefusalCode::InitChanged, &message, help))
}

/// The functions of the new build that only the new version of a changed one calls.
fn added_callees<'a, 'd>(change: &Change<'a, 'd>) -> impl Iterator<Item = Version<'a, 'd>> {
    let Change { old, new, .. } = *change;
    let known: BTreeSet<_> = old.program.local_callees(old.function).into_iter().collect();
    let callees = new.program.local_callees(new.function).into_iter();
    callees
        .filter(move |id| (new.to_old)(*id).is_none_or(|id| !known.contains(&id)))
        .map(move |function| Version { function, ..new })
}

/// Refuses a member or a variable that gets another unit: its writer multiplies by another factor, and its reader
/// changes its numbers by that factor.
pub(super) fn rescaled(writer: &Change<'_, '_>, changes: &[Change<'_, '_>]) -> Option<Refusal> {
    let (before, after) = (factors(writer.old), factors(writer.new));
    let ratios = after.iter().filter_map(|(location, is)| Some((location, *before.get(location)?, *is)));
    let reader = ratios.filter(|(_, was, is)| was != is).find_map(|(location, was, is)| {
        changes.iter().filter(|reader| reader.old.function != writer.old.function).find(|reader| {
            let [old, new] = [reader.old, reader.new].map(immediates);
            let is_scaled =
                |number: &u64| new.difference(&old).any(|now| now.checked_mul(was) == number.checked_mul(is));
            [reader.old, reader.new]
                .into_iter()
                .all(|version| reads(version).iter().any(|read| read.location == *location))
                && (old.difference(&new).any(is_scaled) || multipliers(reader.old) != multipliers(reader.new))
        })
    })?;
    let program = writer.old.program;
    let message = format!(
        "it stores a number in another unit, and the new {} would misread the live ones",
        program.name(reader.old.function)
    );
    let help =
        "keep the unit, or convert live values in hooks for apply and revert, or restart with the new build";
    Some(writer.refusal(RefusalCode::TypeLayoutChanged, &message, help))
}

/// The largest constant factor of the values that each location gets.
fn factors(version: Version<'_, '_>) -> BTreeMap<Location, u64> {
    let (graph, values) = (version.graph(), version.values());
    let (all, mut found) = (multipliers(version), BTreeMap::new());
    for store in &values.stores {
        let Some(location) = location(version, &graph.code[store.site]) else { continue };
        // A wider constant belongs to a division or to cryptography, and converts no unit.
        let own =
            all.range(..=u64::from(u32::MAX)).rfind(|factor| store.value.contains(&Source::Number(**factor)));
        let largest = found.entry(location).or_insert(1);
        *largest = own.copied().unwrap_or(1).max(*largest);
    }
    found
}

fn immediates(version: Version<'_, '_>) -> BTreeSet<u64> {
    version.graph().code.iter().filter_map(|one| one.number(1)).collect()
}

/// Refuses a member in which new code stores other numbers, and for whose old numbers it has other tests.
///
/// Debug information doesn't show macros. It does show all that Rust stores in this way.
pub(super) fn renumbered(writer: &Change<'_, '_>, changes: &[Change<'_, '_>]) -> Option<Refusal> {
    let is_c = |own: &&Change<'_, '_>| !own.old.program.is_rust(own.old.function);
    let lost = is_c(&writer).then(|| replaced(&stored(writer.old), &stored(writer.new)));
    let lost = lost.filter(|lost| !lost.is_empty())?;
    let reader = changes.iter().filter(is_c).find(|reader| {
        let (before, after) = (tested(reader.old), tested(reader.new));
        !lost.is_disjoint(&(&replaced(&before, &after) | &replaced(&after, &before)))
    })?;
    let program = writer.old.program;
    let message = format!(
        "it stores other numbers in a member, and the new {} would misread those of live objects",
        program.name(reader.old.function)
    );
    let help = "keep the old numbers, or convert live objects in hooks for apply and revert, or restart with the new build";
    Some(writer.refusal(RefusalCode::TypeLayoutChanged, &message, help))
}

/// Numbers, by the offset of a member.
type Numbers = BTreeMap<u64, BTreeSet<u32>>;

/// The numbers of `before` that have given way to others, each with its offset.
fn replaced(before: &Numbers, after: &Numbers) -> BTreeSet<(u64, u32)> {
    let pairs = before.iter().filter_map(|(offset, was)| Some((*offset, was, after.get(offset)?)));
    let changed = pairs.filter(|(_, was, is)| !is.is_subset(was));
    changed.flat_map(|(offset, was, is)| was.difference(is).map(move |number| (offset, *number))).collect()
}

fn stored(version: Version<'_, '_>) -> Numbers {
    let (graph, values) = (version.graph(), version.values());
    let mut found = Numbers::new();
    for store in &values.stores {
        let instruction = &graph.code[store.site];
        let Some((None, offset)) = location(version, instruction) else { continue };
        // The first byte behind a pointer is mostly text.
        if offset > 0 || instruction.len() > 1 {
            let counts =
                store.value.iter().all(|source| source.number().is_some()) || instruction.op() == Op::Or;
            let numbers = store.value.iter().filter_map(Source::number).filter(|_| counts);
            found.entry(offset).or_default().extend(numbers.map(|number| number as u32));
        }
    }
    found
}

fn tested(version: Version<'_, '_>) -> Numbers {
    let mut found = Numbers::new();
    for read in reads(version) {
        if let ((None, offset), Some((number, true))) = (read.location, read.test) {
            found.entry(offset).or_default().insert(number);
        }
    }
    found
}

/// The bytes that get a value other than zero. With `only_pointers`, that is an address or the result of a call.
fn written(version: Version<'_, '_>, only_pointers: bool) -> BTreeSet<Location> {
    let (graph, values) = (version.graph(), version.values());
    let counts = |source: &Source| match source {
        Source::Address(_) | Source::Result(_) | Source::Literal(_) => true,
        _ => !only_pointers && *source != Source::Number(0),
    };
    let stores = values.stores.iter().filter(|store| store.value.iter().any(counts));
    let bytes = |instruction: &Instruction| {
        let (owner, offset) = location(version, instruction)?;
        Some((0..instruction.len() as u64).map(move |byte| (owner, offset.wrapping_add(byte))))
    };
    stores.filter_map(|store| bytes(&graph.code[store.site])).flatten().collect()
}

fn reads(version: Version<'_, '_>) -> Vec<Read> {
    let graph = version.graph();
    let read = |(site, access): (usize, &Instruction)| {
        let location = location(version, access).filter(|_| access.reads_memory())?;
        let tests_it = |at: &usize| {
            let one = &graph.code[*at];
            (one.is_test() || one.op() == Op::And)
                && (*at == site || access.register(0).is_some() && one.register(0) == access.register(0))
        };
        let at = (site..graph.code.len()).take(TEST_DISTANCE).find(tests_it);
        let test = at.and_then(|at| {
            let (one, user) = (&graph.code[at], graph.code[at + 1..].iter().find(|one| one.flags().reads));
            Some((
                one.number(1)? as u32,
                one.op() == Op::And || user.is_some_and(Instruction::tests_equality),
            ))
        });
        let is_tested_for_zero =
            at.is_some_and(|at| graph.code[at].op() != Op::Compare) || matches!(test, Some((0, _)));
        Some(Read { location, len: access.len(), test, is_tested_for_zero })
    };
    graph.code.iter().enumerate().filter_map(read).collect()
}

pub(super) fn location(version: Version<'_, '_>, instruction: &Instruction) -> Option<Location> {
    let side = version.program.side;
    if !instruction.has_memory() || instruction.base() == Some(Register::STACK) {
        return None;
    }
    let Some(address) = operand_address(side, instruction) else {
        return instruction.index().is_none().then(|| (None, instruction.offset()));
    };
    let id = side.at(address)?;
    let (id, offset) = version.old_place((id, (address - side.entity(id).address) as i64))?;
    Some((Some(id), offset as u64))
}
