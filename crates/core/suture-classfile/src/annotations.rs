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
    all.sort();
    Ok(all)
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
