//! Matches entities with the same key by linkage name and content.
//!
//! Linkage names come first, because a Rust hash identifies the type arguments. Bytes, size and
//! order follow. Instances of a generic for different types are never paired: existing function
//! pointers would reach the wrong one.

use std::collections::HashMap;

use suture_elf::debug::DebugInfo;

use crate::debug_pair::Debug;
use crate::fields;
use crate::names;
use crate::pairs::Pairs;
use crate::side::{Entity, EntityId, EntityKind, Side};

/// Whether two entities with their bytes are alike enough to be one.
type Likeness = fn(&Entity<'_>, &Entity<'_>, Option<&[u8]>, Option<&[u8]>) -> bool;

const BY_NAME: [Likeness; 6] = [
    |a, b, x, y| same_names(a, b) && a.file == b.file && a.size == b.size && x == y,
    |a, b, x, y| same_names(a, b) && a.size == b.size && x == y,
    |a, b, _, _| same_names(a, b) && a.file == b.file && a.size == b.size,
    |a, b, _, _| same_names(a, b) && a.size == b.size,
    |a, b, _, _| same_names(a, b) && names::is_rust(a.name),
    |a, b, _, _| shares_name(a, b) && names::is_rust(a.name),
];
const BY_CONTENT: [Likeness; 4] = [
    |a, b, x, y| a.size == b.size && x == y,
    |a, b, _, _| same_names(a, b),
    |a, b, _, _| a.size == b.size,
    |_, _, _, _| true,
];

/// The entities that are still unpaired.
struct Group<'s, 'b, 'd> {
    old: &'s Side<'b, 'd>,
    new: &'s Side<'b, 'd>,
    olds: Vec<(EntityId, Option<Vec<u8>>)>,
    news: Vec<(EntityId, Option<Vec<u8>>)>,
}

/// Pairs entities whose names are equal apart from numbers and hashes.
pub(super) fn join(
    (old, new): (&Side<'_, '_>, &Side<'_, '_>),
    debug: Debug<'_, '_>,
    (olds, news): (Vec<EntityId>, Vec<EntityId>),
    pairs: &mut Pairs,
) {
    if let ([o], [n]) = (olds.as_slice(), news.as_slice())
        && shares_name(old.entity(*o), new.entity(*n))
        && !pairs.units.are_apart((old, *o), (new, *n), debug)
    {
        pairs.join(*o, *n);
        return;
    }
    let with_bytes = |side: &Side<'_, '_>, ids: Vec<EntityId>| {
        ids.into_iter().map(|id| (id, masked_bytes(side, id))).collect()
    };
    let mut group = Group { old, new, olds: with_bytes(old, olds), news: with_bytes(new, news) };
    for likeness in BY_NAME {
        group.join(likeness, |_, _| true, debug, pairs);
    }
    let (before, after) = (types(old, debug.old, &group.olds), types(new, debug.new, &group.news));
    for likeness in BY_CONTENT {
        let is_other = |o, n| before.get(&o).zip(after.get(&n)).is_some_and(|(a, b)| a != b);
        group.join(likeness, |o, n| !is_other(o, n), debug, pairs);
    }
}

impl Group<'_, '_, '_> {
    fn join(
        &mut self,
        likeness: Likeness,
        may_be: impl Fn(EntityId, EntityId) -> bool,
        debug: Debug<'_, '_>,
        pairs: &mut Pairs,
    ) {
        let Self { old, new, olds, news } = self;
        olds.retain(|(o, x)| {
            let found = news.iter().position(|(n, y)| {
                likeness(old.entity(*o), new.entity(*n), x.as_deref(), y.as_deref())
                    && may_be(*o, *n)
                    && !pairs.units.are_apart((old, *o), (new, *n), debug)
            });
            if let Some(at) = found {
                pairs.join(*o, news.remove(at).0);
            }
            found.is_none()
        });
    }
}

/// The type arguments of each generic Rust function, from the debug information: `<Vec<u8>>`.
fn types(
    side: &Side<'_, '_>,
    debug: Option<&DebugInfo<'_>>,
    group: &[(EntityId, Option<Vec<u8>>)],
) -> HashMap<EntityId, String> {
    let of = |id: EntityId| {
        let entity = side.entity(id);
        let is_rust = entity.kind == EntityKind::Function && names::is_rust(entity.name);
        let name = debug.filter(|_| is_rust)?.function_at(entity.address)?.name;
        Some((id, name[name.find('<')?..].to_owned()))
    };
    group.iter().filter_map(|(id, _)| of(*id)).collect()
}

/// Whether two entities have the same linkage names, except for the numbers that link-time
/// optimisation gives out.
fn same_names(a: &Entity<'_>, b: &Entity<'_>) -> bool {
    a.names.len() == b.names.len()
        && a.names.iter().all(|name| b.names.iter().any(|other| names::same_linkage(name, other)))
}

/// Whether they share a linkage name. Each build may fold a different set of identical functions.
fn shares_name(a: &Entity<'_>, b: &Entity<'_>) -> bool {
    a.names.iter().any(|name| b.names.iter().any(|other| names::same_linkage(name, other)))
}

/// The bytes of an entity with all addresses zeroed, or `None` for `.bss`.
fn masked_bytes(side: &Side<'_, '_>, id: EntityId) -> Option<Vec<u8>> {
    let (entity, mut bytes) = (side.entity(id), side.bytes(id)?.to_vec());
    let fields = match entity.kind {
        EntityKind::Object => fields::of_data(side.build, entity.address, entity.size, false),
        EntityKind::Function | EntityKind::Resolver => side.code_fields(id),
    };
    for field in fields {
        let range = field.offset as usize..field.offset as usize + usize::from(field.len);
        if let Some(address) = bytes.get_mut(range) {
            address.fill(0);
        }
    }
    Some(bytes)
}
