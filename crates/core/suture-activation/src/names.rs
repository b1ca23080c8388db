//! The names of features, chains and members.

use core::fmt;
use core::str::FromStr;

use crate::encoding::{Field, Reader, Writer};
use crate::error::Error;
use crate::limits::NAME_MAX;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Name {
    bytes: [u8; NAME_MAX],
    len: u8,
}

impl Name {
    const fn new(name: &[u8], field: &'static str) -> Result<Self, Error> {
        if name.is_empty() || name.len() > NAME_MAX {
            return Err(Error::Field { field, expected: "1 to 32 bytes long" });
        }
        let mut bytes = [0; NAME_MAX];
        bytes.split_at_mut(name.len()).0.copy_from_slice(name);
        Ok(Self { bytes, len: name.len() as u8 })
    }

    fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.len.into()]
    }
}

/// The name of a rule that can change: 1 to 32 bytes of `a-z`, `0-9`, `_` and `-`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Feature(Name);

impl Feature {
    /// Checks a name. It also works in a constant.
    pub const fn new(name: &[u8]) -> Result<Self, Error> {
        let mut rest = name;
        while let [b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-', tail @ ..] = rest {
            rest = tail;
        }
        match Name::new(name, "feature") {
            Ok(name) if rest.is_empty() => Ok(Self(name)),
            _ => Err(Error::Field { field: "feature", expected: "1 to 32 characters of a-z, 0-9, _ and -" }),
        }
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        core::str::from_utf8(self.as_bytes()).unwrap_or_default()
    }
}

impl FromStr for Feature {
    type Err = Error;

    fn from_str(name: &str) -> Result<Self, Error> {
        Self::new(name.as_bytes())
    }
}

/// Tells one chain from all others, so that records of one don't count in another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChainId(Name);

impl ChainId {
    /// Takes 1 to 32 bytes, such as a name or the hash of the first block.
    pub const fn new(id: &[u8]) -> Result<Self, Error> {
        match Name::new(id, "chain id") {
            Ok(name) => Ok(Self(name)),
            Err(error) => Err(error),
        }
    }
}

/// Identifies a member of the group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId(Name);

impl MemberId {
    /// Takes 1 to 32 bytes, such as an address or a public key.
    pub const fn new(id: &[u8]) -> Result<Self, Error> {
        match Name::new(id, "member id") {
            Ok(name) => Ok(Self(name)),
            Err(error) => Err(error),
        }
    }
}

/// The eight bytes of the number, most significant first.
impl From<u64> for MemberId {
    fn from(number: u64) -> Self {
        let mut bytes = [0; NAME_MAX];
        bytes[..8].copy_from_slice(&number.to_be_bytes());
        Self(Name { bytes, len: 8 })
    }
}

macro_rules! name_impls {
    ($($name:ident),*) => {$(
        impl $name {
            /// The bytes that it was made from.
            pub fn as_bytes(&self) -> &[u8] {
                self.0.as_bytes()
            }
        }

        /// Escapes all bytes that are not printable ASCII.
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.as_bytes().escape_ascii().fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "\"{self}\"")
            }
        }

        impl Field for $name {
            fn write(&self, writer: &mut Writer<'_>) {
                writer.raw(&[self.0.len]);
                writer.raw(self.as_bytes());
            }

            fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
                let len = reader.byte()?;
                Self::new(reader.raw(len.into())?)
            }
        }
    )*};
}

name_impls!(Feature, ChainId, MemberId);
