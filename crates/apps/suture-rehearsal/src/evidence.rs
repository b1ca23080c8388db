//! Decides what a rehearsal that has passed is evidence for.

use std::collections::BTreeSet;

use suture_fleet_api::exposure::PatchEvidence;
use suture_text::page::listed;

use crate::sandbox::Setup;
use crate::summary::Summary;

pub(crate) fn conclude(setup: &Setup<'_>, summary: &mut Summary) {
    let has = |name: &str| summary.checks.iter().any(|check| check.name == name);
    let (has_probe, named) = (has("hole-closed"), &setup.settings.verifies);
    // One probe says nothing about the other vulnerabilities of a bundle.
    let (probed, others): (BTreeSet<_>, BTreeSet<_>) = setup.closes.iter().cloned().partition(|id| {
        named.iter().any(|name| name.trim().eq_ignore_ascii_case(id))
            || named.is_empty() && setup.closes.len() == 1
    });
    let unnamed = format!(
        "`verifies` doesn't say that the probe tests {}",
        listed(&others.iter().cloned().collect::<Vec<_>>(), 4)
    );
    let gaps = [
        (
            !has_probe,
            "nothing has shown that the patch fixes the vulnerability; add a `probe` to the rehearsal file",
        ),
        (has_probe && !others.is_empty(), unnamed.as_str()),
        (
            has_probe && !has("old-connections"),
            "the probe has used only new connections; let it call $HOLD after it has connected",
        ),
        (has_probe && !has("fixed-build"), "the fixed build has not run; name it with --fixed"),
    ];
    summary.warnings.extend(gaps.iter().filter(|(applies, _)| *applies).map(|(_, text)| (*text).to_owned()));
    let early = summary.functions.iter().flatten().filter(|own| own.at_startup && !own.under_load);
    let early: Vec<_> = early.map(|own| own.function.clone()).collect();
    summary.doubt = (!early.is_empty())
        .then(|| format!("{} ran while a copy started, and not afterwards", listed(&early, 3)));
    if summary.obstacle.is_some() {
        summary.evidence = Some(PatchEvidence::NotProtected);
        return;
    }
    // Such a program has neither the daemon's state nor its connections.
    if has_probe && setup.deltas.iter().any(|delta| delta.is_for_tests) {
        summary.evidence = Some(PatchEvidence::Tested);
        return;
    }
    let tried =
        setup.deltas.iter().filter(|delta| has_probe && summary.deltas.iter().any(|id| id == delta.id));
    summary.verified.ids = tried.map(|delta| (delta.build.to_owned(), probed.clone())).collect();
    summary.evidence =
        Some(PatchEvidence::of_probe(has_probe && others.is_empty() && summary.untried.is_empty()));
}
