//! The shared part of `diff` and `build`: compares two builds, and produces a report and possibly a
//! delta.

use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_builder::{Provenance, Record};
use suture_delta::format;
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::{Report, Verdict};
use suture_diff::inspect;
use suture_host::Failure;
use suture_host::comparison::{BuildFile, compare, options, own_marks, written};
use suture_text::page::{INDENT, Look, Page, Tone};

use crate::args::ComparisonArgs;
use crate::console::{Console, Progress};
use crate::exit::Exit;
use crate::output::{Kind, Output};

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
pub(super) struct Compared {
    schema: u32,
    /// SHA-256 of the delta; `null` if there is none.
    id: Option<String>,
    #[serde(flatten)]
    pub(super) report: Report,
    /// Set only by `build`.
    #[serde(skip_serializing_if = "Option::is_none")]
    provenance: Option<Record>,
    #[serde(skip)]
    file: Option<Vec<u8>>,
}

/// Compares, writes the delta to `output` if there is one, and answers.
pub(super) fn run(
    old: &BuildFile<'_>,
    new: &BuildFile<'_>,
    args: &ComparisonArgs,
    output: Option<&Output>,
    console: &Console,
    provenance: Option<&Provenance>,
) -> Result<Exit, Failure> {
    let compared = Compared::of(old, new, args, provenance)?;
    compared.write(output)?;
    console.answer(&compared, |look| compared.text(output, look))?;
    Ok(compared.exit())
}

impl Compared {
    pub(super) fn of(
        old: &BuildFile<'_>,
        new: &BuildFile<'_>,
        args: &ComparisonArgs,
        provenance: Option<&Provenance>,
    ) -> Result<Self, Failure> {
        let _progress = Progress::start("comparing the two builds");
        let (marks, critical_sha256) = own_marks(args.critical.as_deref())?;
        let comparison = compare(old, new, &options(old, new, &args.choices(), &args.on, marks)?)?;
        let file = written(&comparison)?;
        let record = |builds: &Provenance| Record {
            builds: builds.clone(),
            choices: args.choices().recorded(),
            critical_sha256,
        };
        let id = file.as_deref().map(|file| format::id(file).to_string());
        Ok(Self { schema: 1, id, report: comparison.report, provenance: provenance.map(record), file })
    }

    pub(super) fn write(&self, output: Option<&Output>) -> Result<(), Failure> {
        if let (Some(file), Some(output)) = (&self.file, output) {
            output.write(file)?;
            tracing::info!(path = %output.path().display(), bytes = file.len(), "delta written");
        }
        Ok(())
    }

    pub(super) fn text(&self, output: Option<&Output>, look: &Look) -> String {
        if let [refusal] = self.report.refusals.as_slice()
            && is_same(&self.report)
        {
            return no_difference(refusal, look);
        }
        let text = inspect::report(&self.report, look);
        let (Some(id), Some(file)) = (&self.id, &self.file) else { return text };
        let place = output.map_or("not written; -o FILE writes it".to_owned(), |output| {
            output.path().display().to_string()
        });
        format!("{text}\ndelta {id}\n  {} bytes, {place}\n", file.len())
    }

    pub(super) fn exit(&self) -> Exit {
        match self.report.verdict {
            Verdict::Hot => Exit::Done,
            Verdict::FullUpdate => Exit::NotHot,
        }
    }
}

/// Whether the two builds are equivalent, so that there is nothing else to report.
fn is_same(report: &Report) -> bool {
    report.refusals.iter().all(|refusal| refusal.code == RefusalCode::NoDifference)
        && report.new.is_empty()
        && report.removed.is_empty()
        && report.data.is_empty()
}

fn no_difference(refusal: &Refusal, look: &Look) -> String {
    let mut page = Page::new(*look);
    page.prose(0, "NO DIFFERENCE:", Tone::Bad, &refusal.message);
    page.prose(INDENT, "help:", Tone::Good, &refusal.help);
    page.finish()
}
