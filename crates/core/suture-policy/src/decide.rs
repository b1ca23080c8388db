//! Decides a request and reports the state of each requirement.
//!
//! Cedar evaluates the request several times:
//! - Unchanged, which gives the decision.
//! - Without statements, with and without the emergency. The forbidding rules are the requirements.
//!   Those that no longer forbid with the statements are met (`There`).
//! - Without the emergency. A rule that forbids only then is `Owed` until the emergency ends.
//! - At the start of the emergency. A rule that forbids now but did not then is `Overdue`.
//! - Without the statements that a rule requires, and with only those that settle the consensus
//!   class. A rule that matches in neither case is `NotNeeded` for the effective class.
//!
//! A refusal blocks the patch until its signer withdraws it, regardless of the rules.

use std::collections::{BTreeMap, BTreeSet};

use cedar_policy::Entities;
use serde::Serialize;

use crate::cedar::{self, Requester, Scenario, SharedContext, Use};
use crate::count::{self, Count, IgnoredStatement};
use crate::error::RequestError;
use crate::ledger::Ledger;
use crate::model::{Class, Kind, PatchFacts, PolicyRequest, Principal, RequestKind, Switch};
use crate::pack::{MatchedRules, Pack};
use crate::rule::{Effect, Rule};
use crate::timestamp::Moment;

mod candidates;

/// The answer to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Decision {
    /// Whether the request is allowed.
    pub allowed: bool,
    /// Every rule that matched on the request itself, those that forbid first.
    pub rules: Vec<MatchedRule>,
    /// One requirement per rule that forbids, or would forbid without the existing statements.
    pub requirements: Vec<Requirement>,
    /// The signers of active refusals. Each blocks the patch regardless of the rules.
    pub refused_by: Vec<Principal>,
    /// Statements that do not count.
    pub set_aside: Vec<IgnoredStatement>,
    /// Rules for signing that matched on one of the statements.
    pub signing_rules: Vec<String>,
    /// The consensus class that counts.
    pub class: Class,
    /// Rules that could not be evaluated. Each denies.
    pub failed: Vec<String>,
}

/// A rule that matched.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct MatchedRule {
    /// Its name.
    pub rule: String,
    /// Whether it forbids.
    pub forbids: bool,
    /// The rule as a sentence.
    pub says: String,
    /// The file that defines it.
    pub file: String,
    /// The line.
    pub line: usize,
}

/// The requirement of one rule, and its state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Requirement {
    /// The rule.
    pub rule: String,
    /// The requirement in words, from `@needs`.
    pub needs: String,
    /// The rule as a sentence.
    pub says: String,
    /// Whether the requirement is met.
    pub state: RequirementState,
    /// The statement that it asks for, if it asks for one.
    pub kind: Option<Kind>,
    /// The people who have signed such a statement.
    pub there: Vec<Principal>,
    /// The people whose statement would help.
    pub could: Vec<Principal>,
    /// The deadline of a deferred requirement.
    pub until: Option<Moment>,
}

impl Requirement {
    /// The command that gives the statement which it asks for.
    pub fn command(&self) -> Option<&'static str> {
        Some(match self.kind? {
            Kind::Authored => "suture sign --role author --key KEY BUNDLE",
            Kind::Built => "suture sign --role builder --key KEY BUNDLE",
            Kind::Reproduced => "suture reproduce --key KEY BUNDLE",
            Kind::Rehearsed => "suture rehearse --key KEY BUNDLE",
            Kind::Reviewed => "suture sign --role reviewer --key KEY BUNDLE",
            Kind::Approved => "suture sign --role ROLE --statement approved --key KEY BUNDLE",
            Kind::Refused | Kind::Withdrawn => "suture sign --role ROLE --withdraw --key KEY BUNDLE",
            Kind::AcceptedLaxer => {
                "suture sign --role reviewer --statement laxer --reason TEXT --key KEY BUNDLE"
            }
            Kind::DeclaredEmergency => {
                "suture sign --role commander --statement emergency --duration TIME --reason TEXT --key KEY BUNDLE"
            }
        })
    }
}

