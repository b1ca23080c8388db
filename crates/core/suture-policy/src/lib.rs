//! Evaluates Cedar rules over facts and statements, and explains the decision.
//!
//! ```text
//!  *.cedar ─► Pack ─┐                       ┌─► Decision: allowed, every rule that matched, requirements
//!                   │                       │             and who could meet them
//!  Facts ───────────┼─► count ─► decide ────┤
//!  Statements ──────┤  (who may sign what)  │
//!  Principals ──────┘                       ├─► RouteDecision: hot patch, toggle or full update; due; roles
//!                                           └─► DisclosureDecision: whether the advisory may be published
//! ```
//!
//! Rules are written in [Cedar](https://www.cedarpolicy.com) against `policies/suture.cedarschema`.
//! Evaluating them again with changed inputs gives three more results, so rules need not repeat
//! them:
//! - The requirements: rules that forbid when nothing is signed.
//! - The deferred (*owed*) requirements: rules that would forbid without the emergency.
//! - The candidates: people whose signature would satisfy a rule.
//!
//! An evaluation error denies the request. Cedar skips a failing rule, and a skipped `forbid` would
//! bypass the policy.
//!
//! The caller verifies signatures and key ownership. Switching a patch off or reverting it needs no
//! decision, so rollback is always possible.
#![forbid(unsafe_code)]

mod bounds;
mod cedar;
mod count;
mod decide;
mod default_pack;
mod disclosure;
mod error;
pub mod example;
mod ledger;
mod model;
mod pack;
mod protection;
mod route;
mod rule;
mod schema;
mod timestamp;

pub use count::{IgnoredStatement, Why};
pub use decide::{Decision, MatchedRule, Requirement, RequirementState, decide, may_sign};
pub use default_pack::{DEFAULT_EXAMPLES, DEFAULT_PACK, default_pack};
pub use disclosure::{DisclosureDecision, disclose};
pub use error::{PackError, RequestError};
pub use model::{
    CaseFacts, Class, Emergency, Facts, Impact, Impacts, Kind, Node, PatchFacts, PolicyRequest, Principal,
    RequestKind, Route, Score, Severity, Statement, Switch, Verdict,
};
pub use pack::{Pack, Source, UnknownName};
pub use protection::{Group, Protection, Quorum};
pub use route::{Role, RouteDecision, RouteVerdict, route};
pub use rule::{Effect, Rule};
pub use schema::SCHEMA;
pub use timestamp::Moment;

/// Limits on the work that untrusted input can cause.
pub mod limits {
    pub use crate::count::{CLOCK_AHEAD_S_MAX, NAMES_MAX, PRINCIPALS_MAX, STATEMENTS_MAX};
    pub use crate::model::NAME_BYTES_MAX;
    pub use crate::pack::{FILE_BYTES_MAX, FILES_MAX, NESTING_MAX, RULE_BYTES_MAX, RULES_MAX};
}
