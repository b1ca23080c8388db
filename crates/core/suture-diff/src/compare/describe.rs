//! Fills the report with the changes and their source locations.

use std::collections::{HashSet, VecDeque};

use suture_elf::debug::{DebugInfo, FunctionInfo};

use crate::base_patches::BasePatches;
use crate::equivalence::{Changed, Same};
use crate::names;
use crate::referent::{self, Meaning};
use crate::side::{EntityId, EntityKind, Side};
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::{ChangedFunction, FunctionRef, Report};

/// Fills in the functions that changed, are new and are gone.
pub(super) fn functions(same: &Same<'_, '_, '_>, changed: &[Changed], report: &mut Report) {
    for (old, new, why) in changed {
        let of_new = reference(same.new, same.debug.new, *new);
        report.changed.push(ChangedFunction {
            name: of_new.name,
            symbol: of_new.symbol,
            file: of_new.file,
            line: of_new.line,
            old_size: size(same.old, *old),
            new_size: of_new.size,
            why: (*why).to_owned(),
        });
    }
    report.new = own_functions(same.new)
        .filter(|id| same.pairs.old_of(*id).is_none())
        .map(|id| reference(same.new, same.debug.new, id))
        .collect();
    report.removed = own_functions(same.old)
        .filter(|id| same.pairs.new_of(*id).is_none())
        .map(|id| reference(same.old, same.debug.old, id))
        .collect();
}

/// Removes the entries that base patches already provide.
pub(super) fn without_provided(same: &Same<'_, '_, '_>, base: &BasePatches, report: &mut Report) {
    let provided: HashSet<&str> = (0..)
        .zip(&same.new.entities)
        .filter(|(id, _)| base.provided(*id).is_some())
        .map(|(_, entity)| entity.name)
        .collect();
    report.new.retain(|function| !provided.contains(function.symbol.as_str()));
    report.data.retain(|object| object.change != "new" || !provided.contains(object.symbol.as_str()));
}

/// Adds a source location to each refusal that names a function or object.
pub(super) fn locate(same: &Same<'_, '_, '_>, changed: &[Changed], refusals: &mut [Refusal]) {
    for refusal in refusals.iter_mut().filter(|refusal| refusal.line == 0 && !refusal.symbol.is_empty()) {
        let sides = [(same.new, same.debug.new), (same.old, same.debug.old)];
        let place = sides.into_iter().find_map(|(side, debug)| place_of(side, debug?, &refusal.symbol));
        let place = place.or_else(|| place_of_made(same, &refusal.symbol));
        let is_type = refusal.code == RefusalCode::TypeLayoutChanged;
        let place = place.or_else(|| place_of_rust_type(same, changed, &refusal.symbol).filter(|_| is_type));
        if let Some((file, line)) = place {
            (refusal.file, refusal.line) = (file, line);
        }
    }
}

/// File and line of the function, object or thread-local variable with this demangled name.
fn place_of(side: &Side<'_, '_>, debug: &DebugInfo<'_>, name: &str) -> Option<(String, u32)> {
    let entity = side.entities.iter().find(|entity| names::demangle(entity.name) == name);
    let place = match entity.map(|entity| (entity, names::class_of_table(entity.name))) {
        Some((_, Some(class))) => place_of_type(debug, &class)?,
        Some((entity, _)) if entity.kind == EntityKind::Object => {
            debug.variable_at(entity.address).ok()??.place()
        }
        Some((entity, _)) => debug.function_at(entity.address)?.place(),
        None => {
            let variable = side.tls.iter().find(|variable| names::demangle(variable.name) == name)?;
            debug.thread_local_at(variable.offset).ok()??.place()
        }
    };
    (place.1 != 0).then_some(place)
}

