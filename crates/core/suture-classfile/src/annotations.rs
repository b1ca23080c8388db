//! Spells out the annotations that a running program can see, so that they can be compared.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::attribute::Attribute;
use crate::bytes::{Error, Reader};
use crate::pool::Pool;

const NESTING_MAX: u8 = 16;

/// One text for each annotation, which begins with its type.
pub(crate) fn of(attributes: &[Attribute], pool: &Pool) -> Result<Vec<String>, Error> {
    let mut all = Vec::new();
    if let Some(mut reader) = Attribute::find(attributes, pool, "RuntimeVisibleAnnotations") {
        all = reader.list(|reader| annotation(reader, pool, 0))?;
    }
    if let Some(mut reader) = Attribute::find(attributes, pool, "RuntimeVisibleParameterAnnotations") {
        for number in 0..reader.u8()? {
            all.extend(reader.list(|reader| Ok(format!("{} of {number}", annotation(reader, pool, 0)?)))?);
        }
    }
    if let Some(mut reader) = Attribute::find(attributes, pool, "AnnotationDefault") {
        all.push(value(&mut reader, pool, 0)?);
    }
    if let Some(mut reader) = Attribute::find(attributes, pool, "RuntimeVisibleTypeAnnotations") {
        // Some compilers write malformed ones, and the JVM loads such a class all the same.
        let read = reader.list(|reader| of_type(reader, pool));
        all.extend(read.unwrap_or_else(|_| alloc::vec!["malformed".into()]));
    }
    all.sort();
    Ok(all)
}

fn of_type(reader: &mut Reader<'_>, pool: &Pool) -> Result<String, Error> {
    let kind = reader.u8()?;
    let target = reader.take(match kind {
        0x13..=0x15 => 0,
        0x00 | 0x01 | 0x16 => 1,
        0x10..=0x12 | 0x17 => 2,
        _ => return Err(Error("an annotation of code is outside the code")),
    })?;
    let steps = reader.u8()?;
    let path = reader.take(2 * usize::from(steps))?;
    Ok(format!("{} of type {kind} {target:?} {path:?}", annotation(reader, pool, 0)?))
}

fn annotation(reader: &mut Reader<'_>, pool: &Pool, depth: u8) -> Result<String, Error> {
    let name = pool.text(reader.u16()?)?;
    let pairs =
        reader.list(|reader| Ok(format!("{}={}", pool.text(reader.u16()?)?, value(reader, pool, depth)?)))?;
    Ok(format!("{name}({})", pairs.join(",")))
}

fn value(reader: &mut Reader<'_>, pool: &Pool, depth: u8) -> Result<String, Error> {
    Ok(match reader.u8()? {
        _ if depth == NESTING_MAX => return Err(Error("its annotations are nested too deeply")),
        b's' | b'c' => format!("{:?}", pool.text(reader.u16()?)?),
        b'e' => format!("{}{}", pool.text(reader.u16()?)?, pool.text(reader.u16()?)?),
        b'@' => annotation(reader, pool, depth + 1)?,
        b'[' => format!("[{}]", reader.list(|reader| value(reader, pool, depth + 1))?.join(",")),
        _ => format!("{:?}", pool.value(reader.u16()?, 0)?),
    })
}
