//! `suture drill run`: chooses scenarios, runs one after the other, and keeps their reports.

use std::path::Path;

use serde_json::json;
use suture_drill::{Scenario, Site as _};
use suture_fleet_api::act::Command;
use suture_fleet_api::drill::{Mark, Outcome, Part, Report};
use suture_host::{Failure, bundles};
use suture_transport::{OperatorClient, secret};

use super::files::{self, TargetFile};
use super::page;
use super::site::{self, RealSite};
use crate::args::connection::Reason;
use crate::args::drill::RunArgs;
use crate::commands::connection::{Connection, document};
use crate::commands::rollout::plan;
use crate::console::Console;
use crate::exit::Exit;

/// Without these, a drill couldn't clean up or report.
const NEEDED: [&str; 2] = ["roll-back", "report-drill"];

pub(super) fn run(args: &RunArgs, console: &Console) -> Result<Exit, Failure> {
    let file = TargetFile::read(&args.target)?;
    let mut site = RealSite::new(&file, console)?;
    let (scenarios, unknown) = choose(args, &file, &site.commander)?;
    check(&scenarios, &file, &site.commander)?;
    site.catch_signals()?;
    let (mut reports, mut unrecorded) = (Vec::new(), None);
    for scenario in &scenarios {
        if site.is_interrupted() {
            break;
        }
        if scenario.lacks(&file.target).is_empty() {
            console.note(&format!("drill {} begins", scenario.name));
        }
        let id = suture_fleet_api::act::digest(secret().as_bytes());
        let report = suture_drill::run(scenario, &file.target, &mut site, &id[..8]);
        if report.outcome != Outcome::NotApplicable {
            let command = Command::ReportDrill(Box::new(report.clone()));
            unrecorded = site.commander.act(command, &Reason { text: String::new() }).err();
        }
        let is_clean =
            report.lines.iter().all(|line| line.part != Part::CleanUp || line.mark == Mark::Passed);
        reports.push(report);
        if !is_clean || unrecorded.is_some() {
            console.note("no further drill begins; look at the site first");
            break;
        }
    }
    let answer = document(json!({ "reports": reports, "recorded": unrecorded.is_none() }));
    console.answer(&answer, |look| page::reports(&reports, look))?;
    if let Some(cause) = unrecorded {
        let failure =
            Failure::unexpected("the last report is not in the fleet's log").why(&cause.in_one_line());
        return Ok(console.explain(&failure.help("keep the report above, and check the server")));
    }
    let exit = if reports.len() < scenarios.len() { Exit::Failed } else { exit(&reports, args.all) };
    Ok(unknown.map_or(exit, |failure| console.explain(&failure)))
}

fn exit(reports: &[Report], is_all: bool) -> Exit {
    let count = |outcome| reports.iter().filter(|report| report.outcome == outcome).count();
    if count(Outcome::Failed) + count(Outcome::Interrupted) > 0 {
        Exit::Failed
    } else if count(Outcome::NotApplicable) > 0 && (!is_all || count(Outcome::Passed) == 0) {
        Exit::Usage
    } else {
        Exit::Done
    }
}

/// Also returns the failure for a due scenario that the site doesn't have. It doesn't keep the others
/// from running.
fn choose(
    args: &RunArgs,
    file: &TargetFile,
    server: &Connection<'_>,
) -> Result<(Vec<Scenario>, Option<Failure>), Failure> {
    let mut known = files::scenarios(Some(file))?;
    if args.all {
        return Ok((known, None));
    }
    if args.due {
        let (calendar, now) = site::calendar(server)?;
        let due = calendar.appointments().iter().filter(|(_, appointment)| appointment.is_due(now));
        let due: Vec<_> = due.map(|(name, _)| name).collect();
        known.retain(|scenario| due.contains(&&scenario.name));
        let unknown = due.iter().find(|name| known.iter().all(|scenario| scenario.name != ***name));
        return Ok((known, unknown.map(|name| files::unknown(name))));
    }
    let named = args.scenarios.iter().map(|name| {
        if Path::new(name).extension().is_some_and(|ending| ending == "toml") {
            return files::scenario(Path::new(name));
        }
        known.iter().find(|scenario| scenario.name == *name).cloned().ok_or_else(|| files::unknown(name))
    });
    Ok((named.collect::<Result<_, _>>()?, None))
}

/// Finds unusable files and missing rights before any harm is done.
fn check(scenarios: &[Scenario], file: &TargetFile, server: &Connection<'_>) -> Result<(), Failure> {
    let applicable = || scenarios.iter().filter(|scenario| scenario.lacks(&file.target).is_empty());
    for (bundle, plan) in applicable().flat_map(|scenario| scenario.files(&file.target)) {
        let path = file.directory.join(bundle);
        bundles::require_sound(&path, &suture_host::files::read_bundle(&path)?)?;
        plan::read(&file.directory.join(plan))?;
    }
    if applicable().next().is_none() {
        return Ok(());
    }
    let identity = server.ask(OperatorClient::identity)?;
    match NEEDED.iter().find(|command| !identity.may.iter().any(|own| own == *command)) {
        None => Ok(()),
        Some(command) => Err(Failure::refused(format!("{} may not `{command}`", identity.name))
            .with_code("forbidden")
            .help("name the key of a commander in [keys] of the target file")),
    }
}
