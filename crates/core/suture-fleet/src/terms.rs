//! The leaders that the log knows. A node that has seen more than that shows a loss of entries.

use std::collections::{BTreeMap, BTreeSet};

use hmac::{Hmac, KeyInit as _, Mac as _};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use suture_fleet_api::node::Position;
use suture_fleet_api::recovery::Deposit;
use suture_rollout::Term;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Terms {
    #[serde(skip, default = "no_key")]
    pub(crate) key: Hmac<Sha256>,
    pub(crate) leader: String,
    pub(crate) current: Term,
    /// The number of entries in the log.
    pub(crate) size: u64,
    /// The size of the log at the end of each earlier term.
    ends: BTreeMap<Term, u64>,
    /// The terms whose loss has been recorded.
    pub(crate) lost: BTreeSet<Term>,
}

fn no_key() -> Hmac<Sha256> {
    Terms::new(&[]).key
}

impl Terms {
    pub(crate) fn new(secret: &[u8]) -> Self {
        Self {
            key: Hmac::new_from_slice(secret).expect("HMAC takes keys of any length"),
            leader: String::new(),
            current: Term::default(),
            size: 0,
            ends: BTreeMap::new(),
            lost: BTreeSet::new(),
        }
    }

    /// A term above the current one, and not below `least`. Its epoch is at least the time, so that a
    /// database that is restored from a backup doesn't use one twice.
    pub(crate) fn next(&self, least: Term, now: Timestamp) -> Term {
        let time = u64::try_from(now.as_millisecond()).unwrap_or_default();
        Term {
            timeline: self.current.timeline.max(least.timeline),
            epoch: (self.current.epoch + 1).max(least.epoch).max(time),
        }
    }

    pub(crate) fn begin(&mut self, leader: &str, term: Term) {
        self.ends.insert(self.current, self.size);
        (self.leader, self.current) = (leader.to_owned(), term);
    }

    pub(crate) fn is_before_fail_over(&self, term: Term) -> bool {
        term.timeline < self.current.timeline && term != Term::default() && self.ends.contains_key(&term)
    }

    fn mac(&self, term: Term, size: u64) -> Hmac<Sha256> {
        self.key
            .clone()
            .chain_update([term.timeline.into(), term.epoch, size].map(u64::to_be_bytes).as_flattened())
    }

    /// Whether the log has had only this leader.
    pub(crate) fn is_first(&self) -> bool {
        self.ends.len() <= 1
    }

    pub(crate) fn sealed_position(&self) -> Position {
        self.seal(self.current, self.size)
    }

    pub(crate) fn seal(&self, term: Term, size: u64) -> Position {
        Position { term, size, seal: self.mac(term, size).finalize().into_bytes().first_chunk().copied() }
    }

    fn deposit_mac(&self, position: Position, content: &str) -> Hmac<Sha256> {
        self.mac(position.term, position.size).chain_update("deposit").chain_update(content)
    }

    pub(crate) fn seal_deposit(&self, position: Position, content: String) -> Deposit {
        Deposit {
            seal: hex::encode(self.deposit_mac(position, &content).finalize().into_bytes()),
            position,
            content,
        }
    }

    pub(crate) fn has_sealed(&self, Deposit { position, content, seal }: &Deposit) -> bool {
        hex::decode(seal).is_ok_and(|seal| self.deposit_mac(*position, content).verify_slice(&seal).is_ok())
    }

    /// Whether a server gave out `seen`, and the log doesn't reach it.
    pub(crate) fn is_beyond_log(&self, seen: Position) -> bool {
        let end = if seen.term == self.current { Some(&self.size) } else { self.ends.get(&seen.term) };
        end.is_none_or(|end| seen.size > *end)
            && seen
                .seal
                .is_some_and(|seal| self.mac(seen.term, seen.size).verify_truncated_left(&seal).is_ok())
    }
}
