//! GOT-relative addressing (`-mcmodel=medium`, `large`).
//!
//! New code keeps using the old build's GOT as its base. Offsets into the old build are therefore
//! constants. The patcher computes the offsets of symbols in the delta.

use super::{Emitter, TargetOffset, Value};
use crate::fields::{Field, Form};
use crate::referent::Meaning;
use suture_delta::model::{OFFSET_TABLE, Resolution, Target};

impl<'d> Emitter<'_, '_, '_, 'd> {
    /// The value that makes `field` refer to `place`.
    pub(super) fn in_form(&mut self, field: &Field, place: TargetOffset) -> Result<Value, String> {
        if field.form != Form::FromOffsetTable {
            return Ok(Value::TargetOffset(place));
        }
        let table = self.offset_table()?;
        if let Some(address) = self.old_address(place) {
            return number(address.wrapping_sub(table), field.len);
        }
        if field.len != 8 {
            return Err(
                "it comes with the delta, further from the offset table than 32 bits reach".to_owned()
            );
        }
        // The patcher finds the GOT through this reference.
        self.image(OFFSET_TABLE, table);
        Ok(Value::TargetOffset(place))
    }

    /// The distance to the GOT from the new code, or from the old code if `from` resolves to it.
    pub(super) fn distance_to_table(
        &mut self,
        field: &Field,
        word: u64,
        from: Meaning<'d>,
    ) -> Result<Value, String> {
        let table = self.offset_table()?;
        let place = self.place(from, Form::Relative)?;
        if let Some(address) = self.old_address(place) {
            return number(table.wrapping_sub(address), field.len);
        }
        let side = self.same.new;
        if side.at(word) != side.at(field.address) {
            return Err("the distance to the offset table from another function".to_owned());
        }
        Ok(Value::TargetOffset((self.image(OFFSET_TABLE, table), word.wrapping_sub(field.address) as i64)))
    }

    fn offset_table(&self) -> Result<u64, String> {
        let table = self.same.old.build.offset_table();
        table.ok_or_else(|| "the old build has no global offset table".to_owned())
    }

    /// The address of a place in the old build; `None` for any other.
    fn old_address(&self, (target, distance): TargetOffset) -> Option<u64> {
        let Target::Reference(index) = target else { return None };
        match self.references.get(index as usize)?.resolution {
            Resolution::Image { address } => Some(address.wrapping_add_signed(distance)),
            _ => None,
        }
    }
}

fn number(distance: u64, len: u8) -> Result<Value, String> {
    let fits = len == 8 || i32::try_from(distance as i64).is_ok();
    fits.then_some(Value::Number(distance)).ok_or_else(|| "it is further away than 32 bits reach".to_owned())
}
