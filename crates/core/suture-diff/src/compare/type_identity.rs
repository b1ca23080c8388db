//! Finds types that new code would know by another id than live objects have.
//!
//! A Rust `TypeId` is a hash of the type's path and its crate. Cargo gives a crate another hash with
//! each version of it or of a dependency. In C++, the id is the type's name with its namespaces.
//!
//! Nothing marks a `TypeId` in machine code. It shows as a random word that only one of the builds has.

use std::collections::{BTreeMap, BTreeSet};

use suture_delta::refusal::{Refusal, RefusalCode};

use crate::data::refusal;
use crate::equivalence::{Changed, Same, extent};
use crate::fields::{self, Field};
use crate::names;
use crate::side::{Entity, EntityId, EntityKind, Side};

const USE_BUILD: &str = "make the delta with `suture build`, which keeps the hash of each crate";
/// How far a constant is read, and how many pointers lead to it at most.
const CONSTANT_LEN_MAX: u64 = 4096;
const DEPTH_MAX: u32 = 2;

/// Refuses a change that would bring other ids into the process. `overwritten` are constants, old and new.
pub(super) fn compare(
    same: &Same<'_, '_, '_>,
    changed: &[Changed],
    overwritten: &[(EntityId, EntityId)],
) -> Vec<Refusal> {
    let pairs: Vec<_> =
        changed.iter().map(|(old, new, _)| (*old, *new)).chain(overwritten.iter().copied()).collect();
    of_rust(same, &pairs).into_iter().chain(of_cpp(same)).collect()
}

/// Another hash of a crate renames all that is in it, and so causes most doubts about references.
pub(super) fn advise(same: &Same<'_, '_, '_>, refusals: &mut [Refusal]) {
    let mut doubts =
        refusals.iter_mut().filter(|own| own.code == RefusalCode::UnresolvedReference).peekable();
    if doubts.peek().is_some() && has_other_crates(same) {
        doubts.for_each(|doubt| doubt.help = format!("{USE_BUILD}; or {}", doubt.help));
    }
}

/// The Rust functions and objects whose names differ in the hash alone.
fn rehashed<'a, 'd>(same: &'a Same<'_, '_, 'd>) -> impl Iterator<Item = &'a Entity<'d>> {
    let paired = (0..)
        .zip(&same.new.entities)
        .filter_map(|(id, is)| Some((same.old.entity(same.pairs.old_of(id)?), is)));
    let differs = |(was, is): &(&Entity<'_>, &Entity<'_>)| {
        was.size == is.size
            && !was.names.iter().any(|a| is.names.iter().any(|b| names::same_linkage(a, b)))
            && names::is_rust(is.name)
    };
    paired.filter(differs).map(|(_, is)| is)
}

/// A guess: `main` or many functions have another hash. That of a single method also changes with its place.
fn has_other_crates(same: &Same<'_, '_, '_>) -> bool {
    rehashed(same)
        .any(|own| own.kind == EntityKind::Function && names::demangle(own.name).ends_with("::main"))
        || rehashed(same).filter(|own| own.kind == EntityKind::Function).nth(20).is_some()
}

