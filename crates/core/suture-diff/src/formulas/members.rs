//! Compares the values that the two versions of a function store, member by member.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use iced_x86::{FlowControl, Mnemonic};

use super::{Code, Formula, Formulas};

/// A member that a function sets more often, and also adds to, is a position in a buffer.
const STORES_MAX: usize = 8;

/// A store by a function or by one of its callees.
pub struct Store<T> {
    /// The store or the call.
    pub at: usize,
    /// Its value.
    pub value: Formula,
    /// Whether it only advances a count or a position.
    pub is_work: bool,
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
        all.retain(|_, [was, _]| was.len() <= STORES_MAX || was.iter().all(|store| !store.is_work));
        Self(all)
    }

    /// The old stores in whose place the new version stores another value.
    pub fn replaced(&self) -> impl Iterator<Item = (&K, &Store<T>)> {
        self.0.iter().flat_map(|(member, [was, is])| {
            let (before, after) = (values(was), values(is));
            let lost =
                was.iter().filter(move |store| !store.is_work && is_replaced(&store.value, &before, &after));
            lost.map(move |store| (member, store))
        })
    }

    /// The stores that only the `new` version makes, other than where it rejects input.
    pub fn added(&self, new: &Formulas<impl Code>) -> Vec<(&K, &Store<T>)> {
        let kept = self.0.values().filter(|[was, is]| was.len() == is.len()).flat_map(|[_, is]| is);
        let kept: Vec<_> = kept.map(|store| store.at).collect();
        let mut found = Vec::new();
        for (member, [was, is]) in self.0.iter().filter(|(_, [was, is])| was.len() < is.len()) {
            let before = values(was);
            let is_added = |store: &&Store<T>| {
                !store.is_work && store.value.is_lost(&before) && new.is_usual(store.at, &kept)
            };
            found.extend(is.iter().filter(is_added).map(|store| (member, store)));
        }
        found
    }

    /// Whether the old version has a store to a member.
    pub fn was_set(&self, member: &K) -> bool {
        self.0.get(member).is_some_and(|[was, _]| !was.is_empty())
    }
}

/// All calls of the functions that only one version calls with some arguments.
pub fn changed_calls(versions: &mut [Formulas<impl Code>; 2]) -> [BTreeSet<usize>; 2] {
    let calls = versions.each_mut().map(|formulas| {
        let (code, all) = (&formulas.code, formulas.code.instructions());
        let returning = (0..all.len())
            .filter(|at| all[*at].mnemonic() == Mnemonic::Call && !code.successors()[*at].is_empty());
        let tails = code.exits().into_iter().filter(|at| all[*at].flow_control() != FlowControl::Return);
        let sites: Vec<_> = returning.chain(tails).collect();
        sites.into_iter().map(|at| (at, (formulas.code.symbol(at), formulas.written(at)))).collect::<Vec<_>>()
    });
    let [before, after]: [HashSet<_>; 2] =
        calls.each_ref().map(|all| all.iter().map(|(_, call)| call).collect());
    let changed: BTreeSet<_> = before.symmetric_difference(&after).map(|(callee, _)| *callee).collect();
    calls.each_ref().map(|all| {
        all.iter().filter(|(_, (callee, _))| changed.contains(callee)).map(|(at, _)| *at).collect()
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
