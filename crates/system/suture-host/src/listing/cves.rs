//! Compares the CVEs of an update with those that the patches of a process are for.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_text::page::{counted, listed};

use super::Process;
use crate::Failure;
use crate::trust::permission;

/// What the patches of one file do about its update.
#[derive(Debug, Serialize)]
pub(super) struct Cves {
    /// Those that the update's changelog names; `null` if it can't be had.
    update: Option<BTreeSet<String>>,
    /// Those of them that a patch in the process closes.
    closed: BTreeSet<String>,
    /// The patches that no bundle or case on this machine gives an id for.
    unknown_patches: Vec<String>,
}

/// A bundle that names its vulnerabilities.
pub struct Fix {
    /// The id of each delta, with the build that it is for.
    deltas: Vec<(String, String)>,
    vulnerabilities: BTreeSet<String>,
}

/// Reads the bundles in `named` files and directories, or else those in the agent's directory.
pub fn fixes(named: &[PathBuf], agent: impl FnOnce() -> PathBuf, cases: &Path) -> Result<Vec<Fix>, Failure> {
    let own = named.is_empty().then(agent);
    let mut patches = Vec::new();
    for path in named.iter().chain(&own) {
        if let Ok(entries) = path.read_dir() {
            // A directory may hold bundles that can't be read. Their patches stay unknown.
            let files = entries.flatten().map(|entry| entry.path());
            let bundles =
                files.filter(|file| file.extension().is_some_and(|end| end.eq_ignore_ascii_case("bundle")));
            patches.extend(bundles.filter_map(|file| fix(&file, cases).ok()));
        } else if own.is_none() {
            patches.push(fix(path, cases)?);
        }
    }
    patches.retain(|fix| !fix.vulnerabilities.is_empty());
    Ok(patches)
}

fn fix(file: &Path, cases: &Path) -> Result<Fix, Failure> {
    let patch = permission::read_patch(file)?;
    let case = patch.case.as_ref().and_then(|id| crate::cases::classified(cases, &id.parse().ok()?).ok());
    let of_case = case.iter().flat_map(|(case, _)| case.ids.iter().map(ToString::to_string));
    let of_name = patch.case.iter().map(|id| id.to_ascii_uppercase()).filter(|id| id.starts_with("CVE-"));
    let deltas = patch.facts().map(|facts| (facts.id.clone(), facts.old_build_id.clone()));
    // The signed dossier says what the patch closes. The case may have got more ids since.
    let signed = patch.vulnerabilities.iter().cloned().collect::<BTreeSet<_>>();
    let vulnerabilities = if signed.is_empty() { of_case.chain(of_name).collect() } else { signed };
    Ok(Fix { deltas: deltas.collect(), vulnerabilities })
}

impl Fix {
    fn has(&self, patch: &str) -> bool {
        self.deltas.iter().any(|(id, _)| id == patch)
    }

    /// A fix of a program and its library closes nothing while one of its deltas is off.
    fn is_whole_in(&self, process: &Process) -> bool {
        self.deltas.iter().all(|(id, build)| {
            process.builds.iter().all(|loaded| loaded.build_id != *build)
                || process.patches.iter().any(|patch| patch.id == *id && patch.protects())
        })
    }
}

impl Cves {
    /// `patches` are those that are on in the file of the update.
    pub(super) fn of(
        update: Option<BTreeSet<String>>,
        patches: &[String],
        process: &Process,
        fixes: &[Fix],
    ) -> Self {
        let running =
            fixes.iter().filter(|fix| patches.iter().any(|patch| fix.has(patch)) && fix.is_whole_in(process));
        let named = running.flat_map(|fix| &fix.vulnerabilities);
        let closed =
            named.filter(|id| update.as_ref().is_some_and(|update| update.contains(*id))).cloned().collect();
        let unknown = patches.iter().filter(|patch| !fixes.iter().any(|fix| fix.has(patch)));
        Self { update, closed, unknown_patches: unknown.cloned().collect() }
    }

    /// One clause about the patches.
    pub(super) fn text(&self) -> String {
        const SHOWN_MAX: usize = 6;
        let Some(update) = &self.update else {
            return "the update's CVEs are unknown, because its changelog can't be had".to_owned();
        };
        if update.is_empty() {
            return "the update names no CVE".to_owned();
        }
        let closes = format!("{} of the update's {}", self.closed.len(), counted(update.len(), "CVE"));
        let others = listed(&update.difference(&self.closed).cloned().collect::<Vec<_>>(), SHOWN_MAX);
        match (self.closed.len() == update.len(), self.unknown_patches.is_empty()) {
            (true, _) => format!("that closes {closes}"),
            (false, true) => format!("that closes {closes}, and not {others}"),
            (false, false) => {
                format!(
                    "that is known to close {closes}; unknown without its --bundles and --cases: {others}"
                )
            }
        }
    }
}
