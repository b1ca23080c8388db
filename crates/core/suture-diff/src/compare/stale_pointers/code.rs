//! Stale code pointers: to labels, and to formerly folded functions.

use std::collections::BTreeMap;

use suture_elf::relocations::kind;

use super::refusal;
use crate::equivalence::{Changed, Same};
use crate::fields::{self, Field, Form};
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
        ambiguous(same.new, new, &names.join(" and "))
    });
    refused.collect()
}

/// The refusal for a function that stands for several, which `names` lists.
pub(super) fn ambiguous(side: &Side<'_, '_>, function: EntityId, names: &str) -> Refusal {
    let message = format!(
        "the old build has one function for {names}, and pointers to it may be meant for each of them"
    );
    let help = "link both builds without folding (--icf=none, -fno-ipa-icf), or restart with the new build";
    refusal(RefusalCode::UnresolvedReference, side, function, &message, help)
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
pub(super) fn address_escapes(side: &Side<'_, '_>, function: EntityId) -> bool {
    (0..).zip(&side.entities).any(|(id, entity)| {
        let mut fields = side.fields(id);
        if fields.iter().flat_map(|field| pooled(side, id, field)).any(|(_, own)| own == function) {
            return true;
        }
        fields.retain(|field| address_of(side, id, field) == Some(function));
        match entity.kind {
            EntityKind::Object => entity.writable && !fields.is_empty(),
            _ => !fields.is_empty() && passes_on(side, id, &fields),
        }
    })
}

/// The addresses of functions that an instruction loads from an unnamed constant, each with its place there.
///
/// Without PIE, gcc does that to store several pointers at once.
pub(super) fn pooled(side: &Side<'_, '_>, holder: EntityId, field: &Field) -> Vec<(u64, EntityId)> {
    let relocations = |len: u64| side.build.relocations_in(field.address, field.address.saturating_add(len));
    let is_unnamed = || side.at(field.address).is_none_or(|id| side.is_content(id));
    if !field.accesses || field.form == Form::Branch || relocations(8).is_empty() || !is_unnamed() {
        return Vec::new();
    }
    let loaded = relocations(side.instruction_with(holder, field).map_or(0, |one| one.len() as u64));
    let function = |place: u64| {
        let id = side.at(fields::pointer(side.build, place)?)?;
        (side.entity(id).kind == EntityKind::Function).then_some((place, id))
    };
    loaded.iter().filter(|own| own.kind == kind::ABS64).filter_map(|own| function(own.address)).collect()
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
