//! Reasons for rejecting a statement, one variant per check.

use std::time::Duration;

use jiff::Timestamp;
use thiserror::Error;

use crate::digest::Digest;
use crate::kind::{Kind, Role};
use crate::statement::StatementError;

/// How much later than now a statement may say that it was signed: clocks differ.
pub const SKEW_MAX: Duration = Duration::from_mins(5);

/// Why a signature, or the statement under it, is not accepted.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Reason {
    /// The payload is not an in-toto statement.
    #[error("it is a `{0}`, no in-toto statement")]
    NotAStatement(String),
    /// A signature of another algorithm.
    #[error("its signature has {len} bytes, one of Ed25519 has 64: the key is of a wrong type")]
    WrongKeyType {
        /// The signature length in bytes.
        len: usize,
    },
    /// No key of the trust root has signed.
    #[error("no key of the trust root has signed it")]
    UnknownKey,
    /// The signature names no known key, and trying all keys would exceed the work limit.
    #[error("it names no key of the trust root, and there are too many to try all")]
    TooMuchToTry,
    /// The key that it names has not signed this.
    #[error("the signature does not fit: it was changed after it was signed, or another key has signed")]
    BadSignature,
    /// The signed payload cannot be parsed.
    #[error("{0}")]
    Statement(StatementError),
    /// It is about something else.
    #[error("it is about something else: sha256 {}", shown(subjects))]
    AnotherSubject {
        /// The digests of its subjects.
        subjects: Vec<Digest>,
    },
    /// It says that it was signed later than it can have been.
    #[error("it says that it was signed at {signed_on}, which is later than {proven} by more than {} minutes", SKEW_MAX.as_secs() / 60)]
    FromTheFuture {
        /// The claimed signing time.
        signed_on: Timestamp,
        /// The time at which it is known to have existed.
        proven: Timestamp,
    },
    /// The key was not yet valid.
    #[error("its key holds from {valid_from} on, and it was signed at {signed_on}")]
    KeyNotYetValid {
        /// From the trust root.
        valid_from: Timestamp,
        /// When it was signed.
        signed_on: Timestamp,
    },
    /// The key has expired.
    #[error("its key has expired: it held until {valid_until}")]
    KeyExpired {
        /// From the trust root.
        valid_until: Timestamp,
    },
    /// The key is revoked.
    #[error("its key is revoked since {at}: {why}")]
    KeyRevoked {
        /// Since when.
        at: Timestamp,
        /// The reason for the revocation.
        why: String,
    },
    /// The signer has left.
    #[error("its signer left at {at}, and the trust root doesn't list it among their older statements")]
    SignerLeft {
        /// Since when.
        at: Timestamp,
    },
    /// The signer lacks the required role.
    #[error("its signer is no {}, which is who can have {kind} it", any_of(needed))]
    RoleNotHeld {
        /// The kind of statement.
        kind: Kind,
        /// The roles that may sign it.
        needed: Vec<Role>,
    },
    /// The same signer has already signed an identical statement.
    #[error("its signer has said the same before, word for word; it counts once")]
    Duplicate,
    /// It withdraws the refusal of another.
    #[error("it withdraws a refusal of {by}: only its signer can")]
    NotTheirRefusal {
        /// The signer of the refusal.
        by: String,
    },
    /// It withdraws an unknown refusal.
    #[error("it withdraws a refusal that is not here: sha256 {refusal}")]
    NoSuchRefusal {
        /// The one that it names.
        refusal: Digest,
    },
}

impl Reason {
    /// Returns a stable code for scripts.
    pub fn code(&self) -> &'static str {
        match self {
            Self::NotAStatement(_) => "not-a-statement",
            Self::WrongKeyType { .. } => "wrong-key-type",
            Self::UnknownKey => "unknown-key",
            Self::TooMuchToTry => "too-much-to-try",
            Self::BadSignature => "bad-signature",
            Self::Statement(StatementError::Malformed(_)) => "malformed-statement",
            Self::Statement(StatementError::UnknownVersion { .. }) => "unknown-version",
            Self::Statement(StatementError::UnknownPredicate(_)) => "unknown-predicate",
            Self::Statement(StatementError::BadPredicate { .. }) => "bad-predicate",
            Self::AnotherSubject { .. } => "another-subject",
            Self::FromTheFuture { .. } => "from-the-future",
            Self::KeyNotYetValid { .. } => "key-not-yet-valid",
            Self::KeyExpired { .. } => "key-expired",
            Self::KeyRevoked { .. } => "key-revoked",
            Self::SignerLeft { .. } => "signer-left",
            Self::RoleNotHeld { .. } => "role-not-held",
            Self::Duplicate => "duplicate",
            Self::NotTheirRefusal { .. } => "not-their-refusal",
            Self::NoSuchRefusal { .. } => "no-such-refusal",
        }
    }
}

fn shown(subjects: &[Digest]) -> String {
    const SHOWN_MAX: usize = 3;
    let first: Vec<String> = subjects.iter().take(SHOWN_MAX).map(Digest::to_string).collect();
    match subjects.len().saturating_sub(SHOWN_MAX) {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

fn any_of(roles: &[Role]) -> String {
    let names: Vec<&str> = roles.iter().map(|role| role.as_str()).collect();
    names.join(" or ")
}
