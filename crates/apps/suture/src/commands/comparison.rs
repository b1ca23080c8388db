//! The shared part of `diff` and `build`: prints a comparison, and writes its delta.

use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_builder::Record;
use suture_delta::old_state::OldState;
use suture_delta::refusal::Refusal;
use suture_delta::report::{Report, Verdict};
use suture_diff::inspect;
use suture_host::Failure;
use suture_host::comparison::Compared;
use suture_text::page::{INDENT, Look, Page, Tone};

use crate::args::ComparisonArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::output::{Kind, Output};

pub(super) const COMPARING: &str = "comparing the two builds";

/// Checks the output path, if any. It must not be one of `inputs` or of the files in `args`.
pub(super) fn output(
    path: Option<&Path>,
    inputs: &[&Path],
    args: &ComparisonArgs,
) -> Result<Option<Output>, Failure> {
    let named = args.on.iter().chain(&args.critical).map(PathBuf::as_path);
    path.map(|path| Output::new(path, Kind::Delta, inputs.iter().copied().chain(named))).transpose()
}

/// The JSON output of `diff` and `build`.
#[derive(Serialize)]
pub(super) struct Document<'a> {
    schema: u32,
    /// SHA-256 of the delta; `null` if there is none.
    id: Option<String>,
    #[serde(flatten)]
    report: &'a Report,
    /// Only for a change that can go live.
    #[serde(skip_serializing_if = "Option::is_none")]
    old_state: Option<OldState>,
    /// Set only by `build`.
    #[serde(skip_serializing_if = "Option::is_none")]
    provenance: Option<&'a Record>,
}

pub(super) fn document(compared: &Compared) -> Document<'_> {
    Document {
        schema: 1,
        id: compared.id(),
        report: &compared.report,
        old_state: compared.delta.as_ref().map(|_| compared.report.old_state()),
        provenance: compared.provenance.as_ref(),
    }
}

/// Writes the delta to `output` if there is one, and answers.
pub(super) fn answer(
    compared: &Compared,
    output: Option<&Output>,
    console: &Console,
) -> Result<Exit, Failure> {
    write(compared, output)?;
    console.answer(&document(compared), |look| text(compared, output, look))?;
    Ok(exit(compared))
}

pub(super) fn write(compared: &Compared, output: Option<&Output>) -> Result<(), Failure> {
    if let (Some(file), Some(output)) = (&compared.delta, output) {
        output.write(file)?;
        tracing::info!(path = %output.path().display(), bytes = file.len(), "delta written");
    }
    Ok(())
}

pub(super) fn text(compared: &Compared, output: Option<&Output>, look: &Look) -> String {
    let Report { refusals, new, removed, data, .. } = &compared.report;
    let is_same = compared.changes_nothing() && new.is_empty() && removed.is_empty() && data.is_empty();
    if let Some(refusal) = refusals.first().filter(|_| is_same) {
        return no_difference(refusal, look);
    }
    let text = inspect::report(&compared.report, look);
    let (Some(id), Some(file)) = (compared.id(), &compared.delta) else { return text };
    let place = output
        .map_or("not written; -o FILE writes it".to_owned(), |output| output.path().display().to_string());
    format!("{text}\ndelta {id}\n  {} bytes, {place}\n", file.len())
}

pub(super) fn exit(compared: &Compared) -> Exit {
    match compared.report.verdict {
        Verdict::Hot => Exit::Done,
        Verdict::FullUpdate => Exit::NotHot,
    }
}

fn no_difference(refusal: &Refusal, look: &Look) -> String {
    let mut page = Page::new(*look);
    page.prose(0, "NO DIFFERENCE:", Tone::Bad, &refusal.message);
    page.prose(INDENT, "help:", Tone::Good, &refusal.help);
    page.finish()
}
