//! Reads the attribute `Code`. Places are offsets at first, and then become indices.

use alloc::vec::Vec;
use core::cell::Cell;

use super::{Code, Frame, Handler, Instruction, Type};
use crate::attribute::Attribute;
use crate::bytes::{Error, Reader};
use crate::pool::Pool;

/// A frame may repeat its predecessor in one byte. All frames of a method may spell out to so many types.
const TYPES_MAX: usize = 1 << 20;

impl Code {
    pub(crate) fn decode(mut reader: Reader<'_>, pool: &Pool, entry: Frame) -> Result<Self, Error> {
        let mut code = Self { stack_slots: reader.u16()?, local_slots: reader.u16()?, ..Self::default() };
        let len = reader.u32()? as usize;
        code.stored_bytes = len;
        let (mut bytes, mut offsets) = (Reader(reader.take(len)?), Vec::new());
        while !bytes.0.is_empty() {
            let offset = len - bytes.0.len();
            offsets.push(offset);
            code.instructions.push(instruction(&mut bytes, offset, pool)?);
        }
        offsets.push(len);
        code.handlers = reader.list(|reader| {
            let (places, class) =
                ([reader.u16()?, reader.u16()?, reader.u16()?].map(usize::from), reader.u16()?);
            Ok(Handler { places, class: (class != 0).then(|| pool.class(class)).transpose()? })
        })?;
        let attributes = Attribute::read_all(&mut reader)?;
        if let Some(mut lines) = Attribute::find(&attributes, pool, "LineNumberTable") {
            let lines = lines.list(|reader| Ok((usize::from(reader.u16()?), reader.u16()?)))?;
            code.lines = lines
                .into_iter()
                .filter(|(offset, _)| *offset < len && offsets.binary_search(offset).is_ok())
                .collect();
        }
        if let Some(table) = Attribute::find(&attributes, pool, "StackMapTable") {
            code.frames = frames(table, pool, entry)?.into_iter().collect();
        }
        let is_sound = Cell::new(true);
        code.move_places(|offset| {
            offsets.binary_search(&offset).inspect_err(|_| is_sound.set(false)).unwrap_or(0)
        });
        if is_sound.get() {
            Ok(code)
        } else {
            Err(Error("its code names a place where no instruction begins"))
        }
    }
}

fn instruction(bytes: &mut Reader<'_>, offset: usize, pool: &Pool) -> Result<Instruction, Error> {
    let target = |distance: u32| offset.wrapping_add_signed(distance as i32 as isize);
    let short = |form: u8, first: u8| Instruction::Local(first + form / 4, u16::from(form % 4));
    Ok(match bytes.u8()? {
        opcode @ (16 | 188) => Instruction::Number(opcode, i16::from(bytes.u8()? as i8)),
        17 => Instruction::Number(17, bytes.u16()? as i16),
        18 => Instruction::Load(pool.value(bytes.u8()?.into(), 0)?),
        19 | 20 => Instruction::Load(pool.value(bytes.u16()?, 0)?),
        opcode @ (21..=25 | 54..=58 | 169) => Instruction::Local(opcode, bytes.u8()?.into()),
        opcode @ 26..=45 => short(opcode - 26, 21),
        opcode @ 59..=78 => short(opcode - 59, 54),
        132 => Instruction::Increment(bytes.u8()?.into(), i16::from(bytes.u8()? as i8)),
        opcode @ (153..=168 | 198 | 199) => {
            Instruction::Jump(opcode, target(i32::from(bytes.u16()? as i16) as u32))
        }
        opcode @ (200 | 201) => Instruction::Jump(opcode - 33, target(bytes.u32()?)),
        opcode @ (170 | 171) => {
            bytes.take(3 - offset % 4)?;
            let (default, first) = (target(bytes.u32()?), bytes.u32()? as i32);
            let cases: Result<_, Error> = if opcode == 170 {
                (first..=bytes.u32()? as i32).map(|key| Ok((key, target(bytes.u32()?)))).collect()
            } else {
                (0..first).map(|_| Ok((bytes.u32()? as i32, target(bytes.u32()?)))).collect()
            };
            Instruction::Switch(default, cases?)
        }
        opcode @ 178..=185 => {
            let member = pool.member(bytes.u16()?)?;
            bytes.take(if opcode == 185 { 2 } else { 0 })?;
            Instruction::Member(opcode, member)
        }
        186 => Instruction::Dynamic(pool.dynamic((bytes.u32()? >> 16) as u16, 0)?),
        opcode @ (187 | 189 | 192 | 193) => Instruction::Type(opcode, pool.class(bytes.u16()?)?),
        196 => match bytes.u8()? {
            132 => Instruction::Increment(bytes.u16()?, bytes.u16()? as i16),
            opcode @ (21..=25 | 54..=58 | 169) => Instruction::Local(opcode, bytes.u16()?),
            _ => return Err(Error("its code has an unknown instruction")),
        },
        197 => Instruction::Arrays(pool.class(bytes.u16()?)?, bytes.u8()?),
        202.. => return Err(Error("its code has an unknown instruction")),
        opcode => Instruction::Plain(opcode),
    })
}

fn frames(mut table: Reader<'_>, pool: &Pool, mut frame: Frame) -> Result<Vec<(usize, Frame)>, Error> {
    let one = |reader: &mut Reader<'_>| match reader.u8()? {
        7 => Ok(Type::Object(pool.class(reader.u16()?)?)),
        8 => Ok(Type::Unfinished(reader.u16()?.into())),
        tag => Ok(Type::Plain(tag)),
    };
    let (mut next, mut types) = (0, 0);
    table.list(|reader| {
        let kind = reader.u8()?;
        let offset = next + usize::from(if kind < 128 { u16::from(kind % 64) } else { reader.u16()? });
        frame.stack.clear();
        match kind {
            0..64 | 251 => {}
            64..128 | 247 => frame.stack.push(one(reader)?),
            128..247 => return Err(Error("it has a frame of an unknown kind")),
            248..251 => frame.locals.truncate(frame.locals.len().saturating_sub(usize::from(251 - kind))),
            252..255 => {
                for _ in 251..kind {
                    frame.locals.push(one(reader)?);
                }
            }
            255 => frame = Frame { locals: reader.list(one)?, stack: reader.list(one)? },
        }
        (next, types) = (offset + 1, types + frame.locals.len());
        if types > TYPES_MAX {
            Err(Error("its frames have more than a million types"))
        } else {
            Ok((offset, frame.clone()))
        }
    })
}
