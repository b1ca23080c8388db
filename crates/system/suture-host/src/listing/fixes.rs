//! Says which vulnerabilities the patches in a process close, by the bundles that they came from.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use suture_authorization::Patch;
use suture_fleet_api::software::{Component, LoadedFile, Service};
use suture_process::TargetProcess;
use suture_proposal::bundle::{Opened, Record};
use suture_proposal::update::{FixStatus, ported};
use suture_trust::{Digest, Probed};

use super::Process;
use crate::engine::live::applied::{Applied, PatchState};
use crate::software::Running;
use crate::trust::statement_file::{self, StatementFile};
use crate::trust::{permission, trust_dir};
use crate::{Failure, files};

/// A bundle that names its vulnerabilities.
pub struct Fix {
    /// The id of each delta, with the build that it is for.
    deltas: Vec<(String, String)>,
    /// The ids that it closes.
    pub vulnerabilities: BTreeSet<String>,
    /// What was built, if `fix` or `propose` made it.
    pub record: Option<Record>,
    /// Why it is unknown whether results of the old code stay in use.
    pub doubt: Option<String>,
    /// Whether it was made from only some packages of a Go program.
    pub is_partial: bool,
    probed: Probed,
}

/// A fix that is on in a process.
pub struct InProcess<'a> {
    /// The fix.
    pub fix: &'a Fix,
    /// Its patches in the process.
    patches: Vec<Applied>,
    /// Whether all that the process needs are on.
    is_on: bool,
}

impl InProcess<'_> {
    /// Why it doesn't protect the process against a vulnerability that it closes.
    pub fn obstacle(&self, id: &str) -> Option<String> {
        let record = self.fix.record.as_ref().filter(|_| self.is_on);
        self.patches.iter().find_map(|patch| {
            let unrelated = record.and_then(|record| record.unrelated_code.get(&patch.build_id)?.get(id));
            patch.obstacle_besides(unrelated.unwrap_or(&BTreeSet::new()))
        })
    }
}

/// Where `suture fix`, which signs nothing, keeps the result of a bundle's probe.
pub fn probe_file(bundle: &Path) -> PathBuf {
    statement_file::with_suffix(bundle, ".verified.json")
}

/// Where it keeps the doubt of a rehearsal.
pub fn doubt_file(bundle: &Path) -> PathBuf {
    statement_file::with_suffix(bundle, ".doubt.txt")
}

/// A doubt stays one if its text can't be read.
fn kept_doubt(file: &Path) -> Option<String> {
    match std::fs::read_to_string(file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        text => Some(text.unwrap_or_else(|error| format!("{} can't be read: {error}", file.display()))),
    }
}

/// Evidence that can't be read or trusted doesn't count. A doubt needs no trust, and unreadable statements may have one.
fn probed(file: &Path, digest: Digest, trust: Option<&Path>) -> Probed {
    let kept = kept_doubt(&doubt_file(file));
    let Some(trust) = trust else {
        let ids = files::read(&probe_file(file), "the evidence")
            .ok()
            .and_then(|json| serde_json::from_slice(&json).ok());
        return Probed { ids: ids.unwrap_or_default(), doubt: kept };
    };
    let signed = statement_file::read_root(trust).and_then(|root| {
        let lines = StatementFile::of(file, None).read_for(&root)?;
        Ok(suture_trust::verify(&root, digest, lines.envelopes(), jiff::Timestamp::now()).probed())
    });
    let unread = |failure: Failure| format!("the results of its rehearsals can't be read: {}", failure.what);
    let signed =
        signed.unwrap_or_else(|failure| Probed { doubt: Some(unread(failure)), ..Probed::default() });
    Probed { doubt: signed.doubt.or(kept), ..signed }
}