fn of_rust(same: &Same<'_, '_, '_>, pairs: &[(EntityId, EntityId)]) -> Option<Refusal> {
    if !same.new.has_rust || pairs.is_empty() {
        return None;
    }
    // Otherwise such words may be the fix's own constants, and only count where the code has a `TypeId`.
    let is_getter =
        |(old, _): &(EntityId, EntityId)| names::demangle(same.old.entity(*old).name).ends_with("::type_id");
    let may_all_be_ids = rehashed(same).next().is_some() || pairs.iter().any(is_getter);
    let gone = (0..same.old.entities.len() as EntityId).filter(|id| same.pairs.new_of(*id).is_none());
    let come = (0..same.new.entities.len() as EntityId).filter(|id| same.pairs.old_of(*id).is_none());
    let before = words(same.old, pairs.iter().map(|(old, _)| *old).chain(gone));
    let after = words(same.new, pairs.iter().map(|(_, new)| *new).chain(come));
    let (lost, fresh) = (lacking(&before, &after, same.new), lacking(&after, &before, same.old));
    // A type that the fix adds or removes has its id in code that only one build has.
    let hits = |(old, new): &&(EntityId, EntityId)| {
        lost.contains(old) && fresh.contains(new) && (may_all_be_ids || has_type_id(same, *old))
    };
    let alone = fresh.first().filter(|_| !lost.is_empty() && has_other_crates(same));
    let new = pairs.iter().find(hits).map(|(_, new)| new).or(alone)?;
    let message = "it has a type id that the old build lacks, and live values such as the keys of maps have the old one";
    let help = if has_other_crates(same) {
        format!("{USE_BUILD}; a crate that goes to an incompatible version needs a restart")
    } else {
        "keep the name of the type and its place in the source, and add new `impl` blocks and closures after it".to_owned()
    };
    Some(refusal(RefusalCode::TypeIdentityChanged, same.new.entity(*new), message, &help))
}

/// Whether the debug information shows a `TypeId` in an old function, or in code that is inlined into it.
fn has_type_id(same: &Same<'_, '_, '_>, function: EntityId) -> bool {
    same.debug.old.is_some_and(|debug| {
        let types = debug.uses(same.old.entity(function).address).unwrap_or_default().types;
        types.iter().any(|id| debug.type_name(*id).is_ok_and(|name| name.contains("core::any::TypeId")))
    })
}

/// Whether a word may be half of a hash. Numbers, addresses, masks and text are not.
fn is_random(word: u64) -> bool {
    let bytes = word.to_le_bytes();
    let is_text = |byte: &u8| byte.is_ascii_graphic() || b" \t\n\0".contains(byte);
    !matches!(word >> 48, 0 | 0xffff) && BTreeSet::from(bytes).len() >= 6 && !bytes.iter().all(is_text)
}

/// The random words in these functions or objects and in their constants, each with those that have it.
fn words(side: &Side<'_, '_>, ids: impl Iterator<Item = EntityId>) -> BTreeMap<u64, Vec<EntityId>> {
    let mut all = BTreeMap::<u64, Vec<EntityId>>::new();
    for id in ids {
        let (entity, mut found) = (side.entity(id), Vec::new());
        if entity.kind == EntityKind::Object {
            in_constant(side, (entity.address, entity.size), 0, &mut found);
        }
        for piece in side.with_fragments(id).filter(|_| entity.kind == EntityKind::Function) {
            found.extend(side.instructions(piece).filter_map(|own| own.wide_number(64)));
            behind(side, &side.code_fields(piece), 0, &mut found);
        }
        for word in found.into_iter().filter(|word| is_random(*word)) {
            all.entry(word).or_default().push(id);
        }
    }
    all
}

/// Adds the words of the unnamed constants that these fields refer to.
fn behind(side: &Side<'_, '_>, fields: &[Field], depth: u32, found: &mut Vec<u64>) {
    for address in fields.iter().map(|field| field.address) {
        let is_data = side.build.section_at(address).is_some_and(|section| !section.is_code());
        if is_data && !side.is_writable(address) && side.at(address).is_none_or(|id| side.is_content(id)) {
            in_constant(side, (address, extent(side, address).min(CONSTANT_LEN_MAX)), depth, found);
        }
    }
}

fn in_constant(side: &Side<'_, '_>, (address, len): (u64, u64), depth: u32, found: &mut Vec<u64>) {
    let fields = fields::of_data(side.build, address, len, true);
    // A table of distances is not made of words, and differs wherever the linker has moved something.
    if address.is_multiple_of(8) && fields.iter().all(|field| field.len == 8) {
        let (words, _) = side.build.read(address, len).unwrap_or_default().as_chunks();
        found.extend(words.iter().copied().map(u64::from_le_bytes));
    }
    if depth < DEPTH_MAX {
        behind(side, &fields, depth + 1, found);
    }
}

