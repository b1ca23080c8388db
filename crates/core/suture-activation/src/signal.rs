//! The record in which a member tells the chain its stance on an activation.

use crate::encoding::{self, Bytes, Field, Kind, Reader, Writer};
use crate::error::Error;
use crate::limits::SIGNAL_BYTES_MAX;
use crate::names::ChainId;
use crate::terms::Terms;

const KIND: Kind = Kind(b'S', "a signal");

/// A member's stance on a point. A call-off overrides a commit, in whatever order they arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stance {
    /// The member is ready, and its operator has approved.
    Commit,
    /// The member is against this point, for good.
    CallOff,
}

impl Field for Stance {
    fn write(&self, writer: &mut Writer<'_>) {
        writer.raw(&[*self as u8]);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, Error> {
        match reader.byte()? {
            0 => Ok(Self::Commit),
            1 => Ok(Self::CallOff),
            _ => Err(Error::Field { field: "stance", expected: "commit or call-off" }),
        }
    }
}

/// A member's stance, as it travels in a block. The host signs it and authenticates its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Signal {
    /// The chain in which it counts.
    pub chain: ChainId,
    /// The activation.
    pub terms: Terms,
    /// For or against.
    pub stance: Stance,
}

impl Signal {
    /// The bytes to sign and to put into a block.
    pub fn encode(&self) -> Bytes<SIGNAL_BYTES_MAX> {
        Bytes::of(KIND, |writer| {
            self.chain.write(writer);
            self.terms.write(writer);
            self.stance.write(writer);
        })
    }

    /// Reads a signal from untrusted bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        encoding::read(KIND, bytes, |reader| {
            Ok(Self {
                chain: Field::read(reader)?,
                terms: Field::read(reader)?,
                stance: Field::read(reader)?,
            })
        })
    }
}
