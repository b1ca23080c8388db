//! Finds constants that pass their values on to others, as after an insertion under `iota`.

use std::collections::BTreeMap;

use crate::debug::Facts;
use crate::names::package;

/// Each enumeration with its first renumbered constant. One without a type of its own is named after that constant.
pub(super) fn renumbered<'f>(old: &'f Facts, new: &'f Facts) -> Vec<(&'f str, &'f str)> {
    let mut found = BTreeMap::new();
    for name in &new.constant_order {
        let (Some(before), Some(after)) = (old.constants.get(name), new.constants.get(name)) else {
            continue;
        };
        if before.1 == after.1 {
            continue;
        }
        let holders = |facts: &'f Facts, value: &'f (String, i64)| {
            facts.constants.iter().filter(move |(_, other)| *other == value).map(|(other, _)| other)
        };
        let (mut heirs, kind) = (holders(old, after).chain(holders(new, before)), after.0.as_str());
        // Unrelated constants share the types of the language. So the other one must have changed too, in the same sequence.
        let has_moved = |other: &String| match [old, new].map(|facts| facts.constants.get(other)) {
            _ if package(other) != package(name) => false,
            [Some(was), Some(is)] => was != is,
            _ => sequence(old, name).contains(other) || sequence(new, name).contains(other),
        };
        if package(kind) == package(name) && heirs.next().is_some() {
            found.entry((package(name), kind)).or_insert((kind, name.as_str()));
        } else if !name.to_lowercase().contains("version") && heirs.any(has_moved) {
            found.entry((package(name), kind)).or_insert((name.as_str(), name.as_str()));
        }
    }
    found.into_values().collect()
}

/// The neighbours of a constant whose values count up or double.
fn sequence<'f>(facts: &'f Facts, name: &String) -> &'f [String] {
    let follows = |first: &String, second: &String| {
        let [first, second] = [first, second].map(|name| facts.constants[name].1);
        [first.wrapping_add(1), first.wrapping_mul(2)].contains(&second)
    };
    facts.constant_order.chunk_by(follows).find(|run| run.contains(name)).unwrap_or_default()
}
