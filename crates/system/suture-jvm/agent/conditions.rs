//! Checks the conditions of a patch: before a switch those that refuse it, and afterwards those that leave the JVM unprotected.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::facts::{Facts, is_proxy};
use crate::jvm::{Jvm, Object};
use crate::request::{Condition, Fact, Patch};
use crate::state::{Held, STATE};
use crate::system;

/// A method counts as idle after so many looks without a frame. Only then is it worth closing the gate, which pauses the JVM.
const IDLE_LOOKS: u32 = 5;
const LOOK_INTERVAL_MICROS: u64 = 10_000;

/// Refuses to switch a patch on, or off, if that would harm the JVM.
pub fn admit(jvm: &Jvm, patch: &Patch, is_revert: bool) -> Result<(), String> {
    let applies = |condition: &Condition| condition.refuses && condition.is_for_revert() == is_revert;
    for _ in 0..IDLE_LOOKS {
        if let Some(condition) = first(jvm, patch, &|own| applies(own) && own.running().is_some())? {
            return Err(format!("busy {}", condition.text));
        }
        if patch.conditions.iter().any(|own| applies(own) && own.running().is_some()) {
            system::sleep(LOOK_INTERVAL_MICROS);
        }
    }
    // The switch invalidates the JVM's own trace of reflection, so the agent notes it first.
    first(jvm, patch, &Condition::is_about_reflection)?;
    match first(jvm, patch, &|condition| applies(condition) && condition.running().is_none())? {
        Some(condition) if is_revert => Err(format!("newer-data {}", condition.text)),
        Some(condition) if condition.is_about_state() => Err(format!("foreign-data {}", condition.text)),
        Some(condition) => Err(format!("unresolved-symbol {}", condition.text)),
        None => Ok(()),
    }
}

/// Answers with the indices of the first conditions that hold, apart from those about calls under way and about a revert.
pub fn obstacles(jvm: &Jvm, patch: &Patch) -> Result<String, String> {
    const LISTED_MAX: usize = 50;
    let jvm = &jvm.scope();
    let mut holding =
        Facts::of(jvm, patch)?.holding(&|_, own| own.running().is_none() && !own.is_for_revert());
    // A loop is an obstacle only for a thread that stays in it.
    let is_loop = |index: usize| patch.conditions.get(index).is_some_and(|own| own.in_loop().is_some());
    for _ in 0..IDLE_LOOKS {
        if holding.iter().any(|(index, _)| is_loop(*index)) {
            system::sleep(LOOK_INTERVAL_MICROS);
            let now = Holders::of(jvm, patch, &|index, _| is_loop(index));
            holding.retain_mut(|(index, threads)| {
                let Some(threads) = threads.as_mut().filter(|_| is_loop(*index)) else { return true };
                threads.retain(|thread| now.may_include(jvm, *index, *thread));
                !threads.is_empty()
            });
        }
    }
    Ok(holding.iter().take(LISTED_MAX).fold("holding".into(), |all, (index, _)| format!("{all} {index}")))
}

fn first<'p>(
    jvm: &Jvm,
    patch: &'p Patch,
    is_chosen: &dyn Fn(&Condition) -> bool,
) -> Result<Option<&'p Condition>, String> {
    if !patch.conditions.iter().any(is_chosen) {
        return Ok(None);
    }
    let jvm = &jvm.scope();
    let facts =
        Facts::of(jvm, patch).map_err(|why| format!("unsupported its classes can't be listed: {why}"))?;
    Ok(facts
        .holding(&|_, condition| is_chosen(condition))
        .first()
        .and_then(|(index, _)| patch.conditions.get(*index)))
}

/// The state that old code has left, and the proxies, just after a patch was switched on. They may have arisen since [`admit`].
pub fn left_behind(jvm: &Jvm, patch: &Arc<Patch>) -> Vec<Held> {
    let jvm = &jvm.scope();
    let is_asked = |own: &Condition| own.is_about_state() && !own.is_for_revert() || own.is_about_proxy();
    let asked = patch.conditions.iter().enumerate().filter(|(_, condition)| is_asked(condition));
    let mut holding: Vec<_> = asked.map(|(index, _)| (index, None)).collect();
    if !holding.is_empty()
        && let Ok(facts) = Facts::of(jvm, patch)
    {
        holding = facts.holding(&|_, condition| is_asked(condition));
    }
    let held = holding.into_iter().map(|(index, objects)| {
        let objects = objects.and_then(|all| all.into_iter().map(|object| jvm.weak(object)).collect());
        Held { patch: patch.clone(), index, objects }
    });
    held.collect()
}

