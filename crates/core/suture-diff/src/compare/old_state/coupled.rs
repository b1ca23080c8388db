//! Finds unchanged callers that must not call the old version of one function and the new version of another.

use std::collections::BTreeSet;

use suture_delta::refusal::{Refusal, RefusalCode};

use super::balances::Balance;
use super::graph::{Graph, Site};
use super::library;
use super::outputs::{Constant, Version};
use super::program::{Program, Wait};
use super::repairs::Hooks;
use super::results::Change;
use super::values::{Source, Store, THREAD};

use crate::arch::{Instruction, Op};
use crate::data;
use crate::side::EntityId;

/// The work that one version of a function does and another function may rely on.
#[derive(Default)]
struct Duties {
    /// The locks that it takes without releasing them, or releases without taking them.
    locks: BTreeSet<(String, BTreeSet<Constant>)>,
    /// The functions that it calls and the constants that it compares with.
    steps: BTreeSet<Constant>,
    /// The variables that only its build has, and that it writes.
    added: BTreeSet<EntityId>,
}

impl Duties {
    /// `has_member_lock` says that the fix changes a spinlock that stays held, so any cleared member may release it.
    fn of(version: Version<'_, '_>, spinlocks: &BTreeSet<Constant>, has_member_lock: bool) -> Self {
        let Version { program, function, .. } = version;
        let (values, mut duties, mut locks) = (program.values(function), Self::default(), Vec::new());
        for (site, call) in &values.calls {
            duties.steps.insert(Constant::Named(version.callee(*site)));
            let takes = library::locks(program.callee(function, *site));
            locks.extend(
                takes.map(|takes| (takes, version.callee(*site), version.passed(&call.arguments[..1]))),
            );
        }
        for (word, takes) in lock_words(version).into_iter().filter(|(word, _)| spinlocks.contains(word)) {
            locks.push((takes, String::new(), [word].into()));
        }
        let unpaired = locks.iter().filter(|(takes, _, lock)| {
            !locks.iter().any(|(other, _, same)| {
                other != takes && (same == lock || same.is_empty() || lock.is_empty())
            })
        });
        duties.locks = unpaired.map(|(_, name, lock)| (name.clone(), lock.clone())).collect();
        if has_member_lock {
            let [taken, cleared] = flags(version);
            let word = |offset: &i64| (String::new(), [Constant::Named(offset.to_string())].into());
            duties.locks.extend(taken.symmetric_difference(&cleared).map(word));
        }
        let bounds = values.tests.values().flatten().filter(|source| matches!(source, Source::Number(2..)));
        duties.steps.extend(bounds.map(|source| Constant::Plain(*source)));
        for store in &values.stores {
            duties.added.extend(
                store.places().filter(|place| version.old_place(*place).is_none()).map(|place| place.0),
            );
        }
        duties
    }
}

/// The variables and members that a function exchanges in a loop (`true`) or clears (`false`), as the users of a spinlock do.
fn lock_words(version: Version<'_, '_>) -> Vec<(Constant, bool)> {
    let Version { program, function, .. } = version;
    let (graph, values) = (program.graph(function), program.values(function));
    let word = |store: &Store| {
        let takes = is_exchange(program, function, store);
        if let Some(place) = store.places().next() {
            let word = Constant::Plain(Source::Address(version.old_place(place)?));
            return (takes || store.value.contains(&Source::Number(0))).then_some((word, takes));
        }
        // A counter or a list is exchanged in a loop too, but for a computed value.
        let is_flag = store.value.contains(&Source::Number(takes.into()))
            && (!takes || is_set_to_one(&graph.code[..=store.site]));
        is_flag.then(|| Some((member(version, store)?, takes)))?
    };
    values.stores.iter().filter_map(word).collect()
}

/// The offsets of the members that C or C++ code takes as spinlocks, and of those that it clears, whatever their pointers.
fn flags(Version { program, function, .. }: Version<'_, '_>) -> [BTreeSet<i64>; 2] {
    if program.is_rust(function) {
        return Default::default();
    }
    let (graph, values) = (program.graph(function), program.values(function));
    let members = || values.stores.iter().filter(|store| store.places().next().is_none());
    let takes =
        |store: &&Store| is_exchange(program, function, store) && is_set_to_one(&graph.code[..=store.site]);
    let clears = |store: &&Store| store.value.contains(&Source::Number(0)) && !takes(store);
    // The compiler may have added the offset to the pointer before.
    let offset = |store: &Store| {
        store.base.iter().filter_map(Source::number).fold(store.offset, i64::wrapping_add_unsigned)
    };
    [members().filter(takes).map(offset).collect(), members().filter(clears).map(offset).collect()]
}

fn is_exchange(program: &Program<'_, '_>, function: EntityId, store: &Store) -> bool {
    matches!(program.graph(function).code[store.site].op(), Op::Exchange | Op::CompareExchange | Op::FetchSet)
        && program.is_repeated(function, store.site)
}

/// Whether the last instruction exchanges with a register that holds the constant 1.
fn is_set_to_one(code: &[Instruction]) -> bool {
    let Some((exchange, before)) = code.split_last() else { return false };
    let mut register = exchange.register(1);
    for one in before.iter().rev() {
        if one.registers().iter().any(|(own, access)| Some(*own) == register && access.writes) {
            let Some(moved) = one.moved() else { return one.op() == Op::Move && one.number(1) == Some(1) };
            register = Some(moved);
        }
    }
    false
}

