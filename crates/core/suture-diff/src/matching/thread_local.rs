//! Matches thread-local variables.
//!
//! Running threads keep the old TLS layout. New variables are refused elsewhere, so this module
//! only has to distinguish same-named ones.

use std::collections::BTreeMap;

use suture_elf::debug::{DebugInfo, Declared};

use crate::debug_pair::Debug;
use crate::names::{self, Key};
use crate::side::Side;
use crate::units::Units;

/// Variables grouped by file and name key.
type Groups<'d> = BTreeMap<(Option<&'d str>, Key), Vec<usize>>;

/// Returns the old index of each thread-local variable of the new build.
pub(super) fn pair(
    (old, new): (&Side<'_, '_>, &Side<'_, '_>),
    debug: Debug<'_, '_>,
    units: &Units,
) -> Vec<Option<usize>> {
    let mut found = vec![None; new.tls.len()];
    let (before, after) = (groups(old), groups(new));
    for (group, news) in &after {
        let Some(olds) = before.get(group) else { continue };
        let before = |unit, name: &str| units.name_of_old(unit, name);
        let after = |unit, name: &str| units.name_of_new(unit, name);
        let places =
            || Some((declared(old, debug.old, olds, &before)?, declared(new, debug.new, news, &after)?));
        let joined = match places() {
            Some((x, y)) if olds.len() > 1 || news.len() > 1 || are_apart(&x, &y) => {
                by_place((old, x), (new, y))
            }
            None if olds.len() > 1 || news.len() > 1 => in_order((old, olds), (new, news)),
            _ => vec![(olds[0], news[0])],
        };
        for (old, new) in joined {
            found[new] = Some(old);
        }
    }
    found
}

fn groups<'d>(side: &Side<'_, 'd>) -> Groups<'d> {
    let mut groups = Groups::new();
    for (at, variable) in side.tls.iter().enumerate() {
        // A Rust file symbol names a codegen unit, and the partitioning changes with every build.
        let file = variable.file.filter(|_| !names::is_rust(variable.name));
        groups.entry((file, names::key(variable.name))).or_default().push(at);
    }
    groups
}

/// The declaration of each variable. The unit name is empty unless `Units` has matched the unit.
fn declared(
    side: &Side<'_, '_>,
    debug: Option<&DebugInfo<'_>>,
    ids: &[usize],
    unit_name: &dyn Fn(u32, &str) -> String,
) -> Option<Places> {
    let of = |id: &usize| {
        let declared = debug?.declared_thread_local_at(side.tls[*id].offset).ok()??;
        Some((*id, Declared { unit: unit_name(declared.id.unit(), ""), ..declared }))
    };
    ids.iter().map(of).collect()
}

type Places = Vec<(usize, Declared)>;

/// Whether two variables of one name are known to be of different files.
fn are_apart(x: &Places, y: &Places) -> bool {
    let unit = |places: &Places| places.first().map_or_default(|(_, declared)| declared.unit.clone());
    let (was, is) = (unit(x), unit(y));
    !was.is_empty() && !is.is_empty() && was != is
}

/// Pairs variables that are declared in the same scope, in source order.
fn by_place((old, x): (&Side<'_, '_>, Places), (new, y): (&Side<'_, '_>, Places)) -> Vec<(usize, usize)> {
    let places = |found: Places| {
        let mut places: BTreeMap<_, Vec<(u32, _, usize)>> = BTreeMap::new();
        for (id, Declared { unit, path, line, id: entry, .. }) in found {
            places.entry((unit, path)).or_default().push((line, entry, id));
        }
        for of_one in places.values_mut() {
            of_one.sort_unstable();
        }
        places.into_iter().map(|(path, ids)| (path, ids.into_iter().map(|(.., id)| id).collect::<Vec<_>>()))
    };
    let mut afters: BTreeMap<_, _> = places(y).collect();
    let mut joined = Vec::new();
    for (path, before) in places(x) {
        if let Some(after) = afters.remove(&path) {
            joined.extend(in_order((old, &before), (new, &after)));
        }
    }
    joined
}

/// Pairs two lists in order if they are equally long. Rust variables have no stable order and are
/// paired by linkage name.
fn in_order(
    (old, olds): (&Side<'_, '_>, &[usize]),
    (new, news): (&Side<'_, '_>, &[usize]),
) -> Vec<(usize, usize)> {
    let (mut x, mut y) = (olds.to_vec(), news.to_vec());
    if news.iter().any(|id| names::is_rust(new.tls[*id].name)) {
        x.sort_by_key(|id| old.tls[*id].name);
        y.sort_by_key(|id| new.tls[*id].name);
        if !x.iter().map(|id| old.tls[*id].name).eq(y.iter().map(|id| new.tls[*id].name)) {
            return Vec::new();
        }
    }
    if x.len() == y.len() { x.into_iter().zip(y).collect() } else { Vec::new() }
}
