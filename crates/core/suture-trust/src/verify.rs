//! Verifies the statements about a bundle.
//!
//! `checks` has one function per check, in the order of the DSSE specification (`protocol.md`,
//! "Signing and verification"). A statement is parsed only after its signature verifies. `settle`
//! then resolves duplicates and withdrawals.
//!
//! The result does not depend on the order of what was received (in-toto, `bundle.md`).

use jiff::Timestamp;

use crate::digest::Digest;
use crate::envelope::{Envelope, EnvelopeSignature, IN_TOTO};
use crate::keys::KeyId;
use crate::kind::{Kind, Role};
use crate::predicate::Predicate;
use crate::refusal_probe;
use crate::rejection::Reason;
use crate::root::TrustRoot;
use crate::statement::Statement;

mod checks;
mod search;
mod settle;
mod summarize;

use search::Search;

/// The accepted and rejected statements.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Verified {
    /// Genuine, about this bundle, and from somebody who may say it.
    pub accepted: Vec<Accepted>,
    /// All others.
    pub rejected: Vec<Rejected>,
}

/// A statement that counts.
#[derive(Debug, Clone, PartialEq)]
pub struct Accepted {
    /// Index into the received envelopes.
    pub index: usize,
    /// SHA-256 of the signed statement; a withdrawal names a refusal by it.
    pub id: Digest,
    /// The signer's name.
    pub principal: String,
    /// The team of its signer.
    pub team: String,
    /// The role in which it was signed.
    pub role: Role,
    /// The key.
    pub key: KeyId,
    /// The statement.
    pub statement: Statement,
    /// Whether it is a refusal that its signer has withdrawn.
    pub is_withdrawn: bool,
}

/// A signature that does not count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejected {
    /// Index into the received envelopes.
    pub index: usize,
    /// The key id. It is unauthenticated if the signature itself was rejected.
    pub key: Option<KeyId>,
    /// Whose key it is, if that is proven.
    pub principal: Option<String>,
    /// The statement kind, if the signature verified and the payload parsed.
    pub kind: Option<Kind>,
    /// Why not.
    pub reason: Reason,
    /// Whether it may be a refusal of the bundle by somebody in the root: one that was damaged, or
    /// that only others can read.
    pub may_be_refusal: bool,
}

impl Verified {
    /// Refusals that block.
    pub fn refusals(&self) -> impl Iterator<Item = &Accepted> {
        self.of(Kind::Refused).filter(|accepted| !accepted.is_withdrawn)
    }

    /// Returns the accepted statements of one kind. A principal may appear more than once, so count
    /// principals or teams.
    pub fn of(&self, kind: Kind) -> impl Iterator<Item = &Accepted> {
        self.accepted.iter().filter(move |accepted| accepted.statement.kind() == kind)
    }

    /// Returns the unverifiable signatures that may be refusals by a trusted principal.
    pub fn unverifiable(&self) -> impl Iterator<Item = &Rejected> {
        // Under another signature of the same envelope it may have been read after all.
        let is_read = |index: usize| {
            self.accepted.iter().any(|accepted| accepted.index == index)
                || self.rejected.iter().any(|other| other.index == index && other.kind.is_some())
        };
        self.rejected.iter().filter(move |rejected| rejected.may_be_refusal && !is_read(rejected.index))
    }

    /// The commitment to an advisory that `salt` and `text` open, if there is one.
    pub fn opened(&self, salt: &[u8; 32], text: &[u8]) -> Option<&Accepted> {
        let asked = crate::commit(salt, text);
        self.of(Kind::Committed).find(|accepted| {
            matches!(&accepted.statement.predicate, Predicate::Committed(committed) if committed.commitment == asked)
        })
    }
}

impl Rejected {
    /// Whether nobody in `root` signed it. It then counts neither for nor against a bundle.
    pub fn is_untrusted(&self, root: &TrustRoot) -> bool {
        match &self.reason {
            Reason::UnknownKey => true,
            Reason::NotAStatement(_) | Reason::TooMuchToTry => !self.may_be_refusal,
            Reason::WrongKeyType { .. } => !self.names_key_of(root),
            _ => false,
        }
    }

    fn names_key_of(&self, root: &TrustRoot) -> bool {
        self.key.as_ref().is_some_and(|key| root.key(key).is_some())
    }
}

/// Whether the envelope neither names nor is signed by a key in `root`. Tries all keys, without a
/// work limit.
///
/// A damaged line that names no key is also untrusted. Otherwise anyone could block any patch by
/// adding a line. `suture sign` always names its key, so its lines are recognized.
pub fn is_untrusted(root: &TrustRoot, envelope: &Envelope) -> bool {
    let pae = envelope.pae();
    envelope.signatures.iter().all(|signature| {
        root.key(&signature.key).is_none()
            && !root.keys().any(|(_, key)| key.key.verifies(&pae, &signature.signature))
    })
}

