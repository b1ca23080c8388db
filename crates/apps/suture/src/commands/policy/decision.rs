//! Prints a policy decision: a table of the requirements, who has met them, and who could.
//!
//! It takes plain values, which `policy eval` reads from a file and `policy check` from a bundle.

use std::str::FromStr as _;

use serde::Serialize;
use suture_authorization::ActiveRefusal;
use suture_host::Failure;
use suture_policy::{
    Class, Decision, IgnoredStatement, Kind, MatchedRule, Principal, RequestKind, Requirement,
    RequirementState, Switch, UnknownName,
};
use suture_text::page::{Column, Look, Page, Tone, clean, counted, listed};

use super::summary::Signed;
use suture_trust::{Rejected, Role};

use crate::console::Console;
use crate::exit::Exit;

/// Most people that a cell of the table names.
const PEOPLE_SHOWN_MAX: usize = 6;

/// How many hex digits of a digest are shown.
const DIGEST_DIGITS: usize = 12;

/// The context that is printed with a decision.
pub(super) struct About<'a> {
    /// `run`, `activate` or `publish`.
    action: &'static str,
    /// Such as `run it on cache-1`.
    what: String,
    /// The digest of the patch.
    digest: &'a str,
    /// The reasons for the computed consensus class.
    because: Vec<String>,
    /// How to get a laxer class.
    way_out: Option<&'static str>,
    /// Statements rejected before the rules were evaluated, with the reason.
    rejected: Vec<String>,
    /// How many lines by untrusted signers were skipped because there were too many.
    left_out: usize,
    /// A note if the statements file is missing.
    absent: Option<String>,
    /// The refusals in force.
    refusals: &'a [ActiveRefusal],
    /// The signed verification summary.
    summary: Option<Signed>,
}

#[derive(Serialize)]
struct Document<'a> {
    schema: u32,
    allowed: bool,
    action: &'a str,
    digest: &'a str,
    /// The effective consensus class.
    class: Class,
    /// The reasons for the computed class, one sentence each.
    class_because: &'a [String],
    /// How to get a laxer class, if a lack of marks has caused the denial.
    #[serde(skip_serializing_if = "Option::is_none")]
    way_out: Option<&'a str>,
    /// One requirement for each rule, blocking ones first.
    requirements: Vec<Line<'a>>,
    /// Every rule that matched, forbidding ones first.
    rules: &'a [MatchedRule],
    /// The refusals in force, and whether their signers can withdraw them.
    refusals: &'a [ActiveRefusal],
    /// The signers of those refusals.
    refused_by: Vec<&'a str>,
    /// Statements that do not count by the rules.
    set_aside: Vec<Aside<'a>>,
    /// Statements with a bad signature or an unauthorized signer, with the reason.
    rejected: &'a [String],
    /// How many lines by untrusted signers were skipped because there were too many.
    left_out: usize,
    /// A note if the statements file is missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    absent: Option<&'a str>,
    /// Rules that could not be evaluated; each denies.
    failed: &'a [String],
    /// Roles, teams and people that rules name and the trust root does not have.
    strangers: Vec<String>,
    /// The verification summary that was signed, if one was.
    #[serde(skip_serializing_if = "Option::is_none")]
    summary: Option<&'a Signed>,
}

#[derive(Serialize)]
struct Line<'a> {
    rule: &'a str,
    asked: &'a str,
    state: RequirementState,
    /// The statement that it asks for, or `null`.
    statement: Option<Kind>,
    there: Vec<&'a str>,
    could: Vec<&'a str>,
    /// The deadline for a deferred statement.
    until: Option<String>,
}

#[derive(Serialize)]
struct Aside<'a> {
    by: &'a str,
    kind: Kind,
    at: String,
    why: String,
}

impl<'a> About<'a> {
    /// Describes the request `ask` for the patch with this digest.
    pub(super) fn new(ask: &RequestKind, digest: &'a str) -> Self {
        let what = match ask {
            RequestKind::Run { node, switch: Switch::On } => format!("run on {}", node.name),
            RequestKind::Run { node, switch: Switch::Dark } => {
                format!("be put in place dark on {}", node.name)
            }
            RequestKind::Activate { node, .. } => format!("be switched on on {}", node.name),
            RequestKind::Install { node, .. } => format!("be installed on {}", node.name),
            RequestKind::Publish { by } => format!("be published by {by}"),
        };
        Self {
            action: ask.action(),
            what,
            digest,
            because: Vec::new(),
            way_out: None,
            rejected: Vec::new(),
            left_out: 0,
            absent: None,
            refusals: &[],
            summary: None,
        }
    }

