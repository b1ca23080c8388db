//! Finds functions that the new build lacks, and to which the process may hold pointers.
//!
//! Nothing replaces such a function. So a pointer to it goes on running the code that the fix removed.

use std::collections::BTreeSet;

use suture_delta::refusal::{Refusal, RefusalCode};
use suture_elf::debug::{DebugError, DebugInfo};
use suture_elf::relocations::kind;

use super::code::{address_of, functions};
use super::refusal;
use crate::equivalence::{Changed, Same, is_start_code};
use crate::fields;
use crate::names;
use crate::side::{EntityId, Side};
use crate::xrefs::passes_on;

/// Parts of the names of Rust functions that only describe or free a value. Each `format!` and each
/// `dyn` object takes the addresses of some, and for an old value the old ones are right.
const BOOKKEEPING: [&str; 7] = [
    " as core::fmt::Debug>",
    "<&T as core::fmt::",
    "<&mut T as core::fmt::",
    " as core::error::Error>",
    "core::error::Error::",
    " as core::any::Any>",
    "core::ptr::drop_",
];
/// Other formatting is the program's own, and a fix may be in it. `format!` keeps no pointer to it, but a `dyn` object does.
const FORMATS: &str = "core::fmt::";

/// The argument of the closure through which `thread_local!` reaches its variable. That holds no code of the program.
const THREAD_LOCAL_KEY: &str = "Option<&mut core::option::Option<";

/// Refuses each function without a partner whose address is kept.
pub(super) fn compare(same: &Same<'_, '_, '_>, changed: &[Changed]) -> Vec<Refusal> {
    let gone = functions(same.old)
        .filter(|(id, entity)| same.pairs.new_of(*id).is_none() && entity.parent.is_none());
    let gone: BTreeSet<EntityId> = gone.map(|(id, _)| id).collect();
    // Code that hasn't changed refers to an equal function in the new build.
    let holders = changed.iter().map(|(old, ..)| *old).chain(gone.iter().copied());
    let kept = kept_pointers(same.old, holders, &gone);
    let in_tables = in_data(same.old, &kept);
    kept.into_iter()
        .filter(|old| !is_harmless(same, *old, in_tables.contains(old)))
        .map(|old| refuse(same, old))
        .collect()
}

/// Those of the functions whose addresses are in data, or which the `holders` store or pass on.
pub(in crate::compare) fn kept_pointers(
    side: &Side<'_, '_>,
    holders: impl IntoIterator<Item = EntityId>,
    of: &BTreeSet<EntityId>,
) -> BTreeSet<EntityId> {
    let mut kept = in_data(side, of);
    kept.extend(holders.into_iter().flat_map(|holder| in_code(side, holder, of)));
    kept
}

/// Those of the functions whose addresses `holder` stores or passes on.
fn in_code(side: &Side<'_, '_>, holder: EntityId, of: &BTreeSet<EntityId>) -> BTreeSet<EntityId> {
    let mut found = BTreeSet::new();
    for piece in side.with_fragments(holder).filter(|_| !of.is_empty()) {
        for field in side.code_fields(piece) {
            let function =
                address_of(side, piece, &field).filter(|id| of.contains(id) && !found.contains(id));
            found.extend(function.filter(|_| passes_on(side, piece, &[field])));
        }
    }
    found
}

/// Those that a variable or a constant points to. Slots of the offset table belong to the code that loads them.
fn in_data(side: &Side<'_, '_>, of: &BTreeSet<EntityId>) -> BTreeSet<EntityId> {
    let (build, entries) =
        (side.build, of.iter().map(|id| side.entity(*id).address).collect::<BTreeSet<_>>());
    let sections = build.sections().iter().filter(|section| {
        let is_own = !section.name.starts_with(".got") && !section.name.starts_with(".eh_frame");
        !of.is_empty() && section.is_loaded() && !section.is_code() && is_own
    });
    let relocations =
        sections.flat_map(|own| build.relocations_in(own.address, own.address.saturating_add(own.size)));
    let pointers = relocations
        .filter(|own| own.kind == kind::ABS64)
        .filter_map(|own| fields::pointer(build, own.address));
    pointers.filter(|target| entries.contains(target)).filter_map(|target| side.at(target)).collect()
}

