//! Active refusals: their signers, reasons and how to withdraw them.

use std::fmt;

use jiff::Timestamp;
use serde::Serialize;
use suture_trust::{Digest, Role, TrustRoot, Verified};

/// A refusal that nobody has withdrawn.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ActiveRefusal {
    /// The signer.
    pub by: String,
    /// Their team.
    pub team: String,
    /// In which role.
    pub role: Role,
    /// The claimed signing time.
    pub at: Option<Timestamp>,
    /// The reason given.
    pub reason: String,
    /// SHA-256 of the statement, by which a withdrawal names it.
    pub statement: Digest,
    /// Whether the signer has a valid key now and can thus withdraw it.
    pub can_withdraw: bool,
}

/// Returns the active refusals, sorted by signer and time.
pub(crate) fn active_refusals(root: &TrustRoot, verified: &Verified, now: Timestamp) -> Vec<ActiveRefusal> {
    let active_refusals = verified.refusals().map(|refusal| ActiveRefusal {
        by: refusal.principal.clone(),
        team: refusal.team.clone(),
        role: refusal.role,
        at: refusal.statement.predicate.signed_on(),
        reason: refusal.statement.predicate.words().to_owned(),
        statement: refusal.id,
        can_withdraw: root.principal(&refusal.principal).is_some_and(|person| person.can_sign(now)),
    });
    let mut active_refusals: Vec<ActiveRefusal> = active_refusals.collect();
    active_refusals.sort_by(|a, b| (&a.by, a.at, a.statement).cmp(&(&b.by, b.at, b.statement)));
    active_refusals
}

impl fmt::Display for ActiveRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { by, team, role, reason, statement, can_withdraw, .. } = self;
        write!(f, "{by} ({team}) as {role}: {reason}; ")?;
        if *can_withdraw {
            write!(f, "{by} lifts it, with any key of theirs that holds: suture sign --withdraw={statement}")
        } else {
            write!(
                f,
                "no key of {by} holds now: who owns the trust root gives {by} a new one to withdraw it, or takes {by} out"
            )
        }
    }
}
