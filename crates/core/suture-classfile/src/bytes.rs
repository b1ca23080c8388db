//! Numbers in big-endian order, and the JVM's encoding of text.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// Why a class file can't be read or written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Error(pub &'static str);

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl core::error::Error for Error {}

pub(crate) const TOO_LARGE: Error = Error("it exceeds a limit of the format");

/// The bytes that are yet to be read.
#[derive(Debug, Clone)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    /// The next `len` bytes.
    pub fn take(&mut self, len: usize) -> Result<&'a [u8], Error> {
        self.0.split_off(..len).ok_or(Error("it is cut off"))
    }

    fn number(&mut self, len: usize) -> Result<u64, Error> {
        Ok(self.take(len)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    /// A number of one byte.
    pub fn u8(&mut self) -> Result<u8, Error> {
        Ok(self.number(1)? as u8)
    }

    /// A number of two bytes.
    pub fn u16(&mut self) -> Result<u16, Error> {
        Ok(self.number(2)? as u16)
    }

    /// A number of four bytes.
    pub fn u32(&mut self) -> Result<u32, Error> {
        Ok(self.number(4)? as u32)
    }

    pub(crate) fn u64(&mut self) -> Result<u64, Error> {
        self.number(8)
    }

    /// A count of two bytes, and so many items.
    pub fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T, Error>) -> Result<Vec<T>, Error> {
        (0..self.u16()?).map(|_| item(self)).collect()
    }
}

pub(crate) trait Writer {
    fn u16(&mut self, number: u16);
    fn u32(&mut self, number: u32);
    fn count(&mut self, len: usize) -> Result<(), Error> {
        u16::try_from(len).map(|len| self.u16(len)).map_err(|_| TOO_LARGE)
    }
}

impl Writer for Vec<u8> {
    fn u16(&mut self, number: u16) {
        self.extend(number.to_be_bytes());
    }

    fn u32(&mut self, number: u32) {
        self.extend(number.to_be_bytes());
    }
}

/// A name or a text of a class file, for people.
pub fn shown(text: &str) -> String {
    if text.is_ascii() {
        return text.into();
    }
    let mut units: Vec<u16> = Vec::new();
    for byte in text.chars().map(|byte| byte as u16) {
        match (byte, units.last_mut()) {
            (0x80..0xc0, Some(unit)) => *unit = *unit << 6 | byte & 0x3f,
            (0xc0..0xe0, _) => units.push(byte & 0x1f),
            (0xe0.., _) => units.push(byte & 0xf),
            _ => units.push(byte),
        }
    }
    String::from_utf16_lossy(&units)
}

/// The reverse of [`shown`].
pub fn encoded(text: &str) -> String {
    let mut bytes = String::new();
    for unit in text.encode_utf16() {
        let last = 0x80 | unit & 0x3f;
        let parts: &[u16] = match unit {
            1..0x80 => &[unit],
            0 | 0x80..0x800 => &[0xc0 | unit >> 6, last],
            _ => &[0xe0 | unit >> 12, 0x80 | unit >> 6 & 0x3f, last],
        };
        bytes.extend(parts.iter().map(|byte| char::from(*byte as u8)));
    }
    bytes
}