/// Whether the requirement is met.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum RequirementState {
    /// Not met, and the deadline has passed.
    Overdue,
    /// Not met.
    Missing,
    /// Deferred until the emergency ends.
    Owed,
    /// Met.
    There,
    /// Required only for another consensus class.
    NotNeeded,
}

/// Evaluates a request against `pack`.
///
/// # Errors
/// The request is invalid. Callers must treat that as a denial.
pub fn decide(pack: &Pack, query: &PolicyRequest<'_>) -> Result<Decision, RequestError> {
    count::check(query)?;
    let patch = query.facts.patch.as_ref().ok_or(RequestError::Missing("patch"))?;
    let usage = usage(query)?;
    let entities = usage.entities(query.principals)?;
    let counted = count::count(pack, query, patch, &entities)?;
    let evaluator = Evaluator::new(pack, query, patch, usage, &entities, &counted);
    let facts = query.facts;

    let actual = evaluator.ask(evaluator.actual_scenario())?;
    let asked = evaluator.asked(&Ledger::default())?;
    let without_emergency = match facts.emergency {
        None => actual.clone(),
        Some(_) => evaluator.ask(Scenario { emergency: None, ..evaluator.actual_scenario() })?,
    };
    let at_start = match facts.emergency {
        Some(emergency) if facts.now >= emergency.ends => {
            Some(evaluator.ask(Scenario { now: emergency.started, ..evaluator.actual_scenario() })?)
        }
        _ => None,
    };
    let state_of = |rule: &Rule| {
        let is_forbidding =
            |matched: &MatchedRules<'_>| matched.forbids.iter().any(|other| other.id == rule.id);
        match (is_forbidding(&actual), is_forbidding(&without_emergency)) {
            (true, _) if at_start.as_ref().is_some_and(|matched| !is_forbidding(matched)) => {
                RequirementState::Overdue
            }
            (true, _) => RequirementState::Missing,
            (false, true) => RequirementState::Owed,
            (false, false) => RequirementState::There,
        }
    };
    let needed = evaluator.needed(&asked)?;
    let state_of = |rule: &Rule| match state_of(rule) {
        RequirementState::There if !needed.contains(rule.id.as_str()) => RequirementState::NotNeeded,
        state => state,
    };
    let concerned = asked.iter().chain(&actual.forbids).chain(&without_emergency.forbids);
    let concerned: BTreeMap<_, &Rule> =
        concerned.map(|rule| ((&rule.file, rule.line, &rule.id), *rule)).collect();
    let requirements = concerned.values().map(|rule| evaluator.requirement(rule, state_of(rule)));
    let mut requirements = requirements.collect::<Result<Vec<_>, _>>()?;
    requirements.sort_by_key(|requirement| requirement.state);
    // A statement that no rule could judge may have been a refusal.
    let failed: Vec<String> = counted.failed.iter().chain(&actual.failed).cloned().collect();
    let refused_by: Vec<Principal> =
        counted.ledger.of(Kind::Refused).iter().map(|person| (*person).clone()).collect();
    Ok(Decision {
        allowed: actual.allow() && failed.is_empty() && refused_by.is_empty(),
        rules: actual.forbids.iter().chain(&actual.permits).map(|rule| MatchedRule::of(rule)).collect(),
        requirements,
        refused_by,
        class: patch.class(counted.ledger.accepts_laxer()),
        signing_rules: counted.matching.keys().map(|&id| id.to_owned()).collect(),
        failed,
        set_aside: counted.set_aside,
    })
}

