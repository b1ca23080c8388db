//! Refuses new code that would read a variable without its value, or with a value that means something else.

use std::collections::{BTreeMap, BTreeSet};

use suture_delta::refusal::{Refusal, RefusalCode};

use super::arguments::{Escape, stored_by_call};
use super::graph::Site;
use super::index::{Target, operand_address};
use super::lazy::compared;
use super::outputs::Version;
use super::phases::{Paths, Phases};
use super::program::Program;
use super::results::Change;
use super::values::{Place, Source, THREAD};
use crate::arch::Instruction;
use crate::data;
use crate::pairs::Pairs;
use crate::side::EntityId;

/// The instructions of a function that may give a variable a value other than zero, and whether each is a store.
fn writes(program: &Program<'_, '_>, function: EntityId, variable: EntityId) -> Vec<(Site, bool)> {
    let values = program.values(function);
    let is_zero = program.side.bytes(variable).is_none();
    let stores = values.stores.iter().filter(|store| {
        store.places().any(|place| place.0 == variable) && !(is_zero && store.value == [Source::Number(0)])
    });
    let is_address = |source: &Source| matches!(source, Source::Address((id, _)) if *id == variable);
    let calls = values.calls.iter().filter(|(_, call)| call.arguments.iter().flatten().any(is_address));
    stores.map(|store| (store.site, true)).chain(calls.map(|(site, _)| (*site, false))).collect()
}

/// Refuses a new variable whose value comes from code that the process has behind it. The phases are those of the new build.
pub(super) fn unset(phases: &Phases<'_, '_>, pairs: &Pairs, variable: EntityId) -> Option<Refusal> {
    let program = phases.program;
    let users: Vec<_> = program.index().users(variable).collect();
    let later: Vec<_> = users.iter().copied().filter(|user| phases.of(*user, Paths::All).is_none()).collect();
    let is_content = |source: &Source| matches!(source, Source::Content((id, _)) if *id == variable);
    let sets_at_first_use = |user: &EntityId| {
        let sites = writes(program, *user, variable);
        phases.regions(*user).iter().any(|region| {
            pairs.old_of(region.guard.0).is_none()
                && sites.iter().any(|(site, _)| region.sites.contains(site))
        })
    };
    if later.is_empty() || later.iter().any(sets_at_first_use) {
        return None;
    }
    let is_tested =
        || users.iter().any(|user| program.values(*user).tests.values().flatten().any(is_content));
    let writer = users.iter().copied().find(|writer| {
        let values = program.values(*writer);
        // A reader that calls the writer, or is called by it, gets the value in the same request.
        let has_other_reader = || {
            let (above, below) =
                (program.index().above(vec![*writer], &|_| true), program.index().below(vec![*writer]));
            later.iter().any(|user| {
                if above.contains(user) {
                    user != writer && reads_without(program, *user, variable, &above)
                } else {
                    !below.contains(user)
                }
            })
        };
        writes(program, *writer, variable).into_iter().any(|(site, is_store)| {
            let stored = || {
                values.stores.iter().filter(move |store| store.site == site).flat_map(|store| &store.value)
            };
            let is_new = |own: &Source| matches!(own, Source::Result(at) if program.allocates(*writer, *at));
            phases.at(*writer, site, Paths::All).is_some()
                || is_store
                    && !stored().any(is_content)
                    && (phases.at(*writer, site, Paths::Any).is_some()
                        || stored().any(is_new) && !is_tested() && pairs.old_of(*writer).is_some())
                    && has_other_reader()
        })
    })?;
    let entity = program.side.entity(variable);
    let message = format!(
        "it is new and gets its value in {}, which the process has already run: new code would read it unset",
        program.name(writer)
    );
    let help = format!(
        "set it in a suture_pre_apply hook or at its first use, or say --data {}=overwrite if its initial value is safe, or restart with the new build",
        entity.name
    );
    Some(data::refusal(RefusalCode::InitChanged, entity, &message, &help))
}

/// Whether a function may use a variable before it has called any of the `setters`, and never tests it for zero.
fn reads_without(
    program: &Program<'_, '_>,
    function: EntityId,
    variable: EntityId,
    setters: &BTreeSet<EntityId>,
) -> bool {
    let (graph, side) = (program.graph(function), program.side);
    let may_set = |site: Site| match graph.calls.get(&site) {
        Some(Some(Target::Local(callee))) => setters.contains(callee),
        callee => callee == Some(&None),
    };
    let reads = |(one, is_reached): (&Instruction, bool)| {
        is_reached
            && one.reads_memory()
            && operand_address(side, one).and_then(|at| side.at(at)) == Some(variable)
    };
    let is_test = |tested: &Vec<Source>| matches!(compared(tested), Some(((id, _), 0)) if id == variable);
    graph.code.iter().zip(graph.reach(graph.entry, &|from, _| !may_set(from))).any(reads)
        && !program.values(function).tests.values().any(is_test)
}

