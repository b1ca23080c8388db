//! The page of `suture agent status`.

use suture_fleet_api::node::PatchReport;
use suture_node::{LinkStatus, Running};
use suture_rollout::{Membership, Observed, Readiness};
use suture_text::page::{Column, Look, Page, Tone, listed};

pub(super) fn text(running: &Running, look: &Look) -> String {
    const INDENT: usize = 4;
    let mut page = Page::new(*look);
    let cell = |text: &str, tone| (text.to_owned(), tone);
    for warning in &running.problems {
        page.prose(0, "warning:", Tone::Bad, warning);
    }
    if let Some(fleet) = &running.fleet {
        link(fleet, &running.source, &mut page);
    } else if running.status.bundles.is_empty() {
        page.line(&format!("there are no bundles in {}", running.source));
    }
    if !running.instances.is_empty() {
        page.heading("Instances, with their processes");
        let row = |(name, pids): (&String, &Vec<i32>)| {
            let pids: Vec<_> = pids.iter().map(i32::to_string).collect();
            vec![cell(name, Tone::Strong), cell(&listed(&pids, 4), Tone::Plain)]
        };
        page.table(&[Column::Left; 2], running.instances.iter().map(row).collect());
    }
    for bundle in &running.status.bundles {
        page.heading(&format!("{}: {}", bundle.file, bundle.summary()));
        if let Some(why) = &bundle.why {
            page.prose(INDENT, "", Tone::Plain, why);
        }
        if let Some(help) = &bundle.help {
            page.prose(INDENT, "help:", Tone::Good, help);
        }
        let rows = bundle.processes.iter().map(|process| {
            let tone = if process.is_on() && process.why.is_none() { Tone::Good } else { Tone::Plain };
            vec![
                cell(&process.pid.to_string(), Tone::Strong),
                cell(&process.name, Tone::Plain),
                cell(process.state.name(), tone),
                cell(process.why.as_deref().unwrap_or_default(), Tone::Plain),
            ]
        });
        page.table(&[Column::Right, Column::Name, Column::Left, Column::Left], rows.collect());
    }
    page.finish()
}

fn link(link: &LinkStatus, server: &str, page: &mut Page) {
    page.heading(&match &link.node {
        None => format!("this node has not joined {server} yet"),
        Some(node) if link.connected => format!("{node} is connected to {server}"),
        Some(node) => format!("{node} is not connected to {server}, and keeps to its last orders"),
    });
    let row = |what: &str, text: String| vec![(what.to_owned(), Tone::Strong), (text, Tone::Plain)];
    let mut rows = Vec::new();
    rows.extend(
        link.certificate_until.iter().map(|until| row("certificate", format!("valid until {until}"))),
    );
    rows.extend(link.last_report_seconds.map(|seconds| row("last report", format!("{seconds} s ago"))));
    rows.extend(link.patches.iter().map(|patch| row(&format!("rollout {}", patch.rollout), summary(patch))));
    rows.extend(link.groups.iter().map(|seen| row(&format!("group {}", seen.group), place(seen))));
    page.table(&[Column::Left, Column::Left], rows);
}

fn place(seen: &Membership) -> String {
    if let Some(problem) = &seen.problem {
        return format!("unknown: {problem}");
    }
    let up = seen.peers.values().filter(|peer| peer.is_up == Some(true)).count();
    let role = if seen.leads { ", leads" } else { "" };
    let state = if seen.caught_up { "caught up" } else { "not caught up" };
    format!("member {}{role}, {state}; {up} of {} members up", seen.member, seen.peers.len())
}

fn readiness(readiness: Readiness) -> &'static str {
    match readiness {
        Readiness::Unarmed => "not armed",
        Readiness::Armed => "armed",
        Readiness::Committed => "committed",
        Readiness::CalledOff => "called off",
        Readiness::Active => "the new rule is active",
        Readiness::Stopped => "stopped for lack of the new rule",
    }
}

fn summary(patch: &PatchReport) -> String {
    let state = match patch.observed {
        Observed::On => "on",
        Observed::Partial => "partly on",
        Observed::Dark => "dark",
        Observed::Off => "off",
        Observed::Removed if patch.ready => "not patched, ready",
        Observed::Removed => "not patched",
    };
    let state = match patch.activation {
        Some(standing) => format!("{state}, {}", readiness(standing.readiness)),
        None => state.to_owned(),
    };
    patch
        .error
        .as_ref()
        .or(patch.harm.as_ref())
        .map_or_else(|| state.clone(), |why| format!("{state}: {why}"))
}
