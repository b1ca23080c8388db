//! The attributes of classes, members and code.

use alloc::vec::Vec;

use crate::bytes::{Error, Reader, Writer as _};
use crate::pool::Pool;

/// An attribute, whose content is not parsed.
#[derive(Debug, Clone)]
pub struct Attribute {
    /// The index of its name.
    pub name: u16,
    /// Its bytes.
    pub content: Vec<u8>,
}

impl Attribute {
    pub(crate) fn read_all(reader: &mut Reader<'_>) -> Result<Vec<Self>, Error> {
        reader.list(|reader| {
            let (name, len) = (reader.u16()?, reader.u32()?);
            Ok(Self { name, content: reader.take(len as usize)?.into() })
        })
    }

    pub(crate) fn write_all(all: &[Self], out: &mut Vec<u8>) -> Result<(), Error> {
        out.count(all.len())?;
        for attribute in all {
            out.u16(attribute.name);
            out.u32(attribute.content.len() as u32);
            out.extend(&attribute.content);
        }
        Ok(())
    }

    pub(crate) fn find<'a>(all: &'a [Self], pool: &Pool, name: &str) -> Option<Reader<'a>> {
        all.iter().find(|own| pool.text(own.name) == Ok(name)).map(|own| Reader(&own.content))
    }

    pub(crate) fn set(all: &mut Vec<Self>, new: Self, pool: &Pool) {
        match all.iter_mut().find(|own| pool.text(own.name) == pool.text(new.name)) {
            Some(own) => own.content = new.content,
            None => all.push(new),
        }
    }
}
