//! Variables that base patches added. They hold live values and must never be duplicated.

use std::collections::{BTreeMap, BTreeSet};

use super::alike::{BaseSymbol, Class, EquivalentSymbols, class};
use super::mismatch;
use crate::names;
use crate::options::{DataAction, Earlier, Options};
use suture_delta::model::{Delta, SectionKind, SymbolKind, Target};
use suture_delta::refusal::{Refusal, RefusalCode};

/// The keys of the functions and objects that refer to a variable.
type Users = BTreeSet<names::Key>;

/// Pairs the new variables of `full` with those of the base patches. A unique name matches if the
/// two variables share a user. Otherwise their sets of users must be equal. Ambiguous cases are
/// refused.
pub(super) fn pair(
    full: &Delta,
    below: &[Earlier],
    refusals: &mut Vec<Refusal>,
) -> BTreeMap<u32, BaseSymbol> {
    let mut there: BTreeMap<Class, Vec<BaseSymbol>> = BTreeMap::new();
    for (index, earlier) in below.iter().enumerate() {
        for (class, symbol) in variables(&earlier.delta) {
            there.entry(class).or_default().push((index, symbol));
        }
    }
    let mut here: BTreeMap<Class, Vec<u32>> = BTreeMap::new();
    for (class, symbol) in variables(full) {
        here.entry(class).or_default().push(symbol);
    }
    let mut pairs = BTreeMap::new();
    for (class, places) in there {
        let Some(symbols) = here.get(&class) else { continue };
        if let ([symbol], [place]) = (symbols.as_slice(), places.as_slice()) {
            let its = users(&below[place.0].delta, place.1);
            if its.is_disjoint(&users(full, *symbol)) {
                refusals.push(ambiguous(&below[place.0].delta, place.1));
            } else {
                pairs.insert(*symbol, *place);
            }
            continue;
        }
        let all_users: Vec<Users> = symbols.iter().map(|symbol| users(full, *symbol)).collect();
        for place in places {
            let its = users(&below[place.0].delta, place.1);
            let mut fitting = symbols.iter().zip(&all_users).filter(|(_, users)| **users == its);
            match (fitting.next(), fitting.next()) {
                (Some((symbol, _)), None) if !pairs.contains_key(symbol) => {
                    pairs.insert(*symbol, place);
                }
                _ => refusals.push(ambiguous(&below[place.0].delta, place.1)),
            }
        }
    }
    pairs
}

/// Refuses variables that changed since a base patch added them.
pub(super) fn check(
    alike: &EquivalentSymbols<'_>,
    pairs: &BTreeMap<u32, BaseSymbol>,
    options: &Options,
    refusals: &mut Vec<Refusal>,
) {
    for (symbol, place) in pairs {
        let (name, before, after) = alike.sizes(*symbol, *place);
        let kept = [name, &names::demangle(name)]
            .iter()
            .any(|name| options.data.get(*name) == Some(&DataAction::Keep));
        let (code, message, help) = if before != after {
            let message = format!("an earlier patch added it with {before} bytes, and it would need {after}");
            (
                RefusalCode::DataResized,
                message,
                "keep its size and put what is new into a new variable".to_owned(),
            )
        } else if kept || alike.is_alike(*symbol, *place) {
            continue;
        } else {
            let message =
                "an earlier patch added it, it has a live value, and its initial value changed".to_owned();
            (RefusalCode::InitialiserChanged, message, format!("say --data {name}=keep"))
        };
        refusals.push(Refusal { code, help, ..mismatch(name, message, "") });
    }
}

fn ambiguous(delta: &Delta, symbol: u32) -> Refusal {
    let name = delta.symbols.get(symbol as usize).map_or("", |symbol| symbol.name.as_str());
    let message =
        "an earlier patch added it, and which variable of the new build it is can't be determined".to_owned();
    mismatch(
        name,
        message,
        "give new variables names that no other new variable has, or revert that patch first",
    )
}

fn variables(delta: &Delta) -> impl Iterator<Item = (Class, u32)> {
    (0..).zip(&delta.symbols).filter_map(|(index, symbol)| {
        let kind = delta.sections.get(symbol.section as usize)?.kind;
        let is_variable =
            symbol.kind == SymbolKind::Object && matches!(kind, SectionKind::Data | SectionKind::Bss);
        is_variable.then(|| class(delta, symbol)).flatten().map(|class| (class, index))
    })
}

fn users(delta: &Delta, variable: u32) -> Users {
    let refers = |index: usize| {
        let section = delta.sections.get(index);
        section.is_some_and(|s| s.relocations.iter().any(|r| r.target == Target::Symbol(variable)))
    };
    let users = delta.symbols.iter().filter(|symbol| refers(symbol.section as usize));
    users.map(|symbol| names::key(&symbol.name)).collect()
}
