//! Refuses a hand-written shadow field of a struct that the program copies. The copy would start without the value.

use suture_delta::refusal::RefusalCode;
use suture_diff::Options;

use super::pairs::Pairs;
use super::types::Types;
use crate::link_map::Kind;
use crate::program::Program;

pub(super) fn compare(pairs: &Pairs<'_, '_>, options: &Options, found: &mut Types<'_>) {
    let added =
        pairs.new.facts.variables.iter().filter(|(name, _)| !pairs.old.facts.variables.contains_key(*name));
    let mut owners: Vec<_> =
        added.filter_map(|(_, kind)| Some(kind.split_once("/shadow.Field[")?.1.split_once(',')?.0)).collect();
    owners.sort_unstable();
    owners.dedup();
    for owner in owners {
        if let Some(copier) = copier(pairs.new, owner) {
            let message =
                format!("it has a shadow field, whose value would be lost where {copier} copies it");
            found.unless_compatible(owner, RefusalCode::TypeLayoutChanged, &message, options);
        }
    }
}

/// A function that takes or returns a struct by value, or a container that moves its values.
fn copier<'p>(program: &'p Program<'_, '_>, owner: &str) -> Option<&'p str> {
    let passes = |address| program.facts.signature(address).iter().any(|parameter| parameter.kind == owner);
    let mut functions =
        program.symbols().map(|(_, symbol)| symbol).filter(|symbol| symbol.kind == Kind::Function);
    let holds = |kind: &&String| {
        kind.strip_suffix(owner).is_some_and(|start| {
            start == "[]" || start.ends_with("chan ") || start.starts_with("map[") && start.ends_with(']')
        })
    };
    let container = || program.facts.layouts.keys().filter(holds).min().map(String::as_str);
    functions.find(|symbol| passes(symbol.address)).map(|symbol| symbol.name).or_else(container)
}