fn is_harmless(same: &Same<'_, '_, '_>, old: EntityId, is_in_table: bool) -> bool {
    let entity = same.old.entity(old);
    let name = names::demangle(entity.name);
    // rustc keeps any one of several equal functions, under its name alone.
    let has_copy =
        || functions(same.new).any(|(new, other)| other.size == entity.size && same.does_the_same(old, new));
    let is_key = || {
        let described = same.debug.old.and_then(|debug| debug.function_at(entity.address));
        described.is_some_and(|own| own.name.starts_with("call_once<") && own.name.contains(THREAD_LOCAL_KEY))
    };
    let is_of_std =
        ["core::", "alloc::", "std::"].iter().any(|own| name.trim_start_matches('<').starts_with(own));
    let only_formats = name.contains(FORMATS) && (is_of_std || !is_in_table);
    entity.names.iter().chain([&name.as_str()]).any(|name| (same.ignored)(name))
        || is_start_code(same.old, old)
        || names::is_rust(entity.name)
            && (BOOKKEEPING.iter().any(|part| name.contains(part)) || only_formats || is_key() || has_copy())
}

fn refuse(same: &Same<'_, '_, '_>, old: EntityId) -> Refusal {
    let (code, was) = (RefusalCode::UnresolvedReference, names::demangle(same.old.entity(old).name));
    let or_ignore = format!("or say --ignore-symbol '{was}' if nothing keeps such a pointer");
    let pointers = "the process may still hold pointers to the old code";
    match successor(same, old) {
        Some(new) if names::demangle(same.new.entity(new).name) != was => {
            let message = format!("it may be what `{was}` is called now: {pointers}");
            refusal(code, same.new, new, &message, &format!("keep the old name, {or_ignore}"))
        }
        Some(_) => {
            let message = format!("the new build has only another instance of it: {pointers}");
            refusal(code, same.old, old, &message, &format!("keep this instance, {or_ignore}"))
        }
        None => {
            let message = format!("the new build lacks it: {pointers}");
            refusal(code, same.old, old, &message, &format!("keep it and change its body, {or_ignore}"))
        }
    }
}

/// A new function that may have taken its place. It only chooses the words of the refusal.
fn successor(same: &Same<'_, '_, '_>, old: EntityId) -> Option<EntityId> {
    let (before, after, was) = (same.debug.old?, same.debug.new?, same.old.entity(old));
    let come = functions(same.new)
        .filter(|(id, entity)| same.pairs.old_of(*id).is_none() && entity.parent.is_none());
    let alike = come.filter(|(_, is)| {
        is.key == was.key || matches!(is_alike((before, was.address), (after, is.address)), Ok(true))
    });
    alike.min_by_key(|(_, is)| is.key != was.key).map(|(id, _)| id)
}

/// Whether two functions have the same source file and signature.
fn is_alike((old, a): (&DebugInfo<'_>, u64), (new, b): (&DebugInfo<'_>, u64)) -> Result<bool, DebugError> {
    let (Some(was), Some(is)) = (old.function_at(a), new.function_at(b)) else { return Ok(false) };
    if was.file != is.file || was.unit != is.unit {
        return Ok(false);
    }
    let (Some(x), Some(y)) = (old.signature_at(a)?, new.signature_at(b)?) else { return Ok(false) };
    let pairs = std::iter::once((x.result, y.result))
        .chain(x.parameters.iter().copied().zip(y.parameters.iter().copied()));
    for pair in pairs {
        match pair {
            (None, None) => {}
            (Some(a), Some(b)) if old.type_name(a)? == new.type_name(b)? => {}
            _ => return Ok(false),
        }
    }
    Ok(x.parameters.len() == y.parameters.len())
}