/// Those that have a word of `own` which is nowhere in the `other` build. `known` are some of its words.
fn lacking(
    own: &BTreeMap<u64, Vec<EntityId>>,
    known: &BTreeMap<u64, Vec<EntityId>>,
    other: &Side<'_, '_>,
) -> BTreeSet<EntityId> {
    let mut open: BTreeSet<u64> = own.keys().filter(|word| !known.contains_key(word)).copied().collect();
    let mut may_begin = vec![false; 1 << 16];
    for word in &open {
        may_begin[usize::from(*word as u16)] = true;
    }
    for section in other.build.sections().iter().filter(|section| section.is_loaded()) {
        if open.is_empty() {
            break;
        }
        let windows = section.data.array_windows().map(|bytes| u64::from_le_bytes(*bytes));
        windows.filter(|word| may_begin[usize::from(*word as u16)]).for_each(|word| _ = open.remove(&word));
    }
    open.iter().flat_map(|word| &own[word]).copied().collect()
}

/// Refuses a class that has moved to another namespace, as with an inline one that has a version.
fn of_cpp(same: &Same<'_, '_, '_>) -> Vec<Refusal> {
    let unpaired =
        |side: &Side<'_, '_>, is_paired: &dyn Fn(EntityId) -> bool| -> BTreeMap<String, EntityId> {
            let own = (0..)
                .zip(&side.entities)
                .filter(|(id, entity)| names::is_type_name(entity.name) && !is_paired(*id));
            let named = own.map(|(id, entity)| (unqualified(&names::demangle(entity.name)), id));
            // Closures have numbers instead of names.
            named.filter(|(name, _)| !name.contains(['{', '$'])).collect()
        };
    let gone = unpaired(same.old, &|id| same.pairs.new_of(id).is_some());
    let come = unpaired(same.new, &|id| same.pairs.old_of(id).is_some());
    let moved = come
        .iter()
        .filter_map(|(name, new)| Some((same.old.entity(*gone.get(name)?), same.new.entity(*new))));
    let refused =
        moved.filter(|(was, _)| !was.names.iter().any(|name| (same.ignored)(name))).map(|(was, is)| {
            let message = format!(
                "live objects have the {}, which `typeid`, `dynamic_cast` and `catch` tell from it",
                names::demangle(was.name)
            );
            let help = "keep the namespace and the ABI tag of the type as they are";
            refusal(RefusalCode::TypeIdentityChanged, is, &message, help)
        });
    refused.collect()
}

/// A demangled name without its namespaces and ABI tags.
fn unqualified(name: &str) -> String {
    let mut pieces = name.split("[abi:");
    let first = pieces.next().unwrap_or_default();
    let untagged: String = std::iter::once(first)
        .chain(pieces.map(|piece| piece.split_once(']').map_or(piece, |(_, rest)| rest)))
        .collect();
    let (scopes, last) = untagged.rsplit_once("::").unwrap_or(("", &untagged));
    let is_letter = |letter: char| letter.is_alphanumeric() || letter == '_';
    scopes.split("::").map(|scope| scope.trim_end_matches(is_letter)).chain([last]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_namespaces_and_tags_are_taken_from_a_name() {
        assert_eq!(
            unqualified("name for net::v2::Box<net::v2::Peer[abi:v2], int>"),
            "name for Box<Peer, int>"
        );
        assert_eq!(unqualified("name for Peer"), "name for Peer");
    }

    #[test]
    fn numbers_masks_and_text_are_no_hashes() {
        let text = u64::from_le_bytes(*b"a string");
        assert!(
            ![0x7fff_1234_5678, u64::MAX - 77_000_123, 0x8080_8080_8080_8080, text]
                .into_iter()
                .any(is_random)
        );
        assert!(is_random(0xb98b_1b71_57a6_4178));
    }
}
