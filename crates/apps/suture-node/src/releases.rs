//! Tells in a worker whether a later release has the fix of a bundle: by its code, or by its package's version.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};
use suture_authorization::Patch;
use suture_fleet_api::exposure::{Finding, Protection};
use suture_host::engine::{Examined, OtherBuild, engine};
use suture_host::trust::permission;

/// A process whose builds are to be searched.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Candidate {
    pub(crate) pid: i32,
    /// Whether the settings name it. In other processes, only files with the name of a bundle's build are read.
    pub(crate) is_named: bool,
}

/// What was found in one process.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Searched {
    pub(crate) candidate: Candidate,
    pub(crate) builds: Vec<String>,
    /// By the digest of each bundle that is for another build of its program or of a library.
    pub(crate) findings: BTreeMap<String, Finding>,
}

pub(crate) fn search(bundles: &[PathBuf], processes: &[Candidate]) -> Vec<Searched> {
    // The agent reports a bundle that can't be read.
    let patches: Vec<Patch> = bundles.iter().flat_map(|file| permission::read_patch(file)).collect();
    let searched = processes.iter().filter_map(|candidate| {
        let (process, others) = engine().search(candidate.pid, &patches, candidate.is_named).ok()?;
        let mut findings = BTreeMap::<String, Finding>::new();
        for other in others {
            let patch = &patches[other.bundle];
            let finding = by_version(patch, &other).unwrap_or(other.finding);
            let worst = findings.entry(patch.digest.to_string()).or_insert_with(|| finding.clone());
            *worst = finding.min(worst.clone());
        }
        findings.extend(
            patches
                .iter()
                .filter_map(|patch| Some((patch.digest.to_string(), third_version(patch, &process)?))),
        );
        Some(Searched { candidate: *candidate, builds: process.builds().collect(), findings })
    });
    searched.collect()
}

/// The program of a process, if a full update replaces it and knows neither that build nor its code.
fn third_version(patch: &Patch, process: &Examined) -> Option<Finding> {
    let program = process.modules.iter().find(|module| module.is_program && patch.method.is_update())?;
    let (name, build, parts) = (
        program.path.rsplit('/').next()?.split(['.', ' ']).next()?,
        program.build.clone()?,
        patch.fix().parts,
    );
    let is_other = parts.iter().any(|part| part.program.as_deref() == Some(name))
        && parts.iter().all(|part| part.old != build && part.new != build);
    let why = Some(format!("{name} is neither of the two versions of the update"));
    is_other.then_some(Finding { state: Protection::Unknown, build, why })
}

/// Where the code doesn't tell, the version does if the patch was made from an update of the package.
fn by_version(patch: &Patch, other: &OtherBuild) -> Option<Finding> {
    let update = patch.updates.get(&other.delta).filter(|_| other.finding.state == Protection::Unknown)?;
    let file: &Path = other.installed.as_deref()?;
    let installed = suture_builder::installed(&[file.to_owned()]).ok()?.remove(file)?;
    let (package, version) = (installed.package, installed.version);
    let (state, why) = if has_update(&version, update)? {
        (Protection::Fixed, format!("{package} {version} has the update {update}"))
    } else {
        (Protection::Exposed, format!("{package} {version} is older than the update {update}"))
    };
    Some(Finding { state, why: Some(why), ..other.finding.clone() })
}

/// `None` for versions of different releases of the distribution: a higher one may lack a fix that a
/// lower one has got.
fn has_update(version: &str, update: &str) -> Option<bool> {
    fn upstream(version: &str) -> &str {
        version.rsplit_once('-').map_or(version, |(upstream, _)| upstream)
    }
    fn release(version: &str) -> Option<&str> {
        version.rsplit_once("deb")?.1.split_once('u').map(|(release, _)| release)
    }
    let compare = |how| {
        Some(
            Command::new("dpkg")
                .args(["--compare-versions", "--", version, how, update])
                .status()
                .ok()?
                .success(),
        )
    };
    let is_same_release = release(version) == release(update);
    if is_same_release && (release(version).is_some() || upstream(version) == upstream(update)) {
        return compare("ge");
    }
    // The version that a release began with has no mark of the release.
    (upstream(version) == upstream(update) && release(version).is_none() && compare("lt")?).then_some(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_versions_of_one_release_tell_whether_an_update_is_in() {
        let update = "5:7.0.15-1~deb12u3";
        let rows = [
            (update, Some(true)),
            ("5:7.0.15-1~deb12u10", Some(true)),
            ("5:7.0.16-1~deb12u1", Some(true)),
            ("5:7.0.15-1~deb12u2", Some(false)),
            ("5:7.0.15-1", None),
            ("5:8.0.2-3+deb13u1", None),
        ];
        for (version, expected) in rows {
            assert_eq!(has_update(version, update), expected, "{version}");
        }
        assert_eq!(has_update("1.22.1-9", "1.22.1-9+deb12u1"), Some(false));
        assert_eq!(has_update("2.0-2", "2.0-1"), Some(true));
    }
}
