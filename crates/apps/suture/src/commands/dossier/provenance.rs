//! The record of a build, as `suture build --json` prints it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Deserialize;
use suture_builder::Record;
use suture_builder::series::{self, Verdict};
use suture_bundle::dossier::Origin;
use suture_case::names::VulnerabilityId;
use suture_host::Failure;
use suture_host::files;

#[derive(Deserialize)]
struct Document {
    id: Option<String>,
    provenance: Option<Record>,
    #[serde(default)]
    vulnerabilities: Vec<Verdict>,
    /// The part of an update that can go live.
    live: Option<Box<Document>>,
}

/// The origins in these files, by the id of the delta.
pub(super) fn read(paths: &[PathBuf]) -> Result<BTreeMap<String, Origin>, Failure> {
    let mut builds = Vec::new();
    for path in paths {
        let text = files::read_text(path, "the record of a build")?;
        let unusable = || {
            Failure::usage(format!("`{}` is not a record of a build", path.display())).help(
                "`suture build --json … > FILE` writes one; a delta of `suture diff` needs no --provenance",
            )
        };
        let mut document: Document = serde_json::from_str(&text).map_err(|error| unusable().why(&error))?;
        let verdicts = std::mem::take(&mut document.vulnerabilities);
        let document = if let Some(live) = document.live { *live } else { document };
        let (Some(id), Some(record)) = (document.id, document.provenance) else {
            return Err(unusable().why("it names no delta, or not where its builds come from"));
        };
        builds.push((id, record, verdicts));
    }
    let patched: BTreeSet<PathBuf> =
        builds.iter().map(|(_, record, _)| PathBuf::from(&record.builds.artifact)).collect();
    let origin = |(id, record, verdicts): (String, Record, Vec<Verdict>)| {
        let others = record.builds.package.iter().flat_map(|package| &package.also_changed);
        let has_libraries =
            others.filter(|other| other.is_library()).all(|other| patched.contains(&other.file));
        let [mut closes, leaves_open] = series::closed_and_open(&verdicts, has_libraries);
        // Nodes refuse a dossier that closes any id but those of CVE and GHSA.
        closes.retain(|id| id.parse::<VulnerabilityId>().is_ok());
        (id, Origin { closes, leaves_open, ..record.origin() })
    };
    Ok(builds.into_iter().map(origin).collect())
}
