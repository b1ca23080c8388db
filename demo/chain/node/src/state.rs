//! The replicated state: keys with their values, and the ledger of activations.

use std::collections::{BTreeMap, BTreeSet};

use chain_engine::Member;
use sha2::{Digest, Sha256};
use suture_activation::{ChainId, Ledger, Position};

use crate::block::{Block, SignedSignal, member_id};

/// Keys are spread over buckets, so that a block makes only some of them be hashed again.
const BUCKETS: usize = 256;

type Bucket = BTreeMap<Vec<u8>, Vec<u8>>;

pub(crate) struct State {
    /// The time of the last block.
    pub(crate) time_ms: u64,
    pub(crate) ledger: Box<Ledger>,
    buckets: Vec<Bucket>,
    digests: Vec<[u8; 32]>,
}

pub(crate) fn chain_id(chain: &[u8; 32]) -> ChainId {
    ChainId::new(chain).expect("32 bytes are an id")
}

fn bucket_of(key: &[u8]) -> usize {
    Sha256::digest(key)[0].into()
}

pub(crate) fn bytes_of(value: &impl borsh::BorshSerialize) -> Vec<u8> {
    borsh::to_vec(value).expect("a vector takes all bytes")
}

fn digest(bucket: &Bucket) -> [u8; 32] {
    Sha256::digest(bytes_of(bucket)).into()
}

impl State {
    pub(crate) fn new(chain: &[u8; 32]) -> Self {
        Self::of(0, Box::new(Ledger::new(chain_id(chain), 1)), vec![Bucket::new(); BUCKETS])
    }

    fn of(time_ms: u64, ledger: Box<Ledger>, buckets: Vec<Bucket>) -> Self {
        Self { time_ms, ledger, digests: buckets.iter().map(digest).collect(), buckets }
    }

    /// The last executed height.
    pub(crate) fn height(&self) -> u64 {
        self.ledger.position().height.saturating_sub(1)
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Vec<u8>> {
        self.buckets[bucket_of(key)].get(key)
    }

    /// A digest of the whole state.
    pub(crate) fn root(&self) -> [u8; 32] {
        let mut root =
            Sha256::new_with_prefix(self.digests.as_flattened()).chain_update(self.time_ms.to_le_bytes());
        self.ledger.encode(|bytes| root.update(bytes));
        root.finalize().into()
    }

    /// Executes a decided block.
    pub(crate) fn execute(&mut self, block: &Block, members: &[Member]) -> Result<(), String> {
        let member = |(index, member): (usize, &Member)| suture_activation::Member {
            id: member_id(index),
            power: member.power,
        };
        let members: Vec<_> = members.iter().enumerate().map(member).collect();
        let position = Position { height: block.height, term: 0, time: block.time_ms / 1000 };
        let signals = block.signals.iter().filter_map(SignedSignal::content);
        self.ledger
            .apply(position, &members, signals)
            .map_err(|error| format!("block {}: {error}", block.height))?;
        self.time_ms = block.time_ms;
        let changed: BTreeSet<usize> =
            block.transactions.iter().map(|write| self.set(&write.key, &write.value)).collect();
        for bucket in changed {
            self.digests[bucket] = digest(&self.buckets[bucket]);
        }
        Ok(())
    }

    /// Returns the bucket that has changed.
    fn set(&mut self, key: &[u8], value: &[u8]) -> usize {
        let bucket = bucket_of(key);
        self.buckets[bucket].insert(key.to_vec(), value.to_vec());
        bucket
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut ledger = Vec::new();
        self.ledger.encode(|bytes| ledger.extend_from_slice(bytes));
        bytes_of(&(self.time_ms, ledger, &self.buckets))
    }

    pub(crate) fn from_bytes(bytes: &[u8], chain: &[u8; 32]) -> Result<Self, String> {
        let damaged = || "the state is damaged. Load a snapshot from another validator".to_owned();
        let (time_ms, ledger, buckets): (u64, Vec<u8>, Vec<Bucket>) =
            borsh::from_slice(bytes).map_err(|_| damaged())?;
        match Ledger::decode(&ledger, chain_id(chain)) {
            Ok(ledger) if buckets.len() == BUCKETS => Ok(Self::of(time_ms, Box::new(ledger), buckets)),
            Err(suture_activation::Error::Foreign) => Err("this is the state of another chain".to_owned()),
            _ => Err(damaged()),
        }
    }
}