    /// Adds the reasons for the computed consensus class.
    pub(super) fn with_class_because(self, because: Vec<String>) -> Self {
        Self { because, ..self }
    }

    /// Adds how to get a laxer class.
    pub(super) fn with_way_out(self, way_out: Option<&'static str>) -> Self {
        Self { way_out, ..self }
    }

    /// Adds the statements that were rejected before the rules were evaluated.
    pub(super) fn with_rejected(self, rejected: &[Rejected]) -> Self {
        let line = |rejected: &Rejected| {
            let by = rejected.principal.as_deref().unwrap_or("somebody");
            let kind = rejected.kind.map_or_default(|kind| format!(" {kind}"));
            format!("{by}{kind}: {}", rejected.reason)
        };
        Self { rejected: rejected.iter().map(line).collect(), ..self }
    }

    /// Adds the number of skipped lines by untrusted signers.
    pub(super) fn with_left_out(self, left_out: usize) -> Self {
        Self { left_out, ..self }
    }

    /// Adds the note that the statements file is missing.
    pub(super) fn with_absent(self, absent: Option<String>) -> Self {
        Self { absent, ..self }
    }

    /// Adds the refusals in force.
    pub(super) fn with_refusals(self, refusals: &'a [ActiveRefusal]) -> Self {
        Self { refusals, ..self }
    }

    /// Adds the signed verification summary.
    pub(super) fn with_summary(self, summary: Option<Signed>) -> Self {
        Self { summary, ..self }
    }
}

/// Prints a decision.
pub(super) fn answer(
    about: &About<'_>,
    decision: &Decision,
    unknown_names: &[UnknownName],
    console: &Console,
) -> Result<Exit, Failure> {
    console.answer(&document(about, decision, unknown_names), |look| {
        text(about, decision, unknown_names, look)
    })?;
    Ok(if decision.allowed { Exit::Done } else { Exit::PolicyRefused })
}

fn document<'a>(about: &'a About<'_>, decision: &'a Decision, unknown_names: &[UnknownName]) -> Document<'a> {
    Document {
        schema: 1,
        allowed: decision.allowed,
        action: about.action,
        digest: about.digest,
        class: decision.class,
        class_because: &about.because,
        way_out: about.way_out,
        requirements: decision.requirements.iter().map(line).collect(),
        rules: &decision.rules,
        refusals: about.refusals,
        refused_by: names(&decision.refused_by),
        set_aside: decision.set_aside.iter().map(aside).collect(),
        rejected: &about.rejected,
        left_out: about.left_out,
        absent: about.absent.as_deref(),
        failed: &decision.failed,
        strangers: unknown_names.iter().map(unknown_name).collect(),
        summary: about.summary.as_ref(),
    }
}

fn line(requirement: &Requirement) -> Line<'_> {
    Line {
        rule: &requirement.rule,
        asked: &requirement.needs,
        state: requirement.state,
        statement: requirement.kind,
        there: names(&requirement.there),
        could: names(&requirement.could),
        until: requirement.until.map(|until| until.to_string()),
    }
}

fn names(people: &[Principal]) -> Vec<&str> {
    people.iter().map(|person| person.name.as_str()).collect()
}

fn aside(aside: &IgnoredStatement) -> Aside<'_> {
    Aside { by: &aside.by, kind: aside.kind, at: aside.at.to_string(), why: aside.why.to_string() }
}

fn unknown_name(unknown_name: &UnknownName) -> String {
    format!("{}::\"{}\"", unknown_name.what, unknown_name.name)
}

