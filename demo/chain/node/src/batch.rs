//! The body of `POST /transactions`: a series of frames.
//!
//! A frame has the length of the key (1 byte), that of the value (2 bytes, big-endian), the key and
//! the value.

use crate::transaction::{Rejection, Transaction};

const HEADER_BYTES: usize = 3;
const TRUNCATED: Rejection = Rejection { reason: "frame", text: "the body ends inside a frame" };

pub(crate) fn parse(mut body: &[u8]) -> Result<Vec<Transaction>, Rejection> {
    let mut transactions = Vec::new();
    while !body.is_empty() {
        let Some((&[key, high, low], rest)) = body.split_first_chunk::<HEADER_BYTES>() else {
            return Err(TRUNCATED);
        };
        let (key, value) = (usize::from(key), usize::from(u16::from_be_bytes([high, low])));
        // Planted flaw: the lengths aren't compared with the body. `frame-length.patch` fixes it.
        let (frame, rest) = rest.split_at(key + value);
        transactions.push(Transaction { key: frame[..key].to_vec(), value: frame[key..].to_vec() });
        body = rest;
    }
    Ok(transactions)
}

/// Appends the frame of a transaction that is within the limits.
pub(crate) fn append(body: &mut Vec<u8>, transaction: &Transaction) {
    body.push(transaction.key.len() as u8);
    body.extend((transaction.value.len() as u16).to_be_bytes());
    body.extend(&transaction.key);
    body.extend(&transaction.value);
}
