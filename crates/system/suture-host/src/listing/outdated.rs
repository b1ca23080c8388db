//! Finds running code for which a newer package version exists.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::SystemTime;

use serde::Serialize;
use suture_builder::Installed;
use suture_fleet_api::profile::PackageManager;
use suture_identify::packages::host;

use super::Process;
use super::cves::Cves;
use super::fixes::Fix;
use crate::Failure;
use crate::engine::live::applied::PatchState;
use crate::software::is_of_system;

/// The suffix that the kernel adds to the path of a removed or replaced file.
const DELETED: &str = " (deleted)";

/// A program or a library of which there is a newer version.
#[derive(Debug, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "these are keys of a document")]
pub struct Outdated {
    path: String,
    package: String,
    /// The version that is on disk.
    version: String,
    /// Whether the process runs another build than the one on disk.
    replaced: bool,
    /// The version that an upgrade would install.
    waiting: Option<String>,
    /// Whether that is a security update.
    pub security: bool,
    /// The enabled patches for this file.
    patches: Vec<String>,
    /// What they do about the update. Absent without patches.
    #[serde(skip_serializing_if = "Option::is_none")]
    cves: Option<Cves>,
    #[serde(skip)]
    is_program: bool,
    /// Whether Suture can build the package.
    #[serde(skip)]
    is_buildable: bool,
    /// Whether apt's preferences keep an upgrade from installing the waiting version.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    held_back: bool,
}

impl Outdated {
    /// Describes the update, and how to apply it without a restart.
    pub fn text(&self, process: &Process) -> String {
        let pid = process.pid;
        let Self { path, package, version, .. } = self;
        let what = match &self.waiting {
            _ if self.replaced => format!("{path} was replaced by {package} {version}"),
            Some(waiting) if self.held_back => {
                format!(
                    "{path}: {package} has the security update {waiting}, which apt's preferences hold back"
                )
            }
            Some(waiting) if self.security => format!("{path}: {package} has the security update {waiting}"),
            Some(waiting) => format!("{path}: {package} has the update {waiting}"),
            None => path.clone(),
        };
        if let Some(cves) = &self.cves {
            return format!("{what}; patched by {}; {}", self.patches.join(", "), cves.text());
        }
        if process.is_foreign || !self.is_buildable {
            return format!("{what}; this process needs a restart");
        }
        let to = match &self.waiting {
            _ if self.replaced => version,
            Some(waiting) if self.held_back => waiting,
            _ => "candidate",
        };
        let file = if self.is_program { String::new() } else { format!(" --installed {path}") };
        format!("{what}; without a restart: suture build --pid {pid}{file} --to {to}")
    }
}

/// Finds what is outdated in each process.
pub fn mark(processes: &mut [Process], fixes: &[Fix]) -> Result<(), Failure> {
    let mut processes: Vec<&mut Process> =
        processes.iter_mut().filter(|process| is_of_system(process.pid)).collect();
    let paths = processes.iter().flat_map(|process| process.builds.iter().map(|build| on_disk(&build.path)));
    let paths: BTreeSet<PathBuf> = paths.collect();
    let on_disk_now: BTreeMap<PathBuf, String> =
        paths.iter().filter_map(|file| Some((file.clone(), crate::software::build_id(file)?))).collect();
    let is_buildable = host::manager() == Some(PackageManager::Apt);
    let installed = installed(&Vec::from_iter(paths), is_buildable)?;
    // Many processes run one build, and its update is downloaded once.
    let mut updates = BTreeMap::new();
    for process in &mut processes {
        let outdated = process.builds.iter().enumerate().filter_map(|(index, build)| {
            let known = installed.get(&on_disk(&build.path))?;
            let patches = process.patches.iter().filter(|patch| patch.build_id == build.build_id);
            let patches = patches.filter(|patch| patch.state == PatchState::On).map(|patch| patch.id.clone());
            let file = on_disk(&build.path);
            let replaced = on_disk_now.get(&file).is_some_and(|id| *id != build.build_id);
            if !replaced && known.waiting.is_none() {
                return None;
            }
            let patches: Vec<String> = patches.collect();
            let cves = (!patches.is_empty()).then(|| {
                let update = updates.entry(build.build_id.clone()).or_insert_with(|| {
                    let age = suture_os::process::age(process.pid).unwrap_or_default();
                    let since = replaced.then(|| SystemTime::now() - age);
                    is_buildable.then(|| suture_builder::update_cves(&file, known, since))?
                });
                Cves::of(update.clone(), &patches, process, fixes)
            });
            Some(Outdated {
                path: file.display().to_string(),
                package: known.package.clone(),
                version: known.version.clone(),
                replaced,
                waiting: known.waiting.as_ref().map(|waiting| waiting.version.clone()),
                security: known.waiting.as_ref().is_some_and(|waiting| waiting.is_security),
                patches,
                cves,
                // The executable is listed first.
                is_program: index == 0,
                is_buildable,
                held_back: known.waiting.as_ref().is_some_and(|waiting| !waiting.is_candidate),
            })
        });
        process.outdated = outdated.collect();
    }
    Ok(())
}

fn installed(files: &[PathBuf], has_apt: bool) -> Result<BTreeMap<PathBuf, Installed>, Failure> {
    if !has_apt {
        return Ok(suture_builder::dnf::installed(files));
    }
    suture_builder::installed(files).map_err(|error| {
        Failure::unexpected("the packages can't be looked up").why(&error).help(error.help())
    })
}

fn on_disk(path: &str) -> PathBuf {
    PathBuf::from(path.strip_suffix(DELETED).unwrap_or(path))
}
