//! Prints the findings of a scan, the worst first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::scan::{AdvisorySource, ScanVerdict, Vulnerability};
use suture_fleet_api::software::Acceptance;
use suture_proposal::update::{FixStatus, FixStatuses, Update};
use suture_text::page::{INDENT, Page, Tone, grouped, listed};
use suture_workflow::fix::Reasons;
use suture_workflow::scan::report::{Report, Row};

pub(super) fn line(page: &mut Page, mark: &str, tone: Tone, text: &str) {
    page.prose(INDENT, &format!("{mark:12}"), tone, text);
}

/// The name of a verdict, and its colour.
pub(super) fn state(row: &Row) -> (&'static str, Tone) {
    match row.verdict {
        ScanVerdict::Open if row.not_loaded => ("not loaded", Tone::Warn),
        ScanVerdict::Open => ("open", Tone::Bad),
        ScanVerdict::Accepted(_) => ("accepted", Tone::Warn),
        ScanVerdict::Deferred => ("deferred", Tone::Warn),
        ScanVerdict::Patched => ("patched", Tone::Good),
        ScanVerdict::NotAffected(_) => ("not affected", Tone::Faint),
    }
}

/// Such as `high, exploited`.
pub(super) fn severity(Vulnerability { severity, known_exploited, .. }: &Vulnerability) -> String {
    let parts = [severity.as_str(), if *known_exploited { "exploited" } else { "" }];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ")
}

pub(super) fn titled(id: &str, vulnerability: &Vulnerability) -> String {
    let (title, severity) = (&vulnerability.title, severity(vulnerability));
    if severity.is_empty() { format!("{id}: {title}") } else { format!("{id} ({severity}): {title}") }
}

pub(super) fn accepted(Acceptance { reason, until, .. }: &Acceptance) -> String {
    format!("until {}: {reason}", until.strftime("%F"))
}

/// Lists the vulnerabilities of an update. `live` is the word for one that the patch closes.
pub(super) fn update(
    page: &mut Page,
    update: &Update,
    fates: &FixStatuses,
    refused_before: &Reasons,
    rows: &[&Row],
    live: &str,
) {
    let mut all: Vec<_> = update.holes.iter().collect();
    all.sort_by_key(|(_, vulnerability)| Reverse(vulnerability.rank()));
    // Those with the same reason and the same remedy are printed together.
    let mut groups = Vec::<(_, Vec<String>)>::new();
    for (id, vulnerability) in all {
        let row = rows.iter().find(|row| row.id == *id);
        let state = match (row.map(|row| &row.verdict), fates.get(id)) {
            (Some(ScanVerdict::Accepted(acceptance)), _) => {
                ("accepted", Tone::Warn, Some(accepted(acceptance)))
            }
            (Some(ScanVerdict::Patched), _) | (_, Some(FixStatus::Live)) => {
                (live, Tone::Good, row.and_then(|row| row.evidence_text()))
            }
            (_, Some(FixStatus::Restart)) => ("restarted", Tone::Good, None),
            (_, None) => match refused_before.get(id) {
                Some(why) => ("to retry", Tone::Bad, Some(format!("the last build left it open: {why}"))),
                None => ("to build", Tone::Warn, row.and_then(|row| row.evidence_text())),
            },
            (_, Some(FixStatus::NotInProgram)) => {
                ("not affected", Tone::Faint, Some("the fix changes no code that runs".to_owned()))
            }
            (_, Some(FixStatus::Open(why))) => {
                let (mark, tone) =
                    row.filter(|row| row.not_loaded).map_or(("open", Tone::Bad), |row| state(row));
                (mark, tone, Some(why.clone()))
            }
        };
        let key = (state, row.and_then(|row| row.next.as_ref()));
        match groups.iter_mut().find(|(known, _)| *known == key) {
            Some((_, titles)) => titles.push(titled(id, vulnerability)),
            None => groups.push((key, vec![titled(id, vulnerability)])),
        }
    }
    for (((mark, tone, why), next), titles) in groups {
        for title in titles {
            line(page, mark, tone, &title);
        }
        why.inspect(|why| line(page, if mark == live { "  evidence" } else { "  why" }, Tone::Faint, why));
        next.inspect(|next| line(page, "  next", Tone::Faint, next));
    }
    for (id, vulnerability) in &update.introduces {
        line(page, "introduces", Tone::Bad, &titled(id, vulnerability));
    }
}

