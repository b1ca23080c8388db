//! The page that a reviewer reads, on a terminal or on the dashboard.

use std::collections::BTreeSet;

use suture_advisory::recipe::Recipe;
use suture_bundle::Facts;
use suture_bundle::dossier::{Answers, Stated};
use suture_fleet_api::exposure::PatchEvidence;
use suture_fleet_api::proposal::Basis::{self, Assumed, Derived};
use suture_fleet_api::proposal::{ReviewPage, ReviewRow, ReviewSection};
use suture_trust::{Digest, Predicate, Probed, Statement, TrustRoot};

use crate::answers::{UNKNOWN_CLASS, basis};
use crate::bundle::{Opened, Record};
use crate::plan::Plan;
use crate::update::{FixStatus, Target};
use crate::upstream::sentences;

type Rows = Vec<(Basis, String)>;

/// The page for the bundle with this digest. Only statements of people in `root` are shown.
pub fn page(opened: &Opened, digest: Digest, statements: &[u8], root: &TrustRoot) -> ReviewPage {
    let answers = &opened.dossier.answers;
    let derived = |lines: Vec<String>| lines.into_iter().map(|line| (Derived, line)).collect();
    let probed = probed(digest, statements, root);
    let ports = opened.record.ports.iter();
    let ports =
        ports.flat_map(|(id, port)| port.sentences().into_iter().map(move |text| format!("{id}: {text}")));
    let tests = ports.chain(sentences(&opened.record.tests));
    let sections: [(&str, Rows); 6] = [
        ("Vulnerabilities", derived(holes(opened, &probed).into_iter().chain(tests).collect())),
        ("Built from", builds(opened)),
        (
            "What it touches",
            derived(
                answers.delta.iter().flat_map(touched).chain(opened.facts.iter().flat_map(added)).collect(),
            ),
        ),
        ("Rehearsal and signatures", signed(digest, statements, root)),
        ("Rollout", derived(Plan::read(&opened.plan).map_or_else(|why| vec![why], |plan| plan.lines()))),
        ("What you confirm", confirmed(answers)),
    ];
    let section = |(title, rows): (&str, Rows)| ReviewSection {
        title: title.to_owned(),
        rows: rows.into_iter().map(|(basis, text)| ReviewRow { basis, text }).collect(),
    };
    ReviewPage {
        title: answers.title.clone(),
        sections: sections.map(section).into(),
        diff: opened.diff.clone(),
    }
}

fn probed(digest: Digest, statements: &[u8], root: &TrustRoot) -> Probed {
    let mut latest = Probed::default();
    for (_, statement) in genuine(digest, statements, root) {
        if let Predicate::Rehearsed(result) = statement.predicate {
            latest = result.probed();
        }
    }
    latest
}

fn holes(
    Opened { record: Record { update, fates, .. }, facts, .. }: &Opened,
    probed: &Probed,
) -> Vec<String> {
    let has_doubt = facts.iter().any(|facts| facts.doubt.is_some()) || probed.doubt.is_some();
    let evidence = |id: &str| {
        if let Some(why) = facts.iter().find_map(|facts| facts.already_run.first()) {
            return format!("NOT PROTECTED where the old code has run: {why}");
        }
        let builds = facts.iter().map(|facts| &facts.old_build_id);
        let words = PatchEvidence::of_probe(probed.covers(builds, id)).words();
        if has_doubt { format!("{words}; OLD STATE IS UNKNOWN") } else { words.to_owned() }
    };
    let line = |(id, status): (&String, &FixStatus)| {
        let hole = update.holes.get(id).cloned().unwrap_or_default();
        let severity = if hole.severity.is_empty() { String::new() } else { format!(" ({})", hole.severity) };
        match status {
            FixStatus::Live => format!("{id} goes live{severity}: {}; {}", hole.title, evidence(id)),
            FixStatus::Restart => format!("{id} is closed BY A RESTART{severity}: {}", hole.title),
            FixStatus::Open(why) => format!("{id} STAYS OPEN{severity}: {why}"),
            FixStatus::NotInProgram => format!("{id} is not in the code that runs"),
        }
    };
    let introduced = update
        .introduces
        .iter()
        .map(|(id, known)| format!("{id} IS INTRODUCED by the patch: {}", known.title));
    introduced.chain(fates.iter().map(line)).collect()
}

fn builds(Opened { record: Record { update, accepted, fates, .. }, diff, .. }: &Opened) -> Rows {
    let is_unproven = !diff.is_empty() && update.targets.iter().any(Target::is_jar);
    let steps = update.targets.iter().flat_map(|target| target.steps.iter().map(move |step| (target, step)));
    let steps = steps.filter_map(|(target, step)| {
        Some((
            Derived,
            format!("{} {} to {}, for {}", step.from.name, step.from.version, step.to.as_ref()?, target.path),
        ))
    });
    let live = || {
        update.steps().flat_map(|step| &step.fixes).filter(|(id, _)| fates.get(*id) == Some(&FixStatus::Live))
    };
    let tracked = live().filter(|(_, fix)| !fix.tracked.is_empty()).map(|(id, fix)| {
        let commits: Vec<_> = fix.tracked.iter().map(ToString::to_string).collect();
        (Assumed, format!("Debian's tracker gives {} as the fix of {id}", commits.join(" and ")))
    });
    let repositories: BTreeSet<_> = live().filter_map(|(_, fix)| fix.repository.as_ref()).collect();
    steps
        .chain(tracked)
        .chain(repositories.into_iter().map(|own| (Assumed, format!("upstream's repository is {own}"))))
        .chain(live().filter_map(|(id, fix)| Some(recipe(id, fix.recipe.as_ref()?))).flatten())
        .chain(accepted.iter().map(|name| {
            (Basis::Answered, format!("the twin may differ from the shipped program in `{name}`"))
        }))
        .chain(
            is_unproven
                .then(|| (Assumed, "the published jars were made of the published sources".to_owned())),
        )
        .collect()
}