fn text(about: &About<'_>, decision: &Decision, unknown_names: &[UnknownName], look: &Look) -> String {
    let mut page = Page::new(*look);
    let verdict = if decision.allowed { "may" } else { "may not" };
    let digest: String = about.digest.chars().take(DIGEST_DIGITS).collect();
    page.heading(&clean(&format!(
        "patch {digest} {verdict} {} (consensus class {})",
        about.what, decision.class
    )));
    if !decision.requirements.is_empty() {
        page.gap();
        page.table(&[Column::Left, Column::Left, Column::Name, Column::Name], table(decision));
    }
    if let Some(absent) = &about.absent {
        page.gap();
        page.prose(2, "", Tone::Warn, &clean(absent));
    }
    if let Some(until) = decision.requirements.iter().filter_map(|requirement| requirement.until).min() {
        page.gap();
        let words = format!(
            "the outstanding requirements must be met by {until}; after that the patch is no longer permitted"
        );
        page.prose(2, "", Tone::Plain, &words);
    }
    if !about.because.is_empty() && decision.class != Class::Local {
        page.heading("Consensus class");
        for because in &about.because {
            page.prose(2, "-", Tone::Plain, &clean(because));
        }
    }
    reasons(&mut page, decision);
    let lacking = decision.requirements.iter().filter(|own| own.state <= RequirementState::Missing);
    let commands: std::collections::BTreeSet<_> = lacking.filter_map(Requirement::command).collect();
    if !commands.is_empty() {
        page.heading("Commands that give what is missing");
        for command in commands {
            page.line(&format!("  {command}"));
        }
    }
    if let Some(way_out) = about.way_out {
        page.gap();
        page.prose(0, "help:", Tone::Good, way_out);
    }
    if !about.refusals.is_empty() {
        page.heading("Refused by");
        for refusal in about.refusals {
            page.prose(2, "-", Tone::Bad, &refusal.to_string());
        }
    }
    if !decision.set_aside.is_empty() || !about.rejected.is_empty() {
        page.heading("Statements that do not count");
        for rejected in &about.rejected {
            page.prose(2, "-", Tone::Faint, rejected);
        }
        for aside in &decision.set_aside {
            let words = format!("{} {} at {}: {}", aside.by, aside.kind, aside.at, aside.why);
            page.prose(2, "-", Tone::Faint, &words);
        }
    }
    if about.left_out > 0 {
        page.gap();
        let words = format!(
            "{} name keys that the trust root does not know, and were left out",
            counted(about.left_out, "line")
        );
        page.prose(0, "note:", Tone::Warn, &words);
    }
    // A valid role that nobody holds yet is not a typo.
    let typos = unknown_names
        .iter()
        .filter(|unknown_name| unknown_name.what != "Role" || Role::from_str(&unknown_name.name).is_err());
    let names: Vec<_> = typos.map(unknown_name).collect();
    if !names.is_empty() {
        page.gap();
        let words = format!("rules name {}, which the trust root does not have", names.join(", "));
        page.prose(0, "note:", Tone::Warn, &words);
    }
    if let Some(summary) = &about.summary {
        page.gap();
        page.prose(0, "signed:", Tone::Good, &format!("a verification summary, in {}", summary.file));
    }
    page.finish()
}

fn table(decision: &Decision) -> Vec<Vec<(String, Tone)>> {
    let head = ["", "asked", "there", "who could give it"];
    let mut rows = vec![head.map(|word| (word.to_owned(), Tone::Faint)).to_vec()];
    for requirement in &decision.requirements {
        let (word, tone) = state(requirement.state);
        let could = match requirement.state {
            RequirementState::There | RequirementState::NotNeeded => String::new(),
            _ if requirement.kind.is_none() => "no signature helps".to_owned(),
            _ => people(&requirement.could, "nobody in the trust root"),
        };
        rows.push(vec![
            (word.to_owned(), tone),
            (requirement.needs.clone(), Tone::Plain),
            (people(&requirement.there, "-"), Tone::Plain),
            (could, Tone::Plain),
        ]);
    }
    rows
}

fn state(state: RequirementState) -> (&'static str, Tone) {
    match state {
        RequirementState::There => ("there", Tone::Good),
        RequirementState::Missing => ("missing", Tone::Bad),
        RequirementState::Overdue => ("overdue", Tone::Bad),
        RequirementState::Owed => ("owed", Tone::Warn),
        RequirementState::NotNeeded => ("not needed", Tone::Faint),
    }
}

fn people(people: &[Principal], nobody: &str) -> String {
    let names: Vec<_> = people.iter().map(|person| format!("{} ({})", person.name, person.team)).collect();
    if names.is_empty() { nobody.to_owned() } else { listed(&names, PEOPLE_SHOWN_MAX) }
}

/// The rules that decided: those that forbid, or else those that permit.
fn reasons(page: &mut Page, decision: &Decision) {
    let deciding: Vec<_> = decision.rules.iter().filter(|rule| rule.forbids != decision.allowed).collect();
    page.heading(if decision.allowed { "Permitted by" } else { "Forbidden by" });
    let refused_by = people(&decision.refused_by, "");
    if !refused_by.is_empty() {
        let words =
            format!("a refusal of {refused_by}, which blocks whatever the rules say until it is withdrawn");
        page.prose(2, "-", Tone::Bad, &words);
    } else if deciding.is_empty() && decision.failed.is_empty() {
        page.prose(2, "-", Tone::Bad, "no rule of the pack permits it");
    }
    for rule in deciding {
        let words = format!("{} ({}, {}:{})", rule.says, rule.rule, rule.file, rule.line);
        page.prose(2, "-", if decision.allowed { Tone::Good } else { Tone::Bad }, &words);
    }
    for failed in &decision.failed {
        page.prose(
            2,
            "-",
            Tone::Bad,
            &format!("a rule can't be evaluated, which counts as a denial: {failed}"),
        );
    }
}
