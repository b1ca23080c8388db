//! Finds references into the middle of changed functions, which would still lead to the old code.
//!
//! Tables of instruction addresses list fault fixups, rewritable branches and restartable
//! sequences. They describe only the old code, so the new code would lack its entries.

use std::collections::{BTreeMap, BTreeSet};

use suture_elf::Relocation;
use suture_elf::relocations::kind;

use super::pieces::Piece;
use crate::data;
use crate::equivalence::{Changed, Same};
use crate::fields;
use crate::names;
use crate::side::{EntityId, EntityKind, Side};
use suture_delta::refusal::{Refusal, RefusalCode};

/// Sections that list where functions may be rewritten, their first instructions included.
const OF_ENTRIES: [&str; 4] =
    ["__patchable_function_entries", "xray_instr_map", "xray_fn_idx", "__mcount_loc"];

/// Refuses changed functions that an unchanged function jumps into.
pub(super) fn code(same: &Same<'_, '_, '_>, changed: &[Changed]) -> Vec<Refusal> {
    let side = same.old;
    let replaced: BTreeMap<EntityId, EntityId> = changed.iter().map(|(old, new, _)| (*old, *new)).collect();
    let mut found: BTreeMap<EntityId, EntityId> = BTreeMap::new();
    for (address, from) in side.entered() {
        let Some(function) = side.at(*address).map(|id| side.whole(id)) else { continue };
        let is_part = names::fragment_parent(side.entity(*from).name).is_some();
        if replaced.contains_key(&function) && !replaced.contains_key(&side.whole(*from)) && !is_part {
            found.entry(function).or_insert(*from);
        }
    }
    let refusal = |(function, from): (EntityId, EntityId)| {
        let message = format!(
            "`{}` jumps to a place in its middle, and would continue in the old code",
            names::demangle(side.entity(from).name)
        );
        let help = "restart with the new build";
        data::refusal(RefusalCode::PointsInside, same.new.entity(replaced[&function]), &message, help)
    };
    found.into_iter().map(refusal).collect()
}

/// Refuses changed functions that unowned tables point into. Also returns the sections of those
/// tables.
pub(super) fn tables<'d>(
    same: &Same<'_, '_, 'd>,
    changed: &[Changed],
    (old, new): (&[Piece<'d>], &[Piece<'d>]),
) -> (Vec<Refusal>, BTreeSet<&'d str>) {
    let mut found: BTreeMap<(EntityId, &'d str), u64> = BTreeMap::new();
    let olds: BTreeMap<EntityId, EntityId> = changed.iter().map(|(old, new, _)| (*old, *new)).collect();
    let news: BTreeMap<EntityId, EntityId> = changed.iter().map(|(_, new, _)| (*new, *new)).collect();
    for (side, pieces, functions) in [(same.old, old, olds), (same.new, new, news)] {
        for piece in pieces {
            for relocation in side.build.relocations_in(piece.start, piece.end) {
                for address in leads_to(side, piece, relocation) {
                    let inside = function_at(side, address, OF_ENTRIES.contains(&piece.section));
                    if let Some(function) = inside.and_then(|function| functions.get(&function)) {
                        found.entry((*function, piece.section)).or_insert(relocation.address);
                    }
                }
            }
        }
    }
    let sections = found.keys().map(|(_, section)| *section).collect();
    let refusals = found.iter().map(|((function, section), address)| {
        let message = format!(
            "section `{section}` has at {address:#x} the address of an instruction in it; the program or the kernel \
             looks for that, and would not find the new code"
        );
        let help = "put the fix into a function that has no entry there, or restart with the new build";
        data::refusal(RefusalCode::PointsInside, same.new.entity(*function), &message, help)
    });
    (refusals.collect(), sections)
}

/// The possible targets of a word: absolute, relative to itself, or relative to the start of its
/// table.
fn leads_to(side: &Side<'_, '_>, piece: &Piece<'_>, relocation: &Relocation) -> Vec<u64> {
    let at = relocation.address;
    let word = |len: u64| {
        let bytes = side.build.read(at, len)?;
        Some(bytes.iter().rev().fold(0_u64, |sum, byte| sum << 8 | u64::from(*byte)))
    };
    let from = |distance: i64| {
        let of_table = piece.label.map(|_| piece.start.wrapping_add_signed(distance));
        std::iter::once(at.wrapping_add_signed(distance)).chain(of_table).collect()
    };
    match relocation.kind {
        kind::ABS64 => fields::pointer(side.build, at).into_iter().collect(),
        kind::ABS32 | kind::ABS32S => word(4).into_iter().collect(),
        kind::PC32 | kind::PLT32 => {
            let is_code = side.build.section_at(at).is_some_and(suture_elf::Section::is_code);
            // A branch counts from its end.
            let behind = if is_code { 4 } else { 0 };
            word(4).map_or_else(Vec::new, |word| from(i64::from(word as u32 as i32) + behind))
        }
        kind::PC64 => word(8).map_or_else(Vec::new, |word| from(word as i64)),
        _ => Vec::new(),
    }
}

/// The function that contains `address`. Its entry counts only with `counts_entry`.
fn function_at(side: &Side<'_, '_>, address: u64, counts_entry: bool) -> Option<EntityId> {
    let id = side.at(address)?;
    let entity = side.entity(id);
    let is_inside = entity.address != address || counts_entry || entity.parent.is_some();
    (entity.kind != EntityKind::Object && is_inside).then(|| side.whole(id))
}
