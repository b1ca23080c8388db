//! `suture drill …`: lists, runs and schedules scenarios, and shows their reports.

mod files;
mod page;
mod program;
mod run;
mod site;

use std::time::Duration;

use serde_json::json;
use suture_drill::{BUILT_IN, next_time, trends};
use suture_fleet_api::act::Command;
use suture_fleet_api::drill::Schedule;
use suture_host::Failure;

use super::connection::{Connection, document};
use crate::args::drill::{DrillArgs, DrillCommand, ListArgs, ReportArgs, ScheduleArgs, SiteArgs};
use crate::console::Console;
use crate::exit::Exit;
use files::TargetFile;

pub(super) fn run(args: &DrillArgs, console: &Console) -> Result<Exit, Failure> {
    match &args.command {
        DrillCommand::List(ListArgs { print: Some(name), .. }) => print(name, console),
        DrillCommand::List(args) => list(&args.site, console),
        DrillCommand::Run(args) => run::run(args, console),
        DrillCommand::Schedule(args) => schedule(args, console),
        DrillCommand::Report(args) => report(args, console),
    }
}

fn connect<'c>(
    args: &SiteArgs,
    console: &'c Console,
) -> Result<(Connection<'c>, Option<TargetFile>), Failure> {
    let Some(path) = &args.target else { return Ok((Connection::new(&args.connection, console)?, None)) };
    let file = TargetFile::read(path)?;
    Ok((file.connect(&file.target.commander, args.connection.timeout, console)?, Some(file)))
}

fn print(name: &str, console: &Console) -> Result<Exit, Failure> {
    let (_, text) = BUILT_IN.iter().find(|(own, _)| *own == name).ok_or_else(|| files::unknown(name))?;
    console.answer(&document(json!({ "name": name, "file": text })), |_| (*text).to_owned())?;
    Ok(Exit::Done)
}

fn list(args: &SiteArgs, console: &Console) -> Result<Exit, Failure> {
    let has_server = args.target.is_some()
        || args.connection.server.is_some()
        || std::env::var_os("SUTURE_SERVER").is_some_and(|server| !server.is_empty());
    let (server, file) = has_server.then(|| connect(args, console)).transpose()?.unzip();
    let file = file.flatten();
    let mut rows = Vec::new();
    for scenario in files::scenarios(file.as_ref())? {
        let lacks = file.as_ref().map_or_default(|file| scenario.lacks(&file.target));
        let (name, about, irreversible) = (scenario.name, scenario.about, scenario.is_irreversible);
        rows.push(page::Row { name, about, irreversible, lacks, ..page::Row::default() });
    }
    if let Some(server) = server {
        let (calendar, now) = site::calendar(&server)?;
        for (name, appointment) in calendar.appointments() {
            if rows.iter().all(|row| row.name != *name) {
                rows.push(page::Row { name: name.clone(), ..page::Row::default() });
            }
            for row in rows.iter_mut().filter(|row| row.name == *name) {
                (row.is_due, row.is_overdue) = (appointment.is_due(now), appointment.is_overdue(now));
                row.schedule = Some(appointment.clone());
            }
        }
    }
    console.answer(&document(json!({ "scenarios": rows })), |look| page::list(&rows, look))?;
    Ok(Exit::Done)
}

fn schedule(args: &ScheduleArgs, console: &Console) -> Result<Exit, Failure> {
    let ((server, file), scenario) = (connect(&args.site, console)?, args.scenario.clone());
    let Some(cron) = args.cron.clone() else {
        let done = format!("{scenario} has no schedule now");
        return server.act_and_answer(
            Command::ScheduleDrill { scenario, schedule: None },
            &args.reason,
            &done,
        );
    };
    if files::scenarios(file.as_ref())?.iter().all(|known| known.name != scenario) {
        return Err(files::unknown(&scenario));
    }
    let grace = args.grace.as_secs().try_into().unwrap_or(u32::MAX);
    let schedule = Schedule { cron, zone: args.zone.clone(), grace };
    let due = next_time(&schedule, server.expiry(Duration::ZERO)?, jiff::tz::db()).map_err(Failure::usage)?;
    let done = format!("{scenario} is next due at {due:.0}");
    server.act_and_answer(Command::ScheduleDrill { scenario, schedule: Some(schedule) }, &args.reason, &done)
}

fn report(args: &ReportArgs, console: &Console) -> Result<Exit, Failure> {
    let mut trends = trends(&site::log(&connect(&args.site, console)?.0)?);
    trends.retain(|trend| args.scenario.as_ref().is_none_or(|name| *name == trend.scenario));
    let Some(last) = trends.last().and_then(|trend| trend.drills.last()) else {
        let of = args.scenario.as_ref().map_or_default(|name| format!(" of `{name}`"));
        return Err(Failure::usage(format!("the fleet's log has no drill{of}"))
            .with_code("not-found")
            .help("run one with `suture drill run`"));
    };
    let answer = document(json!({ "last": last, "trends": trends }));
    console.answer(&answer, |look| page::history(last, &trends, look))?;
    Ok(Exit::Done)
}
