//! `suture rollout create` and `upload`: sends a bundle with its statements, and plans its rollout.

use std::path::Path;

use serde_json::json;
use suture_fleet_api::act::{Command, Steering, digest};
use suture_fleet_api::view::Approvals;
use suture_host::trust::statement_file::StatementFile;
use suture_host::{Failure, files};
use suture_text::page::{INDENT, Look, Page, Tone, clean};

use super::{done, plan, status, view};
use crate::args::rollout::CreateArgs;
use crate::commands::bundle;
use crate::commands::connection::{Connection, document};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(server: &Connection<'_>, args: &CreateArgs, console: &Console) -> Result<Exit, Failure> {
    let (name, reason) = (&args.steer.rollout.name, &args.steer.reason);
    let (plan, _) = plan::read(&args.plan)?;
    let (bundle, approvals) = send(server, &args.bundle, args.statements.as_deref(), console)?;
    server.act(Command::Create { rollout: name.clone(), bundle: bundle.clone(), plan }, reason)?;
    let planned = view(server, &args.steer.rollout)?;
    let warnings = [planned.blockers, planned.warnings].concat();
    let mut next = format!("start it with `suture rollout start {name}`");
    if !approvals.missing.is_empty() {
        next = format!(
            "send the missing statements with `suture rollout upload {}`, then {next}",
            args.bundle.display()
        );
    }
    let outcome = if args.start {
        server.act(Command::Steer { rollout: name.clone(), request: Steering::Start }, reason).map_err(
            |cause| {
                let why = cause.in_one_line();
                Failure { what: format!("{name} is planned, but its start failed"), ..cause }
                    .why(&why)
                    .help(next)
            },
        )?;
        done(name, &Steering::Start)
    } else {
        format!("{name} is planned; {next}")
    };
    let answer = json!({ "name": name, "bundle": bundle, "approvals": approvals, "started": args.start, "warnings": warnings });
    console.answer(&document(answer), |look| text(&outcome, &warnings, &approvals, look))?;
    Ok(Exit::Done)
}

pub(super) fn upload(
    server: &Connection<'_>,
    path: &Path,
    statements: Option<&Path>,
    console: &Console,
) -> Result<Exit, Failure> {
    let (bundle, approvals) = send(server, path, statements, console)?;
    let answer = document(json!({ "bundle": bundle, "approvals": approvals }));
    console.answer(&answer, |look| {
        text(&format!("the server has bundle {bundle:.12}"), &[], &approvals, look)
    })?;
    Ok(Exit::Done)
}

/// Reads both files before it sends either. Returns the digest of the bundle, and its approvals.
pub(in crate::commands) fn send(
    server: &Connection<'_>,
    path: &Path,
    statements: Option<&Path>,
    console: &Console,
) -> Result<(String, Approvals), Failure> {
    let bytes = files::read_bundle(path)?;
    bundle::require_sound(path, &bytes)?;
    let file = StatementFile::of(path, statements);
    file.require_exists()?;
    let statements = if let Some(absent) = file.absent() {
        console.note(&absent);
        Vec::new()
    } else {
        files::read_lines_up_to(file.path(), "the statements file", suture_trust::FILE_LEN_MAX as u64)?
    };
    let bundle = digest(&bytes);
    let mut approvals = server.ask(|client, login| client.upload_bundle(login, &bytes))?;
    if !statements.is_empty() {
        approvals = server.ask(|client, login| client.upload_statements(login, &bundle, &statements))?;
    }
    Ok((bundle, approvals))
}

fn text(outcome: &str, warnings: &[String], approvals: &Approvals, look: &Look) -> String {
    let mut page = Page::new(*look);
    page.line(&clean(outcome));
    for warning in warnings {
        page.prose(INDENT, "warning:", Tone::Warn, warning);
    }
    status::approvals(&mut page, approvals, status::Detail::Full);
    page.finish()
}