fn recipe(id: &str, recipe: &Recipe) -> Rows {
    let takes = recipe.takes.iter().map(|take| format!("takes {take}"));
    let edits =
        recipe.edits.iter().map(|edit| format!("edits {} with code that is NOT UPSTREAM'S", edit.file));
    let mut steps: Vec<_> =
        takes.chain(edits).chain(recipe.options.iter().map(|option| format!("says {option}"))).collect();
    steps.dedup();
    let stated = recipe.statements().into_iter().map(|text| (Assumed, format!("{id}, {text}")));
    stated.chain(steps.iter().map(|step| (Derived, format!("the recipe for {id} {step}")))).collect()
}

fn touched(delta: &Stated) -> Vec<String> {
    let kinds = [
        ("replaces", &delta.functions),
        ("overwrites", &delta.overwrites),
        ("has the changed type", &delta.types),
        ("runs the hook", &delta.hooks),
        ("reaches consensus code by", &delta.critical),
    ];
    kinds
        .into_iter()
        .flat_map(|(verb, items)| items.iter().map(move |item| format!("{} {verb} {item}", delta.program)))
        .collect()
}

/// New functions, the files of a full update, and the notes of the comparison.
fn added(facts: &Facts) -> impl Iterator<Item = String> {
    let functions = facts.new.iter().map(|own| format!("{} adds {}", facts.program, own.name));
    let files = facts.files.iter().map(|file| {
        format!(
            "replaces {} by version {}, with the SHA-256 {}",
            file.name, file.new.version, file.new.sha256
        )
    });
    functions.chain(files).chain(facts.notes.iter().cloned())
}

/// The statements about a bundle by people in `root`, with their names.
fn genuine<'r>(
    digest: Digest,
    statements: &[u8],
    root: &'r TrustRoot,
) -> impl Iterator<Item = (&'r str, Statement)> {
    suture_trust::lines(statements).flat_map(|(_, line)| line).filter_map(move |envelope| {
        let (owner, _) = envelope.signatures.iter().find_map(|own| root.key(&own.key))?;
        owner.statement_in(&envelope)?;
        Some((
            owner.name.as_str(),
            Statement::parse(&envelope.payload).ok().filter(|own| own.is_about(digest))?,
        ))
    })
}

fn signed(digest: Digest, statements: &[u8], root: &TrustRoot) -> Rows {
    let mut rows = Rows::new();
    for (by, statement) in genuine(digest, statements, root) {
        match &statement.predicate {
            Predicate::Rehearsed(result) if result.failed.is_empty() => {
                let pause =
                    result.pause().map_or_default(|pause| format!("; the longest pause was {pause:.2?}"));
                rows.push((
                    Derived,
                    format!("rehearsed by {by}, and passed: {}{pause}", result.passed.join(", ")),
                ));
                rows.extend(result.warned.iter().map(|warning| (Derived, warning.clone())));
                if !result.passed.iter().any(|check| check == "hole-closed") {
                    rows.push((
                        Assumed,
                        "the vulnerability is fixed; the rehearsal had no probe that shows it".to_owned(),
                    ));
                }
            }
            Predicate::Rehearsed(result) => {
                rows.push((Derived, format!("rehearsed by {by}, and FAILED: {}", result.failed.join(", "))));
            }
            Predicate::Refused(refusal) => {
                rows.push((Basis::Answered, format!("REFUSED by {by}: {}", refusal.reason)));
            }
            _ => rows.push((Derived, format!("{} by {by}", statement.kind()))),
        }
    }
    rows
}

fn confirmed(answers: &Answers) -> Rows {
    let class = match answers.case.consensus_class.as_str() {
        "local" => "local: no other node depends on this program's results",
        "wire" => "wire: members with and without the patch accept and store the same",
        other => other,
    };
    let marked = |subject: &str, answer: &str| {
        let (basis, text) = basis(answer);
        (basis, format!("{subject}: {text}"))
    };
    let class = match basis(&answers.risk.worst_case).1 {
        doubt if doubt.starts_with(UNKNOWN_CLASS) => format!("{doubt}. By approving, you confirm {class}"),
        _ => format!("the consensus class is {class}"),
    };
    vec![
        (Assumed, class),
        (
            Assumed,
            format!(
                "nodes with and without the patch may run together: {}",
                answers.compatibility.mixed_versions
            ),
        ),
        (Assumed, format!("data that the new code writes differently: {}", answers.data.modified.join(", "))),
        marked("the protocol", &answers.compatibility.protocol_after),
        marked("what could go wrong", &answers.risk.assessment),
    ]
}