/// The location of the first variable that the named function refers to, preferring new variables.
/// Used for compiler-generated initialisers, which have no source location.
fn place_of_made(same: &Same<'_, '_, '_>, name: &str) -> Option<(String, u32)> {
    let (side, debug) = (same.new, same.debug.new?);
    let is_it = |id: &EntityId| names::demangle(side.entity(*id).name) == name;
    let mut variables = Vec::new();
    let (mut waiting, mut seen) = (VecDeque::from_iter(own_functions(side).find(is_it)), HashSet::new());
    while let Some(function) = waiting.pop_front() {
        let written = debug.function_at(side.entity(function).address).is_some_and(|known| known.line != 0);
        if written || !seen.insert(function) {
            continue;
        }
        let code = side.with_fragments(function).flat_map(|part| side.code_fields(part));
        for meaning in code.filter_map(|field| referent::referent_through_got(side, &field)) {
            let Meaning::Entity(id, _) = meaning else { continue };
            match side.entity(id).kind {
                EntityKind::Function => waiting.push_back(id),
                EntityKind::Object if side.entity(id).writable => variables.push(id),
                _ => {}
            }
        }
    }
    variables.sort_by_key(|id| same.pairs.old_of(*id).is_some());
    let place = |id: EntityId| Some(debug.variable_at(side.entity(id).address).ok()??.place());
    variables.into_iter().filter_map(place).find(|(_, line)| *line != 0)
}

/// rustc gives a type no line. Its derived methods have that of the `derive`, and the body of a future that of
/// its function. Failing these, another method stands for it, or a changed function that uses it.
fn place_of_rust_type(same: &Same<'_, '_, '_>, changed: &[Changed], name: &str) -> Option<(String, u32)> {
    let (side, debug) = (same.new, same.debug.new.filter(|_| same.new.has_rust)?);
    let path = name.split('<').next()?;
    let body = path.split_once("::{async_").map(|(function, _)| format!("{function}::{{{{closure}}}}"));
    let rank = |id: EntityId| {
        let function = names::path(side.entity(id).name);
        let rest = function.trim_start_matches('<').strip_prefix(path);
        match rest.filter(|rest| rest.starts_with([' ', '<', ':'])) {
            Some(rest) => {
                Some(u8::from(!rest.contains(" as core::fmt::Debug>") && !rest.contains(" as core::clone::")))
            }
            None => (body.as_ref() == Some(&function)).then_some(0),
        }
    };
    let mut own: Vec<_> = own_functions(side).filter_map(|id| Some((rank(id)?, id))).collect();
    own.sort_unstable();
    let uses = |id: &EntityId| {
        let types = debug.uses(side.entity(*id).address).map_or_default(|uses| uses.types);
        types.iter().any(|used| debug.known_type_name(*used).is_ok_and(|used| used.contains(path)))
    };
    let changed = || changed.iter().map(|(_, new, _)| *new);
    let candidates = own.into_iter().map(|(_, id)| id).chain(changed().filter(uses)).chain(changed());
    let mut places = candidates.filter_map(|id| Some(debug.function_at(side.entity(id).address)?.place()));
    places.find(|(file, line)| *line != 0 && !file.starts_with("/rustc/"))
}

fn place_of_type(debug: &DebugInfo<'_>, name: &str) -> Option<(String, u32)> {
    Some(debug.declared_at(*debug.types_named(name).ok()?.first()?))
}

fn reference(side: &Side<'_, '_>, debug: Option<&DebugInfo<'_>>, id: EntityId) -> FunctionRef {
    let entity = side.entity(id);
    let known = debug.and_then(|debug| debug.function_at(entity.address)).map(FunctionInfo::place);
    let (file, line) = known.unwrap_or_else(|| (entity.file.unwrap_or_default().to_owned(), 0));
    FunctionRef {
        name: names::demangle(entity.name),
        symbol: entity.name.to_owned(),
        file,
        line,
        size: size(side, id),
    }
}

fn own_functions(side: &Side<'_, '_>) -> impl Iterator<Item = EntityId> {
    (0..)
        .zip(&side.entities)
        .filter(|(_, entity)| entity.kind == EntityKind::Function && entity.parent.is_none())
        .map(|(id, _)| id)
}

/// Size with all fragments, in bytes.
fn size(side: &Side<'_, '_>, id: EntityId) -> u64 {
    side.with_fragments(id).map(|part| side.entity(part).size).sum()
}
