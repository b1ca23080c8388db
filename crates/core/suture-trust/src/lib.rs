//! Signs and verifies statements about a bundle.
//!
//! ```text
//!  FILE.intoto.jsonl ─► envelope ─┐
//!  root.toml ─────────► root ─────┼─► verify(root, bundle, envelopes, now) ─► Verified
//!  digest of the bundle ──────────┘        │ signature, then statement,       accepted: principal, team, role
//!                                          │ subject, time, key, role         rejected: a typed reason
//!                                          └ settle: duplicates, refusals
//!  predicate ─► Statement ─► Envelope::sign(Signer) ─► one more line
//! ```
//!
//! The crate does no I/O: callers supply bytes, the time and a [`Signer`]. An accepted statement is
//! authentic, and its signer has a suitable role. The policy decides whether the statements
//! suffice.
//!
//! Specifications: DSSE 1.0.2, in-toto Statement v1, SLSA provenance v1 and verification summary
//! v1, in-toto test-result v0.1, RFC 8032. Formats: the crate's `FORMAT.md`,
//! `docs/reference/formats/trust-root.md`.
#![forbid(unsafe_code)]

mod commitment;
mod digest;
mod envelope;
mod json;
mod keys;
mod kind;
mod predicate;
mod predicate_fields;
mod probed;
mod refusal_probe;
mod rejection;
mod root;
mod statement;
mod statement_lines;
mod summary;
#[cfg(test)]
mod testing;
mod text;
mod unset;
mod verify;

pub use commitment::commit;
pub use digest::{Digest, DigestError};
pub use envelope::{ENVELOPE_LEN_MAX, Envelope, EnvelopeError, EnvelopeSignature, IN_TOTO};
pub use keys::{KeyError, KeyId, PublicKey, SignError, Signer};
pub use kind::{Kind, Role};
pub use predicate::{
    Acceptance, BasicPredicate, Commitment, Emergency, Outcome, Predicate, Product, Provenance, Refusal,
    Reproduction, Sha256Only, TestResult, Withdrawal,
};
pub use predicate_fields::PredicateError;
pub use probed::Probed;
pub use rejection::{Reason, SKEW_MAX};
pub use root::{Departure, Principal, Revocation, RootError, RootKey, TrustRoot};
pub use statement::{Statement, StatementError, Subject};
pub use statement_lines::{
    ENVELOPES_MAX, FILE_LEN_MAX, LimitExceeded, Lines, WRITTEN_LEN_MAX, lines, read_lines, read_lines_for,
    read_lines_for_any,
};
pub use summary::{Summary, Verdict};
pub use verify::{Accepted, Rejected, Verified, is_untrusted, verify};
