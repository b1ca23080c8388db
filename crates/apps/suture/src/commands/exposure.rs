//! `suture exposure`: where vulnerabilities are open.

use std::collections::BTreeMap;

use suture_fleet_api::exposure::{Counts, ExposureView, ProcessView, Protection, VulnerabilityView};
use suture_host::Failure;
use suture_text::page::{INDENT, Look, Page, Tone, clean, grouped, listed, paint};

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
    console.answer(&document(&view), |look| text(&view, look))?;
    let any = |count: fn(&Counts) -> u64| view.vulnerabilities.iter().any(|own| count(&own.counts) > 0);
    Ok(if any(|counts| counts.exposed) {
        Exit::PolicyRefused
    } else if any(|counts| counts.unknown) || view.may_miss_holes() {
        Exit::Failed
    } else {
        Exit::Done
    })
}

fn text(view: &ExposureView, look: &Look) -> String {
    let mut texts: Vec<_> = view.vulnerabilities.iter().map(|own| vulnerability(own, look)).collect();
    let mut page = Page::new(*look);
    match &view.unchecked {
        _ if !texts.is_empty() => {}
        None => page.line("nobody has searched for updates yet, so holes may be open; `suture propose` does"),
        Some(_) => page.line("No security update waits for what was checked."),
    }
    super::short_way::unchecked(&mut page, view.unchecked.as_deref().unwrap_or_default());
    texts.extend(Some(page.finish()).filter(|text| !text.is_empty()));
    texts.join("\n")
}

fn vulnerability(own: &VulnerabilityView, look: &Look) -> String {
    let Counts { exposed, unknown, patched, fixed } = own.counts;
    let (verdict, tone) = match (exposed, unknown, patched + fixed) {
        (1.., ..) => ("is open", Tone::Bad),
        (0, 1.., _) => ("may be open", Tone::Warn),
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
    let rollouts = if own.rollouts.is_empty() { "no rollout".to_owned() } else { listed(&own.rollouts, 4) };
    page.prose(INDENT, "", Tone::Faint, &format!("{} ({rollouts})", own.title));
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
    let open = own.processes.iter().filter(|process| process.state.is_open());
    if open.map(|process| u64::from(process.count)).sum::<u64>() < exposed + unknown {
        page.prose(INDENT, "", Tone::Faint, &format!("`suture exposure {}` has all nodes", own.id));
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
        let since = since.map(|since| format!(" since {since:.0}")).unwrap_or_default();
        let why = why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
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