/// Returns whether `by` may sign this kind of statement now, and the rules that matched.
///
/// # Errors
/// The request is invalid.
pub fn may_sign(
    pack: &Pack,
    query: &PolicyRequest<'_>,
    by: &str,
    kind: Kind,
) -> Result<(bool, Vec<MatchedRule>), RequestError> {
    count::check(query)?;
    let patch = query.facts.patch.as_ref().ok_or(RequestError::Missing("patch"))?;
    let usage = usage(query)?;
    let entities = usage.entities(query.principals)?;
    let counted = count::count(pack, query, patch, &entities)?;
    let evaluator = Evaluator::new(pack, query, patch, usage, &entities, &counted);
    let person = query.principals.iter().find(|person| person.name == by);
    let person = person.ok_or_else(|| RequestError::Unknown(by.to_owned()))?;
    let matched = evaluator.signing(person, kind)?;
    let spoken = matched.forbids.iter().chain(&matched.permits).map(|rule| MatchedRule::of(rule)).collect();
    Ok((matched.allow(), spoken))
}

impl MatchedRule {
    pub(crate) fn of(rule: &Rule) -> Self {
        Self {
            rule: rule.id.clone(),
            forbids: rule.effect == Effect::Forbid,
            says: rule.says.clone(),
            file: rule.file.clone(),
            line: rule.line,
        }
    }
}

/// One request with everything that does not change between its evaluations.
pub(crate) struct Evaluator<'s, 'a, 'p> {
    pack: &'p Pack,
    pub(crate) query: &'s PolicyRequest<'a>,
    patch: &'s PatchFacts,
    counted: &'s Count<'a, 'p>,
    shared: SharedContext<'s>,
    usage: Use<'a>,
    entities: &'s Entities,
}

impl<'s, 'a, 'p> Evaluator<'s, 'a, 'p> {
    fn new(
        pack: &'p Pack,
        query: &'s PolicyRequest<'a>,
        patch: &'s PatchFacts,
        usage: Use<'a>,
        entities: &'s Entities,
        counted: &'s Count<'a, 'p>,
    ) -> Self {
        let (authors, author_teams) = (&counted.authors, &counted.author_teams);
        let shared = SharedContext { facts: query.facts, authors, author_teams };
        Self { pack, query, patch, counted, shared, usage, entities }
    }

    fn actual_scenario(&self) -> Scenario<'s, 'a> {
        let facts = self.query.facts;
        Scenario { now: facts.now, emergency: facts.emergency, ledger: &self.counted.ledger }
    }