/// Names the member that a store writes by the type of its pointer, which is a parameter or a variable.
fn member(Version { program, function, .. }: Version<'_, '_>, store: &Store) -> Option<Constant> {
    let (debug, address) = (program.debug?, |id| program.side.entity(id).address);
    let pointer = match store.base[..] {
        [Source::Argument(number)] => *program.signature(function)?.parameters.get(number)?,
        [Source::Content((id, 0))] if id != THREAD => debug.variable_at(address(id)).ok()??.type_id,
        _ => None,
    };
    Some(Constant::Named(format!("{} {}", debug.type_name(pointer?).ok()?, store.offset)))
}

/// The callers to wait for, in the old build. Fails if a lock changes and no caller can be waited for.
pub(super) fn callers(
    program: &Program<'_, '_>,
    changes: &[Change<'_, '_>],
    lasts: &dyn Fn(EntityId) -> bool,
    hooks: &Hooks,
) -> Result<BTreeSet<EntityId>, Refusal> {
    let words = changes.iter().flat_map(|change| [change.old, change.new]).flat_map(lock_words);
    let spinlocks = words.filter_map(|(word, takes)| takes.then_some(word)).collect();
    let has_member_lock = changes.iter().any(|change| {
        let [was, is] = [change.old, change.new].map(flags).map(|[taken, cleared]| &taken - &cleared);
        was != is
    });
    let of = |version| Duties::of(version, &spinlocks, has_member_lock);
    let duties: Vec<_> = changes
        .iter()
        .map(|change| (change.old.function, of(change.old), of(change.new), Balance::of(change, hooks)))
        .collect();
    let (index, mut found) = (program.index(), BTreeSet::new());
    for (first, first_was, first_is, first_balance) in &duties {
        let (mut has_partner, mut has_caller) = (false, false);
        for (second, second_was, second_is, second_balance) in
            duties.iter().filter(|(second, ..)| second != first)
        {
            if first_was.locks != first_is.locks && second_was.locks != second_is.locks
                || first_balance.takes_lock_of(second_balance)
                || first_balance.raises_count_of(second_balance)
            {
                let [a, b] = [first, second].map(|function| index.above(vec![*function], &|_| true));
                let leads = |caller, to: &BTreeSet<EntityId>, not: &BTreeSet<EntityId>| {
                    index.used_by(caller).any(|id| to.contains(&id) && !not.contains(&id))
                };
                let common: Vec<_> = a
                    .intersection(&b)
                    .copied()
                    .filter(|id| leads(*id, &a, &b) && leads(*id, &b, &a))
                    .collect();
                has_partner = true;
                has_caller |= a.contains(second) || b.contains(first) || !common.is_empty();
                // A dispatcher calls one for each request, so what they share is also held while it doesn't run.
                let pairs = |caller: &EntityId| {
                    let graph = program.graph(*caller);
                    let sites = |of: &BTreeSet<EntityId>| -> Vec<_> {
                        let calls = graph.calls.keys().copied();
                        calls
                            .filter(|at| {
                                program.local_callee(*caller, *at).is_some_and(|id| of.contains(&id))
                            })
                            .collect()
                    };
                    precedes(&graph, &sites(&a), &sites(&b)) || precedes(&graph, &sites(&b), &sites(&a))
                };
                if common.iter().any(|caller| lasts(*caller))
                    || !common.is_empty() && !common.iter().any(pairs)
                {
                    return Err(held_lock(program, *first));
                }
                found.extend(common);
                continue;
            }
            let moves = |step| second_is.steps.contains(step) && !second_was.steps.contains(step);
            if first_was.steps.difference(&first_is.steps).any(moves)
                || !first_is.added.is_disjoint(&second_is.added)
            {
                let common =
                    index.users(*first).filter(|caller| index.users(*second).any(|other| other == *caller));
                found.extend(common.filter(|caller| {
                    calls_both_in_one_request(program, *caller, [*first, *second]) && !lasts(*caller)
                }));
            }
        }
        if has_partner && (!has_caller || program.is_exported(*first)) {
            return Err(held_lock(program, *first));
        }
    }
    Ok(found)
}

fn calls_both_in_one_request(program: &Program<'_, '_>, caller: EntityId, functions: [EntityId; 2]) -> bool {
    let graph = program.graph(caller);
    let [first, second] = functions.map(|function| graph.calls_of(function));
    let serves = |sites: &BTreeSet<_>| {
        first.iter().chain(&second).any(|site| sites.contains(site))
            && sites.iter().any(|site| program.waits(caller, *site, Wait::EventOrInput))
    };
    (precedes(&graph, &first, &second) || precedes(&graph, &second, &first))
        && !program.loops(caller).iter().any(serves)
}

fn precedes(graph: &Graph<'_>, from: &[Site], to: &[Site]) -> bool {
    from.iter().map(|site| graph.after(*site)).any(|after| to.iter().any(|site| after[*site]))
}

fn held_lock(program: &Program<'_, '_>, function: EntityId) -> Refusal {
    data::refusal(
        RefusalCode::NeverReturns,
        program.side.entity(function),
        "it changes a lock or a count that is held between two calls, and the switch can't wait for their caller to return",
        "take and release it within one function, or correct the count in suture_pre_apply and in a hook for the revert, or restart with the new build",
    )
}
