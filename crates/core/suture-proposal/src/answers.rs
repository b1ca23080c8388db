//! The answers of a dossier for a published update. Each text says what it rests on.

use std::collections::BTreeSet;

use suture_bundle::dossier::{
    Answers, Case, Change, Compatibility, Data, Deployment, Monitoring, Risk, Rollback, Signal,
};
use suture_fleet_api::proposal::Basis;

use crate::plan::Plan;
use crate::update::Update;

const DERIVED: &str = "Derived: ";
const ASSUMED: &str = "Assumed: ";
/// How the answer about the worst case begins if a program is not recognised.
pub(crate) const UNKNOWN_CLASS: &str = "the consensus class is unknown";

/// What the author adds to an update.
#[derive(Debug, Clone, Copy, Default)]
pub struct Authorship<'a> {
    /// Their name.
    pub by: &'a str,
    /// Their answer to what could go wrong.
    pub risk: Option<&'a str>,
    /// Whether a member of a consensus group runs the program.
    pub in_group: bool,
    /// The programs that may or may not be members of one.
    pub unrecognised: &'a [String],
    /// The plan. One machine has none.
    pub plan: Option<&'a Plan>,
}

/// Whether a text says more than "n/a" does.
pub fn is_answer(text: &str) -> bool {
    const EVASIONS: [&str; 5] = ["n a", "not applicable", "no idea", "don t know", "see above"];
    let text = text.to_lowercase();
    let words: Vec<_> =
        text.split(|own: char| !own.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
    (words.len() > 1 || !words.concat().is_ascii())
        && !EVASIONS.contains(&words.join(" ").as_str())
        && !text.trim().starts_with("??")
}

/// What an answer rests on, and the answer without that mark.
pub(crate) fn basis(answer: &str) -> (Basis, &str) {
    let marked = |mark, basis| answer.strip_prefix(mark).map(|text| (basis, text));
    marked(DERIVED, Basis::Derived).or(marked(ASSUMED, Basis::Assumed)).unwrap_or((Basis::Answered, answer))
}

fn worst_case(unrecognised: &[String]) -> String {
    if unrecognised.is_empty() {
        return "the service fails where it is patched, until the patch is taken back".to_owned();
    }
    format!(
        "{UNKNOWN_CLASS} for {}: Suture doesn't recognise the program, and no operator has set `consensus` in \
         agent.toml. If it is a member without a [[group]], the rollout can cost its group the quorum",
        suture_text::page::listed(unrecognised, 8)
    )
}

/// Replaces the answers that hold only for a live patch.
pub(crate) fn for_restart(answers: &mut Answers, update: &Update, authorship: Authorship<'_>) {
    answers.case.id.clone_from(&update.subject);
    answers.change.rationale = format!("{DERIVED}no live patch closes all of these vulnerabilities");
    answers.rollback.verify = format!("{DERIVED}the service has restarted with its old files");
    if authorship.plan.is_none() {
        answers.rollback.steps = vec![format!("{DERIVED}suture fix --undo --restart")];
    }
}

pub(crate) fn derive(update: &Update, authorship: Authorship<'_>) -> Answers {
    let derived = |text: &str| format!("{DERIVED}{text}");
    let assumed = |text: &str| format!("{ASSUMED}{text}");
    let (same, none) = (assumed("unchanged"), vec!["none".to_owned()]);
    let rated = update.holes.values().map(|hole| hole.severity.as_str()).filter(|own| !own.is_empty());
    let rated = Vec::from_iter(rated.collect::<BTreeSet<_>>()).join(", ");
    let steps =
        authorship.plan.map_or_else(|| vec!["all processes of one machine at once".to_owned()], Plan::steps);
    let crash =
        ["a crash or a failed check", "the agent", "one crash, or three failed checks in a row", "roll back"];
    let gates = authorship.plan.into_iter().flat_map(Plan::gates);
    let signals = gates
        .map(|gate| {
            [&*gate.name, "the agents", &gate.rule.to_string(), "as the plan says"].map(str::to_owned)
        })
        .chain([crash.map(str::to_owned)])
        .map(|[name, source, threshold, action]| Signal { name, source, threshold, action });
    Answers {
        title: update.title(),
        case: Case {
            id: update.name(),
            vulnerabilities: Vec::new(),
            severity: derived(if rated.is_empty() { "not rated by its publisher" } else { &rated }),
            due: assumed("as soon as it is approved, since the fix is public"),
            consensus_class: if authorship.in_group { "wire" } else { "local" }.to_owned(),
            forensics: "no".to_owned(),
        },
        change: Change {
            summary: derived(&format!("the published update {}", update.title())),
            log: if update.log.is_empty() {
                vec![derived("it has no changelog that can be read")]
            } else {
                update.log.clone()
            },
            rationale: derived("it is the publisher's own fix, and connections stay open"),
        },
        risk: Risk {
            assessment: authorship
                .risk
                .map_or_else(|| assumed("no more than with an upgrade to this version"), str::to_owned),
            worst_case: assumed(&worst_case(authorship.unrecognised)),
            without_patch: derived("the published vulnerabilities stay open"),
            consensus: assumed("members with and without the update agree, as in a rolling upgrade"),
            live_data: derived("as the deltas list it"),
            hooks: derived("as the deltas list them"),
        },
        compatibility: Compatibility {
            protocol_before: same.clone(),
            protocol_after: same.clone(),
            state_before: same.clone(),
            state_after: same,
            mixed_versions: "yes".to_owned(),
            ..Compatibility::default()
        },
        data: Data {
            modified: none.clone(),
            archived: none.clone(),
            untouched: none,
            traces: assumed("none, unless it was exploited"),
        },
        monitoring: Monitoring {
            soak: derived("as the steps of the deployment say"),
            signals: signals.collect(),
        },
        deployment: Deployment {
            steps: steps.iter().map(|line| derived(line)).collect(),
            full_update: derived(&format!("upgrade to {} at the next restart", update.to)),
        },
        rollback: Rollback {
            steps: vec![derived(if authorship.plan.is_some() {
                "suture rollout rollback NAME"
            } else {
                "suture fix --undo"
            })],
            verify: derived("`suture ps` lists the patch no more"),
        },
        ..Answers::default()
    }
}
