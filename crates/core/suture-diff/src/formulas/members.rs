//! Compares the values that the two versions of a function store, member by member.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashSet};

use suture_change::paths::{Effect, reached};

use super::definitions::Location;
use super::order::{overwrites_other, reads_other};
use super::outline::{branches_and_calls, results};
use super::{Code, FRAME, Formula, Formulas, OPAQUE, content};

/// A member that a function sets more often, and also adds to, is a position in a buffer.
const STORES_MAX: usize = 8;

/// The purpose of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It sets a member.
    Value,
    /// It removes entries from a container.
    Removal,
    /// It adds to a sum or a count.
    Total,
    /// It fills a buffer.
    Content,
    /// It advances in a buffer, which leaves no result.
    Position,
}

/// A store by a function or by one of its callees.
pub struct Store<T> {
    /// The store or the call.
    pub at: usize,
    /// A fingerprint of its address.
    pub address: u32,
    /// Its value.
    pub value: Formula,
    /// Its purpose.
    pub role: Role,
    /// Whatever the caller needs to find the object.
    pub detail: T,
}

/// The stores of the old and the new version, by member, and whether any that differ are left out.
pub struct Members<K, T>(BTreeMap<K, [Vec<Store<T>>; 2]>, bool);

impl<K: Ord, T> Members<K, T> {
    /// The old version comes first.
    pub fn new(sides: [Vec<(K, Store<T>)>; 2]) -> Self {
        let mut all: BTreeMap<K, [Vec<_>; 2]> = BTreeMap::new();
        for (side, stores) in sides.into_iter().enumerate() {
            for (member, store) in stores {
                all.entry(member).or_default()[side].push(store);
            }
        }
        let positions = all.extract_if(.., |_, [was, _]| {
            was.len() > STORES_MAX
                && was.iter().any(|store| !matches!(store.role, Role::Value | Role::Removal))
        });
        let differing = positions.filter(|(_, [was, is])| values(was) != values(is)).count();
        Self(all, differing > 0)
    }

    /// Whether a bound may hide a difference.
    pub fn are_cut(&self, versions: &[Formulas<impl Code>; 2]) -> bool {
        self.1 || versions.iter().any(|own| own.is_cut.get())
    }

    /// The old stores that the new version makes with another value, or under other conditions.
    pub fn replaced(&self, versions: &mut [Formulas<impl Code>; 2]) -> Vec<(&K, &Store<T>)> {
        let mut found = Vec::new();
        let all: [Vec<_>; 2] = [0, 1].map(|side| self.0.values().flat_map(|all| &all[side]).collect());
        for (member, [was, is]) in &self.0 {
            let (before, after, later) = (values(was), values(is), OnceCell::new());
            let lost = was.iter().filter(|store| match store.role {
                Role::Position => false,
                Role::Total if after.is_empty() => true,
                // A compiler may split a loop that copies, and one half may then get its source from the frame.
                Role::Content
                    if store.value == Formula::of(FRAME)
                        && after == [Formula::of(OPAQUE)]
                        && before.contains(&after[0]) =>
                {
                    false
                }
                Role::Content => is_replaced(&store.value, &before, &after),
                _ => {
                    is_replaced(&store.value, &before, &after)
                        || is_moved(versions, store, [was, is])
                        || store.role != Role::Total && overwrites_other(versions, store, [was, is], &later)
                        || reads_other(versions, store, [was, is], &all)
                        || is_redirected(versions, store, &all)
                }
            });
            found.extend(lost.map(|store| (member, store)));
        }
        found
    }

