//! `suture exposure`: where vulnerabilities are open.

use std::collections::BTreeMap;

use jiff::Timestamp;
use suture_advisory::openvex::{Mitigation, openvex_of_images};
use suture_fleet_api::exposure::{
    Counts, ExposureView, ProcessView, Protection, ScanSummary, VulnerabilityView,
};
use suture_host::Failure;
use suture_text::page::{INDENT, Look, Page, Tone, clean, counted, grouped, listed, paint};

use super::connection::{Connection, document};
use crate::args::exposure::ExposureArgs;
use crate::console::Console;
use crate::exit::Exit;

/// How many nodes a line names, and how many lines a state has.
const NODES_MAX: usize = 8;
const LINES_MAX: usize = 10;

pub(super) fn run(args: &ExposureArgs, console: &Console) -> Result<Exit, Failure> {
    let server = Connection::new(&args.connection, console)?;
    let view = server.ask(|client, login| client.exposure(login, args.name.as_deref()))?;
    if args.openvex {
        let mitigated = view.vulnerabilities.iter().map(|known| Mitigation {
            id: &known.id,
            title: &known.title,
            aliases: &known.aliases,
            images: &known.protected_images,
        });
        let vex = serde_json::json!(openvex_of_images(server.fleet(), Timestamp::now(), mitigated));
        return console.answer(&vex, |_| format!("{vex:#}\n")).map(|()| Exit::Done);
    }
    console.answer(&document(&view), |look| text(&view, look))?;
    let any = |count: fn(&Counts) -> u64| view.vulnerabilities.iter().any(|own| count(&own.counts) > 0);
    Ok(if any(|counts| counts.exposed) {
        Exit::PolicyRefused
    } else if any(|counts| counts.unknown) || view.is_incomplete() {
        Exit::Failed
    } else {
        Exit::Done
    })
}

fn text(view: &ExposureView, look: &Look) -> String {
    let is_apart = |known: &&VulnerabilityView| {
        !known.counts.is_open() && !known.accepted.is_empty()
            || known.counts == Counts::default() && !known.not_affected.is_empty()
    };
    let shown = view.vulnerabilities.iter().filter(|known| !is_apart(known));
    let mut texts = Vec::from_iter(warnings(view, look));
    texts.extend(shown.map(|known| vulnerability(known, view.is_incomplete(), look)));
    let mut page = Page::new(*look);
    match (&view.scan, &view.unchecked) {
        _ if !view.vulnerabilities.is_empty() => {}
        (None, None) => page
            .line("the fleet has not been scanned yet, so vulnerabilities may be open; run `suture propose`"),
        (None, Some(_)) => {}
        (Some(_), _) => page.line("No security update is pending for the software that was checked."),
    }
    let mut accepted = by_reason(view, |known| &known.accepted);
    accepted.extend(view.scan.iter().flat_map(|scan| scan.accepted.clone()));
    for (heading, tone, sentences) in [
        ("Not checked", Tone::Warn, view.unchecked.clone().unwrap_or_default()),
        ("Accepted", Tone::Plain, accepted),
        ("Not affected", Tone::Plain, by_reason(view, |known| &known.not_affected)),
    ] {
        if !sentences.is_empty() {
            page.heading(heading);
        }
        for sentence in sentences {
            page.prose(INDENT, "-", tone, &sentence);
        }
    }
    if let Some(scan) = &view.scan {
        summary(&mut page, scan);
    }
    texts.extend(Some(page.finish()).filter(|text| !text.is_empty()));
    texts.join("\n")
}

fn warnings(view: &ExposureView, look: &Look) -> Option<String> {
    let mut page = Page::new(*look);
    for warning in &view.warnings {
        page.prose(0, "warning:", Tone::Warn, warning);
    }
    Some(page.finish()).filter(|text| !text.is_empty())
}

/// One sentence for the vulnerabilities with the same reason in the same number of processes.
fn by_reason(view: &ExposureView, reasons: fn(&VulnerabilityView) -> &BTreeMap<String, u64>) -> Vec<String> {
    let mut ids = BTreeMap::<_, Vec<_>>::new();
    for known in &view.vulnerabilities {
        for reason in reasons(known) {
            ids.entry(reason).or_default().push(known.id.as_str());
        }
    }
    let sentences = ids.into_iter().map(|((reason, count), ids)| {
        format!(
            "{} in {} process{}: {reason}",
            ids.join(", "),
            grouped(*count),
            if *count == 1 { "" } else { "es" }
        )
    });
    sentences.collect()
}

fn summary(page: &mut Page, scan: &ScanSummary) {
    page.heading(&format!("Scanned {}", age(scan.at)));
    for source in &scan.sources {
        let newest = source.newest.map_or_default(|at| format!(", the newest modified {}", age(at)));
        let noun = if source.count == 1 { "advisory" } else { "advisories" };
        let text = format!(
            "{}: {} {noun}, fetched {}{newest}",
            source.ecosystem,
            grouped(source.count),
            age(source.fetched)
        );
        page.prose(INDENT, "-", Tone::Plain, &text);
    }
    if scan.deferred > 0 {
        let text = format!("{} deferred: the distribution has published no fix", grouped(scan.deferred));
        page.prose(INDENT, "-", Tone::Plain, &text);
    }
}

