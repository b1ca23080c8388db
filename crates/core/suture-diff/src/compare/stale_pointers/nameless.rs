//! Stale pointers to a function that the linker has folded into another, and whose name it has dropped.
//!
//! mold does so with `--icf`. The old build then has one function under one name, and a pointer to it may be meant for
//! either. The new build shows that only if the fix parts the two.

use std::collections::BTreeSet;

use suture_delta::refusal::Refusal;

use super::code::{address_escapes, address_of, ambiguous, functions, pooled};
use crate::equivalence::{Changed, Same};
use crate::names;
use crate::side::{EntityId, Side};

/// Refuses each such function whose address is kept.
pub(super) fn compare(same: &Same<'_, '_, '_>, changed: &[Changed]) -> Vec<Refusal> {
    let mut parted = by_relocations(same, changed);
    parted.extend(changed.iter().map(|(old, ..)| *old).filter(|old| lives_on(same, *old)));
    let refusal = |old: EntityId| {
        let name = names::demangle(same.old.entity(old).name);
        ambiguous(same.old, old, &format!("{name} and another whose name the linker has dropped"))
    };
    parted.into_iter().filter(|old| address_escapes(same.old, *old)).map(refusal).collect()
}

/// A relocation against a dropped name has no symbol. The two have parted if its holder now takes the address less often.
fn by_relocations(same: &Same<'_, '_, '_>, changed: &[Changed]) -> BTreeSet<EntityId> {
    let old = same.old;
    let nameless = old.build.relocations().iter().filter(|relocation| relocation.symbol == 0);
    let places: BTreeSet<u64> = nameless.map(|relocation| relocation.address).collect();
    let mut holders: BTreeSet<EntityId> =
        places.iter().filter_map(|place| Some(old.whole(old.at(*place)?))).collect();
    // These may load the address from a constant without a name.
    holders.extend(changed.iter().map(|(old, ..)| *old).filter(|_| !places.is_empty()));
    let mut parted = BTreeSet::new();
    for (holder, partner) in holders.into_iter().filter_map(|id| Some((id, same.pairs.new_of(id)?))) {
        let (before, after) = (addresses(old, holder), addresses(same.new, partner));
        let count =
            |all: &[(u64, EntityId)], function| all.iter().filter(|(_, own)| *own == function).count();
        let folded = before.iter().filter(|(place, _)| places.contains(place)).map(|(_, function)| *function);
        parted.extend(folded.filter(|function| {
            same.pairs.new_of(*function).is_some_and(|new| count(&after, new) < count(&before, *function))
        }));
    }
    parted
}

/// The functions whose addresses a function or an object takes, each with the place of its relocation.
fn addresses(side: &Side<'_, '_>, holder: EntityId) -> Vec<(u64, EntityId)> {
    let mut found = Vec::new();
    for piece in side.with_fragments(holder) {
        for field in side.fields(piece) {
            let place = side.entity(piece).address + u64::from(field.offset);
            found.extend(address_of(side, piece, &field).map(|function| (place, function)));
            found.extend(pooled(side, piece, &field));
        }
    }
    found
}

/// Whether the old code of a changed function is in the new build under a new name, whose address is kept.
///
/// A fix that only wraps the old code keeps no such address. rustc renames equal functions in each build.
fn lives_on(same: &Same<'_, '_, '_>, old: EntityId) -> bool {
    let was = same.old.entity(old);
    !names::is_rust(was.name)
        && functions(same.new).any(|(new, is)| {
            is.size == was.size
                && same.pairs.old_of(new).is_none()
                && same.code_difference(old, new).is_none()
                && address_escapes(same.new, new)
        })
}