/// Reads the bundles in `named` files and directories, or else those in the `usual` directories.
pub fn read(named: &[PathBuf], usual: &[PathBuf], cases: Option<&Path>) -> Result<Vec<Fix>, Failure> {
    let mut fixes = Vec::new();
    for path in if named.is_empty() { usual } else { named } {
        if let Ok(entries) = path.read_dir() {
            // A directory may hold bundles that can't be read. Their patches close nothing.
            let paths = entries.flatten().map(|entry| entry.path());
            let bundles =
                paths.filter(|file| file.extension().is_some_and(|end| end.eq_ignore_ascii_case("bundle")));
            fixes.extend(bundles.filter_map(|file| Fix::read(&file, cases).ok()));
        } else if !named.is_empty() {
            fixes.push(Fix::read(path, cases)?);
        }
    }
    fixes.retain(|fix| !fix.vulnerabilities.is_empty() || fix.record.is_some());
    Ok(fixes)
}

/// The fixes that a process runs now, as its memory shows.
pub fn in_process<'a>(fixes: &'a [Fix], service: &Service, pid: i32) -> Vec<InProcess<'a>> {
    let Some(process) = examine(fixes, service, pid) else { return Vec::new() };
    let running = fixes.iter().filter(|fix| fix.runs_in(&process)).filter_map(|fix| {
        let patches: Vec<_> = process.patches.iter().filter(|patch| fix.has(&patch.id)).cloned().collect();
        let has_old_code = patches.iter().any(|patch| !patch.old_code.is_empty());
        let is_on = fix.is_in(&process, Applied::is_in_force);
        (has_old_code || is_on).then_some(InProcess { fix, patches, is_on })
    });
    running.collect()
}

/// Adds the versions that live patches have brought into the processes, which may have vulnerabilities too.
pub fn add_raised(fixes: &[Fix], running: &mut Running) {
    let processes: Vec<_> =
        running.pids.iter().filter_map(|pid| examine(fixes, &running.service, *pid)).collect();
    for file in &mut running.service.files {
        let applied = fixes
            .iter()
            .filter(|fix| fix.changes(file) && processes.iter().any(|process| fix.runs_in(process)));
        let raised: BTreeSet<_> = applied.clone().flat_map(|fix| fix.versions_in(file)).collect();
        let records = applied.filter_map(|fix| fix.record.as_ref());
        file.ported = ported(&file.build, records.map(|record| (&record.update, &record.fates)));
        file.raised = raised.into_iter().filter(|component| !file.components.contains(component)).collect();
    }
}

fn examine(fixes: &[Fix], service: &Service, pid: i32) -> Option<Process> {
    fixes.iter().find(|fix| service.files.iter().any(|file| fix.changes(file)))?;
    TargetProcess::examine(pid).ok().map(|target| super::process(&target))
}

impl Fix {
    fn read(file: &Path, cases: Option<&Path>) -> Result<Self, Failure> {
        Self::of(file, &files::read_perhaps_bundle(file, "the patch")?, cases)
    }

    /// The fix in a file with this content.
    pub fn of(file: &Path, bytes: &[u8], cases: Option<&Path>) -> Result<Self, Failure> {
        let patch = Patch::read(bytes).map_err(|error| permission::unusable(file, &error))?;
        let case =
            patch.case.as_ref().and_then(|id| crate::cases::classified(cases?, &id.parse().ok()?).ok());
        let of_case = case.iter().flat_map(|(case, _)| case.ids.iter().map(ToString::to_string));
        let of_name = patch.case.iter().map(|id| id.to_ascii_uppercase()).filter(|id| id.starts_with("CVE-"));
        let deltas = patch.facts().map(|facts| (facts.id.clone(), facts.old_build_id.clone()));
        let record = Opened::read(bytes).ok().map(|opened| opened.record);
        // A dossier has only the ids of CVE and GHSA.
        let live =
            record.iter().flat_map(|record| &record.fates).filter(|(_, status)| **status == FixStatus::Live);
        // The signed bundle says what the patch closes. The case may have got more ids since.
        let signed: BTreeSet<_> =
            patch.vulnerabilities.iter().chain(live.map(|(id, _)| id)).cloned().collect();
        let vulnerabilities = if signed.is_empty() { of_case.chain(of_name).collect() } else { signed };
        let probed = probed(file, patch.digest, trust_dir::find(None).as_deref());
        Ok(Self {
            deltas: deltas.collect(),
            vulnerabilities,
            record,
            doubt: probed.doubt.clone().or_else(|| patch.doubt()),
            is_partial: patch.facts().any(|facts| crate::comparison::is_partial(&facts.notes)),
            probed,
        })
    }

