//! Resolves addresses in the delta that may be the end of one object or the start of another.
//!
//! The difference rarely matters, because existing objects keep their addresses. It matters if two
//! neighbours are not adjacent in the process: a loop with the wrong end address never stops.
//! Neighbours that are both in the delta are kept adjacent. Other ambiguous cases are refused.

use std::collections::HashMap;

use super::adjacent::Member;
use super::{Emitter, Work};
use crate::equivalence::old_place;
use crate::fields::{self, Field};
use crate::names;
use crate::one_past_end::{self, Candidates, Reading, Types};
use crate::referent::Meaning;
use crate::side::{EntityId, EntityKind, Side};
use suture_delta::model::{SectionKind, SymbolKind};

/// Maximum size of a constant that is copied into the delta, in bytes.
const COPIED_LEN_MAX: u64 = 64 << 10;

/// An unambiguous referent.
pub(super) enum Resolved<'d> {
    /// The counterpart of this referent in the process.
    Means(Meaning<'d>),
    /// The beginning of this symbol of the delta.
    Copied(u32),
}

/// The location of a referent in the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Residence {
    /// At this address of the old build.
    Old(u64),
    /// In a base patch: patch index, section and offset.
    Earlier(usize, u32, i64),
    /// At this offset in an entity that the delta includes.
    New(EntityId, i64),
    /// In an unnamed constant.
    Content,
}

