//! `suture sim`: runs seeds of the simulator, and explains them.

mod plan;

use serde_json::{Value, json};
use suture_fleet::report::words;
use suture_host::Failure;
use suture_sim::{End, Run, Scenario, Sweep, Violation};
use suture_text::page::{INDENT, Look, Page, Tone, counted, grouped};

use super::connection::document;
use crate::args::sim::{SimArgs, SimCommand};
use crate::console::{Console, Spinner};
use crate::exit::Exit;

pub(super) fn run(args: &SimArgs, console: &Console) -> Result<Exit, Failure> {
    match (&args.command, args.seeds) {
        (Some(SimCommand::Plan(args)), _) => plan::run(args, console),
        (None, Some(count)) => sweep(args, count, console),
        (None, None) => one(args, console),
    }
}

fn nodes(args: &SimArgs) -> Option<usize> {
    args.nodes.map(|nodes| nodes as usize)
}

fn violation(violation: &Violation) -> Value {
    json!({ "invariant": violation.invariant.name(), "rule": violation.invariant.rule(), "what": violation.what })
}

fn one(args: &SimArgs, console: &Console) -> Result<Exit, Failure> {
    let progress = Spinner::start("simulating");
    let mut scenario = Scenario::generate(args.seed, nodes(args));
    let mut run = if args.explain { scenario.explain() } else { scenario.run() };
    if let Some(smallest) = run.violation().and_then(|_| scenario.shrink()) {
        (run, scenario) = (smallest.explain(), smallest);
    }
    drop(progress);
    let trace: Vec<_> =
        run.trace.iter().map(|line| json!({ "at": line.at.as_secs_f64(), "text": line.text })).collect();
    let answer = document(json!({
        "seed": args.seed,
        "scenario": scenario.to_string(),
        "end": end(&run.end).0,
        "seconds": run.time.as_secs(),
        "digest": format!("{:016x}", run.digest),
        "violation": run.violation().map(violation),
        "trace": trace,
    }));
    console.answer(&answer, |look| trace_text(args.seed, &scenario, &run, look))?;
    Ok(if run.violation().is_some() { Exit::Failed } else { Exit::Done })
}

/// The name of an end in JSON, and its words.
fn end(end: &End) -> (&'static str, String) {
    match end {
        End::Completed => ("completed", "all nodes of the plan run the patch".to_owned()),
        End::RolledBack => ("rolled-back", "no node has the patch".to_owned()),
        End::Refused(why) => ("refused", format!("the planner refuses to start: {why}")),
        End::Held => ("held", "the rollout waits for an operator".to_owned()),
        End::Unfinished => ("unfinished", "the rollout has not ended".to_owned()),
        End::Broken(violation) => ("broken", violation.what.clone()),
    }
}

fn trace_text(seed: u64, scenario: &Scenario, run: &Run, look: &Look) -> String {
    let mut page = Page::new(*look);
    let shrunk = if run.violation().is_some() { ", shrunk" } else { "" };
    page.heading(&format!("Seed {seed}{shrunk}"));
    for line in scenario.to_string().lines() {
        page.prose(INDENT, "-", Tone::Plain, line);
    }
    if !run.trace.is_empty() {
        page.heading("What happened");
    }
    let width = run.time.as_secs().to_string().len() + 2;
    for line in &run.trace {
        page.prose(INDENT, &format!("{:width$.1}s", line.at.as_secs_f64()), Tone::Faint, &line.text);
    }
    page.heading(&format!("After {}", words::time(run.time)));
    page.prose(INDENT, "-", Tone::Plain, &end(&run.end).1);
    if let Some(Violation { invariant, .. }) = run.violation() {
        page.prose(INDENT, &format!("{} is broken:", invariant.name()), Tone::Bad, invariant.rule());
    } else {
        page.prose(INDENT, "-", Tone::Plain, &format!("all invariants held in {} steps", grouped(run.steps)));
    }
    page.finish()
}

fn sweep(args: &SimArgs, count: u64, console: &Console) -> Result<Exit, Failure> {
    let last = args.seed.checked_add(count).ok_or_else(|| {
        Failure::usage("the seeds go beyond the largest number").help("give a smaller --seed or --seeds")
    })?;
    let progress = Spinner::start(&format!("simulating {} seeds", grouped(count)));
    let sweep = Sweep::of(args.seed..last, nodes(args));
    drop(progress);
    let failures =
        sweep.failures.iter().map(|(seed, broken)| json!({ "seed": seed, "violation": violation(broken) }));
    let answer = document(json!({
        "seeds": sweep.seeds,
        "completed": sweep.completed,
        "activated": sweep.activated,
        "rolled_back": sweep.rolled_back,
        "refused": sweep.refused,
        "with_real_agents": sweep.with_real_agents,
        "with_day": sweep.with_day,
        "run_twice": sweep.compared,
        "seconds": sweep.time.as_secs(),
        "failures": failures.collect::<Vec<_>>(),
    }));
    console.answer(&answer, |look| sweep_text(&sweep, args.nodes, look))?;
    Ok(if sweep.failures.is_empty() { Exit::Done } else { Exit::Failed })
}

fn sweep_text(sweep: &Sweep, nodes: Option<u32>, look: &Look) -> String {
    let mut page = Page::new(*look);
    page.heading(&format!(
        "{} in {} of virtual time",
        counted(sweep.seeds as usize, "seed"),
        words::time(sweep.time)
    ));
    for (count, what) in [
        (sweep.completed, "completed"),
        (sweep.activated, "activated a rule"),
        (sweep.rolled_back, "rolled back"),
        (sweep.refused, "refused by the planner"),
        (sweep.with_real_agents, "with the real agent's logic"),
        (sweep.with_day, "with a day of the real server"),
        (sweep.compared, "run twice"),
    ] {
        page.prose(INDENT, "-", Tone::Plain, &format!("{} {what}", grouped(count)));
    }
    let Some((first, _)) = sweep.failures.first() else {
        page.prose(INDENT, "-", Tone::Plain, "all invariants held");
        return page.finish();
    };
    page.heading("Broken invariants");
    for (seed, violation) in &sweep.failures {
        page.prose(INDENT, &format!("seed {seed}:"), Tone::Bad, &violation.to_string());
    }
    let size = nodes.map_or_default(|nodes| format!(" --nodes {nodes}"));
    page.gap();
    page.line(&format!("`suture sim --seed {first}{size}` shows what happened"));
    page.finish()
}
