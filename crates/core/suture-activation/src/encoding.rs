//! The frame of all binary records: `SUA`, a kind, a format version, the fields, and a CRC-32.
//!
//! Numbers are unsigned LEB128 in their shortest form. Names and lists begin with their length, and
//! lists are sorted. So each value has one encoding.

use core::ops::Deref;

use crate::error::Error;
use crate::list::{Keyed, List};

const MAGIC: &[u8] = b"SUA";
const FORMAT: u8 = 1;

/// An encoded record of at most `N` bytes. It dereferences to a byte slice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Bytes<const N: usize> {
    bytes: [u8; N],
    len: usize,
}

impl<const N: usize> Bytes<N> {
    /// `N` must hold the largest record of this kind. The tests encode that one for each kind.
    pub(crate) fn of(kind: Kind, fields: impl FnOnce(&mut Writer<'_>)) -> Self {
        let mut record = Self { bytes: [0; N], len: 0 };
        let mut sink = |part: &[u8]| {
            record.bytes[record.len..][..part.len()].copy_from_slice(part);
            record.len += part.len();
        };
        write(kind, &mut sink, fields);
        record
    }
}

impl<const N: usize> Deref for Bytes<N> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

impl<const N: usize> AsRef<[u8]> for Bytes<N> {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

/// The byte that marks a kind of record, and its name in errors.
#[derive(Clone, Copy)]
pub(crate) struct Kind(pub(crate) u8, pub(crate) &'static str);

/// A value inside a record.
pub(crate) trait Field: Sized {
    fn write(&self, writer: &mut Writer<'_>);

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error>;
}

pub(crate) fn write(kind: Kind, sink: &mut dyn FnMut(&[u8]), fields: impl FnOnce(&mut Writer<'_>)) {
    let mut writer = Writer { sink, checksum: 0 };
    writer.raw(MAGIC);
    writer.raw(&[kind.0, FORMAT]);
    fields(&mut writer);
    writer.raw(&writer.checksum.to_le_bytes());
}

/// Checks the checksum last, so the limits of the fields also bound the work.
pub(crate) fn read<T>(
    kind: Kind,
    bytes: &[u8],
    fields: impl FnOnce(&mut Reader<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    let mut reader = Reader(bytes);
    if reader.raw(MAGIC.len())? != MAGIC || reader.byte()? != kind.0 {
        return Err(Error::NotA(kind.1));
    }
    match reader.byte()? {
        FORMAT => {}
        other => return Err(Error::Format(other)),
    }
    let value = fields(&mut reader)?;
    let covered = &bytes[..bytes.len() - reader.0.len()];
    if reader.0 == crc32(0, covered).to_le_bytes() { Ok(value) } else { Err(Error::Damaged) }
}

/// Continues the CRC-32 that zlib computes.
fn crc32(before: u32, bytes: &[u8]) -> u32 {
    let step = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0xedb8_8320);
    !bytes.iter().fold(!before, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), step))
}

pub(crate) struct Writer<'s> {
    sink: &'s mut dyn FnMut(&[u8]),
    checksum: u32,
}

impl Writer<'_> {
    pub(crate) fn raw(&mut self, bytes: &[u8]) {
        self.checksum = crc32(self.checksum, bytes);
        (self.sink)(bytes);
    }

    pub(crate) fn number(&mut self, number: impl Into<u64>) {
        let mut rest = number.into();
        while rest >= 0x80 {
            self.raw(&[rest as u8 | 0x80]);
            rest >>= 7;
        }
        self.raw(&[rest as u8]);
    }

    pub(crate) fn list<T: Field, const N: usize>(&mut self, list: &List<T, N>) {
        self.number(list.len() as u64);
        list.iter().for_each(|entry| entry.write(self));
    }
}

pub(crate) struct Reader<'b>(&'b [u8]);

impl<'b> Reader<'b> {
    pub(crate) fn raw(&mut self, len: usize) -> Result<&'b [u8], Error> {
        let (bytes, rest) = self.0.split_at_checked(len).ok_or(Error::Damaged)?;
        self.0 = rest;
        Ok(bytes)
    }

    pub(crate) fn byte(&mut self) -> Result<u8, Error> {
        Ok(self.raw(1)?[0])
    }

    fn number_up_to(&mut self, field: &'static str, limit: u64) -> Result<u64, Error> {
        let mut number = 0u128;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = self.byte()?;
            number |= u128::from(byte & 0x7f) << shift;
            if number > u128::from(limit) {
                break;
            }
            match byte {
                0 if shift > 0 => return Err(Error::Field { field, expected: "in its shortest encoding" }),
                0..0x80 => return Ok(number as u64),
                _ => {}
            }
        }
        Err(Error::TooLarge { field, limit })
    }

    pub(crate) fn number(&mut self, field: &'static str) -> Result<u64, Error> {
        self.number_up_to(field, u64::MAX)
    }

    pub(crate) fn version(&mut self) -> Result<u32, Error> {
        Ok(self.number_up_to("version", u32::MAX.into())? as u32)
    }

    pub(crate) fn list<T: Field + Keyed, const N: usize>(
        &mut self,
        what: &'static str,
    ) -> Result<List<T, N>, Error> {
        let count = self.number("length of a list")?;
        if count > N as u64 {
            return Err(Error::TooMany { what, count, limit: N });
        }
        let (mut list, mut previous) = (List::new(), None);
        for _ in 0..count {
            let entry = T::read(self)?;
            if previous.replace(entry.key()) >= Some(entry.key()) {
                return Err(Error::Field { field: what, expected: "sorted, and each listed once" });
            }
            list.put(entry);
        }
        Ok(list)
    }
}
