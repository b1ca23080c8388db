//! Applies the signing rules to each statement and records why any is excluded.
//!
//! A person counts once per statement kind, however many keys they use. For refusals and
//! rehearsals, each person's latest statement counts. Within the same second, the one that blocks
//! the patch wins.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cedar_policy::Entities;
use serde::Serialize;

use crate::cedar::{self, SharedContext};
use crate::error::RequestError;
use crate::ledger::Ledger;
use crate::model::{
    Facts, Kind, NAME_BYTES_MAX, PatchFacts, PolicyRequest, Principal, RequestKind, Statement,
};
use crate::pack::Pack;
use crate::rule::Rule;
use crate::timestamp::Moment;

/// Maximum number of statements about one patch.
pub const STATEMENTS_MAX: usize = 1_000;
/// Maximum number of people in a trust root: as many as the format of one allows.
pub const PRINCIPALS_MAX: usize = 1_024;
/// Maximum number of roles of one person, labels of one node, authors that a bundle names.
pub const NAMES_MAX: usize = 100;
/// How far the clock of a signer may be ahead, in seconds.
pub const CLOCK_AHEAD_S_MAX: i64 = 300;

/// A statement that does not count.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct IgnoredStatement {
    /// The signer.
    pub by: String,
    /// The kind of statement.
    pub kind: Kind,
    /// When it was signed.
    pub at: Moment,
    /// Why it does not count.
    pub why: Why,
}

/// Why a statement does not count.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "code", rename_all = "kebab-case")]
pub enum Why {
    /// The signer is not in the trust root.
    Unknown,
    /// It concerns another patch.
    OtherDigest,
    /// It is dated in the future.
    Future,
    /// It names a team that the signer is not in.
    OtherTeam {
        /// The team.
        team: String,
    },
    /// It names a role that the signer does not hold.
    OtherRole {
        /// The role.
        role: String,
    },
    /// It needs a reason and gives none.
    NoReason,
    /// It does not say how the rehearsal ended.
    NoResult,
    /// A later statement by the same signer replaces it.
    Superseded,
    /// Rules forbid it.
    Forbidden {
        /// Their names.
        rules: Vec<String>,
    },
    /// No rule permits it.
    NotPermitted,
}

impl Why {
    /// The rules that keep the statement from counting, or a code if it is not a matter of rules.
    pub fn names(&self) -> Vec<String> {
        let code = match self {
            Self::Forbidden { rules } => return rules.clone(),
            Self::Unknown => "unknown",
            Self::OtherDigest => "other-digest",
            Self::Future => "future",
            Self::OtherTeam { .. } => "other-team",
            Self::OtherRole { .. } => "other-role",
            Self::NoReason => "no-reason",
            Self::NoResult => "no-result",
            Self::Superseded => "superseded",
            Self::NotPermitted => "not-permitted",
        };
        vec![code.to_owned()]
    }
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown => f.write_str("the signer is not in the trust root"),
            Self::OtherDigest => f.write_str("it speaks of another patch"),
            Self::Future => f.write_str("it is dated in the future"),
            Self::OtherTeam { team } => write!(f, "it names team `{team}`, which the signer is not in"),
            Self::OtherRole { role } => write!(f, "it names role `{role}`, which the signer does not hold"),
            Self::NoReason => f.write_str("it needs a reason, and gives none"),
            Self::NoResult => f.write_str("it does not say how the rehearsal ended"),
            Self::Superseded => f.write_str("the signer has said something later"),
            Self::Forbidden { rules } => write!(f, "forbidden by {}", rules.join(", ")),
            Self::NotPermitted => f.write_str("no rule permits the signer to say so"),
        }
    }
}

/// The outcome of counting.
pub(crate) struct Count<'a, 'p> {
    pub(crate) ledger: Ledger<'a>,
    pub(crate) set_aside: Vec<IgnoredStatement>,
    pub(crate) authors: BTreeSet<String>,
    pub(crate) author_teams: BTreeSet<String>,
    /// Rules for signing that matched.
    pub(crate) matching: BTreeMap<&'p str, &'p Rule>,
    /// Rules for signing that could not be evaluated.
    pub(crate) failed: Vec<String>,
}

