//! Constants that change while pointers to them, or into them, may be kept.

use suture_elf::debug::{DebugError, DebugInfo, Shape};

use super::refusal;
use crate::data::{Objects, Overwritten};
use crate::equivalence::Same;
use crate::one_past_end::Types;
use crate::side::EntityId;
use crate::types;
use crate::xrefs::References;
use suture_delta::refusal::{Refusal, RefusalCode};

pub(super) fn compare(same: &Same<'_, '_, '_>, objects: &Objects) -> Vec<Refusal> {
    let is_constant = |id: EntityId| !same.old.entity(id).writable;
    let grown: Vec<_> = objects.grown.iter().filter(|(old, _)| is_constant(*old)).collect();
    let in_place = objects.overwrites.iter().filter(|object| !object.is_writable(same.old));
    let reordered: Vec<_> =
        in_place.map(Overwritten::pair).filter(|pair| is_reordered(same, *pair)).collect();
    if grown.is_empty() && reordered.is_empty() {
        return Vec::new();
    }
    let (references, types) = (References::new(same.old), Types(same.debug.old));
    let grown = grown.into_iter().filter(|(old, _)| references.is_kept(*old, types)).map(|(_, new)| {
        let message =
            "it does not fit at its old address, and the process may hold pointers to the old content";
        let help = "put what is new into another constant, or restart with the new build";
        refusal(RefusalCode::ConstantGrown, same.new, *new, message, help)
    });
    let reordered =
        reordered.into_iter().filter(|(old, _)| references.is_kept(*old, types)).map(|(_, new)| {
            let message = "its elements have moved, and the process may keep pointers to them";
            let help = "leave the elements where they are, or restart with the new build";
            refusal(RefusalCode::InitialiserChanged, same.new, new, message, help)
        });
    grown.chain(reordered).collect()
}

/// Whether an array element has moved to another index.
pub(in crate::compare) fn is_reordered(same: &Same<'_, '_, '_>, (old, new): (EntityId, EntityId)) -> bool {
    let (before, after) = (same.old.entity(old), same.new.entity(new));
    let Some(count) = same.debug.old.map(|debug| elements(debug, before.address)) else { return false };
    // Assume the worst if the debug information is unreadable.
    let Ok(count) = count else { return true };
    let Some(count) = count.filter(|count| (2..=before.size).contains(count)) else { return false };
    let size = before.size / count;
    let is_same = |from: u64, to: u64| {
        let (old, new) = (before.address + from * size, after.address + to * size);
        let place = ((old, false), same.old.build.read(old, size));
        !same.contents_differ(place, ((new, false), same.new.build.read(new, size)), size)
    };
    let stay = (0..count.min(after.size / size)).filter(|at| !is_same(*at, *at));
    let others: Vec<u64> = stay.collect();
    others.iter().any(|from| others.iter().any(|to| from != to && is_same(*from, *to)))
}

/// The length of the array at `address`, or `None` if it is not an array.
fn elements(debug: &DebugInfo<'_>, address: u64) -> Result<Option<u64>, DebugError> {
    let table = debug.variable_at(address)?.and_then(|variable| variable.type_id);
    let Some(table) = types::bare(debug, table)? else { return Ok(None) };
    Ok(match &*debug.shape(table)? {
        Shape::Array { counts, .. } => counts.first().copied().flatten(),
        _ => None,
    })
}
