//! Evaluates a case: its urgency by the decision tables, and its route by the policy.

use std::path::Path;

use jiff::Timestamp;
use suture_authorization::{Routed, Rules, route_of};
use suture_case::table::Table;
use suture_case::{Case, Classification};
use suture_policy::{RequestError, Route, example};

use crate::Failure;
use crate::trust::trust_dir::{self, RuleSet};

/// Tables and rules.
pub struct Judge {
    /// The decision tables.
    pub tables: Vec<Table>,
    /// The rules that decide the route.
    pub rules: RuleSet,
}

impl Judge {
    /// Loads the built-in tables and the applicable rules.
    pub fn new(trust: Option<&Path>) -> Result<Self, Failure> {
        Ok(Self { tables: super::tables()?, rules: trust_dir::rules_or_default(trust)? })
    }

    /// Applies the decision tables. Notes a detection time in the future, which commands reject but
    /// a manual edit can introduce.
    pub fn classify(&self, case: &Case) -> Classification {
        let mut found = suture_case::classify(case, &self.tables);
        let detected = case.detected;
        if detected.unix_s() > Timestamp::now().as_second() {
            found.notes.push(format!("the time of detection, {detected}, is still to come: days are counted from it, and may be too many"));
        }
        found
    }

    /// Decides the route by the rules.
    pub fn route(&self, case: &Case) -> Result<Routed, Failure> {
        let rules = Rules { pack: &self.rules.pack, principals: &self.rules.people };
        route_of(case, &self.classify(case), rules, Timestamp::now())
            .map_err(|error| undecidable(case, &error))
    }

    /// The route in one word.
    pub fn word(&self, case: &Case) -> Result<&'static str, Failure> {
        Ok(self.route(case)?.decision.route.map_or("open to none", Route::word))
    }

    /// The facts that decide the route, as TOML for `suture policy route --facts`.
    pub fn question(&self, case: &Case) -> Result<String, Failure> {
        let routed = self.route(case)?;
        example::route_question(&routed.facts, &self.rules.people)
            .map_err(|error| Failure::unexpected("the question can't be written as TOML").why(&error))
    }
}

fn undecidable(case: &Case, error: &RequestError) -> Failure {
    Failure::usage(format!("the route of `{}` can't be decided", case.id))
        .why(error)
        .help("`suture help policy-format` describes the rules")
}