    /// The stores that only the new version makes, other than where it rejects input.
    pub fn added(&self, versions: &mut [Formulas<impl Code>; 2]) -> Vec<(&K, &Store<T>)> {
        let kept = self.0.values().filter(|[was, is]| was.len() == is.len()).flat_map(|[_, is]| is);
        let kept: Vec<_> = kept.map(|store| store.at).collect();
        let mut found = Vec::new();
        for (member, [was, is]) in self.0.iter().filter(|(_, [was, is])| was.len() < is.len()) {
            let before = values(was);
            let is_added = |store: &&Store<T>| {
                let is_result = match store.role {
                    Role::Value | Role::Removal => true,
                    Role::Total => !is
                        .iter()
                        .any(|other| other.value.is_lost(&before) && undoes(&mut versions[1], store, other)),
                    Role::Content => was.is_empty(),
                    Role::Position => false,
                };
                is_result
                    && store.value.is_lost(&before)
                    && (versions[1].is_usual(store.at, &kept) || !is_rejection(versions, store.at, &kept))
            };
            found.extend(is.iter().filter(is_added).map(|store| (member, store)));
        }
        found
    }

    /// Drops the sums that one version keeps in one member, and the other version in a member that `is_same`.
    pub fn drop_moved_sums(&mut self, is_same: impl Fn(&K, &K) -> bool)
    where
        K: Clone,
    {
        let [gone, come] = [0, 1].map(|side| -> Vec<_> {
            let lone = self.0.iter().filter(|(_, stores)| {
                stores[1 - side].is_empty() && stores[side].iter().all(|store| store.role == Role::Total)
            });
            lone.map(|(member, stores)| (member.clone(), stores[side].len())).collect()
        });
        for (was, count) in &gone {
            if let Some((is, _)) = come.iter().find(|(is, other)| other == count && is_same(was, is)) {
                self.0.remove(was);
                self.0.remove(is);
            }
        }
    }

    /// Whether the new version has a store to a member.
    pub fn is_set(&self, member: &K) -> bool {
        self.0.get(member).is_some_and(|[_, is]| !is.is_empty())
    }

    /// Whether the old version has a store to a member.
    pub fn was_set(&self, member: &K) -> bool {
        self.0.get(member).is_some_and(|[was, _]| !was.is_empty())
    }
}

/// Whether the new version stores the value of an old store in other cases, or adds it more often.
fn is_moved<T>(versions: &mut [Formulas<impl Code>; 2], store: &Store<T>, all: [&[Store<T>]; 2]) -> bool {
    // A compiler may merge the stores of several values, or choose among them without a branch.
    let is_shared = |other: &&Store<T>| !other.value.alternatives.is_disjoint(&store.value.alternatives);
    let [was, is] =
        all.map(|stores| stores.iter().filter(is_shared).map(|other| other.at).collect::<Vec<_>>());
    let is_constant = store.role == Role::Removal
        || i16::try_from(store.value.number() as i32).is_ok()
        || versions[0].code.instructions()[store.at].number(1).is_some();
    let effect = match store.role {
        Role::Total => Effect::Sum,
        _ if is_constant => Effect::Constant,
        _ => Effect::Input,
    };
    was.first() == Some(&store.at)
        && all.iter().copied().flatten().filter(is_shared).all(|other| other.value == store.value)
        && versions[0].paths().differs(&was, &versions[1].paths(), &is, effect)
}

/// Whether the new version makes the same store to another object or element.
fn is_redirected<T>(
    versions: &mut [Formulas<impl Code>; 2],
    store: &Store<T>,
    all: &[Vec<&Store<T>>; 2],
) -> bool {
    if all[1].iter().any(|other| other.address == store.address) {
        return false;
    }
    let Some(shape) = versions[0].exact_member(store.at) else { return false };
    all[1].iter().any(|other| {
        other.value == store.value
            && all[0].iter().all(|was| was.address != other.address)
            && versions[1].exact_member(other.at) == Some(shape)
    })
}

/// Whether one call may take back its own step, as it does with a depth.
fn undoes<T>(formulas: &mut Formulas<impl Code>, one: &Store<T>, other: &Store<T>) -> bool {
    let steps = [one, other].map(|store| {
        let instruction = formulas.code.instructions()[store.at];
        let step = store.value.number().wrapping_sub(content(formulas.address(store.at))) as i32;
        i16::try_from(step).ok().filter(|_| instruction.is_memory(0)).map(i16::signum)
    });
    let paths = formulas.paths();
    one.value != other.value
        && (steps[0].is_none() || steps[0] != steps[1])
        && (one.at == other.at || paths.follows(one.at, other.at) || paths.follows(other.at, one.at))
}