impl<'d> Emitter<'_, '_, '_, 'd> {
    /// Resolves `field`, one of the `fields` of `owner` or of an unnamed constant. Fails if its
    /// referent in the process is ambiguous.
    pub(super) fn certain_meaning(
        &mut self,
        field: &Field,
        fields: &[Field],
        owner: Option<EntityId>,
    ) -> Result<Resolved<'d>, String> {
        let side = self.same.new;
        let (types, address) = (Types(self.same.debug.new), |id: EntityId| side.entity(id).address);
        let Candidates { plain, others, only_read } =
            match one_past_end::reading(side, types, owner, fields, field) {
                Reading::Certain(meaning) => return Ok(Resolved::Means(meaning)),
                Reading::Either(ambiguous) => ambiguous,
            };
        let Some(residence) = self.residence(plain) else { return Ok(Resolved::Means(plain)) };
        let candidates: Vec<EntityId> = others
            .into_iter()
            .filter(|object| {
                let distance = field.address.wrapping_sub(side.entity(*object).address) as i64;
                self.residence_of(*object, distance) != residence
            })
            .filter(|object| {
                // Rust iterates up to an end address only over slices.
                let may_be_gone_through = || !names::is_rust(side.entity(*object).name);
                types.may_use_end_without_start(address(*object))
                    || may_be_gone_through() && one_past_end::refers_to(side, fields, field, *object)
            })
            .collect();
        let given = owner.map_or(usize::MAX, |owner| types.result_words(address(owner)));
        let is_read = || only_read.is_some_and(|most| given <= most);
        let is_news =
            |other: EntityId| owner.is_some_and(|owner| !self.took_the_end_of(owner, other, field.address));
        let is_plain = || owner.is_some_and(|owner| types.is_list(address(owner)));
        if candidates.is_empty()
            || self.was_unambiguous(field, fields, residence, owner)
            || is_plain()
            || candidates.iter().all(|other| is_news(*other)) && self.has_single_use(plain)
        {
            return Ok(Resolved::Means(plain));
        }
        if let Some(copy) = is_read().then(|| self.copy_side_by_side(&candidates, plain)).flatten() {
            return Ok(Resolved::Copied(copy));
        }
        if let Some(other) = candidates.iter().find(|object| !self.can_be_adjacent(**object, plain)) {
            let name = side.entity(*other).name;
            return Err(format!(
                "the end of {name}, or the next object (a non-static symbol would be unambiguous)"
            ));
        }
        for object in candidates {
            self.go_together(object, plain);
        }
        Ok(Resolved::Means(plain))
    }

    /// The location of `meaning` in the process, or `None` for imports, slots, labels and the like.
    fn residence(&self, meaning: Meaning<'_>) -> Option<Residence> {
        Some(match meaning {
            Meaning::Entity(id, distance) => self.residence_of(id, distance),
            Meaning::After(id, distance) => {
                self.residence_of(id, distance.wrapping_add(self.same.new.entity(id).size as i64))
            }
            Meaning::Inside(..) => Residence::Old(old_place(self.same, meaning)?),
            Meaning::SectionEnd(name) => {
                let section = self.same.old.build.section(name)?;
                Residence::Old(section.address + section.size)
            }
            Meaning::Anonymous(..) => Residence::Content,
            _ => return None,
        })
    }

    fn residence_of(&self, id: EntityId, distance: i64) -> Residence {
        if self.same.new.is_content(id) {
            return Residence::Content;
        }
        match self.same.pairs.old_of(id) {
            Some(old) => Residence::Old(self.same.old.entity(old).address.wrapping_add_signed(distance)),
            None => match self.base.place(id) {
                Some((patch, section, offset)) => {
                    Residence::Earlier(patch, section, distance.wrapping_add_unsigned(offset))
                }
                None => Residence::New(id, distance),
            },
        }
    }

    /// Whether the old `owner` had at least as many references to this address, and they could not
    /// be one-past-the-end addresses.
    fn was_unambiguous(
        &self,
        field: &Field,
        fields: &[Field],
        residence: Residence,
        owner: Option<EntityId>,
    ) -> bool {
        let before = owner.and_then(|owner| self.same.pairs.old_of(owner));
        let (Residence::Old(place), Some(before)) = (residence, before) else { return false };
        let count = |fields: &[Field], address: u64| {
            fields
                .iter()
                .filter(|other| one_past_end::may_be_one_past_end(other) && other.address == address)
                .count()
        };
        let file = one_past_end::own_file(self.same.old.entity(before));
        let before = self.same.old.fields(before);
        one_past_end::neighbours(self.same.old, Types(self.same.debug.old), place, file).next().is_none()
            && count(fields, field.address) <= count(&before, place)
    }

    /// Whether both objects are included in the delta, and the second starts where the first ends.
    fn can_be_adjacent(&self, first: EntityId, second: Meaning<'_>) -> bool {
        let side = self.same.new;
        let is_included = |id: EntityId| {
            side.entity(id).kind == EntityKind::Object
                && self.same.pairs.old_of(id).is_none()
                && self.base.provided(id).is_none()
                && !side.is_content(id)
        };
        is_included(first)
            && match second {
                Meaning::Entity(second, 0) => is_included(second) && touch(side, first, second),
                // Unnamed constants, such as strings, are always included when referenced.
                Meaning::Anonymous(second, 0) => ends_at(side, first, second),
                _ => false,
            }
    }

    fn go_together(&mut self, first: EntityId, second: Meaning<'_>) {
        let second = match second {
            Meaning::Entity(second, _) => self.included_member(second),
            Meaning::Anonymous(start, _) => Member { start, symbol: self.carry_content(start) },
            _ => return,
        };
        let first = self.included_member(first);
        self.side_by_side.insert((first, second));
    }

    /// Includes an object in the delta, as a copy if the process already has it.
    fn included_member(&mut self, id: EntityId) -> Member {
        let start = self.same.new.entity(id).address;
        let is_there = self.same.pairs.old_of(id).is_some() || self.base.provided(id).is_some();
        Member { start, symbol: if is_there { self.double(id) } else { self.carry(id) } }
    }

    /// The symbol of a copy of a constant.
    fn double(&mut self, id: EntityId) -> u32 {
        if let Some(symbol) = self.doubled.get(&id) {
            return *symbol;
        }
        let entity = self.same.new.entity(id);
        let (name, size, align) =
            (format!(".Lcopy.{}", entity.name), entity.size, self.alignment(entity.address));
        let section = format!(".rodata.suture.copy.{}", entity.name);
        let symbol = self.reserve(&section, &name, SectionKind::ReadOnly, SymbolKind::Object, size, align);
        self.doubled.insert(id, symbol);
        self.queue.push_back(Work::Entity(id, symbol));
        symbol
    }

    /// Places all candidate constants next to each other, copying them if needed, and returns the
    /// symbol of `plain`. Code that only reads then sees the right bytes, whichever it means.
    fn copy_side_by_side(&mut self, others: &[EntityId], plain: Meaning<'_>) -> Option<u32> {
        let side = self.same.new;
        let Meaning::Entity(plain, 0) = plain else { return None };
        let section = |id: EntityId| side.build.section_at(side.entity(id).address);
        let is_constant = |id: &EntityId| {
            let entity = side.entity(*id);
            entity.kind == EntityKind::Object
                && !entity.writable
                && !entity.imported
                && entity.size <= COPIED_LEN_MAX
                && !side.is_content(*id)
                && side.bytes(*id).is_some()
                && section(*id) == section(plain)
        };
        if !is_constant(&plain) || !others.iter().all(is_constant) {
            return None;
        }
        let plain = self.included_member(plain);
        for other in others {
            let other = self.included_member(*other);
            self.side_by_side.insert((plain, other));
        }
        Some(plain.symbol)
    }

    /// Whether the old `owner` already took the end address of `object`. If `address` precedes the
    /// object, the address at the same distance before it is checked.
    fn took_the_end_of(&self, owner: EntityId, object: EntityId, address: u64) -> bool {
        let (new, pairs) = (self.same.new.entity(object), &self.same.pairs);
        let (Some(owner), Some(old)) = (pairs.old_of(owner), pairs.old_of(object)) else { return false };
        let old = self.same.old.entity(old);
        let place = match new.address.checked_sub(address) {
            Some(before) => old.address.wrapping_sub(before),
            None => old.address + old.size,
        };
        let fields = self.same.old.fields(owner);
        fields.iter().any(|field| one_past_end::may_be_one_past_end(field) && field.address == place)
    }

    /// Whether this is the only reference to a new object. Compilers drop unused file-local
    /// objects, so the reference probably means it. This alone is not proof: unoptimised or
    /// explicitly kept objects remain.
    fn has_single_use(&mut self, plain: Meaning<'_>) -> bool {
        let Meaning::Entity(id, 0) = plain else { return false };
        if self.same.pairs.old_of(id).is_some() || self.base.provided(id).is_some() {
            return false;
        }
        let (side, entity) = (self.same.new, self.same.new.entity(id));
        let uses = self.uses.get_or_insert_with(|| uses(side));
        let inside =
            (entity.address..entity.address + entity.size).filter_map(|at| uses.get(&at)).sum::<u32>();
        inside == 1
    }
}