/// Lists what a full update `closes`, and the causes of the rest.
pub(super) fn restart(page: &mut Page, update: &Update, fates: &FixStatuses, closes: &str) {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (id, status) in fates {
        groups.entry(status).or_default().push(id.clone());
    }
    for (status, ids) in groups {
        match status {
            FixStatus::Open(why) => {
                line(page, "open", Tone::Bad, &format!("{}: {why}", listed(&ids, 12)));
            }
            _ => line(page, closes, Tone::Good, &listed(&ids, 12)),
        }
    }
    for (id, vulnerability) in &update.introduces {
        line(page, "introduces", Tone::Bad, &titled(id, vulnerability));
    }
}

/// Lists the verdicts that are not shown yet, then the gaps and the totals.
pub(crate) fn report(page: &mut Page, report: &Report, is_shown: &dyn Fn(&Row) -> bool) {
    let (mut absent, mut places) = (BTreeMap::<_, BTreeSet<_>>::new(), Vec::<(&Row, BTreeSet<_>)>::new());
    for row in report.verdicts.iter().filter(|row| !is_shown(row)) {
        let place = format!(
            "{} ({})",
            row.process,
            listed(&row.pids.iter().map(i32::to_string).collect::<Vec<_>>(), 2)
        );
        match (&row.verdict, places.last_mut()) {
            (ScanVerdict::NotAffected(why), _) => {
                _ = absent.entry((&row.process, why)).or_default().insert(row.id.clone());
            }
            (ScanVerdict::Deferred, _) => {}
            (_, Some((last, names)))
                if (&last.id, &last.verdict, last.not_loaded, last.evidence, &last.next)
                    == (&row.id, &row.verdict, row.not_loaded, row.evidence, &row.next) =>
            {
                _ = names.insert(place);
            }
            _ => places.push((row, [place].into())),
        }
    }
    if !places.is_empty() {
        page.heading("Vulnerabilities");
    }
    for (row, names) in places {
        let title = titled(&row.id, &row.vulnerability);
        let (mark, tone) = state(row);
        match &row.verdict {
            ScanVerdict::Accepted(acceptance) => {
                line(page, mark, tone, &format!("{title}; {}", accepted(acceptance)));
            }
            _ => line(page, mark, tone, &title),
        }
        let (component, names) = (&row.component, listed(&Vec::from_iter(names), 4));
        line(page, "  in", Tone::Faint, &format!("{} {} of {names}", component.name, component.version));
        row.evidence_text().inspect(|evidence| line(page, "  evidence", Tone::Faint, evidence));
        row.next.as_ref().inspect(|next| line(page, "  next", Tone::Faint, next));
    }
    if !report.versions.is_empty() {
        page.heading("Versions");
    }
    for found in &report.versions {
        line(page, "found", Tone::Faint, &found.to_string());
    }
    if !absent.is_empty() {
        page.heading("Not affected");
    }
    for ((process, why), ids) in absent {
        page.prose(
            INDENT,
            "-",
            Tone::Faint,
            &format!("{} in {process}: {why}", listed(&Vec::from_iter(ids), 3)),
        );
    }
    super::unchecked(page, &report.unchecked.sentences());
    if !report.unchecked.accepted().is_empty() {
        page.heading("Accepted without a check");
    }
    for acceptance in report.unchecked.accepted() {
        page.prose(INDENT, "-", Tone::Faint, &format!("{} {}", acceptance.subject, accepted(acceptance)));
    }
    sources(page, &report.advisories);
    page.prose(0, "", Tone::Plain, &totals(report));
}

/// Counts each vulnerability once, by its worst verdict.
pub(super) fn totals(report: &Report) -> String {
    let mut seen = BTreeSet::new();
    let words = report.verdicts.iter().filter(|row| seen.insert(&row.id)).map(|row| match row.verdict {
        ScanVerdict::Open if row.not_loaded => "open but not loaded",
        ScanVerdict::Deferred => "without a fix from the distribution (--json lists them)",
        _ => state(row).0,
    });
    let words: Vec<_> = words.collect();
    let counts: Vec<_> =
        words.chunk_by(|one, other| one == other).map(|same| format!("{} {}", same.len(), same[0])).collect();
    let scope = if report.unchecked.is_empty() { "" } else { " in what was checked" };
    if counts.is_empty() {
        format!("No vulnerability is known{scope}.")
    } else {
        format!("Vulnerabilities{scope}: {}.", counts.join(", "))
    }
}

/// Says how many advisories there are, and how old they are.
pub(crate) fn sources(page: &mut Page, sources: &[AdvisorySource]) {
    page.gap();
    for AdvisorySource { ecosystem, count, newest, fetched } in sources {
        let newest = newest.map_or_default(|time| format!(", the newest of {}", time.strftime("%F")));
        let fetched = fetched.strftime("%F %R UTC");
        page.prose(
            0,
            "",
            Tone::Faint,
            &format!("Advisories for {ecosystem}: {}, fetched {fetched}{newest}.", grouped(*count)),
        );
    }
}
