//! Stale code pointers: to labels, and to formerly folded functions.

use std::collections::BTreeMap;

use super::refusal;
use crate::equivalence::{Changed, Same};
use crate::fields::{Field, Form};
use crate::names;
use crate::referent::{self, Meaning};
use crate::side::{Entity, EntityId, EntityKind, Side};
use crate::xrefs::{keeps_labels, passes_on};
use suture_delta::refusal::{Refusal, RefusalCode};

/// Refuses changed functions that store the addresses of their own labels.
pub(super) fn labels<'a>(
    same: &'a Same<'_, '_, '_>,
    changed: &'a [Changed],
) -> impl Iterator<Item = Refusal> + 'a {
    let keeps = |old: &EntityId| same.old.with_fragments(*old).any(|piece| keeps_labels(same.old, piece));
    changed.iter().filter(move |(old, ..)| keeps(old)).map(|(_, new, _)| {
        let message =
            "the old one stores addresses of its own labels, and resumes there when it is called again";
        let help = "keep a number in place of the address, or restart with the new build";
        refusal(RefusalCode::UnresolvedReference, same.new, *new, message, help)
    })
}

/// Refuses functions that were folded into one and now differ. An existing pointer could mean any
/// of them.
pub(super) fn folded(same: &Same<'_, '_, '_>) -> Vec<Refusal> {
    let [olds, by_name] = [same.old, same.new].map(by_name);
    let parted: Vec<(EntityId, EntityId)> = functions(same.old)
        .filter(|(_, entity)| entity.names.len() > 1)
        .filter_map(|(id, entity)| {
            let partner = same.pairs.new_of(id)?;
            let own = entity.names.iter().filter(|name| olds.contains_key(*name));
            let mut news = own.filter_map(|name| by_name.get(name));
            Some((id, *news.find(|new| **new != partner)?))
        })
        .collect();
    let parted = parted.into_iter().filter(|(old, _)| address_escapes(same.old, *old));
    let refused = parted.map(|(old, new)| {
        let names: Vec<String> =
            same.old.entity(old).names.iter().map(|name| names::demangle(name)).collect();
        let message = format!(
            "the old build has one function for {}, and pointers to it may be meant for each of them",
            names.join(" and ")
        );
        let help =
            "link both builds without folding (--icf=none, -fno-ipa-icf), or restart with the new build";
        refusal(RefusalCode::UnresolvedReference, same.new, new, &message, help)
    });
    refused.collect()
}

/// The functions, indexed by their unique names.
fn by_name<'d>(side: &Side<'_, 'd>) -> BTreeMap<&'d str, EntityId> {
    let mut found: BTreeMap<&str, Vec<EntityId>> = BTreeMap::new();
    for (id, entity) in functions(side) {
        for name in &entity.names {
            found.entry(*name).or_default().push(id);
        }
    }
    let only =
        |(name, ids): (&'d str, Vec<EntityId>)| <[EntityId; 1]>::try_from(ids).ok().map(|[id]| (name, id));
    found.into_iter().filter_map(only).collect()
}

/// Whether a function's address escapes from code or is the initial value of a variable.
fn address_escapes(side: &Side<'_, '_>, function: EntityId) -> bool {
    (0..).zip(&side.entities).any(|(id, entity)| {
        let mut fields = side.fields(id);
        fields.retain(|field| address_of(side, id, field) == Some(function));
        match entity.kind {
            EntityKind::Object => entity.writable && !fields.is_empty(),
            _ => !fields.is_empty() && passes_on(side, id, &fields),
        }
    })
}

/// The function whose address a field of `holder` takes. Branch targets don't count.
pub(super) fn address_of(side: &Side<'_, '_>, holder: EntityId, field: &Field) -> Option<EntityId> {
    let meant = match referent::meaning(side, field) {
        Meaning::Slot(slot) if !is_called(side, holder, field) => referent::held(side, slot)?,
        meaning if field.form != Form::Branch && !field.accesses => meaning,
        _ => return None,
    };
    match meant {
        Meaning::Entity(id, 0) if side.entity(id).kind == EntityKind::Function => Some(id),
        _ => None,
    }
}

/// Whether the field belongs to a call or jump through a slot (Intel SDM, volume 2: FF /2 and FF
/// /4).
fn is_called(side: &Side<'_, '_>, holder: EntityId, field: &Field) -> bool {
    let opcode = side.bytes(holder).and_then(|bytes| bytes.get(..field.offset as usize)?.last_chunk::<2>());
    matches!(opcode, Some([0xff, 0x15 | 0x25]))
}

pub(super) fn functions<'s, 'd>(side: &'s Side<'_, 'd>) -> impl Iterator<Item = (EntityId, &'s Entity<'d>)> {
    (0..).zip(&side.entities).filter(|(_, entity)| entity.kind == EntityKind::Function)
}