/// Checks the sizes of a request before anything is made of it.
pub(crate) fn check(query: &PolicyRequest<'_>) -> Result<(), RequestError> {
    let facts = query.facts;
    limit("statements", query.statements.len(), STATEMENTS_MAX)?;
    limit("authors", facts.authors.len(), NAMES_MAX)?;
    check_principals(query.principals)?;
    for statement in query.statements {
        name("the signer of a statement", &statement.by)?;
    }
    if let RequestKind::Run { node, .. }
    | RequestKind::Activate { node, .. }
    | RequestKind::Install { node, .. } = query.ask
    {
        name("the name of the node", &node.name)?;
        limit("labels of the node", node.labels.len(), NAMES_MAX)?;
        node.labels.iter().try_for_each(|label| name("a label of the node", label))?;
    }
    check_facts(facts)
}

/// Validates the facts.
pub(crate) fn check_facts(facts: &Facts) -> Result<(), RequestError> {
    facts.authors.iter().try_for_each(|author| name("an author", author))?;
    if let Some(case) = &facts.case {
        name("the name of the case", &case.id)?;
        name("the team that owns the case", &case.owner)?;
    }
    if let Some(patch) = &facts.patch {
        name("the digest of the patch", &patch.digest)?;
    }
    match facts.emergency {
        Some(emergency) if emergency.ends < emergency.started => Err(RequestError::Emergency),
        _ => Ok(()),
    }
}

/// Checks a trust root.
pub(crate) fn check_principals(principals: &[Principal]) -> Result<(), RequestError> {
    limit("people in the trust root", principals.len(), PRINCIPALS_MAX)?;
    let mut seen = BTreeSet::new();
    for person in principals {
        name("the name of a person", &person.name)?;
        name("the team of a person", &person.team)?;
        limit("roles of a person", person.roles.len(), NAMES_MAX)?;
        person.roles.iter().try_for_each(|role| name("a role", role))?;
        if !seen.insert(&person.name) {
            return Err(RequestError::Twice(person.name.clone()));
        }
    }
    Ok(())
}

/// Counts what has been signed about `patch`.
pub(crate) fn count<'a, 'p>(
    pack: &'p Pack,
    query: &PolicyRequest<'a>,
    patch: &PatchFacts,
    entities: &Entities,
) -> Result<Count<'a, 'p>, RequestError> {
    let mut genuine = Vec::new();
    let mut set_aside = Vec::new();
    for statement in query.statements {
        match check_statement(query, patch, statement) {
            Ok(person) => genuine.push((statement, person)),
            Err(why) => set_aside.push(aside(statement, why)),
        }
    }
    let (authors, author_teams) = authors(query, &genuine);
    let shared = SharedContext { facts: query.facts, authors: &authors, author_teams: &author_teams };
    let (mut matching, mut failed) = (BTreeMap::new(), BTreeSet::new());
    let mut permitted = Vec::new();
    for (statement, person) in genuine {
        let action = statement.kind.action();
        let request = cedar::signing_request(&shared, patch, &person.name, action, statement.at)?;
        let matched = pack.ask(&request, entities);
        failed.extend(matched.failed.iter().cloned());
        matching.extend(matched.permits.iter().chain(&matched.forbids).map(|rule| (rule.id.as_str(), *rule)));
        // Refusals and withdrawals count regardless of the rules.
        if matched.allow() || matches!(statement.kind, Kind::Refused | Kind::Withdrawn) {
            permitted.push((statement, person));
        } else if matched.forbids.is_empty() {
            set_aside.push(aside(statement, Why::NotPermitted));
        } else {
            let rules = matched.forbids.iter().map(|rule| rule.id.clone()).collect();
            set_aside.push(aside(statement, Why::Forbidden { rules }));
        }
    }
    let ledger = latest(permitted, &mut set_aside);
    Ok(Count { ledger, set_aside, authors, author_teams, matching, failed: failed.into_iter().collect() })
}