/// Refuses a new variable that takes the place of a live one, as when a fix moves variables into a structure.
pub(super) fn replacing(
    old: &Program<'_, '_>,
    new: &Program<'_, '_>,
    pairs: &Pairs,
    variable: EntityId,
) -> Option<Refusal> {
    let is_lost = |id: &EntityId| {
        old.is_variable(*id)
            && pairs.new_of(*id).is_none_or(|still| new.index().users(still).next().is_none())
            && !super::is_generated(old.side.entity(*id).name)
            && old.index().users(*id).any(|user| !writes(old, user, *id).is_empty())
    };
    let users = new.index().users(variable).filter_map(|user| pairs.old_of(user));
    let lost = users.flat_map(|user| old.index().used_by(user)).find(is_lost)?;
    let entity = new.side.entity(variable);
    let message = format!(
        "it is new, and its users no longer use `{}`: the value of that variable in the process would be lost",
        old.name(lost)
    );
    let help = format!(
        "keep the old variable, or say --data {}=overwrite if the new one may start from its initial value",
        entity.name
    );
    Some(data::refusal(RefusalCode::UnresolvedReference, entity, &message, &help))
}

/// Refuses a table whose elements move, if a callee may keep a pointer to one of them.
pub(super) fn moved(program: &Program<'_, '_>, table: EntityId) -> Option<Refusal> {
    let is_element = |source: &Source| matches!(source, Source::Address((id, _)) if *id == table);
    let is_entry = |source: &Source| matches!(source, Source::Content((id, _)) if *id == table);
    let user = program.index().users(table).find(|user| {
        let values = program.values(*user);
        values.passing(is_element).any(|(site, number)| {
            // A call through the table leaves its address in some register.
            let dispatches = program.graph(*user).code[site].index().is_some()
                && values.calls[&site].pointer.iter().any(is_entry);
            let pointers = stored_by_call(program, *user, site, number, 0);
            pointers.iter().any(|pointer| !matches!(pointer, Source::Frame(_)))
                || !dispatches && Escape::new(program).of_argument(*user, site, number, 0)
        })
    })?;
    let message =
        format!("its elements have moved, and a callee of {} may keep pointers to them", program.name(user));
    let help = "leave the elements where they are, or restart with the new build";
    Some(data::refusal(RefusalCode::InitialiserChanged, program.side.entity(table), &message, help))
}

/// The numbers that functions store in each variable, and those that they test it for.
#[derive(Default)]
struct Codes {
    stored: BTreeMap<Place, BTreeSet<(usize, u64)>>,
    tested: BTreeMap<Place, BTreeSet<(usize, u64)>>,
}

impl Codes {
    fn add(&mut self, change: usize, version: Version<'_, '_>) {
        let (values, graph) = (version.values(), version.graph());
        for store in &values.stores {
            let place = store.places().next().or_else(|| version.program.variable_behind(&store.base));
            if let Some(place) = place.and_then(|place| version.old_place(place)) {
                let numbers = store.value.iter().filter_map(|source| Some((change, source.number()?)));
                self.stored.entry(place).or_default().extend(numbers);
            }
        }
        for (site, tested) in &values.tests {
            if graph.code[*site].tests_equality()
                && let Some((place, number)) = compared(tested)
                && let Some(place) = version.old_place(place)
            {
                self.tested.entry(place).or_default().insert((change, number));
            }
        }
    }
}

/// The variables whose writers and readers both change their numbers. Debug information doesn't show such constants if they are macros.
pub(super) fn renumbered(changes: &[Change<'_, '_>]) -> BTreeSet<EntityId> {
    let (mut before, mut after) = (Codes::default(), Codes::default());
    for (number, change) in changes.iter().enumerate() {
        before.add(number, change.old);
        after.add(number, change.new);
    }
    let is_replaced = |was: Option<&BTreeSet<_>>, is: Option<&BTreeSet<_>>| {
        was.zip(is).is_some_and(|(was, is)| !was.is_subset(is) && !is.is_subset(was))
    };
    let places = before.tested.keys().filter(|place| {
        is_replaced(before.tested.get(place), after.tested.get(place))
            && is_replaced(before.stored.get(place), after.stored.get(place))
    });
    places.map(|(id, _)| *id).filter(|id| *id != THREAD).collect()
}

/// Refuses a larger allocation whose old objects live on, if other new code has a bound that only fits the new size.
pub(super) fn outgrown(maker: &Change<'_, '_>, changes: &[Change<'_, '_>]) -> Option<Refusal> {
    // No address space is larger. Numbers above are the tags of Rust's enums, or the limits of containers.
    let number = |source: &Source| source.number().filter(|number| *number < 1 << 56);
    let sizes = |Version { program, function, .. }: Version<'_, '_>| -> BTreeSet<u64> {
        let values = program.values(function);
        let calls = values.calls.iter().filter(|(site, _)| program.allocates(function, **site));
        calls.filter_map(|(_, call)| call.arguments[..2].iter().flatten().filter_map(number).max()).collect()
    };
    let bounds = |version: Version<'_, '_>| -> BTreeSet<u64> {
        let values = version.values();
        let passed = values.calls.values().flat_map(|call| &call.arguments);
        values.tests.values().chain(passed).flatten().filter_map(number).collect()
    };
    let (before, after) = (sizes(maker.old), sizes(maker.new));
    let (was, is) = (*before.difference(&after).next()?, *after.difference(&before).last()?);
    let mut others = changes.iter().filter(|change| change.old.function != maker.old.function);
    let user = others.find(|change| {
        bounds(change.new).difference(&bounds(change.old)).any(|bound| was < *bound && *bound <= is)
    })?;
    let program = maker.old.program;
    let message = format!(
        "its live allocations have the size {was}, and the new {} may use {is}",
        program.name(user.old.function)
    );
    let help = "enlarge them in a suture_pre_apply hook, or restart with the new build";
    Some(maker.refusal(RefusalCode::DataResized, &message, help))
}
