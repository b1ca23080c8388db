//! Distinguishes function pointers from zero-sized function items in Rust types.
//!
//! rustc gives both the same name, so `Builder<fn() -> Out>` may be two types with different
//! layouts. The space that the member occupies shows which it is.

use suture_elf::debug::{DebugError, DebugInfo, EntryId, Member, MemberPosition, Shape};

use super::equivalence::bare;

/// Maximum nesting depth of members.
const DEPTH_MAX: usize = 16;
const POINTER_LEN: u64 = 8;

/// For each function that a type holds, in order, whether there is room for a pointer to it.
pub(super) fn held(debug: &DebugInfo<'_>, id: EntryId) -> Result<Vec<bool>, DebugError> {
    let mut found = Vec::new();
    look_into(debug, id, 0, &mut found)?;
    Ok(found)
}

fn look_into(
    debug: &DebugInfo<'_>,
    id: EntryId,
    depth: usize,
    found: &mut Vec<bool>,
) -> Result<(), DebugError> {
    let shape = debug.shape(id)?;
    let Shape::Aggregate(aggregate) = &*shape else { return Ok(()) };
    let of_variants = aggregate.variants.iter().flat_map(|variants| &variants.variants);
    let sets = std::iter::once(&aggregate.members).chain(of_variants.map(|variant| &variant.members));
    for members in sets.filter(|_| depth < DEPTH_MAX) {
        for member in members {
            let Some(held) = bare(debug, member.type_id)? else { continue };
            if is_function(debug, held)? {
                found.push(has_room(debug, member, members, aggregate.size)?);
            } else {
                look_into(debug, held, depth + 1, found)?;
            }
        }
    }
    Ok(())
}

fn is_function(debug: &DebugInfo<'_>, id: EntryId) -> Result<bool, DebugError> {
    let Shape::Pointer { target, .. } = &*debug.shape(id)? else { return Ok(false) };
    let Some(target) = bare(debug, *target)? else { return Ok(false) };
    Ok(matches!(&*debug.shape(target)?, Shape::Function { .. }))
}

/// Whether a pointer fits at the offset of `member` without overlapping another member.
fn has_room(
    debug: &DebugInfo<'_>,
    member: &Member,
    members: &[Member],
    size: u64,
) -> Result<bool, DebugError> {
    let start = |member: &Member| match member.place {
        MemberPosition::Bit(bit) => bit / 8,
        MemberPosition::Computed(_) => u64::MAX,
    };
    let (from, mut is_free) = (start(member), true);
    for other in members.iter().filter(|other| !std::ptr::eq(*other, member)) {
        let Some(id) = bare(debug, other.type_id)? else { continue };
        let len = match &*debug.shape(id)? {
            Shape::Base { size, .. } => *size,
            Shape::Aggregate(aggregate) => aggregate.size,
            Shape::Enumeration(enumeration) => enumeration.size,
            _ => 0,
        };
        let at = start(other);
        is_free &= len == 0 || at >= from.saturating_add(POINTER_LEN) || at.saturating_add(len) <= from;
    }
    Ok(is_free && from.saturating_add(POINTER_LEN) <= size)
}
