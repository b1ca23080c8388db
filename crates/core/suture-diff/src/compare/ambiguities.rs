//! Turns ambiguous matches of live variables and closures into refusals.

use std::collections::BTreeSet;

use crate::data;
use crate::names;
use crate::options::{DataAction, Options, decision};
use crate::pairs::{Ambiguity, Pairs};
use crate::side::{Entity, Side};
use suture_delta::refusal::{Refusal, RefusalCode};

/// Refuses each ambiguity that the patch author has not resolved.
pub(super) fn refusals(
    (old, new): (&Side<'_, '_>, &Side<'_, '_>),
    pairs: &Pairs,
    options: &Options,
) -> Vec<Refusal> {
    pairs.ambiguities.iter().filter_map(|ambiguity| refusal((old, new), ambiguity, options)).collect()
}

fn refusal(
    (old, new): (&Side<'_, '_>, &Side<'_, '_>),
    ambiguity: &Ambiguity,
    options: &Options,
) -> Option<Refusal> {
    match ambiguity {
        Ambiguity::Numbers { path, olds, news } => {
            let news: Vec<_> = news.iter().map(|id| new.entity(*id)).collect();
            let begins_anew = |entity: &&Entity<'_>| decision(options, entity) == Some(DataAction::Overwrite);
            if news.iter().all(begins_anew) {
                return None;
            }
            let message = format!(
                "the builds have {} and {} variables of this name in one function, and Suture can't determine which is which",
                olds.len(),
                news.len()
            );
            let names: BTreeSet<_> = news.iter().map(|entity| names::demangle(entity.name)).collect();
            let anew: Vec<_> = names.iter().map(|name| format!("--data {name}=overwrite")).collect();
            let help = format!(
                "give the new one another name, or say {} if each of them may be reinitialised",
                anew.join(" ")
            );
            Some(Refusal { symbol: path.clone(), ..unresolved(news.first()?, &message, &help) })
        }
        Ambiguity::Variable { old: was, new: is } => {
            let (was, is) = (old.entity(*was), new.entity(*is));
            let message = format!(
                "it is new, and could be what {} of the old build was, which is gone: what that holds in the process would be lost",
                place(was)
            );
            let help = format!(
                "leave name and place of the variable as they were, or say --data {0}=keep if it is the same, --data {0}=overwrite if it is reinitialised",
                is.name
            );
            Some(unresolved(is, &message, &help))
        }
        Ambiguity::Scope { old: was, new: is } => {
            let (was, is) = (old.entity(*was), new.entity(*is));
            if was.names.iter().any(|name| options.ignored_symbols.contains(*name)) {
                return None;
            }
            let message = format!(
                "pointers in the process may lead to it, and which closure of the new build it is can't be determined: one could be {}",
                names::demangle(is.name)
            );
            let help = format!(
                "put new closures after the function's existing ones, or say --ignore-symbol {} if live closures may keep running the old code",
                was.name
            );
            Some(unresolved(was, &message, &help))
        }
    }
}

fn place(entity: &Entity<'_>) -> String {
    let name = names::demangle(entity.name);
    entity.file.map_or_else(|| format!("`{name}`"), |file| format!("`{name}` ({file})"))
}

fn unresolved(entity: &Entity<'_>, message: &str, help: &str) -> Refusal {
    data::refusal(RefusalCode::UnresolvedReference, entity, message, help)
}
