//! `suture report`: gets and verifies the log of a fleet, and writes the report on one rollout.

use std::error::Error;
use std::path::Path;

use jiff::Timestamp;
use suture_audit_log::{Entry, ExportReader, ExportRecord};
use suture_fleet::report::{Logged, Report};
use suture_fleet_api::record::{Record, RolloutRecord};
use suture_host::{Failure, files};
use suture_text::page::{clean, listed};
use suture_transport::OperatorClient;

use super::audit::verify;
use super::connection::{Connection, document};
use crate::args::audit::LogTrustArgs;
use crate::args::report::{ReportArgs, ReportFormat};
use crate::console::{Console, Spinner, in_one_line};
use crate::exit::Exit;
use crate::output::{Kind, Output};

pub(super) fn run(args: &ReportArgs, console: &Console) -> Result<Exit, Failure> {
    let output = args
        .output
        .as_deref()
        .map(|path| Output::new(path, Kind::Report, args.log.as_deref()))
        .transpose()?;
    let report = read(args, console)?;
    if !report.verified {
        console.note("the log is not verified; give its public key with --log-key");
    }
    let format = args.format.unwrap_or_else(|| {
        match args.output.as_deref().and_then(|path| path.extension()?.to_str()) {
            Some("html" | "htm") => ReportFormat::Html,
            Some("json") => ReportFormat::Json,
            _ => ReportFormat::Markdown,
        }
    });
    let stem = match &args.output {
        Some(path) if format == ReportFormat::Markdown => write_plots(&report, path)?,
        _ => None,
    };
    let mut text = match format {
        ReportFormat::Markdown => suture_fleet::report::markdown(&report, stem.as_deref()),
        ReportFormat::Html => suture_fleet::report::html(&report),
        ReportFormat::Json => in_one_line(&document(&report))?,
    };
    if let Some(output) = output {
        output.write(text.as_bytes())?;
        text = clean(&format!("the report is in {}", output.path().display())) + "\n";
    }
    console.answer(&document(&report), |_| text)?;
    Ok(Exit::Done)
}

fn read(args: &ReportArgs, console: &Console) -> Result<Report, Failure> {
    let trust = LogTrustArgs { key: args.log_key.clone(), policy: args.policy.clone() };
    let policy =
        (trust.key.is_some() || trust.policy.is_some()).then(|| verify::trust(&trust)).transpose()?;
    let (source, bytes) = match &args.log {
        Some(path) => (path.as_path(), files::read(path, "the log")?),
        None => (
            Path::new("the server's log"),
            Connection::new(&args.connection, console)?.ask(OperatorClient::export)?,
        ),
    };
    let _progress = Spinner::start("reading every entry");
    if let Some(policy) = &policy {
        suture_host::audit::verification::require_signed(source, &bytes, policy)?;
    }
    let log = records(&bytes).map_err(|error| {
        Failure::usage(format!("`{}` is not an export that can be read", source.display())).why(&error).help(
            "make it with `suture fleet export`, and read it with a version at least as new as the server",
        )
    })?;
    suture_fleet::report::report(&args.rollout, &log, policy.is_some())
        .ok_or_else(|| unknown(&args.rollout, &log))
}

pub(super) fn records(export: &[u8]) -> Result<Vec<Logged>, Box<dyn Error>> {
    let (mut reader, mut log) = (ExportReader::new(export)?, Vec::new());
    while let Some(next) = reader.next_record()? {
        let ExportRecord::Entry { index, entry, .. } = next else { continue };
        let entry = Entry::parse(&entry).map_err(|error| format!("entry {index}: {error}"))?;
        let record = Record::of(&entry).map_err(|error| format!("entry {index}: {error}"))?;
        let at = Timestamp::from_millisecond(entry.when.unix_ms())?;
        log.extend(record.map(|record| Logged { index, at, record }));
    }
    Ok(log)
}

fn unknown(name: &str, log: &[Logged]) -> Failure {
    let known = log.iter().rev().filter_map(|logged| match &logged.record {
        Record::Rollout(name, RolloutRecord::Created(_)) => Some(name.clone()),
        _ => None,
    });
    let help = match known.collect::<Vec<_>>().as_slice() {
        [] => "it has none at all; check that it is the log of the right fleet".to_owned(),
        known => format!("name one of these: {}", listed(known, 10)),
    };
    Failure::usage(format!("the log has no rollout `{name}`")).with_code("not-found").help(help)
}

/// Writes the plots beside `path`, unless that is a device or a pipe. Returns the stem of their names.
fn write_plots(report: &Report, path: &Path) -> Result<Option<String>, Failure> {
    if path.starts_with("/dev") || (path.exists() && !path.is_file()) {
        return Ok(None);
    }
    let (stem, plots) =
        (path.file_stem().unwrap_or_default().to_string_lossy(), suture_fleet::report::plots(report));
    let outputs =
        plots.iter().map(|plot| Output::new(&path.with_file_name(plot.file(&stem)), Kind::Report, []));
    for (output, plot) in outputs.collect::<Result<Vec<_>, _>>()?.iter().zip(&plots) {
        output.write(plot.svg.as_bytes())?;
    }
    Ok(Some(stem.into_owned()))
}
