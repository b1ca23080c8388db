//! Chooses hot patch, mitigation by toggle or full update, with the deadline and required roles.
//!
//! Each route is a separate request. The first permitted one wins, in the order of [`Route`], which
//! prefers protection without a restart. Rules about the delta do not match until one exists, so
//! the route may change then. The decision records whether it used a delta.

use std::collections::BTreeSet;

use cedar_policy::Entities;
use serde::Serialize;

use crate::cedar::{self, SharedContext};
use crate::count;
use crate::decide::MatchedRule;
use crate::error::RequestError;
use crate::model::{CaseFacts, Facts, Kind, Principal, Route};
use crate::pack::{MatchedRules, Pack};
use crate::timestamp::Moment;

/// The role whose holders the rules for signing narrow down.
const REVIEWER: &str = "reviewer";

/// The route chosen for a case.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RouteDecision {
    /// The route; `None` if the pack leaves none open.
    pub route: Option<Route>,
    /// Whether facts of a delta were there.
    pub with_delta: bool,
    /// When it has to be done; `None` for the next upgrade.
    pub due: Option<Moment>,
    /// The roles that must be filled.
    pub roles: Vec<Role>,
    /// The verdict for each route.
    pub routes: Vec<RouteVerdict>,
}

/// The verdict for one route.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RouteVerdict {
    /// The route.
    pub route: Route,
    /// Whether it is open.
    pub open: bool,
    /// The rules that matched, those against it first.
    pub rules: Vec<MatchedRule>,
    /// Rules that could not be evaluated. Each closes the route.
    pub failed: Vec<String>,
}

/// A role that has to be filled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Role {
    /// Its name.
    pub role: String,
    /// The principals who could fill it. Once a delta exists, reviewers are limited to those
    /// permitted to review it.
    pub could: Vec<String>,
}

/// Decides the route.
///
/// # Errors
/// The request is invalid.
pub fn route(pack: &Pack, facts: &Facts, principals: &[Principal]) -> Result<RouteDecision, RequestError> {
    count::check_principals(principals)?;
    count::check_facts(facts)?;
    let case = facts.case.as_ref().ok_or(RequestError::Missing("case"))?;
    let entities = cedar::entities(None, principals)?;
    let mut answers = Vec::new();
    for route in Route::ALL {
        let request = cedar::route_request(facts, case, route.word())?;
        answers.push((route, pack.ask(&request, &entities)));
    }
    let chosen = answers.iter().find(|(_, matched)| matched.allow());
    let roles = chosen.map(|(_, matched)| roles(pack, facts, principals, &entities, matched)).transpose()?;
    Ok(RouteDecision {
        route: chosen.map(|(route, _)| *route),
        with_delta: facts.patch.is_some(),
        due: chosen.and_then(|(_, matched)| due(case, matched)),
        roles: roles.unwrap_or_default(),
        routes: answers.iter().map(|(route, matched)| verdict(*route, matched)).collect(),
    })
}

fn verdict(route: Route, matched: &MatchedRules<'_>) -> RouteVerdict {
    RouteVerdict {
        route,
        open: matched.allow(),
        rules: matched.forbids.iter().chain(&matched.permits).map(|rule| MatchedRule::of(rule)).collect(),
        failed: matched.failed.clone(),
    }
}

/// The earliest of the case's own due time and of those of the rules that matched for the route.
fn due(case: &CaseFacts, matched: &MatchedRules<'_>) -> Option<Moment> {
    let within = matched.permits.iter().filter_map(|rule| rule.within_s);
    within.map(|seconds| case.opened.plus(seconds)).chain(case.due).min()
}

/// The roles that the rules for the route name, in their order.
fn roles(
    pack: &Pack,
    facts: &Facts,
    principals: &[Principal],
    entities: &Entities,
    matched: &MatchedRules<'_>,
) -> Result<Vec<Role>, RequestError> {
    let mut roles: Vec<Role> = Vec::new();
    for role in matched.permits.iter().flat_map(|rule| &rule.roles) {
        if roles.iter().any(|other| other.role == *role) {
            continue;
        }
        let mut could: Vec<&Principal> =
            principals.iter().filter(|person| person.can_sign && person.roles.contains(role)).collect();
        if role == REVIEWER {
            could = independent(pack, facts, principals, entities, could)?;
        }
        roles.push(Role {
            role: role.clone(),
            could: could.iter().map(|person| person.name.clone()).collect(),
        });
    }
    Ok(roles)
}

/// Those of `reviewers` whom the rules let review this patch. Before there is a patch all may.
fn independent<'a>(
    pack: &Pack,
    facts: &Facts,
    principals: &'a [Principal],
    entities: &Entities,
    reviewers: Vec<&'a Principal>,
) -> Result<Vec<&'a Principal>, RequestError> {
    let Some(patch) = &facts.patch else { return Ok(reviewers) };
    let authors: BTreeSet<String> = facts.authors.iter().cloned().collect();
    let teams =
        principals.iter().filter(|person| authors.contains(&person.name)).map(|person| person.team.clone());
    let author_teams = teams.collect();
    let shared = SharedContext { facts, authors: &authors, author_teams: &author_teams };
    let mut may = Vec::new();
    for person in reviewers {
        let action = Kind::Reviewed.action();
        let request = cedar::signing_request(&shared, patch, &person.name, action, facts.now)?;
        if pack.ask(&request, entities).allow() {
            may.push(person);
        }
    }
    Ok(may)
}
