//! Converts verified statements to the policy's types.

use std::collections::BTreeSet;

use jiff::Timestamp;
use suture_policy::{Emergency, Kind, Moment, Statement};
use suture_trust::{Accepted, Digest, Outcome, Predicate, Verified};

use crate::Patch;

/// Converts the accepted statements, except:
/// - Kinds that rules do not use.
/// - Withdrawn refusals. A withdrawal names its refusal by digest, so no times are compared.
/// - Reproductions by a principal who has not reproduced every delta.
pub(crate) fn statements(verified: &Verified, patch: &Patch, now: Timestamp) -> Vec<Statement> {
    let active = verified.accepted.iter().filter(|accepted| !accepted.is_withdrawn);
    let whole = active.filter(|accepted| {
        accepted.statement.kind() != suture_trust::Kind::Reproduced
            || has_built_all(verified, &accepted.principal, patch)
    });
    whole.filter_map(|accepted| statement(accepted, patch.digest, now)).collect()
}

/// Whether this principal reproduced every delta, in one or more statements. A bundle has deltas
/// for several platforms, and the author does not choose which one a process gets.
fn has_built_all(verified: &Verified, principal: &str, patch: &Patch) -> bool {
    let products: BTreeSet<String> = verified
        .accepted
        .iter()
        .filter(|accepted| accepted.principal == principal)
        .filter_map(|accepted| match &accepted.statement.predicate {
            Predicate::Reproduced(reproduction) => Some(&reproduction.products),
            _ => None,
        })
        .flatten()
        .map(|product| product.digest.sha256.to_string())
        .collect();
    patch.facts().all(|facts| products.contains(&facts.id))
}

/// Returns the earliest declared emergency. A later declaration does not extend it.
pub(crate) fn emergency(verified: &Verified) -> Option<Emergency> {
    let declared = verified.accepted.iter().filter_map(|accepted| match &accepted.statement.predicate {
        Predicate::Emergency(declared) => {
            Some(Emergency { started: moment(declared.signed_on), ends: moment(declared.ends) })
        }
        _ => None,
    });
    declared.min_by_key(|emergency| (emergency.started, emergency.ends))
}

pub(crate) fn moment(at: Timestamp) -> Moment {
    Moment::nearest(at.as_second())
}

fn statement(accepted: &Accepted, digest: Digest, now: Timestamp) -> Option<Statement> {
    let predicate = &accepted.statement.predicate;
    let kind = match predicate {
        Predicate::Authored(_) => Kind::Authored,
        Predicate::Built(_) => Kind::Built,
        Predicate::Reproduced(_) => Kind::Reproduced,
        Predicate::Rehearsed(_) => Kind::Rehearsed,
        Predicate::Reviewed(_) => Kind::Reviewed,
        Predicate::Approved(_) => Kind::Approved,
        Predicate::Refused(_) => Kind::Refused,
        Predicate::Laxer(_) => Kind::AcceptedLaxer,
        Predicate::Emergency(_) => Kind::DeclaredEmergency,
        Predicate::Withdrawn(_) | Predicate::Passed(_) | Predicate::Committed(_) => return None,
    };
    let passed = match predicate {
        Predicate::Rehearsed(result) => Some(result.result == Outcome::Passed),
        _ => None,
    };
    let words = predicate.words();
    Some(Statement {
        by: accepted.principal.clone(),
        team: Some(accepted.team.clone()),
        role: Some(accepted.role.as_str().to_owned()),
        kind,
        // Statements from other tools may lack a time, so default to now.
        at: moment(predicate.signed_on().unwrap_or(now)),
        key: accepted.key.to_string(),
        digest: digest.to_string(),
        reason: (!words.is_empty()).then(|| words.to_owned()),
        passed,
        verified: matches!(predicate, Predicate::Rehearsed(result) if result.evidence() == Some("verified")),
    })
}
