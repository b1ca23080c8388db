//! The answers of `suture case`: one document for scripts, one page for people.

use serde::Serialize;
use suture_case::names::{Person, Role};
use suture_case::timeline::Act;
use suture_case::{Case, Classification};
use suture_host::Failure;
use suture_host::cases::judge::Judge;
use suture_host::cases::store::Stored;
use suture_policy::RouteDecision;

use super::page;
use crate::console::{self, Console};

/// The output of `new`, `classify` and `show`.
#[derive(Serialize)]
pub(super) struct Document<'a> {
    schema: u32,
    /// Where its files are.
    directory: String,
    /// The content of `case.toml`.
    case: &'a Case,
    /// The result of the decision tables.
    classification: &'a Classification,
    /// The route that the policy chooses.
    route: RouteDocument<'a>,
    /// Whether `case.toml` has changed since the last timeline entry.
    edited_by_hand: bool,
    /// The role assignments after each change to them, oldest first.
    owners: Vec<Owners<'a>>,
    /// The timeline entries, oldest first.
    timeline: &'a [Act],
}

/// The route decision.
#[derive(Serialize)]
struct RouteDocument<'a> {
    #[serde(flatten)]
    decision: &'a RouteDecision,
    /// Facts that the rules need and that had to be assumed.
    assumed: &'a [String],
    /// The source of the rules.
    rules_of: &'a str,
}

/// The role assignments from one point in time on.
#[derive(Serialize)]
struct Owners<'a> {
    since: String,
    roles: std::collections::BTreeMap<Role, Person>,
    by: &'a str,
}

/// Answers with everything about a case.
pub(super) fn answer(stored: &Stored, judge: &Judge, console: &Console) -> Result<(), Failure> {
    let classification = judge.classify(&stored.case);
    let routed = judge.route(&stored.case)?;
    let acts = stored.timeline.acts();
    let changing = acts.iter().filter(|act| !act.roles.is_empty());
    let owners = changing.map(|act| Owners {
        since: act.at.to_string(),
        roles: stored.timeline.owners_at(act.at),
        by: act.by.as_str(),
    });
    let document = Document {
        schema: 1,
        directory: stored.directory.display().to_string(),
        case: &stored.case,
        classification: &classification,
        route: RouteDocument {
            decision: &routed.decision,
            assumed: &routed.assumed,
            rules_of: &judge.rules.name,
        },
        edited_by_hand: stored.is_edited_by_hand(),
        owners: owners.collect(),
        timeline: acts,
    };
    console.answer(&document, |look| page::case(stored, &classification, &routed, look))
}

/// Prints a document in an external JSON format, with or without `--json`.
pub(super) fn print(document: &impl Serialize) -> Result<(), Failure> {
    let text = serde_json::to_string_pretty(document)
        .map_err(|error| Failure::unexpected("the answer can't be written as JSON").why(&error))?;
    console::print(&(text + "\n"))
}
