//! A block, and the signed readiness signals in it.

use borsh::{BorshDeserialize, BorshSerialize};
use chain_engine::Member;
use ed25519_dalek::{Signer, SigningKey};
use suture_activation::{MemberId, Signal};

use crate::transaction::Transaction;

pub(crate) const TRANSACTIONS_MAX: usize = 512;
pub(crate) const SIGNALS_MAX: usize = 256;

#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) struct Block {
    pub(crate) height: u64,
    /// The proposer's clock, in Unix milliseconds.
    pub(crate) time_ms: u64,
    /// The root of the state before this block.
    pub(crate) root: [u8; 32],
    /// The rules that are active at this height, as `suture-activation` encodes them.
    pub(crate) flag: Vec<u8>,
    pub(crate) transactions: Vec<Transaction>,
    pub(crate) signals: Vec<SignedSignal>,
}

#[derive(Clone, BorshSerialize, BorshDeserialize)]
pub(crate) struct SignedSignal {
    pub(crate) member: usize,
    signal: Vec<u8>,
    signature: [u8; 64],
}

pub(crate) fn member_id(member: usize) -> MemberId {
    MemberId::from(member as u64)
}

/// The signal names its chain. The prefix keeps it apart from votes, which the same key signs.
fn signed_bytes(signal: &[u8]) -> Vec<u8> {
    [b"activation signal", signal].concat()
}

impl SignedSignal {
    pub(crate) fn new(member: usize, signal: &Signal, key: &SigningKey) -> Self {
        let signal = signal.encode().to_vec();
        Self { member, signature: key.sign(&signed_bytes(&signal)).to_bytes(), signal }
    }

    /// Reads the signal without checking its signature.
    pub(crate) fn content(&self) -> Option<(MemberId, Signal)> {
        Some((member_id(self.member), Signal::decode(&self.signal).ok()?))
    }

    pub(crate) fn is_genuine(&self, members: &[Member]) -> bool {
        let signed = |member: &Member| {
            member.key.verify_strict(&signed_bytes(&self.signal), &self.signature.into()).is_ok()
        };
        self.content().is_some() && members.get(self.member).is_some_and(signed)
    }
}
