//! `suture sim plan`: the forecast for a plan and its alternatives.

use std::time::Duration;

use serde_json::json;
use suture_fleet::report::words;
use suture_host::Failure;
use suture_sim::{Assumptions, Forecast, ForecastError, Policy, Risk};
use suture_text::page::{Column, INDENT, Look, Page, Tone, clean, counted, grouped};

use crate::args::sim::SimPlanArgs;
use crate::commands::connection::document;
use crate::commands::rollout;
use crate::console::{Console, Spinner};
use crate::exit::Exit;

pub(super) fn run(args: &SimPlanArgs, console: &Console) -> Result<Exit, Failure> {
    let (_, file) = rollout::plan::read(&args.plan)?;
    let mut plan = file.plan("", None);
    plan.max_unavailable = file.max_unavailable(args.nodes);
    let SimPlanArgs { nodes, requests, errors, restart, .. } = *args;
    let progress = Spinner::start("simulating the plan and its alternatives");
    let forecast = Forecast::of(&plan, Assumptions { nodes, requests, error_rate: errors / 100.0, restart });
    drop(progress);
    let forecast = forecast.map_err(|error| {
        let what = format!("the plan `{}` can't be simulated", args.plan.display());
        let failure =
            if matches!(error, ForecastError::Broken(_)) { Failure::unexpected } else { Failure::usage };
        failure(what).why(&error)
    })?;
    let policies: Vec<_> = forecast.policies.iter().map(policy).collect();
    let answer = document(json!({ "nodes": forecast.nodes, "policies": policies, "notes": forecast.notes }));
    console.answer(&answer, |look| text(args, &forecast, look))?;
    Ok(Exit::Done)
}

fn policy(policy: &Policy) -> serde_json::Value {
    let risk = |Risk { patch, runs, stopped, nodes }: &Risk| json!({ "patch": patch, "runs": runs, "stopped": stopped, "nodes": nodes });
    json!({
        "name": policy.name,
        "time_to_protect": policy.time_to_protect.map(|time| time.as_secs()),
        "exposure": policy.exposure.map(|time| time.as_secs()),
        "risks": policy.risks.iter().map(risk).collect::<Vec<_>>(),
    })
}

fn table(page: &mut Page, head: &[&str], forecast: &Forecast, cells: impl Fn(&Policy) -> Vec<String>) {
    let head: Vec<_> = ["POLICY"].iter().chain(head).map(|word| (word.to_uppercase(), Tone::Faint)).collect();
    let rows = forecast.policies.iter().map(|policy| {
        [policy.name.to_owned()].into_iter().chain(cells(policy)).map(|cell| (cell, Tone::Plain)).collect()
    });
    page.table(&vec![Column::Left; head.len()], [head].into_iter().chain(rows).collect());
}

fn text(args: &SimPlanArgs, forecast: &Forecast, look: &Look) -> String {
    let mut page = Page::new(*look);
    page.heading(&format!("A good fix on {}", counted(forecast.nodes, "node")));
    table(&mut page, &["all protected after", "mean exposure"], forecast, |policy| {
        let time = |time: Option<Duration>| time.map_or("never".to_owned(), words::time);
        vec![time(policy.time_to_protect), time(policy.exposure)]
    });
    page.heading("Nodes that a bad patch reaches, and the runs that stop it");
    let patches: Vec<_> = forecast.policies[0].risks.iter().map(|risk| risk.patch).collect();
    table(&mut page, &patches, forecast, |policy| {
        let cell =
            |risk: &Risk| format!("{} ({} of {})", grouped(risk.nodes.into()), risk.stopped, risk.runs);
        policy.risks.iter().map(cell).collect()
    });
    page.heading("Assumptions");
    let mut assumptions = vec![
        format!(
            "each node serves {} a second, and {} % fail",
            counted(args.requests as usize, "request"),
            args.errors
        ),
        format!("a live patch takes under a second, and a restart {}", words::time(args.restart)),
    ];
    assumptions.extend(forecast.notes.iter().cloned());
    if forecast.policies.iter().any(|policy| policy.time_to_protect.is_none()) {
        assumptions.push(
            "\"never\" means that it waits for an operator or rolls back, as when a gate lacks requests"
                .to_owned(),
        );
    }
    for assumption in assumptions {
        page.prose(INDENT, "-", Tone::Plain, &clean(&assumption));
    }
    page.finish()
}
