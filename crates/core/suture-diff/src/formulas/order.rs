//! Finds stores whose formulas are unchanged, but which leave another value because their order has changed.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use super::definitions::Definitions;
use super::{Code, Formula, Formulas, OPAQUE, Store};
use crate::arch::Op;

/// How many operations may lie between a load and the store of its value.
const OPERATIONS_MAX: usize = 3;

/// Whether a store replaces another value of its member in only one version. `all` are the stores to that member,
/// and `later` caches those that can follow another.
pub(super) fn overwrites_other<T>(
    versions: &mut [Formulas<impl Code>; 2],
    store: &Store<T>,
    all: [&[Store<T>]; 2],
    later: &OnceCell<[Vec<usize>; 2]>,
) -> bool {
    let [was, is] = sites(all, &store.value);
    let mut others = all[0].iter().filter(|other| other.value != store.value);
    // The many stores of a large `switch` exclude each other, and need not be compared in pairs.
    let later = later.get_or_init(|| {
        [0, 1].map(|side| {
            let sites: Vec<_> = all[side].iter().map(|store| store.at).collect();
            versions[side].paths().successive(&sites)
        })
    });
    was[0] == store.at
        && [&was, &is].into_iter().zip(later).any(|(own, later)| later.iter().any(|at| own.contains(at)))
        && others.any(|other| {
            let [old, new] = sites(all, &other.value);
            versions[0].paths().is_reordered([&old, &was], &versions[1].paths(), [&new, &is])
        })
}

/// Whether its value or its condition uses another member, which only one version has `written` by then.
pub(super) fn reads_other<T>(
    versions: &mut [Formulas<impl Code>; 2],
    store: &Store<T>,
    all: [&[Store<T>]; 2],
    written: &[Vec<&Store<T>>; 2],
) -> bool {
    let sites = sites(all, &store.value);
    let [before, after] = [0, 1].map(|side| {
        let tests = versions[side].paths().tests(&sites[side]);
        versions[side].loads([&tests[..], &sites[side]].concat())
    });
    before.iter().filter(|(address, _)| **address != store.address).any(|(address, was)| {
        let [old, new]: [Vec<_>; 2] = written
            .each_ref()
            .map(|all| all.iter().filter(|other| other.address == *address).map(|other| other.at).collect());
        old.len() == new.len()
            && after.get(address).is_some_and(|is| {
                versions[0].paths().is_reordered([&old, was], &versions[1].paths(), [&new, is])
            })
    })
}

fn sites<T>(all: [&[Store<T>]; 2], value: &Formula) -> [Vec<usize>; 2] {
    all.map(|stores| stores.iter().filter(|store| store.value == *value).map(|store| store.at).collect())
}

/// Instructions by the fingerprints of their addresses.
type Accesses = BTreeMap<u32, Vec<usize>>;

impl<C: Code> Formulas<C> {
    /// Those of the instructions that use known memory outside the frame.
    fn accesses(&mut self, sites: impl IntoIterator<Item = usize>) -> Accesses {
        let mut found = Accesses::new();
        for at in sites {
            let one = self.code.instructions()[at];
            if one.has_memory() && !matches!(one.op(), Op::Address | Op::Call) && self.code.slot(at).is_none()
            {
                found.entry(self.address(at)).or_default().push(at);
            }
        }
        found.remove(&OPAQUE);
        found
    }

    /// The loads that go into the operands of some instructions.
    fn loads(&mut self, mut open: Vec<usize>) -> Accesses {
        let mut found = BTreeSet::new();
        for _ in 0..OPERATIONS_MAX {
            for at in std::mem::take(&mut open) {
                for operand in Definitions::operands(&self.code, at) {
                    let writers = self
                        .definitions
                        .origins(&self.code, at, operand)
                        .into_iter()
                        .filter_map(|(writer, _)| writer);
                    open.extend(writers.filter(|writer| found.insert(*writer)));
                }
            }
        }
        self.accesses(found)
    }
}
