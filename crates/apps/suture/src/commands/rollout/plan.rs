//! Reads a plan file, and `suture rollout check`.

use std::path::Path;

use serde_json::json;
use suture_gates::PlanFile;
use suture_host::{Failure, files};
use suture_report::words;
use suture_rollout::{Action, Plan, Rollout};
use suture_text::page::{INDENT, Look, Page, Tone, clean, counted};

use super::consensus;
use crate::commands::connection::document;
use crate::console::Console;
use crate::exit::Exit;

/// The text of a plan file that a rollout would accept, and its plan without a bundle.
pub(crate) fn read(path: &Path) -> Result<(String, Plan), Failure> {
    let text = files::read_text(path, "the plan")?;
    let unusable = || {
        Failure::usage(format!("the plan `{}` can't be used", path.display()))
            .help("see `suture help plan-format`")
    };
    let plan = PlanFile::parse(&text).map_err(|error| unusable().why(&error))?.plan("", None);
    Rollout::new(plan.clone(), jiff::tz::db().clone()).map_err(|error| unusable().why(&error))?;
    Ok((text, plan))
}

pub(super) fn check(path: &Path, console: &Console) -> Result<Exit, Failure> {
    let (_, plan) = read(path)?;
    let stages = plan.stages.iter().enumerate().map(|(index, stage)| {
        let soak = plan.soak(index).as_secs();
        json!({ "scope": words::scope(&stage.scope), "soak": soak, "needs_approval": stage.needs_approval, "dark": stage.is_dark })
    });
    let gates = plan.gates.iter().map(|(name, gate)| json!({ "name": name, "action": gate.action }));
    let (stages, gates): (Vec<_>, Vec<_>) = (stages.collect(), gates.collect());
    let answer = document(
        json!({ "labels": plan.labels, "stages": stages, "gates": gates, "activation": plan.activation }),
    );
    console.answer(&answer, |look| text(path, &plan, look))?;
    Ok(Exit::Done)
}

fn text(path: &Path, plan: &Plan, look: &Look) -> String {
    let mut page = Page::new(*look);
    let with = if plan.labels.is_empty() { "" } else { " with " };
    page.line(&clean(&format!(
        "{} is a valid plan for all nodes{with}{}",
        path.display(),
        words::labels(&plan.labels)
    )));
    page.heading("Stages");
    for (index, stage) in plan.stages.iter().enumerate() {
        let approval = if stage.needs_approval { ", needs an approval" } else { "" };
        let dark = if stage.is_dark { " dark" } else { "" };
        let line = format!(
            "{}{dark}, soaks {}{approval}",
            words::scope(&stage.scope),
            words::time(plan.soak(index))
        );
        page.prose(INDENT, &format!("{}.", index + 1), Tone::Plain, &line);
    }
    if let Some(activation) = &plan.activation {
        page.prose(INDENT, "then:", Tone::Plain, &consensus::planned(activation));
    }
    page.heading("Gates");
    if plan.gates.is_empty() {
        page.prose(INDENT, "none:", Tone::Warn, "nothing notices a patch that is slow or causes errors");
    }
    for (name, gate) in &plan.gates {
        page.prose(INDENT, "-", Tone::Plain, &format!("if {name} fails, {}", response(gate.action)));
    }
    page.heading("Limits");
    for limit in limits(plan) {
        page.prose(INDENT, "-", Tone::Plain, &limit);
    }
    page.finish()
}

fn limits(plan: &Plan) -> Vec<String> {
    let (missing, action) = plan.missing_data;
    let mut limits = vec![format!("{} may be unavailable at once", counted(plan.max_unavailable, "node"))];
    limits.extend(
        plan.group_limits.iter().map(|(group, limit)| format!("{limit} may be unavailable in group {group}")),
    );
    limits.extend([
        format!(
            "a node gets {} of {}",
            counted(plan.attempts as usize, "attempt"),
            words::time(plan.attempt_timeout)
        ),
        format!("if data is missing for {}, {}", words::time(missing), response(action)),
    ]);
    limits.extend(
        plan.deadline.map(|(at, action)| format!("if it is not complete at {at}, {}", response(action))),
    );
    limits.extend(
        plan.windows
            .iter()
            .map(|window| format!("region `{}` has a change window in {}", window.region, window.zone)),
    );
    limits
}

fn response(action: Action) -> &'static str {
    match action {
        Action::Tell => "the server warns",
        Action::Hold => "the rollout waits for an operator",
        Action::RollBack => "the patch is taken back",
    }
}
