//! Builds the policy request for a patch and evaluates it.

use jiff::Timestamp;
use suture_patch::Method;
use suture_policy::{
    CaseFacts, Class, Decision, Facts, PatchFacts, PolicyRequest, RequestError, RequestKind, Switch, decide,
};
use suture_trust::{Lines, Verified, verify};
use thiserror::Error;

use crate::refusal::{ActiveRefusal, active_refusals};
use crate::unverifiable::{UnverifiableLines, unverifiable_lines};
use crate::{Authority, Gaps, Patch, facts, statements};

/// The intended use of a patch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Use {
    /// It is put into processes of this node; its code runs at once unless it stays dark. A full update is installed.
    Run {
        /// Whether its code stays off.
        dark: bool,
    },
    /// An applied patch is switched on.
    Activate,
    /// An applied patch is switched on, and takes effect at a point that its group has agreed on.
    ActivateAtPoint,
    /// It is put into the channel by somebody of the trust root.
    Publish {
        /// The publisher's name.
        by: String,
        /// Whether only its recipients can read it there.
        encrypted: bool,
        /// Number of findings of the leak check.
        leaks: u64,
    },
}

/// The decision and its inputs.
#[derive(Debug)]
pub struct Authorization {
    /// The accepted and rejected statements.
    pub verified: Verified,
    /// Number of lines by untrusted signers that were dropped for exceeding the limit.
    pub left_out: usize,
    /// The active refusals.
    pub refusals: Vec<ActiveRefusal>,
    /// The facts computed from the patch.
    pub facts: PatchFacts,
    /// The requested action.
    pub ask: RequestKind,
    /// The decision of the rules.
    pub decision: Decision,
    /// What the author can do about a denial that a lack of marks has caused.
    pub way_out: Option<&'static str>,
}

/// A failure to reach a decision. Callers must treat it as a denial.
#[derive(Debug, Error)]
pub enum AuthorizeError {
    /// An unreadable line may be a refusal.
    #[error("{0}")]
    Doubtful(UnverifiableLines),
    /// The dossier is incomplete or wrong.
    #[error("{0}")]
    Incomplete(Gaps),
    /// The policy request is invalid.
    #[error(transparent)]
    PolicyRequest(#[from] RequestError),
}

/// Decides whether `authority` permits the `wanted` use of `patch` at `now`, given the statements
/// in `lines`.
///
/// The case facts come from the caller, never from the patch. Rules about a case do not match
/// without one.
///
/// # Errors
/// The dossier has gaps, a line may be an unreadable refusal, or the request is invalid.
pub fn authorize(
    authority: &Authority,
    patch: &Patch,
    lines: &Lines,
    wanted: &Use,
    case: Option<&CaseFacts>,
    now: Timestamp,
) -> Result<Authorization, AuthorizeError> {
    patch.gaps.clone().map_or(Ok(()), |gaps| Err(AuthorizeError::Incomplete(gaps)))?;
    let verified = verify(&authority.root, patch.digest, lines.envelopes(), now);
    unverifiable_lines(&verified, lines).map_or(Ok(()), |lines| Err(AuthorizeError::Doubtful(lines)))?;
    let mut patch_facts = facts::of(patch);
    patch_facts.unknown_state |= verified.probed().doubt.is_some();
    if let Use::Publish { encrypted, leaks, .. } = wanted {
        patch_facts.encrypted = *encrypted;
        patch_facts.leaks = *leaks;
    }
    let facts = Facts {
        now: statements::moment(now),
        case: case.cloned(),
        patch: Some(patch_facts.clone()),
        emergency: statements::emergency(&verified),
        authors: Vec::new(),
    };
    let statements = statements::statements(&verified, patch, now);
    let ask = ask(authority, patch.method, wanted);
    let principals = authority.principals(now);
    let request =
        PolicyRequest { ask: &ask, facts: &facts, statements: &statements, principals: &principals };
    let decision = decide(&authority.pack, &request)?;
    let refusals = active_refusals(&authority.root, &verified, now);
    // A denial that a local patch would get too is not for a lack of marks.
    let is_for_class = || {
        let local = PatchFacts {
            computed: Class::Local,
            declared: Class::Local,
            unmatched: 0,
            ..patch_facts.clone()
        };
        let facts = Facts { patch: Some(local), ..facts.clone() };
        let forbidding = |decision: &Decision| decision.rules.iter().filter(|rule| rule.forbids).count();
        decide(&authority.pack, &PolicyRequest { facts: &facts, ..request })
            .is_ok_and(|as_local| forbidding(&as_local) < forbidding(&decision))
    };
    let way_out = facts::way_out(patch).filter(|_| !decision.allowed && is_for_class());
    Ok(Authorization {
        verified,
        left_out: lines.left_out,
        refusals,
        facts: patch_facts,
        ask,
        decision,
        way_out,
    })
}

fn ask(authority: &Authority, method: Method, wanted: &Use) -> RequestKind {
    let node = authority.node.clone();
    match wanted {
        Use::Run { .. } if method.is_update() => {
            RequestKind::Install { node, agreed_point: method == Method::UpdateAtPoint }
        }
        Use::Run { dark } => RequestKind::Run { node, switch: if *dark { Switch::Dark } else { Switch::On } },
        // A single machine cannot establish a group-wide activation point.
        Use::Activate => RequestKind::Activate { node, agreed_point: false },
        Use::ActivateAtPoint => RequestKind::Activate { node, agreed_point: true },
        Use::Publish { by, .. } => RequestKind::Publish { by: by.clone() },
    }
}
