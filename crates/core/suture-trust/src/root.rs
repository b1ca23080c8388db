//! The trust root: principals with their teams, keys and roles.
//!
//! `docs/reference/formats/trust-root.md` describes `root.toml`. Every key has a validity period,
//! so a forgotten key does not stay trusted.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use thiserror::Error;

use crate::digest::Digest;
use crate::envelope::{Envelope, IN_TOTO};
use crate::keys::{KeyId, PublicKey};
use crate::kind::{Kind, Role};
use crate::statement::Statement;

mod read;

/// The trusted principals and their keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrustRoot {
    principals: Vec<Principal>,
    /// Maps a key id to the index of its principal and its index among that principal's keys.
    keys: BTreeMap<KeyId, (usize, usize)>,
}

/// Somebody, or a machine that acts for somebody.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// Unique in the root.
    pub name: String,
    /// The team. Members of one team are not independent of each other.
    pub team: String,
    /// The granted roles.
    pub roles: BTreeSet<Role>,
    /// Its keys, old ones too.
    pub keys: Vec<RootKey>,
    /// Present if they have left.
    pub left: Option<Departure>,
}

/// Since when somebody may sign no more, and what they had signed by then.
///
/// The list is in the trust root, so a machine needs nobody's word for what is older.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Departure {
    /// From this moment on, their keys don't hold.
    pub at: Timestamp,
    /// The SHA-256 of each statement and act that keeps counting.
    pub statements: BTreeSet<Digest>,
}

/// A key and its validity period.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RootKey {
    /// The key.
    pub key: PublicKey,
    /// Start of validity, inclusive.
    pub valid_from: Timestamp,
    /// End of validity, exclusive.
    pub valid_until: Timestamp,
    /// The revocation, if any.
    pub revoked: Option<Revocation>,
    /// When its owner left, if they have.
    pub left: Option<Timestamp>,
}

/// Why a key must not be trusted, and since when.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revocation {
    /// The earliest moment at which somebody else may have had it.
    pub at: Timestamp,
    /// The reason for the revocation.
    pub reason: String,
}

/// Why a trust root can't be used: where and what.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("line {line}, column {column}: {what}")]
pub struct RootError {
    /// Line, from 1.
    pub line: usize,
    /// Column, from 1, in characters.
    pub column: usize,
    /// Description of the problem.
    pub what: String,
}

impl Principal {
    /// Whether the principal has a valid key at `now`.
    pub fn can_sign(&self, now: Timestamp) -> bool {
        self.keys.iter().any(|key| key.holds(now))
    }

    /// The time at which their key must hold for what they have `signed`. That is `now`, unless the
    /// trust root lists it as older than their departure.
    pub fn judged_at(&self, signed: &[u8], now: Timestamp) -> Timestamp {
        let listed = self.left.as_ref().filter(|left| left.statements.contains(&Digest::of(signed)));
        let before = listed.and_then(|left| left.at.checked_sub(SignedDuration::from_nanos(1)).ok());
        before.map_or(now, |before| before.min(now))
    }

    /// The SHA-256 and the kind of a statement, if one of their keys has signed it. It may not count.
    pub fn statement_in(&self, envelope: &Envelope) -> Option<(Digest, Kind)> {
        let pae = envelope.pae();
        let has_signed =
            |own: &RootKey| envelope.signatures.iter().any(|one| own.key.verifies(&pae, &one.signature));
        if envelope.payload_type != IN_TOTO || !self.keys.iter().any(has_signed) {
            return None;
        }
        Some((Digest::of(&envelope.payload), Statement::parse(&envelope.payload).ok()?.kind()))
    }
}

impl RootKey {
    /// Whether the key is within its validity period at `now`, not revoked, and its owner hasn't left.
    pub fn holds(&self, now: Timestamp) -> bool {
        let is_revoked = self.revoked.as_ref().is_some_and(|revoked| revoked.at <= now);
        self.valid_from <= now
            && now < self.valid_until
            && !is_revoked
            && self.left.is_none_or(|left| now < left)
    }
}

impl TrustRoot {
    /// Longest `root.toml` that is read, in bytes.
    pub const TEXT_LEN_MAX: usize = 4 << 20;
    /// Maximum number of principals.
    pub const PRINCIPALS_MAX: usize = 1024;
    /// Maximum number of keys, of all principals together.
    pub const KEYS_MAX: usize = 4096;

    /// Reads a `root.toml`.
    ///
    /// # Errors
    /// The first thing that is wrong, and where.
    pub fn parse(text: &str) -> Result<Self, RootError> {
        read::root(text)
    }

    /// Everybody, in the order of the file.
    pub fn principals(&self) -> &[Principal] {
        &self.principals
    }

    /// Looks up a principal by name.
    pub fn principal(&self, name: &str) -> Option<&Principal> {
        self.principals.iter().find(|principal| principal.name == name)
    }

    /// The key with this name, and whose it is.
    pub fn key(&self, id: &KeyId) -> Option<(&Principal, &RootKey)> {
        let (principal, key) = self.keys.get(id)?;
        let principal = self.principals.get(*principal)?;
        Some((principal, principal.keys.get(*key)?))
    }

    /// All keys with their owners.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = (&Principal, &RootKey)> {
        self.keys.values().map(|(principal, key)| {
            let principal = &self.principals[*principal];
            (principal, &principal.keys[*key])
        })
    }
}
