//! Gives a Go program from a checkout the versions that its record lacks, and remembers them for each file.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_builder::{Identified, Recipe};
use suture_fleet_api::software::{Component, Ecosystem, LoadedFile};
use suture_host::files;
use suture_proposal::advisories::Advisories;
use suture_proposal::restart::Rebuild;
use suture_proposal::update::Target;
use suture_text::page::{clean, listed};
use suture_trust::Digest;

use super::Data;
use crate::Progress;
use crate::machine::write;
use crate::patches::Sources;

const PROGRAM_BYTES_MAX: u64 = 4 << 30;

/// A version that Suture has found, and why it is that one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct FoundVersion {
    /// The program.
    pub path: String,
    /// Its module.
    pub module: String,
    /// There are several if nothing tells them apart. They have the same vulnerabilities.
    pub versions: Vec<String>,
    /// The reason.
    pub evidence: String,
}

impl std::fmt::Display for FoundVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} has {} {}: {}", self.path, self.module, self.versions.join(" or "), self.evidence)
    }
}

/// The modules of one file that came from directories.
#[derive(Default)]
pub(super) struct Checkout(Vec<Identified>);

fn component(module: &str, version: &str) -> Component {
    Component {
        ecosystem: Ecosystem::Go,
        name: module.to_owned(),
        version: version.to_owned(),
        source: String::new(),
    }
}

impl Checkout {
    /// `running` has the programs of the local processes that claim this build.
    pub(super) fn of(
        file: &LoadedFile,
        running: &[PathBuf],
        sources: &Sources,
        data: Data,
        progress: &dyn Progress,
    ) -> Self {
        if file.package().is_some()
            || file.components.iter().all(|component| component.ecosystem != Ecosystem::Go)
        {
            return Self::default();
        }
        let target = Target { path: file.path.clone(), build: file.build.clone(), ..Target::default() };
        let offered = running.is_empty().then(|| sources.program(&target)).flatten();
        let copies: BTreeMap<_, _> =
            running.iter().chain(&offered).filter_map(|path| Some((stamp(path)?, path))).collect();
        let mut results = copies.into_iter().map(|(stamp, path)| {
            let kept = sources
                .cache
                .join("versions")
                .join(format!("{:.32}.json", Digest::of(stamp.as_bytes()).to_string()));
            let known = std::fs::read(&kept)
                .ok()
                .and_then(|json| serde_json::from_slice::<Vec<Identified>>(&json).ok());
            // The proxy may have been out of reach.
            let is_final =
                |all: &Vec<Identified>| data == Data::Cached || all.iter().all(|found| found.is_published);
            known
                .filter(is_final)
                .or_else(|| (data == Data::Refreshed).then(|| search(file, path, &kept, progress)))
                .unwrap_or_default()
        });
        // Any user can give a program the build-id of another.
        let first = results.next().unwrap_or_default();
        Self(if results.all(|other| other == first) { first } else { Vec::new() })
    }

    /// The components whose advisories [`Self::complete`] needs.
    pub(super) fn components(&self) -> impl Iterator<Item = Component> {
        self.0.iter().filter_map(|found| Some(component(&found.module, found.versions.first()?)))
    }

    /// The file with these versions in place of its gaps. An operator's statement counts more.
    pub(super) fn complete(
        &self,
        file: &LoadedFile,
        advisories: &Advisories,
    ) -> (Rebuild, Vec<FoundVersion>) {
        let (mut file, mut shown, mut obstacle) = (file.clone(), Vec::new(), None);
        for Identified { module, versions, evidence, is_recorded, is_published } in self.0.iter().rev() {
            let gap = file.gaps.iter().position(|gap| gap.subject == *module);
            let stated = file
                .components
                .iter()
                .find(|known| known.name == *module)
                .filter(|_| gap.is_none() && !is_recorded);
            if !is_published && (stated.is_none() || !versions.is_empty()) {
                obstacle = Some(format!("no published release of {module} has all of the program's source"));
            }
            let Some(first) = versions.first().filter(|_| stated.is_none()) else { continue };
            let judged = |version: &String| {
                let findings = advisories.findings("Go", &component(module, version), &file).into_iter();
                findings.map(|finding| (finding.id, finding.impact)).collect::<BTreeSet<_>>()
            };
            if versions.iter().any(|version| judged(version) != judged(first)) {
                let reason = format!(
                    "its functions fit {} alike, and their vulnerabilities differ",
                    listed(versions, 6)
                );
                if let Some(at) = gap {
                    file.gaps[at].reason = reason;
                }
                obstacle = Some(format!("the version of {module} is unknown"));
                continue;
            }
            file.gaps.retain(|gap| gap.subject != *module);
            file.components.retain(|known| known.name != *module);
            file.components.insert(0, component(module, first));
            let (module, versions, evidence) = (module.clone(), versions.clone(), clean(evidence));
            shown.push(FoundVersion { path: file.path.clone(), module, versions, evidence });
        }
        (Rebuild { file, obstacle }, shown)
    }
}

/// It changes whenever the content of a file does.
fn stamp(path: &Path) -> Option<String> {
    let found = path.metadata().ok()?;
    Some(format!("{} {} {} {} {}", found.dev(), found.ino(), found.size(), found.ctime(), found.ctime_nsec()))
}

fn search(file: &LoadedFile, path: &Path, kept: &Path, progress: &dyn Progress) -> Vec<Identified> {
    let Ok(content) = files::read_regular_up_to(path, "the program", PROGRAM_BYTES_MAX) else {
        return Vec::new();
    };
    let announce =
        &mut |module: &str| progress.step(&format!("{}: looking for the release of {module}", file.path));
    let found = Recipe::of_any_cpu(&content).map_or_default(|recipe| recipe.identify(announce));
    suture_builder::cache::prune(suture_os::files::directory_of(kept), suture_builder::cache::UNUSED_MAX);
    // Without the file, the next scan searches again.
    let _ = write(kept, 0o644, serde_json::json!(found).to_string());
    found
}
