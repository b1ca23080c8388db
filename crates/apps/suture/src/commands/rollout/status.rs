//! Shows rollouts as text: the list of all, and the status of one.

use std::time::Duration;

use suture_fleet::report::words;
use suture_fleet_api::view::{Approvals, MemberView, RolloutState, RolloutSummary, RolloutView, StageView};
use suture_rollout::Observed;
use suture_text::page::{Cell, Column, INDENT, Look, Page, Tone, clean, counted, grouped, listed, paint};

use super::{consensus, gates};

/// How much room the status may take.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    Full,
    /// For a small screen.
    Brief,
}

impl Detail {
    fn items(self) -> usize {
        if self == Self::Full { 10 } else { 2 }
    }

    fn heading(self, page: &mut Page, words: &str) {
        match self {
            Self::Full => page.heading(words),
            Self::Brief => page.line(&paint(page.look(), words, Tone::Strong)),
        }
    }

    fn list(self, page: &mut Page, mark: &str, tone: Tone, items: &[String]) {
        for item in items.iter().take(self.items()) {
            page.prose(INDENT, mark, tone, item);
        }
        if items.len() > self.items() {
            page.prose(INDENT, mark, tone, &format!("{} more; --json has all", items.len() - self.items()));
        }
    }
}

pub(super) fn list(rollouts: &[RolloutSummary], look: &Look) -> String {
    if rollouts.is_empty() {
        return "there are no rollouts; `suture rollout create` plans one\n".to_owned();
    }
    let head = ["ROLLOUT", "STATE", "STAGE", "PATCHED", "PLANNED", "TITLE"]
        .map(|word| (word.to_owned(), Tone::Faint));
    let rows = rollouts.iter().map(|rollout| {
        vec![
            (rollout.name.clone(), Tone::Plain),
            (state_words(rollout).to_owned(), summary_tone(rollout)),
            (rollout.stage.to_string(), Tone::Plain),
            (format!("{}/{}", rollout.patched, rollout.targets), Tone::Plain),
            (format!("{:.0}", rollout.created), Tone::Plain),
            (rollout.title.clone(), Tone::Plain),
        ]
    });
    let mut page = Page::new(*look);
    let columns = [Column::Left, Column::Left, Column::Right, Column::Right, Column::Left, Column::Name];
    page.table(&columns, [head.to_vec()].into_iter().chain(rows).collect());
    page.finish()
}

fn state_words(rollout: &RolloutSummary) -> &'static str {
    if rollout.retired { "retired" } else { rollout.state.words() }
}

/// A completed rollout is green only while all of its nodes are known to be protected.
fn summary_tone(rollout: &RolloutSummary) -> Tone {
    let is_short = rollout.patched < rollout.targets || rollout.gone > 0;
    if rollout.state == RolloutState::Completed && is_short { Tone::Warn } else { tone(rollout.state) }
}

fn tone(state: RolloutState) -> Tone {
    match state {
        RolloutState::Completed => Tone::Good,
        RolloutState::Planned | RolloutState::Running | RolloutState::Soaking | RolloutState::Activating => {
            Tone::Strong
        }
        RolloutState::WaitingForWindow | RolloutState::Paused | RolloutState::Blocked => Tone::Warn,
        RolloutState::RollingBack | RolloutState::RolledBack | RolloutState::Aborted => Tone::Bad,
    }
}

/// Where a rollout stands, in one line.
pub(super) fn headline(view: &RolloutView) -> String {
    let RolloutSummary { name, state, stage: number, patched, dark, targets, fixed, gone, .. } =
        &view.summary;
    let place = match state {
        RolloutState::Planned
        | RolloutState::Completed
        | RolloutState::RollingBack
        | RolloutState::RolledBack => String::new(),
        _ => format!(" in stage {number} of {}", view.stages.len()),
    };
    let (state, patched) = (state_words(&view.summary), grouped(*patched as u64));
    let others = [(*dark, "dark"), (*fixed, "with a fixed build"), (*gone, "gone")];
    let others = others.into_iter().filter(|(count, _)| *count > 0);
    let others: String =
        others.flat_map(|(count, what)| [", ".into(), grouped(count as u64), format!(" {what}")]).collect();
    let verb = done(view);
    clean(&format!("{name} is {state}{place}: {patched} of {} {verb}{others}", counted(*targets, "node")))
}

/// The word for a node that has the change.
fn done(view: &RolloutView) -> &'static str {
    if view.summary.method.is_update() { "updated" } else { "patched" }
}

pub(super) fn text(view: &RolloutView, look: &Look, detail: Detail) -> String {
    let mut page = Page::new(*look);
    page.line(&paint(*look, &headline(view), summary_tone(&view.summary)));
    if detail == Detail::Full {
        let about = format!(
            "{} ({}, bundle {:.12}, plan {:.12})",
            view.summary.title, view.class, view.bundle, view.plan
        );
        page.prose(0, "", Tone::Plain, &about);
    }
    let mut alarms = view.alarms.clone();
    alarms.retain(|alarm| !view.blockers.iter().any(|blocker| blocker.starts_with(alarm)));
    detail.list(&mut page, "alarm:", Tone::Bad, &alarms);
    detail.list(&mut page, "waits:", Tone::Warn, &view.blockers);
    detail.list(&mut page, "warning:", Tone::Warn, &view.warnings);
    detail.heading(&mut page, "Stages");
    let rows = view.stages.iter().zip(1..).map(|(stage, number)| stage_row(view, stage, number)).collect();
    page.table(&[Column::Right, Column::Name, Column::Left, Column::Right, Column::Left, Column::Left], rows);
    if !view.gates.is_empty() {
        detail.heading(&mut page, "Gates");
        match detail {
            Detail::Full => gates::full(&mut page, &view.gates),
            Detail::Brief => gates::brief(&mut page, &view.gates),
        }
        if view.summary.state == RolloutState::Completed && detail == Detail::Full {
            let left = view
                .watch_left
                .map(|left| format!("they continue for {}", words::time(Duration::from_secs(left))));
            page.prose(
                INDENT,
                "",
                Tone::Faint,
                left.as_deref().unwrap_or("they have ended, with these verdicts"),
            );
        }
    }
    if let Some(activation) = &view.activation {
        detail.heading(&mut page, "Activation");
        consensus::activation(&mut page, activation);
    }
    groups(&mut page, view, detail);
    nodes(&mut page, view, detail);
    approvals(&mut page, &view.approvals, detail);
    page.finish()
}

