//! Pairs by where in the source something is declared.
//!
//! Compilers distinguish same-named variables by number (`calls.0`, `calls.1`, `count.lto_priv.0`).
//! An added variable or file shifts the numbers. Matching by name would then give a function
//! another function's live variable. The debug information provides the function and file of each
//! declaration.

use std::collections::BTreeMap;

use suture_elf::debug::{DebugInfo, Declared};

use crate::debug_pair::Debug;
use crate::names;
use crate::pairs::Pairs;
use crate::side::{Entity, EntityId, EntityKind, Side};

/// The scope separator in a declaration path.
const SCOPE: &str = "::";

/// Where an entity is declared.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Origin {
    unit: String,
    /// The number of the unit.
    id: u32,
    path: String,
    /// Orders declarations that have the same path.
    order: Option<Declared>,
}

/// The file keys to try in turn: full path, base name, none.
const UNITS: [fn(&str) -> &str; 3] = [|unit| unit, |unit| unit.rsplit('/').next().unwrap_or(unit), |_| ""];

/// Pairs same-named entities that are declared in the same file and scope. For read-only ones, the
/// same scope suffices. Leaves the rest in `olds` and `news` for other rules, except variables
/// known to be declared elsewhere.
pub(super) fn join(
    (old, new): (&Side<'_, '_>, &Side<'_, '_>),
    debug: Debug<'_, '_>,
    (olds, news): (&mut Vec<EntityId>, &mut Vec<EntityId>),
    pairs: &mut Pairs,
) {
    let mut x = origins(old, debug.old, olds);
    let mut y = origins(new, debug.new, news);
    // Matched units that share a file name get unique names here.
    for origin in x.values_mut() {
        origin.unit = pairs.units.name_of_old(origin.id, &origin.unit);
    }
    for origin in y.values_mut() {
        origin.unit = pairs.units.name_of_new(origin.id, &origin.unit);
    }
    let is_writable = |side: &Side<'_, '_>, id: EntityId| {
        side.entity(id).kind == EntityKind::Object && side.entity(id).writable
    };
    for unit in UNITS {
        let (befores, mut afters) = (by_place(&x, unit), by_place(&y, unit));
        for (place, before) in befores {
            let Some(after) = afters.remove(&place) else { continue };
            let is_writable = is_writable(new, after[0]);
            let is_apart =
                |(a, b): (&EntityId, &EntityId)| pairs.units.are_apart((old, *a), (new, *b), debug);
            if place.0.is_empty() && (is_writable || before.iter().zip(&after).any(is_apart)) {
                continue;
            }
            if before.len() == after.len()
                && (before.len() == 1 || new.entity(after[0]).kind == EntityKind::Object)
            {
                for (o, n) in before.iter().zip(&after) {
                    pairs.join(*o, *n);
                }
            } else if is_writable {
                pairs.add_ambiguous_numbers(place.1, &before, &after);
            } else {
                continue;
            }
            x.retain(|id, _| !before.contains(id));
            y.retain(|id, _| !after.contains(id));
            olds.retain(|id| !before.contains(id));
            news.retain(|id| !after.contains(id));
        }
    }
    // A static variable of another function is another variable, unless the function has another
    // name now.
    let is_of = |function: &str, side: &Side<'_, '_>| {
        side.entities.iter().any(|entity| entity.kind == EntityKind::Function && entity.key.base == function)
    };
    let stays =
        |origin: &Origin, other: &Side<'_, '_>| function(&origin.path).is_some_and(|name| is_of(name, other));
    let is_known = olds.iter().all(|id| x.contains_key(id)) && news.iter().all(|id| y.contains_key(id));
    let is_elsewhere = |side, id| is_known && is_writable(side, id);
    olds.retain(|id| !x.get(id).is_some_and(|origin| is_elsewhere(old, *id) || stays(origin, new)));
    news.retain(|id| !y.get(id).is_some_and(|origin| is_elsewhere(new, *id) || stays(origin, old)));
}

