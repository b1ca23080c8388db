//! `suture bundle verify FILE`: checks the structure of a bundle, then its statements and the
//! policy.
//!
//! Each check is a row of the answer. The last two are in `trust_checks`, and are skipped without a
//! trust root.

mod trust_checks;

use serde::Serialize;
use suture_bundle::{Contents, Digest};
use suture_host::Failure;
use suture_host::bundles::{dossier_fault, open};
use suture_host::files;
use suture_text::page::{Column, INDENT, Look, Page, Tone, counted};

use crate::args::BundleVerifyArgs;
use crate::console::Console;
use crate::exit::Exit;

#[derive(Serialize)]
struct Document {
    schema: u32,
    /// SHA-256 of the file.
    id: Digest,
    /// Whether no check failed.
    ok: bool,
    checks: Vec<Check>,
}

/// The result of one check.
#[derive(Serialize)]
#[expect(clippy::struct_field_names, reason = "these are keys of a document")]
struct Check {
    check: &'static str,
    state: CheckState,
    what: String,
    /// Supporting details, one sentence each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    details: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum CheckState {
    Pass,
    Fail,
    NotChecked,
}

pub(super) fn run(args: &BundleVerifyArgs, console: &Console) -> Result<Exit, Failure> {
    let bytes = files::read_bundle(&args.file)?;
    let (bundle, contents) = open(&args.file, &bytes)?;
    let pass = |check, what| Check::new(check, CheckState::Pass, what);
    let members = bundle.members().len();
    let mut checks = vec![
        pass("container", "canonical encoding, no hidden data".to_owned()),
        pass("digests", format!("{} as manifest.json lists them", counted(members, "member"))),
        pass(
            "deltas",
            format!(
                "{} can be used",
                if contents.update.is_some() {
                    "the full update".to_owned()
                } else {
                    counted(contents.deltas.len(), "delta")
                }
            ),
        ),
        dossier(&contents),
    ];
    checks.extend(trust_checks::checks(args, &bytes)?);
    let ok = checks.iter().all(|check| check.state != CheckState::Fail);
    let document = Document { schema: 1, id: Digest::of(&bytes), ok, checks };
    console.answer(&document, |look| text(&document, look))?;
    Ok(if ok { Exit::Done } else { Exit::PolicyRefused })
}

impl Check {
    fn new(check: &'static str, state: CheckState, what: impl Into<String>) -> Self {
        Self { check, state, what: what.into(), details: Vec::new() }
    }
}

fn dossier(contents: &Contents<'_>) -> Check {
    match dossier_fault(contents) {
        None => Check::new("dossier", CheckState::Pass, "complete, and about these deltas"),
        Some(fault) => Check::new("dossier", CheckState::Fail, fault.trim_start_matches("its dossier has ")),
    }
}

fn text(document: &Document, look: &Look) -> String {
    let mut page = Page::new(*look);
    page.heading(&format!("bundle {}", document.id));
    let rows = document.checks.iter().map(|check| {
        let (word, tone) = match check.state {
            CheckState::Pass => ("pass", Tone::Good),
            CheckState::Fail => ("FAIL", Tone::Bad),
            CheckState::NotChecked => ("not checked", Tone::Warn),
        };
        vec![
            (check.check.to_owned(), Tone::Plain),
            (word.to_owned(), tone),
            (check.what.clone(), Tone::Plain),
        ]
    });
    page.table(&[Column::Left, Column::Left, Column::Left], rows.collect());
    for check in document.checks.iter().filter(|check| !check.details.is_empty()) {
        page.heading(check.check);
        check.details.iter().for_each(|detail| page.prose(INDENT, "-", Tone::Plain, detail));
    }
    page.finish()
}
