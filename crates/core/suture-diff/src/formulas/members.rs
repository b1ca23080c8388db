//! Compares the values that the two versions of a function store, member by member.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use iced_x86::{FlowControl, Mnemonic};

use super::definitions::{Location, reached};
use super::{Code, Formula, Formulas};

/// A member that a function sets more often, and also adds to, is a position in a buffer.
const STORES_MAX: usize = 8;

/// The purpose of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It sets a member.
    Value,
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
    /// Its value.
    pub value: Formula,
    /// Its purpose.
    pub role: Role,
    /// Whatever the caller needs to find the object.
    pub detail: T,
}

/// The stores of the old and the new version, by member.
pub struct Members<K, T>(BTreeMap<K, [Vec<Store<T>>; 2]>);

impl<K: Ord, T> Members<K, T> {
    /// The old version comes first.
    pub fn new(sides: [Vec<(K, Store<T>)>; 2]) -> Self {
        let mut all: BTreeMap<K, [Vec<_>; 2]> = BTreeMap::new();
        for (side, stores) in sides.into_iter().enumerate() {
            for (member, store) in stores {
                all.entry(member).or_default()[side].push(store);
            }
        }
        all.retain(|_, [was, _]| {
            was.len() <= STORES_MAX || was.iter().all(|store| store.role == Role::Value)
        });
        Self(all)
    }

    /// The old stores in whose place the new version stores another value.
    pub fn replaced(&self) -> impl Iterator<Item = (&K, &Store<T>)> {
        self.0.iter().flat_map(|(member, [was, is])| {
            let (before, after) = (values(was), values(is));
            let lost = was.iter().filter(move |store| match store.role {
                Role::Position => false,
                Role::Total if after.is_empty() => true,
                _ => is_replaced(&store.value, &before, &after),
            });
            lost.map(move |store| (member, store))
        })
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
                    Role::Value => true,
                    // Two new steps may undo each other, as those of a depth do.
                    Role::Total => is.len() == was.len() + 1,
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

    /// Whether the old version has a store to a member.
    pub fn was_set(&self, member: &K) -> bool {
        self.0.get(member).is_some_and(|[was, _]| !was.is_empty())
    }
}

/// All calls of the functions that only one version calls with some arguments.
pub fn changed_calls(versions: &mut [Formulas<impl Code>; 2]) -> [BTreeSet<usize>; 2] {
    let calls = versions.each_mut().map(|formulas| {
        let (_, sites) = branches_and_calls(&formulas.code);
        sites.into_iter().map(|at| (at, (formulas.code.symbol(at), formulas.written(at)))).collect::<Vec<_>>()
    });
    let [before, after]: [HashSet<_>; 2] =
        calls.each_ref().map(|all| all.iter().map(|(_, call)| call).collect());
    let changed: BTreeSet<_> = before.symmetric_difference(&after).map(|(callee, _)| *callee).collect();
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
            let sides = edges[branch].iter().map(|next| reached(edges, vec![*next], Some(branch)));
            let (own, other): (Vec<_>, Vec<_>) = sides.partition(|side| side[at]);
            own.iter().zip(&other).any(|(own, other)| {
                results_of(own) != results_of(other) || work.iter().any(|at| other[*at] && !own[*at])
            })
        }
    })
}

/// The instructions that make the results of a function, with their values.
fn results(formulas: &mut Formulas<impl Code>) -> Vec<(usize, Formula)> {
    let mut writers = Vec::new();
    for exit in formulas.code.exits() {
        for location in formulas.code.results(exit).into_iter().map(Location::of) {
            if formulas.code.instructions()[exit].flow_control() == FlowControl::Return {
                writers.extend(formulas.definitions.origins(&formulas.code, exit, location));
            } else {
                writers.push((Some(exit), location));
            }
        }
    }
    writers.into_iter().filter_map(|(at, location)| Some((at?, formulas.result(at?, location)))).collect()
}

/// The conditional jumps, and the calls that return.
fn branches_and_calls(code: &impl Code) -> (Vec<usize>, Vec<usize>) {
    let all = code.instructions();
    let returning = (0..all.len())
        .filter(|at| all[*at].mnemonic() == Mnemonic::Call && !code.successors()[*at].is_empty());
    let tails = code.exits().into_iter().filter(|at| all[*at].flow_control() != FlowControl::Return);
    ((0..all.len()).filter(|at| all[*at].is_jcc_short_or_near()).collect(), returning.chain(tails).collect())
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
