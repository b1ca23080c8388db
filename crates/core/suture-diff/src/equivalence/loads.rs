//! Compares what two instructions load from unnamed constants.
//!
//! The file doesn't say where such a constant ends. But an instruction that loads from a fixed address
//! reads no more than its operand, whatever the linker has put behind it.

use crate::fields::{Field, Form};
use crate::referent::{self, Meaning};
use crate::side::{EntityId, Side};

/// The bytes that the instruction with `field` reads, if they are an unnamed constant without references.
pub(super) fn loaded<'d>(side: &Side<'_, 'd>, function: EntityId, field: &Field) -> Option<&'d [u8]> {
    let is_unnamed = match referent::meaning(side, field) {
        Meaning::Anonymous(..) => true,
        Meaning::Entity(id, _) => side.is_content(id),
        _ => false,
    };
    if !is_unnamed || !field.accesses || field.form != Form::Relative || side.is_writable(field.address) {
        return None;
    }
    let instruction = side.instruction_with(function, field).filter(|one| !one.is_unbounded())?;
    let len = Some(instruction.len() as u64).filter(|len| *len > 0)?;
    let around = side.build.relocations_in(field.address.saturating_sub(7), field.address.checked_add(len)?);
    side.build.read(field.address, len).filter(|_| around.is_empty())
}
