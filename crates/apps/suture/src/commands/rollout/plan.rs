//! Reads a plan file, and `suture rollout check`.

use std::path::Path;

use jiff::Timestamp;
use serde_json::json;
use suture_fleet::gates::{Fit, PlanFile};
use suture_fleet::report::words;
use suture_fleet_api::view::{FleetView, SignalKind};
use suture_host::{Failure, files};
use suture_rollout::{Plan, Rollout};
use suture_text::page::{INDENT, Look, Page, Tone, clean, counted};
use suture_transport::OperatorClient;

use super::consensus;
use super::fit::{self, response, unusable};
use crate::args::connection::ConnectionArgs;
use crate::args::rollout::FitArgs;
use crate::commands::connection::{Connection, document};
use crate::console::Console;
use crate::exit::Exit;

/// The text of a plan file that a rollout would accept, and its content.
pub(crate) fn read(path: &Path) -> Result<(String, PlanFile), Failure> {
    let text = files::read_text(path, "the plan")?;
    let file = PlanFile::parse(&text).map_err(|error| unusable(path).why(&error))?;
    Rollout::new(file.plan("", None), jiff::tz::db().clone()).map_err(|error| unusable(path).why(&error))?;
    Ok((text, file))
}

/// The fleet of the named server. One that only the environment names need not answer.
fn fleet(
    args: &ConnectionArgs,
    warnings: &mut Vec<String>,
    console: &Console,
) -> Result<Option<FleetView>, Failure> {
    if !Connection::is_named(args) {
        return Ok(None);
    }
    let answer = Connection::new(args, console).and_then(|mut server| {
        if args.server.is_none() {
            server.timeout = args.timeout.unwrap_or_default();
        }
        server.ask(OperatorClient::fleet)
    });
    match answer {
        Err(failure) if args.server.is_none() => {
            warnings.push(failure.in_one_line());
            Ok(None)
        }
        answer => answer.map(Some),
    }
}

pub(super) fn check(
    path: &Path,
    args: &FitArgs,
    server: &ConnectionArgs,
    console: &Console,
) -> Result<Exit, Failure> {
    let (_, file) = read(path)?;
    fit::check_deadline(path, &file, Timestamp::now())?;
    let (plan, mut warnings) = (file.plan("", None), Vec::new());
    let fleet = fleet(server, &mut warnings, console)?;
    let fit = match &fleet {
        Some(fleet) => fit::hold(path, &file, fleet, args)?,
        None => Fit { warnings, gates: file.gate_words(|_| SignalKind::Unknown), ..Fit::default() },
    };
    let nodes = fleet.map(|_| fit.nodes);
    let stages = plan.stages.iter().enumerate().map(|(index, stage)| {
        let soak = plan.soak(index).as_secs();
        json!({ "scope": words::scope(&stage.scope), "soak": soak, "needs_approval": stage.needs_approval, "dark": stage.is_dark })
    });
    let gates = plan.gates.iter().map(|(name, gate)| json!({ "name": name, "action": gate.action }));
    let (stages, gates): (Vec<_>, Vec<_>) = (stages.collect(), gates.collect());
    let answer = document(json!({
        "labels": plan.labels,
        "stages": stages,
        "gates": gates,
        "activation": plan.activation,
        "understood": fit::understood(&file, &fit),
        "nodes": nodes,
        "warnings": fit.warnings,
    }));
    console.answer(&answer, |look| text(path, &file, &fit, nodes, look))?;
    Ok(Exit::Done)
}

fn text(path: &Path, file: &PlanFile, fit: &Fit, nodes: Option<usize>, look: &Look) -> String {
    let plan = &file.plan("", None);
    let mut page = Page::new(*look);
    let with = if plan.labels.is_empty() { "" } else { " with " };
    page.line(&clean(&format!(
        "{} is a valid plan for all nodes{with}{}",
        path.display(),
        words::labels(&plan.labels)
    )));
    let fleet = nodes.map_or_else(
        || "without a server, its nodes, labels, regions, groups and signals are not checked".to_owned(),
        |count| format!("it is for {} of the fleet", counted(count, "node")),
    );
    page.prose(0, "", Tone::Plain, &fleet);
    for warning in &fit.warnings {
        page.prose(INDENT, "warning:", Tone::Warn, warning);
    }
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
    fit::show(&mut page, file, fit);
    page.heading("Limits");
    for limit in limits(file, plan) {
        page.prose(INDENT, "-", Tone::Plain, &limit);
    }
    page.finish()
}

fn limits(file: &PlanFile, plan: &Plan) -> Vec<String> {
    let (missing, action) = plan.missing_data;
    let mut limits = vec![format!("{} may be unavailable at once", file.unavailable_words())];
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
    limits
}
