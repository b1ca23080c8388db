//! What a report says, section by section, in plain text.

use std::cmp::Reverse;

use jiff::Timestamp;
use suture_fleet_api::record::SERVER;
use suture_fleet_api::view::RolloutState;
use suture_rollout::Desired;
use suture_text::page::{counted, grouped, listed};

use super::{Block, ROWS_SHOWN, plot};
use crate::report::model::{NodeHistory, NodeOutcome, Report, between};
use crate::report::words::milliseconds;

const NOT_VERIFIED: &str =
    "The signatures of the log were not checked, so its entries may have been changed.";
/// The kinds of lines of which each node has its own.
const PER_NODE: [&str; 4] = ["rollout.operated", "rollout.attempt-failed", "node.drain", "node.restore"];
const ORDERS: [(Desired, &str); 4] = [
    (Desired::Dark, "Install dark"),
    (Desired::On, "Apply"),
    (Desired::Off, "Switch off"),
    (Desired::Removed, "Remove"),
];

pub(super) fn all(report: &Report) -> Vec<Block> {
    let sections = [
        ("Time to protect", protection(report), "No node has confirmed the patch."),
        ("Stages", stages(report), "No stage has begun."),
        ("What was prevented", prevented(report), "Nothing had to be stopped or refused."),
        ("What differed from the plan", deviations(report), "Nothing."),
        ("Decisions", decisions(report), "The log has none."),
        ("Pauses of processes", pauses(report), "No node has reported a pause."),
        ("Exposure and pauses of each node", nodes(report), "No node has the labels of the plan."),
        ("Timeline", timeline(report), "It is empty."),
    ];
    let mut blocks = summary(report);
    for (heading, content, otherwise) in sections {
        blocks.push(Block::Heading(heading));
        blocks.extend(if content.is_empty() { vec![Block::Text(otherwise.to_owned())] } else { content });
    }
    blocks
}

fn summary(report: &Report) -> Vec<Block> {
    let count = |outcome| report.nodes.iter().filter(|node| node.outcome == outcome).count();
    let verb = match report.state {
        RolloutState::Completed => "",
        RolloutState::RolledBack | RolloutState::Aborted => "was ",
        _ => "is ",
    };
    let took = report.started.zip(report.ended).map(|(from, to)| format!(" after {}", span(from, to)));
    let unknown = match count(NodeOutcome::Unconfirmed) {
        0 => String::new(),
        nodes => format!(" The state of {} is unconfirmed.", counted(nodes, "node")),
    };
    let outcome = format!(
        "The rollout {verb}{}{}. The patch runs on {} of {}.{unknown}",
        report.state.words(),
        took.unwrap_or_default(),
        grouped(count(NodeOutcome::Patched) as u64),
        counted(report.nodes.len() - count(NodeOutcome::Left), "node"),
    );
    let facts = [
        (if report.method.is_update() { "Full update" } else { "Patch" }, report.title.clone()),
        ("Bundle", report.bundle.clone()),
        ("Plan", report.plan.clone()),
        ("Started (UTC)", or_dash(report.started.map(clock))),
        ("Ended (UTC)", or_dash(report.ended.map(clock))),
        ("Log", if report.verified { "verified" } else { "not verified" }.to_owned()),
    ];
    let mut blocks = vec![Block::Text(outcome)];
    let is_given_up =
        matches!(report.state, RolloutState::RollingBack | RolloutState::RolledBack | RolloutState::Aborted);
    let stop = report.prevented.last().filter(|_| is_given_up);
    blocks.extend(stop.map(|stop| Block::Text(format!("Cause: {}", stop.cause))));
    blocks.extend((!report.verified).then_some(Block::Warning(NOT_VERIFIED)));
    blocks.extend(table(["", ""], facts.map(|(name, value)| [name.to_owned(), value])));
    blocks
}

fn protection(report: &Report) -> Vec<Block> {
    let Some(plot) = plot::progress(report) else { return Vec::new() };
    let rows = report.time_to_protect.map(|reached| {
        [
            format!("{} % of the nodes", reached.percent),
            reached.after_ms.map_or("not reached".to_owned(), milliseconds),
        ]
    });
    let mut blocks = table(["Patched", "Time since the start"], rows);
    blocks.push(Block::Plot(plot));
    blocks
}

fn stages(report: &Report) -> Vec<Block> {
    let rows = report.stages.iter().map(|run| {
        let ended = run.ended.unwrap_or(report.until);
        [
            run.stage.to_string(),
            run.scope.clone(),
            span(run.began, run.soak_began.unwrap_or(ended)),
            or_dash(run.soak_began.map(|began| span(began, ended))),
            milliseconds(run.planned_soak_ms),
            run.outcome.clone(),
        ]
    });
    let mut blocks = table(["Stage", "Nodes", "Patching", "Soak and wait", "Planned soak", "Outcome"], rows);
    let verdicts = report
        .stages
        .iter()
        .flat_map(|run| run.verdicts.iter().map(|text| [run.stage.to_string(), text.clone()]));
    blocks.extend(table(["Stage", "Verdict"], verdicts));
    blocks
}

