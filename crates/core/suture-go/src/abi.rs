//! The parts of a type's descriptor that are read in packages and in linked builds alike (`internal/abi/type.go`).

use crate::bytes::Reader;

const KIND: usize = 23;
pub(crate) const HEAD_LEN: usize = 48;
pub(crate) const INTERFACE: u8 = 20;
/// The offset of the pointer to an interface's methods, and the length of each.
pub(crate) const REQUIRED: usize = HEAD_LEN + 8;
pub(crate) const REQUIRED_LEN: usize = 8;

pub(crate) fn kind(descriptor: &[u8]) -> u8 {
    descriptor.get(KIND).map_or(0, |kind| kind & 31)
}

/// A name has flags, a length and its text.
pub(crate) fn name_in(bytes: &[u8]) -> Option<&[u8]> {
    let mut name = Reader::at(bytes, 1);
    let len = name.varint()?;
    name.take(len as usize)
}