/// Pairs same-named Rust variables of one function by the numbers or hashes in their linkage names.
/// Any change to that set is ambiguous.
pub(super) fn join_numbered(
    (old, new): (&Side<'_, '_>, &Side<'_, '_>),
    (olds, news): (&mut Vec<EntityId>, &mut Vec<EntityId>),
    pairs: &mut Pairs,
) {
    let (x, y) = (by_names(old, olds), by_names(new, news));
    if x.keys().eq(y.keys()) {
        x.values().zip(y.values()).for_each(|(old, new)| pairs.join(*old, *new));
    } else {
        pairs.add_ambiguous_numbers(names::demangle(new.entity(news[0]).name), olds, news);
    }
    olds.clear();
    news.clear();
}

fn by_names<'d>(side: &Side<'_, 'd>, ids: &[EntityId]) -> BTreeMap<Vec<&'d str>, EntityId> {
    ids.iter().map(|id| (side.entity(*id).names.clone(), *id)).collect()
}

/// Whether these are variables that rustc tells apart by numbers alone.
pub(super) fn is_numbered(side: &Side<'_, '_>, ids: &[EntityId]) -> bool {
    let entity = side.entity(ids[0]);
    entity.kind == EntityKind::Object && entity.writable && names::is_rust(entity.name)
}

/// Whether equal names are insufficient, so that the declarations must be compared.
pub(super) fn needs_declaration_check(old: &Entity<'_>, new: &Entity<'_>) -> bool {
    // C++ names include their scopes, and Rust names are fully qualified.
    let is_bare = !new.name.starts_with("_Z");
    let is_moved = new.writable && old.file.is_some() && old.file != new.file;
    new.kind == EntityKind::Object && new.local && !names::is_rust(new.name) && (is_bare || is_moved)
}

fn origins(
    side: &Side<'_, '_>,
    debug: Option<&DebugInfo<'_>>,
    ids: &[EntityId],
) -> BTreeMap<EntityId, Origin> {
    ids.iter().filter_map(|id| Some((*id, origin(side, debug?, *id)?))).collect()
}

fn origin(side: &Side<'_, '_>, debug: &DebugInfo<'_>, id: EntityId) -> Option<Origin> {
    let entity = side.entity(id);
    if names::is_rust(entity.name) {
        return None;
    }
    match entity.kind {
        EntityKind::Object => {
            let declared = debug.declared_variable_at(entity.address).ok()??;
            let (unit, path) = (declared.unit.clone(), declared.path.clone());
            Some(Origin { unit, id: declared.id.unit(), path, order: Some(declared) })
        }
        EntityKind::Function => {
            let function = debug.function_at(entity.address)?;
            let id = debug.unit_of_function(entity.address)?;
            Some(Origin { path: function.linkage().to_owned(), id, unit: function.unit, order: None })
        }
        EntityKind::Resolver => None,
    }
}

/// Groups entities by unit and path, in source order.
fn by_place(
    origins: &BTreeMap<EntityId, Origin>,
    unit: fn(&str) -> &str,
) -> BTreeMap<(String, String), Vec<EntityId>> {
    let mut found: BTreeMap<_, Vec<EntityId>> = BTreeMap::new();
    for (id, origin) in origins {
        found.entry((unit(&origin.unit).to_owned(), origin.path.clone())).or_default().push(*id);
    }
    let line = |id: &EntityId| origins[id].order.as_ref().map(|declared| (declared.line, declared.id));
    for ids in found.values_mut() {
        ids.sort_by_key(line);
    }
    found
}

/// The function that contains the static variable with this path.
fn function(path: &str) -> Option<&str> {
    let (scope, _) = path.rsplit_once(SCOPE)?;
    Some(scope.rsplit_once(SCOPE).map_or(scope, |(_, last)| last))
}