    fn ask(&self, scenario: Scenario<'_, '_>) -> Result<MatchedRules<'p>, RequestError> {
        let request = cedar::use_request(&self.shared, self.patch, self.usage, scenario)?;
        Ok(self.pack.ask(&request, self.entities))
    }

    /// Returns the rules that forbid given `ledger`, with or without the emergency.
    fn asked(&self, ledger: &Ledger<'a>) -> Result<Vec<&'p Rule>, RequestError> {
        let mut asked = BTreeMap::new();
        let emergency = self.query.facts.emergency.map(Some);
        for emergency in [None].into_iter().chain(emergency) {
            let matched = self.ask(Scenario { now: self.query.facts.now, emergency, ledger })?;
            asked.extend(matched.forbids.iter().map(|rule| (rule.id.as_str(), *rule)));
        }
        Ok(asked.into_values().collect())
    }

    /// Returns the rules that the effective class requires, and those satisfied only by their
    /// `@cure` statements.
    fn needed(&self, asked: &[&'p Rule]) -> Result<BTreeSet<&'p str>, RequestError> {
        let ledger = &self.counted.ledger;
        let class_alone = self.asked(&ledger.only(Kind::AcceptedLaxer))?;
        let mut needed: BTreeSet<&str> = class_alone.iter().map(|rule| rule.id.as_str()).collect();
        let cures: BTreeSet<Kind> = asked
            .iter()
            .filter(|rule| !needed.contains(rule.id.as_str()))
            .filter_map(|rule| rule.cure)
            .collect();
        for cure in cures {
            let forbids = self.asked(&ledger.without(cure))?;
            needed.extend(forbids.iter().filter(|rule| rule.cure == Some(cure)).map(|rule| rule.id.as_str()));
        }
        Ok(needed)
    }

    fn requirement(&self, rule: &Rule, state: RequirementState) -> Result<Requirement, RequestError> {
        let there = rule.cure.map(|kind| self.counted.ledger.of(kind)).into_iter().flatten();
        let could = match rule.cure {
            Some(kind) if !matches!(state, RequirementState::There | RequirementState::NotNeeded) => {
                candidates::find(self, rule, kind, state)?
            }
            _ => Vec::new(),
        };
        Ok(Requirement {
            rule: rule.id.clone(),
            needs: rule.needs.clone().unwrap_or_else(|| rule.says.clone()),
            says: rule.says.clone(),
            state,
            kind: rule.cure,
            there: there.map(|person| (*person).clone()).collect(),
            could: could.into_iter().cloned().collect(),
            until: self
                .query
                .facts
                .emergency
                .filter(|_| state == RequirementState::Owed)
                .map(|emergency| emergency.ends),
        })
    }

    /// Evaluates whether `person` may sign this kind of statement now.
    pub(crate) fn signing(&self, person: &Principal, kind: Kind) -> Result<MatchedRules<'p>, RequestError> {
        let now = self.query.facts.now;
        let request = cedar::signing_request(&self.shared, self.patch, &person.name, kind.action(), now)?;
        Ok(self.pack.ask(&request, self.entities))
    }

    /// Whether `rule` would stop matching if `people` signed this kind of statement now.
    pub(crate) fn is_satisfied_by(
        &self,
        rule: &Rule,
        kind: Kind,
        state: RequirementState,
        people: &[&'a Principal],
    ) -> Result<bool, RequestError> {
        let mut ledger = self.counted.ledger.clone();
        for person in people {
            ledger.add(kind, person);
        }
        let emergency = self.query.facts.emergency.filter(|_| state != RequirementState::Owed);
        let scenario = Scenario { now: self.query.facts.now, emergency, ledger: &ledger };
        let request = cedar::use_request(&self.shared, self.patch, self.usage, scenario)?;
        let response = cedar_policy::Authorizer::new().is_authorized(&request, &rule.alone, self.entities);
        let diagnostics = response.diagnostics();
        Ok(diagnostics.reason().next().is_none() && diagnostics.errors().next().is_none())
    }

    /// Returns the principals who have no counted statement of this kind.
    pub(crate) fn without_statement(&self, kind: Kind) -> impl Iterator<Item = &'a Principal> {
        let there: BTreeSet<&Principal> = match kind {
            // An earlier withdrawal does not rule out another one.
            Kind::Withdrawn => BTreeSet::new(),
            _ => self.counted.ledger.of(kind).iter().copied().collect(),
        };
        self.query.principals.iter().filter(move |person| !there.contains(person))
    }
}

impl Use<'_> {
    fn entities(&self, principals: &[Principal]) -> Result<Entities, RequestError> {
        match self.requester {
            Requester::Node(node) => cedar::entities(Some(node), principals),
            Requester::Person(_) => cedar::entities(None, principals),
        }
    }
}

fn usage<'a>(query: &PolicyRequest<'a>) -> Result<Use<'a>, RequestError> {
    let (requester, switch, agreed_point) = match query.ask {
        RequestKind::Run { node, switch } => (Requester::Node(node), *switch, false),
        RequestKind::Activate { node, agreed_point } | RequestKind::Install { node, agreed_point } => {
            (Requester::Node(node), Switch::On, *agreed_point)
        }
        RequestKind::Publish { by } => {
            let publisher = query.principals.iter().find(|person| person.name == *by);
            let publisher = publisher.ok_or_else(|| RequestError::Unknown(by.clone()))?;
            (Requester::Person(&publisher.name), Switch::Dark, false)
        }
    };
    Ok(Use { action: query.ask.action(), requester, switch, agreed_point })
}