    /// Whether a probe has shown that it closes a vulnerability in the builds of a service.
    pub fn is_verified(&self, service: &Service, id: &str) -> bool {
        self.probed.covers(service.files.iter().filter(|file| self.changes(file)).map(|file| &file.build), id)
    }

    /// Whether it has the fix of a vulnerability for a file. That of a source package is in some of its files only.
    pub fn closes(&self, service: &Service, file: &LoadedFile, id: &str) -> bool {
        let was_built =
            self.record.as_ref().is_none_or(|record| record.update.builds().contains(&file.build));
        let is_sibling = |other: &&LoadedFile| {
            was_built
                && file.package().zip(other.package()).is_some_and(|(one, other)| one.source == other.source)
        };
        self.vulnerabilities.contains(id)
            && service.files.iter().filter(is_sibling).chain([file]).any(|file| self.changes(file))
    }

    /// A patch of a package may have only a part of its update, so it gives no version.
    fn versions_in(&self, file: &LoadedFile) -> Vec<Component> {
        let Some(record) = &self.record else { return Vec::new() };
        let targets = record.update.targets.iter().filter(|target| target.build == file.build);
        let stepped = targets
            .flat_map(|target| &target.steps)
            .filter(|step| {
                step.fixes.is_empty() && step.holes.iter().any(|id| self.vulnerabilities.contains(id))
            })
            .filter_map(|step| Some(Component { version: step.to.clone()?, ..step.from.clone() }));
        // Bundles of earlier releases have only their steps.
        let mut versions =
            if record.raised.is_empty() { stepped.collect() } else { record.raised_in(&file.build).to_vec() };
        versions.retain(|component| !component.ecosystem.is_package());
        versions
    }

    fn changes(&self, file: &LoadedFile) -> bool {
        self.deltas.iter().any(|(_, build)| *build == file.build)
    }

    pub(super) fn has(&self, patch: &str) -> bool {
        self.deltas.iter().any(|(id, _)| id == patch)
    }

    fn runs_in(&self, process: &Process) -> bool {
        process
            .patches
            .iter()
            .any(|patch| self.has(&patch.id) && matches!(patch.state, PatchState::On | PatchState::Partly))
    }

    /// A fix of a program and its library closes nothing while one of its deltas is off.
    pub(super) fn is_whole_in(&self, process: &Process) -> bool {
        self.is_in(process, Applied::protects)
    }

    fn is_in(&self, process: &Process, counts: fn(&Applied) -> bool) -> bool {
        self.deltas.iter().all(|(id, build)| {
            process.builds.iter().all(|loaded| loaded.build_id != *build)
                || process.patches.iter().any(|patch| patch.id == *id && counts(patch))
        })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_unreadable_doubt_stays_one() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("fix.doubt.txt");
        assert_eq!(super::kept_doubt(&file), None);
        std::fs::write(&file, [0xff]).unwrap();
        assert!(super::kept_doubt(&file).unwrap().contains("fix.doubt.txt can't be read"));
    }

    #[test]
    fn a_trust_root_that_cannot_be_read_gives_a_doubt() {
        let directory = tempfile::tempdir().unwrap();
        let (bundle, digest) = (directory.path().join("fix.bundle"), super::Digest::of(b""));
        assert_eq!(super::probed(&bundle, digest, None).doubt, None);
        let doubt = super::probed(&bundle, digest, Some(directory.path())).doubt.unwrap();
        assert!(doubt.starts_with("the results of its rehearsals can't be read"), "{doubt}");
    }
}
