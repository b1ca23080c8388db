//! Finds the people who could meet a requirement. They need a valid key and permission to sign.
//!
//! The rule is evaluated again with their statement added: first for individuals, then for pairs,
//! then for everyone together. The list is thus no longer than needed, and empty if nobody can
//! help.

use super::{Evaluator, RequirementState};
use crate::error::RequestError;
use crate::model::{Kind, Principal};
use crate::rule::Rule;

/// Maximum number of people for whom pairs are tried.
const PAIRED_MAX: usize = 64;

/// Returns the people whose statement of this kind would satisfy `rule`, alone or with others.
pub(super) fn find<'a>(
    evaluator: &Evaluator<'_, 'a, '_>,
    rule: &Rule,
    kind: Kind,
    state: RequirementState,
) -> Result<Vec<&'a Principal>, RequestError> {
    let mut eligible = Vec::new();
    for person in evaluator.without_statement(kind).filter(|person| person.can_sign) {
        if evaluator.signing(person, kind)?.allow() {
            eligible.push(person);
        }
    }
    let helps = |people: &[&'a Principal]| evaluator.is_satisfied_by(rule, kind, state, people);
    if eligible.is_empty() || !helps(&eligible)? {
        return Ok(Vec::new());
    }
    let mut found = Vec::new();
    for person in &eligible {
        if helps(&[person])? {
            found.push(*person);
        }
    }
    if found.is_empty() && eligible.len() <= PAIRED_MAX {
        found = in_pairs(&eligible, helps)?;
    }
    Ok(if found.is_empty() { eligible } else { found })
}

/// Those who help together with one other, where nobody does alone.
fn in_pairs<'a>(
    eligible: &[&'a Principal],
    helps: impl Fn(&[&'a Principal]) -> Result<bool, RequestError>,
) -> Result<Vec<&'a Principal>, RequestError> {
    let mut found = vec![false; eligible.len()];
    for (first, person) in eligible.iter().enumerate() {
        for (second, other) in eligible.iter().enumerate().skip(first + 1) {
            if !(found[first] && found[second]) && helps(&[person, other])? {
                (found[first], found[second]) = (true, true);
            }
        }
    }
    Ok(eligible.iter().zip(found).filter_map(|(person, is_found)| is_found.then_some(*person)).collect())
}
