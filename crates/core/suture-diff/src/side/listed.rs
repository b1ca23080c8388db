//! Finds Rust strings that only an offset table refers to.
//!
//! LLVM generates such a table for a `match` that selects a string. Rust strings end where the next
//! begins. C strings are excluded: they end at a NUL and may contain another.
//!
//! Entries are relative to the start of the table. A wrong start would split constants and hide
//! changes in their tails. So a table is accepted only if code refers to it and has a matching
//! bounds check.

use suture_elf::relocations::kind;

use super::{EntityId, Side};
use crate::arch::Op;

/// Length of an entry, in bytes.
const ENTRY_LEN: u64 = 4;

/// The starts of the constants listed at `table`, which the function `user` refers to. Empty unless
/// it is certainly an offset table.
pub(super) fn listed(side: &Side<'_, '_>, user: EntityId, table: u64) -> Vec<u64> {
    let Some(entries) = entries(side, table) else { return Vec::new() };
    let is_constant = |address: &u64| {
        side.build.section_at(*address).is_some_and(|section| !section.is_code())
            && !side.is_writable(*address)
    };
    let is_whole = !entries.is_empty() && entries.iter().all(is_constant);
    if is_whole && checks_for(side, user, entries.len() as u64) { entries } else { Vec::new() }
}

/// Whether a relative offset table may begin at an address.
pub(super) fn may_be_table(side: &Side<'_, '_>, address: u64) -> bool {
    let first = side.build.relocations_in(address, address.saturating_add(1));
    first.iter().any(|relocation| relocation.kind == kind::PC32)
}

/// The targets of the entries, up to the next boundary.
fn entries(side: &Side<'_, '_>, table: u64) -> Option<Vec<u64>> {
    let section = side.build.section_at(table)?;
    let end = side.next_boundary(table).unwrap_or(u64::MAX).min(section.address + section.size);
    let places = (table..end).step_by(ENTRY_LEN as usize);
    let relocations = side.build.relocations_in(table, end);
    let is_entry = |(place, relocation): &(u64, &suture_elf::Relocation)| {
        relocation.address == *place && relocation.kind == kind::PC32
    };
    let entries = places.zip(relocations).take_while(is_entry);
    entries
        .map(|(place, _)| {
            let distance: [u8; 4] = side.build.read(place, ENTRY_LEN)?.try_into().ok()?;
            Some(table.wrapping_add_signed(i64::from(i32::from_le_bytes(distance))))
        })
        .collect()
}

/// Whether a function has a bounds check or mask for `count` entries.
fn checks_for(side: &Side<'_, '_>, function: EntityId, count: u64) -> bool {
    side.instructions(function).any(|one| match (one.op(), one.number(1)) {
        (Op::Compare, Some(bound)) => bound == count || bound == count - 1,
        (Op::And, Some(bound)) => bound == count - 1,
        _ => false,
    })
}
