//! Finds members and results whose value the fix computes in another way, such as rights with a narrower mask.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use iced_x86::Register;

use super::balances::writes_lock;
use super::code::Function;
use super::graph::Site;
use super::kept::{Exit, Holder, Product, Search};
use super::library;
use super::outputs::{Sink, Version};
use super::program::Program;
use super::results::Change;
use super::values::Source;
use super::writes::{MEMBER_LEN, Object, Write, writes};
use crate::formulas::{Formula, Formulas, Members, Store, changed_calls};
use crate::side::EntityId;

/// In so many levels of callees, the old version may have made a store that the new one has inlined.
const CALLEES_MAX: u32 = 2;

/// An object, the start and the end of some of its bytes, and the callees that may have returned it.
type Member = (Object, i64, i64, BTreeSet<String>);

/// The holder of a value that the new version would have computed in another way, or would have reset.
pub(super) fn holder(change: &Change<'_, '_>, all: &[Change<'_, '_>]) -> Option<Holder> {
    let Change { phases, old, new } = *change;
    let versions = [old, new];
    let mut formulas = versions.map(|version| Formulas::new(Function::of(version)));
    let calls = changed_calls(&mut formulas);
    let members = Members::new([0, 1].map(|side| stores(versions[side], &mut formulas[side], &calls[side])));
    replaced(change, all, &members).or_else(|| unset(change, all, &members, &formulas[1])).or_else(|| {
        let [before, after] = [0, 1].map(|side| returned(versions[side], &mut formulas[side]));
        before.iter().find(|was| was.is_lost(&after))?;
        Search::for_default(phases).of_exit(old.function, Exit::Result, Product::Setting, 0)
    })
}

/// Those of a function, of its setters and of the callees at `calls`. [`super::copies`] compares texts.
fn stores<'a, 'd>(
    version: Version<'a, 'd>,
    formulas: &mut Formulas<Function<'a, 'd>>,
    calls: &BTreeSet<Site>,
) -> Vec<(Member, Store<Write>)> {
    let mut callees = BTreeMap::new();
    let describe = |write: Write| {
        let (object, bytes) =
            write.place(version).filter(|_| write.len.is_some() || write.value == [Source::Number(0)])?;
        // The offsets in a loop that fills a new array depend on how it is unrolled.
        let is_stepped = write.steps() > usize::from(!write.is_indexed);
        let makers: BTreeSet<_> = write
            .base
            .iter()
            .filter_map(|source| match source {
                Source::Result(site) | Source::InResult(site) if object.0 == Sink::Allocation => {
                    Some(version.callee(*site))
                }
                _ => None,
            })
            .collect();
        let value = match write.in_callee {
            _ if is_stepped && object.0 == Sink::Allocation => return None,
            Some((function, store)) if is_side_effect(version.program, function, store) => return None,
            Some((function, store)) => callees
                .entry(write.site)
                .or_insert_with(|| {
                    formulas.of_callee(write.site, Function::of(Version { function, ..version }))
                })
                .written(store),
            None => formulas.written(write.site),
        };
        Some((
            (object, bytes.start, bytes.end, makers),
            Store { at: write.site, value, is_work: !write.sets_member(), detail: write },
        ))
    };
    let Version { program, function, .. } = version;
    let follows = |site| {
        calls.contains(&site)
            && program
                .local_callee(function, site)
                .is_some_and(|id| !library::only_manages_memory(&program.name(id)))
    };
    writes(version, 1, &follows).into_iter().filter_map(describe).collect()
}

/// Whether a callee stores only on some paths, and something other than an argument.
fn is_side_effect(program: &Program<'_, '_>, callee: EntityId, site: Site) -> bool {
    let is_passed = |value: &[Source]| matches!(value.first(), Some(Source::Argument(_)));
    !program.values(callee).stores.iter().any(|store| store.site == site && is_passed(&store.value))
        && program.graph(callee).can_skip(site)
}

fn replaced(
    change: &Change<'_, '_>,
    all: &[Change<'_, '_>],
    members: &Members<Member, Write>,
) -> Option<Holder> {
    let Change { phases, old, .. } = *change;
    members.replaced().filter(|(_, store)| !writes_lock(old, store.at, all)).find_map(
        |(&((sink, _), offset, ..), store)| {
            let behind = |mut search: Search<'_, '_>| {
                search.behind(old.function, store.at, (&store.detail.base, offset), Product::Object, 0)
            };
            let may_be_error = || {
                matches!(sink, Sink::Argument(0) | Sink::Allocation)
                    && old.program.has_result(old.function)
                    && old.may_write_error(store.at)
            };
            match behind(Search::for_default(phases)) {
                Some(Holder::Unknown) if may_be_error() => behind(Search::new(phases)),
                found => unless_returned(change, (sink, offset), found),
            }
        },
    )
}

fn unset(
    change: &Change<'_, '_>,
    all: &[Change<'_, '_>],
    members: &Members<Member, Write>,
    new: &Formulas<Function<'_, '_>>,
) -> Option<Holder> {
    let Change { phases, old, .. } = *change;
    let earlier = LazyCell::new(|| writes(old, CALLEES_MAX, &|_| true));
    let mut search = Search::for_default(phases);
    let mut added = members.added(new).into_iter().filter(|((object, ..), store)| {
        !store.detail.is_indexed && object.0 != Sink::Allocation && !writes_lock(change.new, store.at, all)
    });
    added.find_map(|(member @ &(object, start, end, _), _)| {
        let was_set = |offset| {
            earlier.iter().any(|was| {
                was.place(old).is_some_and(|(written, bytes)| {
                    written == object && bytes.start <= offset && (offset < bytes.end || was.len.is_none())
                })
            })
        };
        let offset =
            (start..end).step_by(MEMBER_LEN).find(|offset| members.was_set(member) || !was_set(*offset))?;
        match object.0 {
            Sink::Argument(number) => {
                let found = search.of_exit(old.function, Exit::Argument(number, offset), Product::Object, 0);
                unless_returned(change, (object.0, offset), found)
            }
            Sink::Variable((id, _)) => Some(Holder::Variable(id)),
            Sink::Allocation | Sink::Result => None,
        }
    })
}

/// A result in memory is no live object. If it leaves a library, it counts as a result in a register does.
fn unless_returned(
    change: &Change<'_, '_>,
    (sink, offset): (Sink, i64),
    found: Option<Holder>,
) -> Option<Holder> {
    let Version { program, function, .. } = change.old;
    match (found, sink) {
        (Some(Holder::Unknown), Sink::Argument(0))
            if program.is_exported(function) && program.returns_in_memory(function) =>
        {
            Search::for_default(change.phases).of_exit(
                function,
                Exit::Argument(0, offset),
                Product::Setting,
                0,
            )
        }
        _ => found,
    }
}

fn returned(version: Version<'_, '_>, formulas: &mut Formulas<Function<'_, '_>>) -> Vec<Formula> {
    let Version { program, function, .. } = version;
    if !program.has_result(function) {
        return Vec::new();
    }
    program.graph(function).exits.iter().map(|exit| formulas.returned(*exit, Register::RAX)).collect()
}
