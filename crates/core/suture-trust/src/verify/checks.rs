//! One function for each check of one statement.

use jiff::{SignedDuration, Timestamp};

use super::search::Search;
use crate::digest::Digest;
use crate::envelope::{Envelope, EnvelopeSignature};
use crate::kind::Role;
use crate::rejection::{Reason, SKEW_MAX};
use crate::root::{Principal, RootKey, TrustRoot};
use crate::statement::Statement;

/// The payload is something else; or the type of a statement was damaged, and then the signature no
/// longer fits.
pub(super) fn foreign_payload(root: &TrustRoot, envelope: &Envelope) -> Reason {
    let pae = envelope.pae();
    let is_damaged = envelope.signatures.iter().any(|signature| {
        root.key(&signature.key).is_some_and(|(_, key)| !key.key.verifies(&pae, &signature.signature))
    });
    if is_damaged { Reason::BadSignature } else { Reason::NotAStatement(envelope.payload_type.clone()) }
}

/// Whether a key of the root that is named has signed an envelope, whatever is in it.
pub(super) fn is_signed_by_name(root: &TrustRoot, envelope: &Envelope) -> bool {
    let pae = envelope.pae();
    envelope.signatures.iter().any(|signature| {
        root.key(&signature.key).is_some_and(|(_, key)| key.key.verifies(&pae, &signature.signature))
    })
}

/// RFC 8032 §5.1.6: 64 bytes.
pub(super) fn form(signature: &EnvelopeSignature) -> Result<(), Reason> {
    match signature.signature.len() {
        64 => Ok(()),
        len => Err(Reason::WrongKeyType { len }),
    }
}

/// Finds the signer. In DSSE the key id is an unauthenticated hint, and other tools format it
/// differently. A known id must verify with its key. For other ids, all keys are tried within the
/// work limit.
pub(super) fn signer<'r>(
    root: &'r TrustRoot,
    search: &Search,
    pae: &[u8],
    signature: &EnvelopeSignature,
) -> Result<(&'r Principal, &'r RootKey), Reason> {
    let verifies = |key: &RootKey| key.key.verifies(pae, &signature.signature);
    match root.key(&signature.key) {
        Some((principal, key)) if verifies(key) => Ok((principal, key)),
        Some(_) => Err(Reason::BadSignature),
        None if search.tries(root, pae, signature) => {
            root.keys().find(|(_, key)| verifies(key)).ok_or(Reason::UnknownKey)
        }
        None if signature.key.is_fingerprint() => Err(Reason::UnknownKey),
        None => Err(Reason::TooMuchToTry),
    }
}

/// in-toto, `statement.md`: subjects are matched purely by digest.
pub(super) fn subject(statement: &Statement, bundle: Digest) -> Result<(), Reason> {
    if statement.is_about(bundle) {
        return Ok(());
    }
    let subjects = statement.subjects.iter().map(|subject| subject.digest).collect();
    Err(Reason::AnotherSubject { subjects })
}

/// Rejects a signing time after `proven`, allowing for clock skew.
pub(super) fn clock(statement: &Statement, proven: Timestamp) -> Result<(), Reason> {
    match statement.predicate.signed_on() {
        Some(signed_on) if later(signed_on, proven) => Err(Reason::FromTheFuture { signed_on, proven }),
        _ => Ok(()),
    }
}

/// Checks that the key was valid at the claimed signing time and unexpired at `proven`. The holder
/// of an expired key could backdate a statement.
pub(super) fn key_in_force(key: &RootKey, statement: &Statement, proven: Timestamp) -> Result<(), Reason> {
    let signed_on = statement.predicate.signed_on().unwrap_or(proven);
    if signed_on < key.valid_from {
        return Err(Reason::KeyNotYetValid { valid_from: key.valid_from, signed_on });
    }
    if signed_on >= key.valid_until || proven >= key.valid_until {
        return Err(Reason::KeyExpired { valid_until: key.valid_until });
    }
    Ok(())
}

/// Accepts a revoked key only if the statement provably predates the revocation. The claimed date
/// is not proof.
pub(super) fn key_not_revoked(key: &RootKey, proven: Timestamp) -> Result<(), Reason> {
    match &key.revoked {
        Some(revoked) if proven >= revoked.at => {
            Err(Reason::KeyRevoked { at: revoked.at, why: revoked.reason.clone() })
        }
        _ => Ok(()),
    }
}

/// Accepts somebody who has left only if the statement provably is older.
pub(super) fn signer_not_left(key: &RootKey, proven: Timestamp) -> Result<(), Reason> {
    key.left.filter(|left| proven >= *left).map_or(Ok(()), |at| Err(Reason::SignerLeft { at }))
}

/// Returns the signing role, which the signer must hold and the statement kind must allow.
pub(super) fn role(principal: &Principal, statement: &Statement) -> Result<Role, Reason> {
    let kind = statement.kind();
    let allowed = kind.roles();
    let is_held = |role: &Role| principal.roles.contains(role) && allowed.contains(role);
    let role = match statement.predicate.role() {
        Some(said) => Some(said).filter(is_held),
        None => allowed.iter().copied().find(is_held),
    };
    let needed = || match statement.predicate.role() {
        Some(said) if allowed.contains(&said) => vec![said],
        _ => allowed.to_vec(),
    };
    role.ok_or_else(|| Reason::RoleNotHeld { kind, needed: needed() })
}

/// Accepts a refusal from any principal in the trust root who is more than a witness.
///
/// Key validity, role changes and clocks are ignored. Otherwise an edit of the trust root could
/// lift refusals by accident. A stolen key can block a patch, and its owner can withdraw that
/// refusal with another key.
pub(super) fn refuser(principal: &Principal, statement: &Statement) -> Result<Role, Reason> {
    role(principal, statement).or_else(|reason| {
        let held = |role: &&Role| principal.roles.contains(role);
        statement.kind().roles().iter().find(held).copied().ok_or(reason)
    })
}

fn later(signed_on: Timestamp, proven: Timestamp) -> bool {
    let skew = SignedDuration::try_from(SKEW_MAX).unwrap_or_default();
    signed_on.duration_since(proven) > skew
}
