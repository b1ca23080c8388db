//! A transaction, which sets one key, and the reasons to reject something.

use borsh::{BorshDeserialize, BorshSerialize};

pub(crate) const KEY_BYTES_MAX: usize = 64;
pub(crate) const VALUE_BYTES_MAX: usize = 1024;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub(crate) struct Transaction {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Vec<u8>,
}

/// The reason why a transaction, a message or a block doesn't count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rejection {
    /// The label in the metrics.
    pub(crate) reason: &'static str,
    pub(crate) text: &'static str,
}
