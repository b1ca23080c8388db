//! One comparison as `diff` and `build` make it: its settings, and its result with the delta.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use suture_builder::{Provenance, Record};
use suture_delta::format;
use suture_delta::refusal::{Refusal, RefusalCode};
use suture_delta::report::{AlreadyRun, Report};

use super::{BuildFile, Choices, compare, options, own_marks, written};
use crate::Failure;

/// How two builds are compared.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Settings {
    /// The author's choices.
    pub choices: Choices,
    /// The base patches, the oldest first.
    pub bases: Vec<PathBuf>,
    /// The file of critical marks. Defaults to `./suture.toml`.
    pub critical: Option<PathBuf>,
}

/// The result of a comparison.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Compared {
    /// The verdict and its reasons.
    pub report: Report,
    /// The content of the delta file, if the change can go live.
    pub delta: Option<Vec<u8>>,
    /// Where the builds come from, if Suture has made them.
    pub provenance: Option<Record>,
}

impl Compared {
    /// Why its delta doesn't protect a process that has run the old code.
    pub fn old_state(&self) -> Option<String> {
        self.delta.as_ref().and(self.report.already_run.first()).map(AlreadyRun::warning)
    }

    /// Compares two builds.
    pub fn of(
        old: &BuildFile<'_>,
        new: &BuildFile<'_>,
        settings: &Settings,
        provenance: Option<&Provenance>,
    ) -> Result<Self, Failure> {
        let (marks, critical_sha256) = own_marks(settings.critical.as_deref())?;
        let comparison = compare(old, new, &options(old, new, &settings.choices, &settings.bases, marks)?)?;
        let record = |builds: &Provenance| Record {
            builds: builds.clone(),
            choices: settings.choices.recorded(),
            critical_sha256,
        };
        Ok(Self {
            delta: written(&comparison)?,
            report: comparison.report,
            provenance: provenance.map(record),
        })
    }

    /// SHA-256 of the delta.
    pub fn id(&self) -> Option<String> {
        self.delta.as_deref().map(|file| format::id(file).to_string())
    }

    /// Whether the comparison states that no code or data of the old build changes.
    pub fn changes_nothing(&self) -> bool {
        matches!(self.report.refusals.as_slice(), [only] if only.code == RefusalCode::NoDifference)
    }

    /// The first reason why there is no delta.
    pub fn refusal(&self) -> Option<String> {
        let first =
            self.report.refusals.iter().min_by_key(|refusal| refusal.code == RefusalCode::NoDifference)?;
        Some(explained(first))
    }

    /// The symbols of the functions that the delta replaces.
    pub fn replaced(&self) -> impl Iterator<Item = &String> {
        self.report.changed.iter().map(|function| &function.symbol)
    }
}

/// The message of a refusal, after its symbol.
pub(crate) fn explained(refusal: &Refusal) -> String {
    match refusal.symbol.as_str() {
        "" => refusal.message.clone(),
        symbol => format!("`{symbol}`: {}", refusal.message),
    }
}