fn stage_row(view: &RolloutView, planned: &StageView, number: usize) -> Vec<Cell> {
    let (state, current) = (view.summary.state, view.summary.stage);
    let seconds = |count| words::time(Duration::from_secs(count));
    let members = || view.nodes.iter().filter(|node| node.stage == Some(number));
    let is_taken_back =
        matches!(state, RolloutState::RollingBack | RolloutState::RolledBack) && members().count() > 0;
    let progress = if state == RolloutState::Completed || number < current {
        ("passed".to_owned(), Tone::Good)
    } else if is_taken_back || (number == current && state != RolloutState::Planned) {
        let left = view.soak_left.map(|left| format!(", {} left", seconds(left)));
        (format!("{}{}", state.words(), left.unwrap_or_default()), tone(state))
    } else {
        ("not begun".to_owned(), Tone::Faint)
    };
    let approval = match &planned.promoted_by {
        Some(by) => format!("promoted by {by}"),
        None if planned.needs_approval => "needs an approval".to_owned(),
        None => String::new(),
    };
    let (observed, word) = if planned.dark { (Observed::Dark, "dark") } else { (Observed::On, done(view)) };
    let patched = members().filter(|node| node.observed == Some(observed)).count();
    vec![
        (number.to_string(), Tone::Plain),
        (planned.scope.clone(), Tone::Plain),
        (format!("soak {}", seconds(planned.soak)), Tone::Faint),
        (format!("{patched} {word}"), Tone::Plain),
        progress,
        (approval, Tone::Plain),
    ]
}

/// Shows first the groups that miss a member.
fn groups(page: &mut Page, view: &RolloutView, detail: Detail) {
    if view.groups.is_empty() {
        return;
    }
    detail.heading(page, "Groups");
    let mut groups: Vec<_> = view.groups.iter().collect();
    groups.sort_by_key(|group| group.away == 0);
    for group in groups.iter().take(detail.items()) {
        consensus::group(page, group, done(view), detail == Detail::Full);
    }
    if groups.len() > detail.items() {
        page.prose(
            INDENT,
            "",
            Tone::Faint,
            &format!("{} more; --json has all", groups.len() - detail.items()),
        );
    }
}

/// Groups the nodes by state, so that a large fleet takes no more lines than a small one.
fn nodes(page: &mut Page, view: &RolloutView, detail: Detail) {
    let nodes = &view.nodes;
    let before = if view.summary.method.is_update() { "not updated:" } else { "unpatched:" };
    detail.heading(page, if nodes.is_empty() { "No node has the labels of the plan" } else { "Nodes" });
    let mut group = |word: &str, tone, is_in: fn(&MemberView) -> bool| {
        let names: Vec<_> = nodes.iter().filter(|node| is_in(node)).map(|node| node.name.clone()).collect();
        if !names.is_empty() {
            page.prose(INDENT, word, tone, &listed(&names, detail.items().max(4)));
        }
    };
    group(&format!("{}:", done(view)), Tone::Good, |node| {
        node.observed == Some(Observed::On) && !node.fixed && !node.exposed
    });
    group("not protected:", Tone::Bad, |node| node.exposed);
    group("fixed build:", Tone::Good, |node| node.fixed && node.observed.is_some());
    group("dark:", Tone::Plain, |node| node.observed == Some(Observed::Dark));
    group(&format!("partly {}:", done(view)), Tone::Bad, |node| node.observed == Some(Observed::Partial));
    group(before, Tone::Plain, |node| {
        matches!(node.observed, Some(Observed::Off | Observed::Removed)) && !node.fixed && !node.exposed
    });
    group("silent:", Tone::Bad, |node| node.observed.is_none() && !node.gone);
    group("gone:", Tone::Warn, |node| node.gone);
    group("counted as unavailable:", Tone::Warn, |node| node.unavailable);
    group("drained:", Tone::Warn, |node| node.drained);
    group("skipped:", Tone::Warn, |node| node.skipped);
    detail.list(page, "problem:", Tone::Bad, &problems(nodes));
}

pub(super) fn problems(nodes: &[MemberView]) -> Vec<String> {
    nodes.iter().filter_map(|node| Some(format!("{}: {}", node.name, node.problem.as_ref()?))).collect()
}

pub(super) fn approvals(page: &mut Page, approvals: &Approvals, detail: Detail) {
    detail.heading(page, "Approvals");
    let present = if approvals.present.is_empty() { "none".to_owned() } else { approvals.present.join(", ") };
    page.prose(INDENT, "present:", Tone::Plain, &present);
    detail.list(page, "missing:", Tone::Bad, &approvals.missing);
}
