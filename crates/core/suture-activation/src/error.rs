//! Errors for input that can't be read or used.

use core::fmt;

/// Input that the library can't read or use. Nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// A field is missing or has a wrong value.
    Field {
        /// The name of the field.
        field: &'static str,
        /// What it must be.
        expected: &'static str,
    },
    /// A number doesn't fit into its field.
    TooLarge {
        /// The name of the field.
        field: &'static str,
        /// The largest value.
        limit: u64,
    },
    /// A list is longer than its limit.
    TooMany {
        /// What the list holds.
        what: &'static str,
        /// The length that was given.
        count: u64,
        /// The largest length.
        limit: usize,
    },
    /// The bytes are another kind of record than the one that is named here.
    NotA(&'static str),
    /// The record has a format version that this library doesn't know.
    Format(u8),
    /// The record is cut off, has extra bytes, or fails its checksum.
    Damaged,
    /// Stored state belongs to another chain or member.
    Foreign,
    /// The block is not the next one.
    Height {
        /// The height that the ledger needs.
        expected: u64,
        /// The height of the block.
        got: u64,
    },
    /// The host could not store the state.
    NotStored,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Field { field, expected } => write!(f, "the {field} must be {expected}"),
            Self::TooLarge { field, limit } => {
                write!(f, "the {field} is too large: it must be at most {limit}")
            }
            Self::TooMany { what, count, limit } => {
                write!(f, "{count} {what} are too many: the limit is {limit}")
            }
            Self::NotA(kind) => write!(f, "the bytes are not {kind} of suture-activation"),
            Self::Format(format) => {
                write!(f, "the record has format {format}: read it with the library version that wrote it")
            }
            Self::Damaged => f.write_str("the record is cut off or damaged: get an intact copy"),
            Self::Foreign => {
                f.write_str("the stored state belongs to another chain or member: use this node's own file")
            }
            Self::Height { expected, got } => {
                write!(
                    f,
                    "block {got} is not the next one: apply block {expected} first, and each block once"
                )
            }
            Self::NotStored => {
                f.write_str("the node could not store its state: check its disk and try again")
            }
        }
    }
}

impl core::error::Error for Error {}