/// The hashes of the objects or threads that each chosen condition holds for. A condition is missing if they are unknown.
struct Holders(BTreeMap<usize, BTreeSet<i32>>);

impl Holders {
    fn of(jvm: &Jvm, patch: &Patch, is_chosen: &dyn Fn(usize, &Condition) -> bool) -> Self {
        let chosen = patch.conditions.iter().enumerate().filter(|(index, own)| is_chosen(*index, own));
        let mut all: BTreeMap<_, _> = chosen.map(|(index, _)| (index, BTreeSet::new())).collect();
        let jvm = &jvm.scope();
        let Some(Ok(facts)) = (!all.is_empty()).then(|| Facts::of(jvm, patch)) else {
            return Self(BTreeMap::new());
        };
        for (index, objects) in facts.holding(is_chosen) {
            match objects {
                Some(objects) => {
                    all.insert(index, objects.into_iter().map(|object| jvm.hash(object)).collect())
                }
                None => all.remove(&index),
            };
        }
        Self(all)
    }

    fn may_include(&self, jvm: &Jvm, index: usize, object: Object) -> bool {
        self.0.get(&index).is_none_or(|hashes| hashes.contains(&jvm.hash(object)))
    }
}

/// Forgets the conditions whose patch is off, whose threads have left their loop, or whose objects are gone. Without
/// `searches`, only the collector shows the last.
pub fn review(jvm: &Jvm, searches: bool) {
    // Meanwhile the record shows them as lasting.
    let (on, mut all): (_, Vec<_>) = STATE.with(|state| {
        let taken = state.held.iter_mut().map(|held| Held {
            patch: held.patch.clone(),
            index: held.index,
            objects: held.objects.take(),
        });
        ([&state.round.on[..], &state.withdrawn].concat(), taken.collect())
    });
    let holders_of = |patch: &Arc<Patch>| {
        let is_asked = |index, own: &Condition| {
            (searches || own.in_loop().is_some())
                && all
                    .iter()
                    .any(|held| held.patch.id == patch.id && held.index == index && held.objects.is_some())
        };
        (patch.id.clone(), Holders::of(jvm, patch, &is_asked))
    };
    let (len, holders) = (all.len(), on.iter().map(holders_of).collect::<BTreeMap<_, _>>());
    all.retain_mut(|held| {
        let (jvm, holders) = (jvm.scope(), holders.get(&held.patch.id));
        let Some(objects) = &mut held.objects else { return holders.is_some() };
        let is_reachable = |object| holders.is_some_and(|all| all.may_include(&jvm, held.index, object));
        objects
            .extract_if(.., |weak| !jvm.referent(weak).is_some_and(is_reachable))
            .for_each(|weak| jvm.release(weak));
        !objects.is_empty()
    });
    STATE.with(|state| drop(state.held.splice(..len.min(state.held.len()), all)));
    for patch in on.iter().filter(|patch| patch.conditions.iter().any(Condition::is_about_reflection)) {
        let jvm = &jvm.scope();
        let holding = Facts::of(jvm, patch).map(|facts| facts.holding(&|_, own| own.is_about_reflection()));
        for (index, _) in holding.unwrap_or_default() {
            STATE.with(|state| state.hold(patch, index));
        }
    }
}

/// Notes a proxy class that is made after the switch. Returns whether it lacks a new method of a patch.
pub fn linked(jvm: &Jvm, class: Object, name: &str) -> bool {
    if !is_proxy(name) {
        return false;
    }
    let supertypes: Vec<_> =
        jvm.lineage(class).into_iter().flatten().flat_map(|class| jvm.name(class)).collect();
    STATE.with(|state| {
        let mut is_lacking = false;
        for patch in state.round.on.clone() {
            for (index, condition) in patch.conditions.iter().enumerate() {
                if matches!(&condition.facts[..], [Fact::Proxy(name)] if supertypes.contains(name)) {
                    state.hold(&patch, index);
                    is_lacking = true;
                }
            }
        }
        is_lacking
    })
}
