//! Builds the audit log entries of an operation, one per process.

use std::collections::BTreeMap;

use suture_audit_log::{Draft, Outcome, Subject, Value};
use suture_authorization::Patch;

use super::operate::Goal;
use super::outcome::End;
use super::patch_name::{Part, PatchName};
use super::row::Row;
use crate::audit::record::actor;

/// One entry per row, with its outcome. A replaced patch is logged as reverted.
pub(super) fn entries(goal: Goal, patch: &PatchName, rows: &[Row]) -> Vec<Draft> {
    let taken_out = |row: &Row| {
        let gone = row.replaced.iter().map(|patch| Row { patch: patch.id.clone(), ..row.clone() });
        gone.map(|gone| act(Goal::Revert, &PatchName::Every, &gone)).collect::<Vec<_>>()
    };
    rows.iter().flat_map(|row| taken_out(row).into_iter().chain([act(goal, patch, row)])).collect()
}

/// The subjects for the pending record: the deltas and the target processes.
pub(super) fn concerned(parts: &[Part<'_>], pids: &[i32]) -> Vec<Subject> {
    let deltas = parts.iter().filter_map(|part| match part {
        Part::Delta(_, id) | Part::Id(id) => Some(delta(id)),
        Part::Every => None,
    });
    let processes = pids.iter().map(|pid| process(&suture_os::process::name(*pid), *pid));
    deltas.chain(processes).collect()
}

fn act(goal: Goal, patch: &PatchName, row: &Row) -> Draft {
    let (name, flag) = match goal {
        Goal::Apply { dark } => ("process.apply", Some(("dark", dark))),
        Goal::Toggle { on } => ("process.toggle", Some(("on", on))),
        Goal::Revert => ("process.revert", None),
    };
    let outcome = match &row.outcome.end {
        End::Done => Outcome::done(),
        End::Already => Outcome { code: Some("already".to_owned()), ..Outcome::done() },
        End::Refused(refusal) => Outcome::refused(refusal.code),
        End::Failed(_) => Outcome::failed("unexpected"),
    };
    let mut detail = BTreeMap::from([
        ("attempts".to_owned(), Value::Number(row.outcome.attempts.into())),
        ("pause_us".to_owned(), Value::Number(i64::try_from(row.outcome.pause_us).unwrap_or(i64::MAX))),
        ("pid".to_owned(), Value::Number(row.pid.into())),
    ]);
    detail.extend(flag.map(|(name, flag)| (name.to_owned(), Value::Flag(flag))));
    Draft {
        act: name.to_owned(),
        actor: actor(),
        subjects: std::iter::once(process(&row.name, row.pid))
            .chain((!row.patch.is_empty()).then(|| delta(&row.patch)))
            .chain(bundle(patch))
            .collect(),
        outcome,
        detail,
    }
}

/// The subject for a process. A process chooses its own name, so control characters are removed.
fn process(name: &str, pid: i32) -> Subject {
    let name: String = name.chars().filter(|c| !c.is_control()).collect();
    Subject::id("process", format!("{name}[{pid}]"))
}

/// A delta by its id, or the beginning of it.
fn delta(id: &str) -> Subject {
    const SHA256_DIGITS: usize = 64;
    if id.len() == SHA256_DIGITS { Subject::digest("delta", id) } else { Subject::id("delta", id) }
}

/// A patch as the command line names it.
pub fn named(patch: &PatchName) -> Option<Subject> {
    match patch {
        PatchName::File(patch) => Some(subject(patch)),
        PatchName::Id(id) => Some(delta(id)),
        PatchName::Deltas(_) | PatchName::Every => None,
    }
}

fn bundle(patch: &PatchName) -> Option<Subject> {
    match patch {
        PatchName::File(patch) if patch.is_bundle => Some(subject(patch)),
        PatchName::File(_) | PatchName::Deltas(_) | PatchName::Id(_) | PatchName::Every => None,
    }
}

/// The subject for a patch file, by its digest.
pub fn subject(patch: &Patch) -> Subject {
    Subject::digest(if patch.is_bundle { "bundle" } else { "delta" }, &patch.digest.to_string())
}