fn prevented(report: &Report) -> Vec<Block> {
    let rows = report.prevented.iter().map(|stop| {
        let [touched, spared] = [stop.touched, stop.spared].map(|nodes| grouped(nodes as u64));
        let [noticed, rollback] =
            [stop.noticed_after_ms, stop.rollback_ms].map(|ms| or_dash(ms.map(milliseconds)));
        [clock(stop.at), stop.cause.clone(), touched, spared, noticed, rollback]
    });
    let mut blocks = table(
        ["When", "Decision", "Nodes touched", "Nodes spared", "Since the first node", "Rollback took"],
        rows,
    );
    blocks.extend(table(
        ["When", "Refused request"],
        report.refused.iter().map(|line| [clock(line.at), line.text.clone()]),
    ));
    blocks
}

fn deviations(report: &Report) -> Vec<Block> {
    let rows = report.deviations.iter().map(|deviation| {
        let nodes =
            if deviation.nodes.is_empty() { String::new() } else { listed(&deviation.nodes, 5) + ": " };
        [clock(deviation.at), nodes + &deviation.text]
    });
    table(["When", "What"], rows)
}

fn decisions(report: &Report) -> Vec<Block> {
    let rows = report.decisions.iter().map(|decision| {
        let proof = match &decision.key {
            Some(key) => format!("key {key:.15}"),
            None if decision.by == SERVER => "automatic".to_owned(),
            None => "token".to_owned(),
        };
        [clock(decision.line.at), decision.line.text.clone(), proof]
    });
    table(["When", "Decision", "How"], rows)
}

fn pauses(report: &Report) -> Vec<Block> {
    let rows = ORDERS.into_iter().filter_map(|(order, name)| {
        let mut all: Vec<_> =
            report.nodes.iter().flat_map(|node| pauses_of(node, order).map(|us| (us, &node.name))).collect();
        all.sort_unstable();
        let (longest, node) = *all.last()?;
        let [median, high] = [50, 99].map(|percent| pause(all[(all.len() * percent).div_ceil(100) - 1].0));
        Some([
            name.to_owned(),
            grouped(all.len() as u64),
            median,
            high,
            format!("{} on {node}", pause(longest)),
        ])
    });
    let mut blocks = table(["Operation", "Count", "Median", "99th percentile", "Longest"], rows);
    blocks.extend(plot::pauses(report).map(Block::Plot));
    blocks
}

fn nodes(report: &Report) -> Vec<Block> {
    if report.nodes.is_empty() {
        return Vec::new();
    }
    let mut nodes: Vec<_> = report.nodes.iter().collect();
    nodes.sort_by_key(|node| (node.outcome, Reverse(node.exposed_ms)));
    let rows = nodes.into_iter().map(|node| {
        let [dark, on, off, removed] = ORDERS.map(|(order, _)| pauses_of(node, order).max());
        let [on, off, removed] = [dark.max(on), off, removed].map(|longest| or_dash(longest.map(pause)));
        let [exposed, patched] = [node.exposed_ms, node.patched_ms].map(milliseconds);
        let stage = or_dash(node.stage.map(|stage| stage.to_string()));
        [node.name.clone(), outcome(node.outcome).to_owned(), stage, exposed, patched, on, off, removed]
    });
    let mut blocks = vec![Block::Text(format!(
        "A node is exposed while it runs without the patch. Times count from the start until {}. \
         Unpatched nodes come first, and their exposure continues.",
        clock(report.until)
    ))];
    blocks.extend(table(
        ["Node", "State", "Stage", "Exposed", "Patched", "Pause to apply", "To switch off", "To remove"],
        rows,
    ));
    blocks
}

fn timeline(report: &Report) -> Vec<Block> {
    let is_long = report.timeline.len() > ROWS_SHOWN;
    let (of_nodes, shown): (Vec<_>, Vec<_>) =
        report.timeline.iter().partition(|line| is_long && PER_NODE.contains(&line.kind.as_str()));
    let rows = shown.into_iter().map(|line| [clock(line.at), line.text.clone(), line.index.to_string()]);
    let mut blocks = table(["When", "What", "Entry"], rows);
    if !of_nodes.is_empty() {
        blocks.push(Block::Text(format!(
            "The JSON report also has {} about single nodes.",
            counted(of_nodes.len(), "line")
        )));
    }
    blocks
}

/// A table, or nothing if it has no rows.
fn table<const N: usize>(head: [&'static str; N], rows: impl IntoIterator<Item = [String; N]>) -> Vec<Block> {
    let rows: Vec<_> = rows.into_iter().map(Vec::from).collect();
    if rows.is_empty() { Vec::new() } else { vec![Block::Table(head.to_vec(), rows)] }
}

fn pauses_of(node: &NodeHistory, order: Desired) -> impl Iterator<Item = u32> {
    node.operations.iter().filter(move |done| done.desired == order).filter_map(|done| done.pause_us)
}

fn outcome(outcome: NodeOutcome) -> &'static str {
    match outcome {
        NodeOutcome::Unconfirmed => "unconfirmed",
        NodeOutcome::Skipped => "skipped",
        NodeOutcome::Installed => "installed, not in effect",
        NodeOutcome::TakenBack => "rolled back",
        NodeOutcome::Untouched => "untouched",
        NodeOutcome::Patched => "patched",
        NodeOutcome::Left => "left the plan",
    }
}

fn pause(us: u32) -> String {
    format!("{:.2} ms", f64::from(us) / 1000.0)
}

fn clock(at: Timestamp) -> String {
    at.strftime("%F %T").to_string()
}

fn span(from: Timestamp, to: Timestamp) -> String {
    milliseconds(between(from, to))
}

fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "–".to_owned())
}
