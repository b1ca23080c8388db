//! Asks running processes beforehand whether a delta would protect them, so that another fix can be tried.

use std::collections::BTreeSet;

use suture_delta::format;
use suture_delta::jvm::{Classes, Condition, Fact};
use suture_delta::report::{AlreadyRun, Report};
use suture_jvm::Jvm;
use suture_process::TargetProcess;

/// The conditions of a delta that hold in these JVMs. Without an answer, each changed class counts as initialised.
///
/// This only guides the choice of fixes. Each JVM checks the conditions again when it is patched.
pub fn obstacles(delta: &[u8], witnesses: &[i32]) -> Vec<Condition> {
    let Ok(delta) = format::read(delta) else { return Vec::new() };
    let Some(classes) = delta.meta.kind.classes() else { return Vec::new() };
    let answers: Vec<_> = witnesses.iter().filter_map(|pid| Jvm::of(*pid)?.obstacles(&delta).ok()).collect();
    let is_likely = |condition: &&Condition| {
        condition.refuses && matches!(condition.facts[..], [Fact::Initialised(_) | Fact::Loaded(_)])
    };
    if answers.is_empty() {
        classes.conditions.iter().filter(is_likely).cloned().collect()
    } else {
        answers.concat()
    }
}

/// The old results that may stay in these Go processes. Without an answer, each holder counts as filled.
///
/// A refused change has no delta to ask with, so its holders count only once it has one.
pub(super) fn old_results<'r>(
    report: &'r Report,
    delta: Option<&[u8]>,
    witnesses: &[i32],
) -> Vec<&'r AlreadyRun> {
    let may_be_empty = |run: &AlreadyRun| !run.holders.is_empty() && !witnesses.is_empty();
    let filled = delta.filter(|_| report.already_run.iter().any(may_be_empty)).map(|delta| {
        let delta = format::read(delta).ok()?;
        let ask = |pid: &i32| TargetProcess::examine(*pid).ok()?.with_filled_holders(&delta);
        let answers: Vec<_> = witnesses.iter().filter_map(ask).collect();
        (!answers.is_empty()).then(|| answers.concat().into_iter().cloned().collect::<Vec<_>>())
    });
    let is_filled = |run| filled.as_ref().is_some_and(|all| all.as_ref().is_none_or(|all| all.contains(run)));
    report.already_run.iter().filter(|run| !may_be_empty(run) || is_filled(run)).collect()
}

/// The classes that a delta fixes when they load.
pub fn fixed_on_load(delta: &[u8]) -> Vec<String> {
    let Ok(delta) = format::read(delta) else { return Vec::new() };
    delta.meta.kind.classes().into_iter().flat_map(Classes::on_load).map(str::to_owned).collect()
}

/// Whether a condition holds only in a JVM that has loaded one of these top-level classes. None stand for all.
pub(super) fn needs_one_of(condition: &Condition, classes: &BTreeSet<String>) -> bool {
    let [Fact::Initialised(class) | Fact::Loaded(class)] = &condition.facts[..] else { return false };
    classes.is_empty() || classes.contains(suture_classes::outermost(&class.replace('.', "/")))
}
