//! Two-byte branches to a neighbouring function, which is out of their range in the delta.
//!
//! Without function sections compilers know how far away the next function is, and use them for
//! tail calls.

use super::Emitter;
use crate::fields::{Field, Form};
use crate::frames::OutOfLine;
use suture_delta::model::Range;

/// `jmp` with a distance of 32 bits.
const JUMP: [u8; 5] = [0xe9, 0, 0, 0, 0];

impl Emitter<'_, '_, '_, '_> {
    /// Routes a short branch through a `jmp rel32` appended to the code, and returns that jump's
    /// field. Other fields are returned unchanged. Fails if the end of the code is out of range.
    pub(super) fn lengthen(
        &mut self,
        symbol: u32,
        address: u64,
        field: &Field,
        data: &mut Vec<u8>,
    ) -> Result<Field, String> {
        if field.len >= 4 || !matches!(field.form, Form::Branch | Form::Relative) {
            return Ok(*field);
        }
        let too_far = || "a short branch leaves the function, whose end is too far away".to_owned();
        let start = data.len();
        let at = field.offset as usize;
        let distance = start.checked_sub(at + 1).and_then(|distance| i8::try_from(distance).ok());
        let room = data.get_mut(at).ok_or_else(too_far)?;
        *room = distance.ok_or_else(too_far)?.cast_unsigned();
        data.extend(JUMP);
        let end = data.len();
        self.thunks.entry(symbol).or_default().push(OutOfLine {
            // The opcode is one byte.
            from: address + u64::from(field.offset) - 1,
            range: Range { start: start as u64, end: end as u64 },
            depths: Vec::new(),
            is_called: false,
        });
        let (offset, end) = (u32::try_from(start + 1), u32::try_from(end));
        Ok(Field {
            offset: offset.map_err(|_| too_far())?,
            len: 4,
            end: end.map_err(|_| too_far())?,
            ..*field
        })
    }
}
