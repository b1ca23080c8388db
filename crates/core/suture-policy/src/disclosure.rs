//! Decides whether the advisory of a case may be published.
//!
//! A pack needs no rule for this question. The answer is yes unless a `forbid` that names the action
//! `disclose` applies, or can't be evaluated.

use serde::Serialize;

use crate::decide::MatchedRule;
use crate::error::RequestError;
use crate::model::{Facts, Principal};
use crate::pack::Pack;
use crate::protection::Protection;
use crate::{cedar, count};

/// Whether an advisory may be published.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DisclosureDecision {
    /// The answer.
    pub allowed: bool,
    /// The rules that forbid it.
    pub rules: Vec<MatchedRule>,
    /// What each of them needs.
    pub missing: Vec<String>,
    /// Rules that could not be evaluated. Each forbids it.
    pub failed: Vec<String>,
}

/// Decides on disclosure. `protection` is absent if no server was asked.
///
/// # Errors
/// The request is invalid.
pub fn disclose(
    pack: &Pack,
    facts: &Facts,
    protection: Option<&Protection>,
    principals: &[Principal],
) -> Result<DisclosureDecision, RequestError> {
    count::check_principals(principals)?;
    count::check_facts(facts)?;
    protection.map_or(Ok(()), Protection::check)?;
    let case = facts.case.as_ref().ok_or(RequestError::Missing("case"))?;
    let request = cedar::disclosure_request(facts, case, protection)?;
    let matched = pack.ask(&request, &cedar::entities(None, principals)?);
    Ok(DisclosureDecision {
        allowed: matched.forbids.is_empty() && matched.failed.is_empty(),
        rules: matched.forbids.iter().map(|rule| MatchedRule::of(rule)).collect(),
        missing: matched.forbids.iter().map(|rule| rule.needs.clone().unwrap_or_default()).collect(),
        failed: matched.failed,
    })
}
