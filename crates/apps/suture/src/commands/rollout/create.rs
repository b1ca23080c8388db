//! `suture rollout create` and `upload`: sends a bundle with its statements, and plans its rollout.

use std::path::Path;
use std::time::Duration;

use serde_json::json;
use suture_authorization::Patch;
use suture_fleet_api::act::{Command, Steering, digest};
use suture_fleet_api::view::Approvals;
use suture_host::trust::statement_file::StatementFile;
use suture_host::{Failure, bundles, files};
use suture_patch::Method;
use suture_text::page::{INDENT, Look, Page, Tone, clean};
use suture_transport::OperatorClient;

use super::{done, fit, plan, status, view};
use crate::args::connection::Reason;
use crate::args::rollout::CreateArgs;
use crate::commands::connection::{Connection, document};
use crate::console::Console;
use crate::exit::Exit;

pub(super) fn run(server: &Connection<'_>, args: &CreateArgs, console: &Console) -> Result<Exit, Failure> {
    let (name, reason) = (&args.steer.rollout.name, &args.steer.reason);
    let (plan, file) = plan::read(&args.plan)?;
    let upload = Upload::read(&args.bundle, args.statements.as_deref(), console)?;
    let update = args.update.as_deref().map(|path| Upload::read_update(path, console)).transpose()?;
    fit::check_deadline(&args.plan, &file, server.expiry(Duration::ZERO)?)?;
    let (fleet, file) = (server.ask(OperatorClient::fleet)?, file.for_method(upload.method));
    let fit = fit::hold(&args.plan, &file, &fleet, &args.fit)?;
    if let Some(update) = &update {
        fit::hold(&args.plan, &file.clone().for_method(update.method), &fleet, &args.fit)?;
    }
    let (bundle, approvals) = upload.send(server)?;
    let update = update.map(|update| update.send(server)).transpose()?;
    server.act(
        Command::Create { rollout: name.clone(), bundle: bundle.clone(), plan: plan.clone(), after: None },
        reason,
    )?;
    let follower = update.map(|(bundle, _)| follow(server, name, bundle, plan, reason)).transpose()?;
    let planned = view(server, &args.steer.rollout)?;
    let warnings = [&planned.blockers[..], &planned.warnings, &fit.warnings].concat();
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
    let outcome = follower.iter().fold(outcome, |text, follower| format!("{text}; {follower} follows"));
    let answer = json!({
        "update": follower,
        "name": name,
        "bundle": bundle,
        "approvals": approvals,
        "started": args.start,
        "warnings": warnings,
        "understood": fit::understood(&file, &fit),
    });
    console.answer(&document(answer), |look| {
        let mut page = page(&outcome, &warnings, &approvals, look);
        fit::show(&mut page, &file, &fit);
        page.finish()
    })?;
    Ok(Exit::Done)
}

/// Plans the full update that follows the rollout `name`, and returns its name.
fn follow(
    server: &Connection<'_>,
    name: &str,
    bundle: String,
    plan: String,
    reason: &Reason,
) -> Result<String, Failure> {
    let rollout = format!("{name}-update");
    let created = server.act(
        Command::Create { rollout: rollout.clone(), bundle, plan, after: Some(name.to_owned()) },
        reason,
    );
    created.map_err(|cause| {
        let why = cause.in_one_line();
        Failure { what: format!("{name} is planned, but its update is not"), ..cause }
            .why(&why)
            .help(format!("`suture rollout start {name}` starts the live patch alone"))
    })?;
    Ok(rollout)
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
        page(&format!("the server has bundle {bundle:.12}"), &[], &approvals, look).finish()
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
    Upload::read(path, statements, console)?.send(server)
}

/// A bundle and its statements.
struct Upload {
    bundle: Vec<u8>,
    statements: Vec<u8>,
    method: Method,
}

impl Upload {
    fn read(path: &Path, statements: Option<&Path>, console: &Console) -> Result<Self, Failure> {
        let bytes = files::read_bundle(path)?;
        bundles::require_sound(path, &bytes)?;
        let file = StatementFile::of(path, statements);
        file.require_exists()?;
        let statements = if let Some(absent) = file.absent() {
            console.note(&absent);
            Vec::new()
        } else {
            files::read_lines_up_to(file.path(), "the statements file", suture_trust::FILE_LEN_MAX as u64)?
        };
        let method = Patch::read(&bytes).map_or(Method::Live, |patch| patch.method);
        Ok(Self { bundle: bytes, statements, method })
    }

    fn read_update(path: &Path, console: &Console) -> Result<Self, Failure> {
        Some(Self::read(path, None, console)?).filter(|upload| upload.method.is_update()).ok_or_else(|| {
            Failure::usage(format!("`{}` is not a full update", path.display()))
                .help("`suture diff --full-update` makes one")
        })
    }

    fn send(&self, server: &Connection<'_>) -> Result<(String, Approvals), Failure> {
        let bundle = digest(&self.bundle);
        let mut approvals = server.ask(|client, login| client.upload_bundle(login, &self.bundle))?;
        if !self.statements.is_empty() {
            approvals =
                server.ask(|client, login| client.upload_statements(login, &bundle, &self.statements))?;
        }
        Ok((bundle, approvals))
    }
}

fn page(outcome: &str, warnings: &[String], approvals: &Approvals, look: &Look) -> Page {
    let mut page = Page::new(*look);
    page.line(&clean(outcome));
    for warning in warnings {
        page.prose(INDENT, "warning:", Tone::Warn, warning);
    }
    status::approvals(&mut page, approvals, status::Detail::Full);
    page
}