fn age(at: Timestamp) -> String {
    let age = match usize::try_from(Timestamp::now().duration_since(at).as_mins()).unwrap_or(0) {
        0 => return "just now".to_owned(),
        minutes @ 1..120 => counted(minutes, "minute"),
        minutes @ 120..2880 => counted(minutes / 60, "hour"),
        minutes => counted(minutes / 1440, "day"),
    };
    format!("{age} ago")
}

fn vulnerability(own: &VulnerabilityView, has_gaps: bool, look: &Look) -> String {
    let Counts { exposed, unknown, patched, fixed } = own.counts;
    let (verdict, tone) = match (exposed, unknown, patched + fixed) {
        _ if own.is_not_loaded() => ("is open but not loaded", Tone::Warn),
        (1.., ..) => ("is open", Tone::Bad),
        (0, 1.., _) => ("may be open", Tone::Warn),
        (0, 0, 0) if has_gaps => ("is in no process that was checked", Tone::Warn),
        (0, 0, _) if has_gaps => ("is closed where it was checked", Tone::Warn),
        (0, 0, 0) => ("is in no process that the nodes report", Tone::Plain),
        (0, 0, _) => ("is closed", Tone::Good),
    };
    let counts = [
        (exposed, "exposed"),
        (unknown, "unknown"),
        (patched, "patched live"),
        (fixed, "fixed in the build"),
    ];
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    let counts: Vec<_> = counts.map(|(count, state)| format!("{} {state}", grouped(count))).collect();
    let counts = if counts.is_empty() { String::new() } else { format!(": {}", counts.join(", ")) };
    let mut page = Page::new(*look);
    page.line(&paint(*look, &clean(&format!("{} {verdict}{counts}", own.id)), tone));
    let rollouts = match own.rollouts.as_slice() {
        [] if own.bundles.is_empty() => String::new(),
        [] => "(no rollout)".to_owned(),
        names => format!("({})", listed(names, 4)),
    };
    let severity =
        if own.severity.is_empty() { String::new() } else { clean(&format!("[{}]", own.severity)) };
    page.prose(INDENT, &severity, Tone::Strong, &format!("{} {rollouts}", own.title));
    for (state, mark, tone) in [
        (Protection::Exposed, "exposed:", Tone::Bad),
        (Protection::Unknown, "unknown:", Tone::Warn),
        (Protection::Patched, "patched:", Tone::Good),
        (Protection::Fixed, "fixed:  ", Tone::Good),
    ] {
        let lines = lines(own.processes.iter().filter(|process| process.state == state));
        for line in lines.iter().take(LINES_MAX) {
            page.prose(INDENT, mark, tone, line);
        }
        if lines.len() > LINES_MAX {
            page.prose(
                INDENT,
                mark,
                tone,
                &format!("{} more lines; --json has them", lines.len() - LINES_MAX),
            );
        }
    }
    for (evidence, count) in &own.evidence {
        page.prose(INDENT, "evidence:", Tone::Plain, &format!("{} {}", grouped(*count), evidence.words()));
    }
    for (count, what) in
        [(own.unconfirmed, "an unconfirmed backport"), (own.unknown_state, "unknown old state")]
    {
        if let Some(count) = count {
            page.prose(INDENT, "evidence:", Tone::Warn, &format!("{} with {what}", grouped(count)));
        }
    }
    for next in &own.next {
        page.prose(INDENT, "next:   ", Tone::Strong, next);
    }
    let open = own.processes.iter().filter(|process| process.state.is_open());
    if open.map(|process| u64::from(process.count)).sum::<u64>() < exposed + unknown {
        page.prose(INDENT, "", Tone::Faint, &format!("`suture exposure {}` lists all nodes", own.id));
    }
    page.finish()
}

/// One line for the nodes with the same reason, so that a large fleet takes no more than a small one.
fn lines<'a>(processes: impl Iterator<Item = &'a ProcessView>) -> Vec<String> {
    let mut by_reason = BTreeMap::<_, Vec<_>>::new();
    for process in processes {
        by_reason.entry(&process.why).or_default().push(process);
    }
    let line = |(why, processes): (&Option<String>, Vec<&ProcessView>)| {
        let places: Vec<_> = processes.iter().map(|process| place(process)).collect();
        let since = processes.iter().filter_map(|process| process.since).min();
        let since = since.map_or_default(|since| format!(" since {since:.0}"));
        let why = why.as_ref().map_or_default(|why| format!(": {why}"));
        format!("{}{since}{why}", listed(&places, NODES_MAX))
    };
    by_reason.into_iter().map(line).collect()
}

fn place(ProcessView { node, name, count, pids, .. }: &ProcessView) -> String {
    match (name, pids.as_slice()) {
        (Some(name), [pid]) => format!("{node} ({name} {pid})"),
        (Some(name), _) => format!("{node} ({count} of {name})"),
        (None, _) => node.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_come_first() {
        let open = VulnerabilityView { id: "CVE-2099-1".to_owned(), ..VulnerabilityView::default() };
        let warnings = vec!["the\x1b chat is down".to_owned()];
        let view = ExposureView { vulnerabilities: vec![open], warnings, ..ExposureView::default() };
        let text = text(&view, &Look::default());
        assert!(text.starts_with("warning: the\\u{1b} chat is down\n\nCVE-2099-1 "), "{text}");
    }
}