/// All calls of the functions that the versions call with other arguments, or in other cases.
pub fn changed_calls(versions: &mut [Formulas<impl Code>; 2]) -> [BTreeSet<usize>; 2] {
    let calls = versions.each_mut().map(|formulas| {
        let (_, sites) = branches_and_calls(&formulas.code);
        sites.into_iter().map(|at| (at, (formulas.code.symbol(at), formulas.written(at)))).collect::<Vec<_>>()
    });
    let [before, after]: [HashSet<_>; 2] =
        calls.each_ref().map(|all| all.iter().map(|(_, call)| call).collect());
    let mut changed: BTreeSet<_> = before.symmetric_difference(&after).map(|(callee, _)| *callee).collect();
    let [old, new] = versions.each_mut().map(Formulas::paths);
    for call in before.intersection(&after) {
        let [was, is] = calls
            .each_ref()
            .map(|all| all.iter().filter(|(_, other)| other == *call).map(|(at, _)| *at).collect::<Vec<_>>());
        if !changed.contains(&call.0)
            && (old.differs(&was, &new, &is, Effect::Sum) || old.is_swapped(&was, &new, &is))
        {
            changed.insert(call.0);
        }
    }
    calls.each_ref().map(|all| {
        all.iter().filter(|(_, (callee, _))| changed.contains(callee)).map(|(at, _)| *at).collect()
    })
}

/// Whether a new branch leads to an instruction of the new version, and thereby changes the result, or skips a
/// `kept` store or an old call.
fn is_rejection([old, new]: &mut [Formulas<impl Code>; 2], at: usize, kept: &[usize]) -> bool {
    let (old_branches, old_calls) = branches_and_calls(&old.code);
    let conditions: HashSet<_> = old_branches.into_iter().map(|at| old.read(at, Location::Flags)).collect();
    let callees: BTreeSet<_> = old_calls.into_iter().map(|at| old.code.symbol(at)).collect();
    let (branches, mut work) = branches_and_calls(&new.code);
    work.retain(|at| callees.contains(&new.code.symbol(*at)));
    work.extend(kept);
    let results = results(new);
    let results_of = |side: &[bool]| -> HashSet<_> {
        results.iter().filter(|(at, _)| side[*at]).map(|(_, value)| value).collect()
    };
    branches.into_iter().any(|branch| {
        !conditions.contains(&new.read(branch, Location::Flags)) && {
            let edges = new.code.successors();
            let sides =
                edges[branch].iter().map(|next| reached(edges, vec![*next], |(from, _)| from != branch));
            let (own, other): (Vec<_>, Vec<_>) = sides.partition(|side| side[at]);
            own.iter().zip(&other).any(|(own, other)| {
                results_of(own) != results_of(other) || work.iter().any(|at| other[*at] && !own[*at])
            })
        }
    })
}

fn values<T>(stores: &[Store<T>]) -> Vec<Formula> {
    stores.iter().map(|store| store.value.clone()).collect()
}

/// `before` and `after` are all that the two versions store in the member.
fn is_replaced(was: &Formula, before: &[Formula], after: &[Formula]) -> bool {
    // A new check may add its own code to a choice of errors.
    let is_extended = |is: &Formula| {
        (2..is.alternatives.len()).contains(&was.alternatives.len())
            && is.alternatives.is_superset(&was.alternatives)
    };
    // A compiler may merge or split the stores of several paths.
    let is_regrouped =
        || before.len() != after.len() && !was.is_lost(after) && !after.iter().any(|is| is.is_lost(before));
    !(after.is_empty() || after.contains(was) || after.iter().any(is_extended) || is_regrouped())
}
