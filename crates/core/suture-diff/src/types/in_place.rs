//! Checks whether a changed type keeps its size and the offsets of its remaining members.
//!
//! If so, new code never reads one member's bytes as another's, and the author can judge the
//! change. Examples are a new member in former padding, or a boolean that becomes a counter.

use suture_elf::debug::{AggregateKind, DebugError, DebugInfo, EntryId, Member, MemberPosition, Shape};

use super::equivalence::bare;

/// Maximum nesting depth of structures.
const DEPTH_MAX: usize = 16;
const POINTER_LEN: u64 = 8;

/// Bits that a member takes: the first, and one past the last.
type Room = (u64, u64);

/// Whether objects of the old type can be read as the new one, member by member.
pub(super) fn keeps_places(
    (old, a): (&DebugInfo<'_>, Option<EntryId>),
    (new, b): (&DebugInfo<'_>, Option<EntryId>),
    depth: usize,
) -> Result<bool, DebugError> {
    let (Some(a), Some(b)) = (bare(old, a)?, bare(new, b)?) else { return Ok(false) };
    let (was, is) = (old.shape(a)?, new.shape(b)?);
    let (Shape::Aggregate(was), Shape::Aggregate(is)) = (&*was, &*is) else {
        let (was, is) = (size(old, Some(a))?, size(new, Some(b))?);
        return Ok(was.is_some() && was == is);
    };
    let is_plain = was.variants.is_none() && is.variants.is_none() && was.virtuals == is.virtuals;
    if depth > DEPTH_MAX || !is_plain || was.kind != is.kind || was.size != is.size {
        return Ok(false);
    }
    let (Some(olds), Some(news)) =
        (rooms(old, &was.bases, &was.members)?, rooms(new, &is.bases, &is.members)?)
    else {
        return Ok(false);
    };
    for (member, room) in &news {
        let namesake = olds.iter().find(|(other, _)| !member.name.is_empty() && other.name == member.name);
        let before = namesake.or_else(|| olds.iter().find(|(_, other)| other == room));
        let is_free = |(_, other): &(&Member, Room)| other.1 <= room.0 || other.0 >= room.1;
        let fits = match before {
            Some((before, was)) => {
                was == room && keeps_places((old, before.type_id), (new, member.type_id), depth + 1)?
            }
            None => was.kind == AggregateKind::Union || olds.iter().all(is_free),
        };
        if !fits {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Base classes and members with their bit ranges, or `None` if any range is unknown.
fn rooms<'m>(
    debug: &DebugInfo<'_>,
    bases: &'m [Member],
    members: &'m [Member],
) -> Result<Option<Vec<(&'m Member, Room)>>, DebugError> {
    let mut found = Vec::with_capacity(members.len());
    for member in bases.iter().chain(members) {
        let len = match member.bits {
            Some(bits) => Some(bits),
            None => size(debug, member.type_id)?.map(|size| size.saturating_mul(8)),
        };
        let (MemberPosition::Bit(first), Some(len)) = (&member.place, len) else { return Ok(None) };
        found.push((member, (*first, first.saturating_add(len))));
    }
    Ok(Some(found))
}

/// Size of an object in bytes, if it is known.
fn size(debug: &DebugInfo<'_>, id: Option<EntryId>) -> Result<Option<u64>, DebugError> {
    let Some(id) = bare(debug, id)? else { return Ok(None) };
    Ok(match &*debug.shape(id)? {
        Shape::Base { size, .. } => Some(*size),
        Shape::Aggregate(aggregate) => Some(aggregate.size),
        Shape::Enumeration(enumeration) => Some(enumeration.size),
        Shape::Pointer { .. } => Some(POINTER_LEN),
        Shape::Array { element, counts } => {
            let element = size(debug, *element)?;
            let count = counts.iter().try_fold(1_u64, |all, count| all.checked_mul((*count)?));
            element.zip(count).and_then(|(element, count)| element.checked_mul(count))
        }
        _ => None,
    })
}