/// Runs the checks that do not depend on rules, and returns the signer.
fn check_statement<'a>(
    query: &PolicyRequest<'a>,
    patch: &PatchFacts,
    statement: &Statement,
) -> Result<&'a Principal, Why> {
    let person = query.principals.iter().find(|person| person.name == statement.by).ok_or(Why::Unknown)?;
    let blank = |text: &Option<String>| text.as_ref().is_none_or(|text| text.trim().is_empty());
    match statement {
        _ if statement.digest != patch.digest => Err(Why::OtherDigest),
        // A blocking statement skips the remaining checks, to fail safe.
        _ if stops(statement) => Ok(person),
        _ if statement.at > query.facts.now.plus(CLOCK_AHEAD_S_MAX) => Err(Why::Future),
        Statement { team: Some(team), .. } if *team != person.team => {
            Err(Why::OtherTeam { team: team.clone() })
        }
        Statement { role: Some(role), .. } if !person.roles.contains(role) => {
            Err(Why::OtherRole { role: role.clone() })
        }
        Statement { kind: Kind::AcceptedLaxer, reason, .. } if blank(reason) => Err(Why::NoReason),
        Statement { kind: Kind::Rehearsed, passed: None, .. } => Err(Why::NoResult),
        _ => Ok(person),
    }
}

/// Whether a statement is a refusal or a failed rehearsal.
fn stops(statement: &Statement) -> bool {
    statement.kind == Kind::Refused || (statement.kind == Kind::Rehearsed && statement.passed == Some(false))
}

/// Names and teams of the authors: those whom the bundle names, and whoever has signed so,
/// permitted or not.
fn authors(
    query: &PolicyRequest<'_>,
    genuine: &[(&Statement, &Principal)],
) -> (BTreeSet<String>, BTreeSet<String>) {
    let signed = genuine.iter().filter(|(statement, _)| statement.kind == Kind::Authored);
    let signed = signed.map(|(_, person)| person.name.clone());
    let authors: BTreeSet<String> = signed.chain(query.facts.authors.iter().cloned()).collect();
    let known = query.principals.iter().filter(|person| authors.contains(&person.name));
    let teams = known.map(|person| person.team.clone()).collect();
    (authors, teams)
}

/// Enters what is permitted into the ledger, later statements over earlier ones.
fn latest<'a>(
    mut permitted: Vec<(&Statement, &'a Principal)>,
    set_aside: &mut Vec<IgnoredStatement>,
) -> Ledger<'a> {
    permitted.sort_by_key(|(statement, person)| (statement.at, stops(statement), person.name.as_str()));
    let mut ledger = Ledger::default();
    let mut last: BTreeMap<(&str, bool), &Statement> = BTreeMap::new();
    for (statement, person) in permitted {
        let is_rehearsal = statement.kind == Kind::Rehearsed;
        if is_rehearsal || matches!(statement.kind, Kind::Refused | Kind::Withdrawn) {
            let earlier = last.insert((person.name.as_str(), is_rehearsal), statement);
            set_aside.extend(earlier.map(|earlier| aside(earlier, Why::Superseded)));
        }
        match (statement.kind, statement.passed) {
            (Kind::Rehearsed, Some(false)) => {
                ledger.signers.entry(Kind::Rehearsed).or_default().remove(person);
                ledger.failed.insert(person);
            }
            (kind, _) => ledger.add(kind, person),
        }
        if is_rehearsal && (stops(statement) || !statement.verified) {
            ledger.verified.remove(person);
        }
    }
    ledger
}

fn aside(statement: &Statement, why: Why) -> IgnoredStatement {
    IgnoredStatement { by: statement.by.clone(), kind: statement.kind, at: statement.at, why }
}

fn limit(what: &'static str, count: usize, limit: usize) -> Result<(), RequestError> {
    if count > limit { Err(RequestError::TooMany { what, count, limit }) } else { Ok(()) }
}

fn name(what: &'static str, name: &str) -> Result<(), RequestError> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX { Err(RequestError::Name(what)) } else { Ok(()) }
}
