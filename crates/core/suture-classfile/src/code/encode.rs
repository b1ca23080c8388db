//! Writes the attribute `Code`. Each frame is written in full.

use alloc::vec::Vec;

use super::{Code, Instruction, Type};
use crate::attribute::Attribute;
use crate::bytes::{Error, TOO_LARGE, Writer as _};
use crate::descriptor::{parameter_slots, slots};
use crate::pool::{Pool, Value};

impl Code {
    pub(crate) fn encode(&self, pool: &mut Pool) -> Result<Vec<u8>, Error> {
        // No length depends on where a jump leads, so the first pass finds the offsets.
        let (mut bytes, mut offsets) = (Vec::new(), Vec::new());
        for instruction in &self.instructions {
            let own = bytes.len();
            offsets.push(own);
            write(instruction, &mut bytes, pool, &|_| own)?;
        }
        offsets.push(bytes.len());
        let offset = |place: usize| offsets.get(place).copied().unwrap_or(usize::MAX);
        bytes.clear();
        for instruction in &self.instructions {
            write(instruction, &mut bytes, pool, &offset)?;
        }
        let mut out = Vec::new();
        out.extend([self.stack_slots, self.local_slots, 0].into_iter().flat_map(u16::to_be_bytes));
        out.count(bytes.len())?;
        out.extend(bytes);
        out.count(self.handlers.len())?;
        for handler in &self.handlers {
            handler.places.iter().try_for_each(|place| out.count(offset(*place)))?;
            out.u16(handler.class.as_ref().map_or(0, |class| pool.add_class(class)));
        }
        let (mut lines, mut frames, mut next) = (Vec::new(), Vec::new(), 0);
        lines.count(self.lines.len())?;
        for (place, line) in &self.lines {
            lines.count(offset(*place))?;
            lines.u16(*line);
        }
        frames.count(self.frames.len())?;
        for (place, frame) in &self.frames {
            frames.push(255);
            frames.count(offset(*place).wrapping_sub(next))?;
            next = offset(*place) + 1;
            for types in [&frame.locals, &frame.stack] {
                frames.count(types.len())?;
                for own in types {
                    match own {
                        Type::Plain(tag) => frames.push(*tag),
                        Type::Object(class) => indexed(&mut frames, 7, pool.add_class(class)),
                        Type::Unfinished(place) => indexed(&mut frames, 8, offset(*place) as u16),
                    }
                }
            }
        }
        let tables = [("LineNumberTable", lines), ("StackMapTable", frames)]
            .into_iter()
            .filter(|(_, table)| table.len() > 2);
        let tables: Vec<_> =
            tables.map(|(name, content)| Attribute { name: pool.add_text(name), content }).collect();
        Attribute::write_all(&tables, &mut out)?;
        Ok(out)
    }
}

fn indexed(out: &mut Vec<u8>, opcode: u8, operand: u16) {
    out.push(opcode);
    out.u16(operand);
}

fn write(
    instruction: &Instruction,
    out: &mut Vec<u8>,
    pool: &mut Pool,
    offset: &dyn Fn(usize) -> usize,
) -> Result<(), Error> {
    let own = out.len();
    let distance = |place: usize| offset(place).wrapping_sub(own) as isize;
    match *instruction {
        Instruction::Plain(opcode) => out.push(opcode),
        Instruction::Local(opcode @ 21..=25, slot @ 0..4) => out.push(26 + (opcode - 21) * 4 + slot as u8),
        Instruction::Local(opcode @ 54..=58, slot @ 0..4) => out.push(59 + (opcode - 54) * 4 + slot as u8),
        Instruction::Local(opcode, slot @ 0..256) => out.extend([opcode, slot as u8]),
        Instruction::Local(opcode, slot) => {
            out.push(196);
            indexed(out, opcode, slot);
        }
        Instruction::Increment(slot @ 0..256, amount @ -128..128) => {
            out.extend([132, slot as u8, amount as u8]);
        }
        Instruction::Increment(slot, amount) => {
            out.push(196);
            indexed(out, 132, slot);
            out.u16(amount as u16);
        }
        Instruction::Number(17, number) => indexed(out, 17, number as u16),
        Instruction::Number(opcode, number) => out.extend([opcode, number as u8]),
        Instruction::Load(ref value) => match (value.slots(), pool.add_value(value)?) {
            (2, index) => indexed(out, 20, index),
            (_, index @ 0..256) => out.extend([18, index as u8]),
            (_, index) => indexed(out, 19, index),
        },
        Instruction::Jump(opcode, place) => {
            indexed(out, opcode, i16::try_from(distance(place)).map_err(|_| TOO_LARGE)? as u16);
        }
        Instruction::Switch(default, ref cases) => {
            let is_dense = cases.windows(2).all(|pair| pair[0].0.checked_add(1) == Some(pair[1].0));
            let range = cases.first().zip(cases.last()).filter(|_| is_dense);
            out.push(if range.is_some() { 170 } else { 171 });
            out.resize(out.len().next_multiple_of(4), 0);
            out.u32(distance(default) as u32);
            match range {
                Some((low, high)) => out.extend([low.0, high.0].into_iter().flat_map(i32::to_be_bytes)),
                None => out.u32(cases.len() as u32),
            }
            for (key, place) in cases {
                out.extend(range.is_none().then_some(key.to_be_bytes()).into_iter().flatten());
                out.u32(distance(*place) as u32);
            }
        }
        Instruction::Member(opcode, ref member) => {
            indexed(out, opcode, pool.add_member(member));
            if opcode == 185 {
                out.extend([parameter_slots(&member.descriptor).saturating_add(1) as u8, 0]);
            }
        }
        Instruction::Dynamic(ref dynamic) => {
            indexed(out, 186, pool.add_dynamic(18, dynamic)?);
            out.u16(0);
        }
        Instruction::Type(opcode, ref class) => indexed(out, opcode, pool.add_class(class)),
        Instruction::Arrays(ref class, dimensions) => {
            indexed(out, 197, pool.add_class(class));
            out.push(dimensions);
        }
    }
    Ok(())
}

impl Value {
    /// How many slots of the stack it takes.
    pub fn slots(&self) -> u16 {
        match self {
            Self::Long(_) | Self::Double(_) => 2,
            Self::Dynamic(dynamic) => slots(&dynamic.descriptor),
            _ => 1,
        }
    }
}
