//! The link, as `suture agent status` shows it.

use serde::{Deserialize, Serialize};
use suture_fleet_api::node::PatchReport;
use suture_rollout::{Membership, Observed, Readiness};
use suture_text::page::{Column, Page, Tone};

use super::Link;

#[derive(Debug, Serialize, Deserialize)]
pub(in crate::agent) struct LinkStatus {
    /// The node's name, once it has joined.
    node: Option<String>,
    /// Whether orders and reports get through.
    connected: bool,
    certificate_until: Option<String>,
    /// The time since the server last took a report.
    last_report_seconds: Option<u64>,
    /// What the node reports.
    patches: Vec<PatchReport>,
    #[serde(default)]
    groups: Vec<Membership>,
}

impl Link {
    pub(in crate::agent) fn status(&self) -> LinkStatus {
        let shared = self.lock();
        LinkStatus {
            node: shared.node.clone(),
            connected: shared.last_report.is_some() && !shared.is_failing(),
            certificate_until: shared.certificate_until.map(|until| until.to_string()),
            last_report_seconds: shared.last_report.map(|sent| sent.elapsed().as_secs()),
            patches: shared.outbox.patches.clone().unwrap_or_default(),
            groups: shared.outbox.groups.clone(),
        }
    }
}

impl LinkStatus {
    pub(in crate::agent) fn show(&self, server: &str, page: &mut Page) {
        page.heading(&match &self.node {
            None => format!("this node has not joined {server} yet"),
            Some(node) if self.connected => format!("{node} is connected to {server}"),
            Some(node) => format!("{node} is not connected to {server}, and keeps to its last orders"),
        });
        let row = |what: &str, text: String| vec![(what.to_owned(), Tone::Strong), (text, Tone::Plain)];
        let mut rows = Vec::new();
        rows.extend(
            self.certificate_until.iter().map(|until| row("certificate", format!("valid until {until}"))),
        );
        rows.extend(self.last_report_seconds.map(|seconds| row("last report", format!("{seconds} s ago"))));
        rows.extend(
            self.patches.iter().map(|patch| row(&format!("rollout {}", patch.rollout), summary(patch))),
        );
        rows.extend(self.groups.iter().map(|seen| row(&format!("group {}", seen.group), place(seen))));
        page.table(&[Column::Left, Column::Left], rows);
    }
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