/// Whether the second of two objects begins where the first ends.
pub(super) fn touch(side: &Side<'_, '_>, first: EntityId, second: EntityId) -> bool {
    side.entity(first).writable == side.entity(second).writable
        && ends_at(side, first, side.entity(second).address)
}

/// Whether an object ends where something else of its section begins.
fn ends_at(side: &Side<'_, '_>, first: EntityId, second: u64) -> bool {
    let first = side.entity(first);
    second.checked_sub(first.address) == Some(first.size)
        && side.build.section_at(first.address) == side.build.section_at(second)
}

/// How often code and data refer to each address, those between two objects included.
fn uses(side: &Side<'_, '_>) -> HashMap<u64, u32> {
    let is_code = |id: &EntityId| side.entity(*id).kind != EntityKind::Object;
    let of_code = (0..).take(side.entities.len()).filter(is_code).flat_map(|id| side.code_fields(id));
    let words = side.build.relocations().iter().filter(|relocation| {
        side.build.section_at(relocation.address).is_some_and(|section| !section.is_code())
    });
    let of_data = words.flat_map(|word| fields::of_data(side.build, word.address, 1, true));
    let mut uses = HashMap::new();
    for field in of_code.chain(of_data) {
        *uses.entry(field.address).or_insert(0) += 1;
    }
    uses
}