/// Verifies the envelopes for the digest `bundle` against `root` at the time `now`.
pub fn verify<'e>(
    root: &TrustRoot,
    bundle: Digest,
    envelopes: impl IntoIterator<Item = &'e Envelope>,
    now: Timestamp,
) -> Verified {
    let envelopes: Vec<&Envelope> = envelopes.into_iter().collect();
    let mut verified = Verified::default();
    let context = Verifier { root, bundle, now, search: Search::plan(root, &envelopes) };
    for (index, envelope) in envelopes.into_iter().enumerate() {
        if envelope.payload_type != IN_TOTO {
            let reason = checks::foreign_payload(root, envelope);
            let may_be_refusal = reason == Reason::BadSignature
                || checks::is_signed_by_name(root, envelope)
                    && refusal_probe::probe(&envelope.payload, bundle).reads_as_refusal();
            verified.rejected.push(Rejected {
                index,
                key: None,
                principal: None,
                kind: None,
                reason,
                may_be_refusal,
            });
            continue;
        }
        // The same for every signature of an envelope.
        let pae = envelope.pae();
        for signature in &envelope.signatures {
            match context.judge(index, envelope, &pae, signature) {
                Ok(accepted) => verified.accepted.push(accepted),
                Err(rejected) => verified.rejected.push(*rejected),
            }
        }
    }
    settle::duplicates(&mut verified);
    settle::withdrawals(&mut verified);
    verified
}

/// The inputs shared by the checks of all statements.
struct Verifier<'a> {
    root: &'a TrustRoot,
    bundle: Digest,
    now: Timestamp,
    search: Search,
}

impl Verifier<'_> {
    fn judge(
        &self,
        index: usize,
        envelope: &Envelope,
        pae: &[u8],
        signature: &EnvelopeSignature,
    ) -> Result<Accepted, Box<Rejected>> {
        let said = (!signature.key.as_str().is_empty()).then(|| signature.key.clone());
        let mut rejected = Rejected {
            index,
            key: said,
            principal: None,
            kind: None,
            reason: Reason::UnknownKey,
            may_be_refusal: false,
        };
        let reject = |rejected: &Rejected, reason| {
            let may_be_refusal = self.may_be_refusal(rejected, &reason, &envelope.payload);
            Box::new(Rejected { reason, may_be_refusal, ..rejected.clone() })
        };

        checks::form(signature).map_err(|reason| reject(&rejected, reason))?;
        let (principal, key) = checks::signer(self.root, &self.search, pae, signature)
            .map_err(|reason| reject(&rejected, reason))?;
        rejected.key = Some(key.key.id());
        rejected.principal = Some(principal.name.clone());

        let statement = Statement::parse(&envelope.payload)
            .map_err(|error| reject(&rejected, Reason::Statement(error)))?;
        rejected.kind = Some(statement.kind());

        let proven = principal.judged_at(&envelope.payload, self.now);
        let role = checks::subject(&statement, self.bundle)
            .and_then(|()| match statement.kind() {
                Kind::Refused => checks::refuser(principal, &statement),
                _ => checks::clock(&statement, proven)
                    .and_then(|()| checks::signer_not_left(key, proven))
                    .and_then(|()| checks::key_in_force(key, &statement, proven))
                    .and_then(|()| checks::key_not_revoked(key, proven))
                    .and_then(|()| checks::role(principal, &statement)),
            })
            .map_err(|reason| reject(&rejected, reason))?;
        Ok(Accepted {
            index,
            id: Digest::of(&envelope.payload),
            principal: principal.name.clone(),
            team: principal.team.clone(),
            role,
            key: key.key.id(),
            statement,
            is_withdrawn: false,
        })
    }

    /// Whether a rejected signature may hide a trusted principal's refusal. That includes damaged
    /// or unparsable statements of trusted keys, and declared refusals beyond the key search limit.
    fn may_be_refusal(&self, rejected: &Rejected, reason: &Reason, payload: &[u8]) -> bool {
        match reason {
            Reason::BadSignature => true,
            Reason::WrongKeyType { .. } => rejected.names_key_of(self.root),
            Reason::TooMuchToTry => refusal_probe::probe(payload, self.bundle).reads_as_refusal(),
            Reason::Statement(error) => {
                error.is_of_another_layout() || refusal_probe::probe(payload, self.bundle).may_refuse()
            }
            _ => false,
        }
    }
}
