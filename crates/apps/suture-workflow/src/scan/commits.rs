//! Adds upstream's commits to the updates of Debian's packages, from Debian's tracker and from advisories.
//! Without any, a new release gets the repository that its source package names.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read as _;
use std::path::PathBuf;

use suture_advisory::incoming::{FixLocation, tracker};
use suture_builder::{Origins, cache};
use suture_fleet_api::software::Ecosystem;
use suture_proposal::advisories::Advisories;
use suture_proposal::update::{Step, Update};
use suture_trust::Digest;

use super::Data;
use crate::Progress;
use crate::machine::write;
use crate::patches::Sources;

/// The directory in which Debian publishes the tracker's data.
pub(super) const DEBIAN: &str =
    "https://salsa.debian.org/security-tracker-team/security-tracker/-/raw/master/data";
/// The path of its list there, on a mirror, and in a folder of advisories.
pub(super) const FILE: &str = "CVE/list";
const BYTES_MAX: u64 = 256 << 20;

/// The text of the list.
pub(super) fn read(file: File) -> Result<String, String> {
    let mut content = Vec::new();
    file.take(BYTES_MAX + 1).read_to_end(&mut content).map_err(|error| error.to_string())?;
    if content.len() as u64 > BYTES_MAX {
        return Err(format!("it has more than {} MiB", BYTES_MAX >> 20));
    }
    let text = String::from_utf8_lossy(&suture_text::unmarked(&content)).into_owned();
    let is_list = text.trim_start().get(..4).is_some_and(|start| start.eq_ignore_ascii_case("CVE-"));
    is_list.then_some(text).ok_or_else(|| "it is not the list of Debian's security tracker".to_owned())
}

fn is_offered(step: &Step) -> bool {
    step.from.ecosystem == Ecosystem::Debian && step.to.is_some() && step.unavailable.is_none()
}

/// Whether any update may need the list.
pub(super) fn are_wanted(updates: &[Update]) -> bool {
    updates.iter().flat_map(Update::steps).any(is_offered)
}

/// Of several `lists`, the last that has a vulnerability counts.
pub(super) fn add(
    updates: &mut [Update],
    lists: &[PathBuf],
    advisories: &Advisories,
    (sources, data): (&Sources, Data),
    progress: &dyn Progress,
) {
    let targets = updates.iter_mut().flat_map(|update| &mut update.targets).filter(|target| !target.is_jar());
    let steps: Vec<_> =
        targets.flat_map(|target| &mut target.steps).filter(|step| is_offered(step)).collect();
    let wanted: BTreeSet<_> = steps.iter().flat_map(|step| step.holes.clone()).collect();
    let mut tracked = BTreeMap::new();
    for path in lists.iter().filter(|_| !wanted.is_empty()) {
        match File::open(path).map_err(|error| error.to_string()).and_then(read) {
            Ok(list) => tracked.extend(tracker::fixes(&list, &|id| wanted.contains(id))),
            Err(why) => {
                progress.note(&format!("{} is ignored, because {why}; replace or remove it", path.display()));
            }
        }
    }
    for step in steps {
        let locate = |id: &String| FixLocation {
            version: step.to.clone().unwrap_or_default(),
            commits: advisories.links(&step.from.source, id),
            tracked: tracked.get(id).cloned().unwrap_or_default(),
            ..FixLocation::default()
        };
        let mut fixes: BTreeMap<_, _> = step.holes.iter().map(|id| (id.clone(), locate(id))).collect();
        // One link shows the repository, in which commits may name the other vulnerabilities.
        let has_place =
            |fixes: &BTreeMap<_, FixLocation>| fixes.values().any(|fix| !fix.repositories().is_empty());
        if !has_place(&fixes) && step.is_new_release() && fixes.keys().any(|id| id.starts_with("CVE-")) {
            let found = repository(step, sources, data, progress);
            for fix in fixes.values_mut() {
                fix.repository.clone_from(&found);
            }
        }
        if has_place(&fixes) {
            step.fixes = fixes;
        }
    }
}

/// A published version never changes, so the answer is kept.
fn repository(step: &Step, sources: &Sources, data: Data, progress: &dyn Progress) -> Option<String> {
    let (source, version) = (&step.from.source, step.to.as_ref()?);
    let directory = sources.cache.join("repositories");
    let kept =
        directory.join(format!("{:.32}", Digest::of(format!("{source} {version}").as_bytes()).to_string()));
    let fetch = || {
        progress.step(&format!("looking for upstream's repository of {source} {version}"));
        let origins = Origins { archives: &sources.archives, ..Origins::default() };
        let found = suture_builder::upstream_repository(source, version, origins)
            .inspect_err(|error| progress.detail(&format!("the source of {source} can't be read: {error}")))
            .ok()?
            .unwrap_or_default();
        cache::prune(&directory, cache::UNUSED_MAX);
        // Without the file, the next scan asks again.
        let _ = write(&kept, 0o644, &found);
        Some(found)
    };
    let found = std::fs::read_to_string(&kept).ok().or_else(|| (data == Data::Refreshed).then(fetch)?);
    found.filter(|address| !address.is_empty())
}
