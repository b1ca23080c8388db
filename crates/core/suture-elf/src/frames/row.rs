//! The unwind rules at one address inside a function, for code that branches off there and returns.

use gimli::{DwCfa, Expression, Operation, Reader, constants as c};

use super::error::Flaw;
use super::instructions::{ENCODING, KIND_MASK, skip_operands};
use super::pointer::Bytes;

/// Number of the stack pointer in unwind rules (psABI x86-64, figure 3.36).
const RSP: u64 = 7;

/// The unwind rules at one instruction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Unwind instructions that establish this row after the CIE's initial instructions.
    pub instructions: Vec<u8>,
    /// The offset of the CFA from the stack pointer, if the CFA is based on it.
    pub above_stack: Option<u64>,
}

/// The register and offset that define the canonical frame address (CFA).
#[derive(Debug, Clone, Copy)]
struct Base {
    register: u64,
    offset: u64,
}

/// The state of the rules while they are read.
struct Reading {
    /// `None`: an expression that does not refer to the stack pointer.
    base: Option<Base>,
    remembered: Vec<Option<Base>>,
    data_align: i64,
}

/// The row at `distance` bytes into the code of an FDE whose CIE has the instructions `initial`.
pub(super) fn at(
    initial: &[u8],
    own: Bytes<'_>,
    (code_align, data_align): (u64, i64),
    distance: u64,
) -> Result<Row, Flaw> {
    let mut reading = Reading { base: None, remembered: Vec::new(), data_align };
    let mut rest = Bytes::new(initial, gimli::LittleEndian);
    while !rest.is_empty() {
        reading.instruction(&mut rest)?;
    }
    let (mut rest, mut location, mut instructions) = (own, 0_u64, Vec::new());
    while !rest.is_empty() {
        let before = rest;
        if let Some(by) = advance(&mut rest)? {
            location = location.saturating_add(by.saturating_mul(code_align));
            if location > distance {
                break;
            }
        } else {
            rest = before;
            reading.instruction(&mut rest)?;
            instructions.extend(before.slice().iter().take(before.len() - rest.len()));
        }
    }
    let above_stack = reading.base.filter(|base| base.register == RSP).map(|base| base.offset);
    Ok(Row { instructions, above_stack })
}

/// The operand of a `DW_CFA_advance_loc*` instruction; `None` for other instructions.
fn advance(rest: &mut Bytes<'_>) -> Result<Option<u64>, Flaw> {
    let code = rest.read_u8()?;
    if DwCfa(code & KIND_MASK) == c::DW_CFA_advance_loc {
        return Ok(Some(u64::from(code & !KIND_MASK)));
    }
    Ok(match DwCfa(code) {
        c::DW_CFA_advance_loc1 => Some(rest.read_u8()?.into()),
        c::DW_CFA_advance_loc2 => Some(rest.read_u16()?.into()),
        c::DW_CFA_advance_loc4 => Some(rest.read_u32()?.into()),
        c::DW_CFA_MIPS_advance_loc8 => Some(rest.read_u64()?),
        _ => None,
    })
}

impl Reading {
    fn instruction(&mut self, rest: &mut Bytes<'_>) -> Result<(), Flaw> {
        let code = rest.read_u8()?;
        if code == c::DW_CFA_nop.0 {
            return Ok(());
        }
        let mut operands = *rest;
        skip_operands(rest, code)?;
        let signed = |value: i64, align: i64| value.wrapping_mul(align) as u64;
        match DwCfa(code) {
            c::DW_CFA_def_cfa => {
                let (register, offset) = (operands.read_uleb128()?, operands.read_uleb128()?);
                self.base = Some(Base { register, offset });
            }
            c::DW_CFA_def_cfa_sf => {
                let register = operands.read_uleb128()?;
                let offset = signed(operands.read_sleb128()?, self.data_align);
                self.base = Some(Base { register, offset });
            }
            c::DW_CFA_def_cfa_register => {
                let register = operands.read_uleb128()?;
                self.base = self.base.map(|base| Base { register, ..base });
            }
            c::DW_CFA_def_cfa_offset => {
                let offset = operands.read_uleb128()?;
                self.base = self.base.map(|base| Base { offset, ..base });
            }
            c::DW_CFA_def_cfa_offset_sf => {
                let offset = signed(operands.read_sleb128()?, self.data_align);
                self.base = self.base.map(|base| Base { offset, ..base });
            }
            c::DW_CFA_def_cfa_expression => {
                let len = operands.read_uleb128()? as usize;
                let mut operations = Expression(operands.split(len)?).operations(ENCODING);
                while let Some(operation) = operations.next()? {
                    if matches!(operation, Operation::RegisterOffset { register, .. } if u64::from(register.0) == RSP)
                    {
                        return Err(Flaw::Other("a frame that is computed from the stack pointer"));
                    }
                }
                self.base = None;
            }
            c::DW_CFA_remember_state => self.remembered.push(self.base),
            c::DW_CFA_restore_state => {
                let state = self.remembered.pop();
                self.base = state.ok_or(Flaw::Other("a state is restored that was not remembered"))?;
            }
            _ => {}
        }
        Ok(())
    }
}
