//! All that differs between packages, Go, Maven, crates and JDKs, behind one interface.
//!
//! Its first part, [`Identifier`], is declared in a lower crate, because the agent of a node needs only that part.

mod apk;
mod crates;
pub(crate) mod debian;
mod go;
mod jdk;
mod job;
mod maven;
pub(crate) mod packages;
mod rpm;

use std::cmp::Ordering;
use std::path::{Path, PathBuf};

use suture_advisory::incoming::FixLocation;
use suture_advisory::incoming::compare;
use suture_builder::{BuildError, Origins};
use suture_fleet_api::profile::Profile;
use suture_fleet_api::software::{Component, Ecosystem, LoadedFile};
use suture_host::Failure;
use suture_host::pipeline::{ProjectFix, Subject};
use suture_identify::identifiers::{Apk, Crates, Debian, Go, Identifier, Jdk, Maven, Rpm};
use suture_proposal::advisories::{Advisories, Matches};

pub(crate) use self::job::{Job, Rehearsal, package};
use self::packages::Archives;
use crate::Progress;
use crate::sources::Sources;

/// What an ecosystem may consult to judge a component.
pub(crate) struct Lookup<'a> {
    pub(crate) advisories: &'a mut Advisories,
    pub(crate) archives: &'a mut Archives,
    /// The release of the distribution that the file is of.
    pub(crate) profile: Profile<'a>,
    /// Whether fresh advisories cover the component's ecosystem or release.
    pub(crate) has_advisories: bool,
    pub(crate) progress: &'a dyn Progress,
}

/// One ecosystem: it identifies components, orders their versions, finds their fixes and fetches their sources.
pub(crate) trait Registry: Identifier {
    /// Its name in OSV. For packages, that of any distribution with the same order of versions.
    fn name(&self) -> &'static str;

    /// The archive of OSV that has the advisories for its components on a release.
    fn feed(&self, profile: Profile<'_>) -> Option<&'static str> {
        if self.ecosystem().is_package() { profile.feed() } else { Some(self.name()) }
    }

    /// Whether a component can't be checked without advisories.
    fn needs_advisories(
        &self,
        _component: &Component,
        _file: &LoadedFile,
        _profile: Profile<'_>,
        _archives: &Archives,
    ) -> bool {
        true
    }

    /// The package in OSV that stands for all its components. Advisories that never name it check nothing.
    fn only_package(&self) -> Option<&'static str> {
        None
    }

    /// Whether `to` is known to be a later version.
    fn is_later(&self, to: &str, from: &str) -> bool {
        compare(self.name(), to, from) == Some(Ordering::Greater)
    }

    /// Looks up the running packages of this machine's release before the first is judged. With `refreshes`, it fetches its lists first.
    fn look_up(
        &self,
        _components: &[&Component],
        _archives: &mut Archives,
        _refreshes: bool,
        _voice: &dyn Progress,
    ) {
    }

    /// Whether the publisher of a component answers for the gaps of its files, and for the jars in them.
    fn answers_for_file(
        &self,
        component: &Component,
        file: &LoadedFile,
        profile: Profile<'_>,
        _archives: &Archives,
    ) -> bool {
        packages::is_of_distribution(component, file, profile)
    }

    /// The vulnerabilities of a component, and the version that fixes them.
    fn find_fixes(&self, component: &Component, file: &LoadedFile, lookup: &mut Lookup<'_>) -> Matches {
        lookup.advisories.matches(self.name(), component, file)
    }

    /// What one update covers. A patch replaces the earlier one of its file, so it must have all fixes of that file.
    fn subject<'a>(&self, component: &'a Component, file: &'a LoadedFile) -> &'a str {
        if component.ecosystem.is_package() { &component.source } else { file.name() }
    }

    /// How to get the fixed version without a live patch.
    fn upgrade(&self, component: &Component, to: &str) -> String;

    /// The last patch release in the line of a version, if its registry answers.
    fn newest_release(&self, _name: &str, _version: &str) -> Option<String> {
        None
    }

    /// Why a step is not even tried.
    fn obstacle(&self, _job: &Job<'_>) -> Option<String> {
        None
    }

    /// The program and the fix for the build pipeline.
    fn request(&self, job: &Job<'_>) -> Result<Subject, Failure>;

    /// The request to port single fixes, each named with its component.
    fn port(
        &self,
        job: &Job<'_>,
        fixes: Vec<(String, FixLocation)>,
        witnesses: Vec<i32>,
    ) -> Result<Subject, Failure> {
        job.project_with(ProjectFix::Advised { fixes, witnesses }).map(Subject::Project)
    }

    /// The published source change, for a fix of which the pipeline has no diff.
    fn source_change(&self, job: &Job<'_>) -> Result<Vec<u8>, BuildError> {
        let Sources { directory, archives, .. } = job.sources;
        let origins = Origins { directory: directory.as_deref(), archives, ..Origins::default() };
        suture_builder::source_change(job.from, job.to, origins)
    }

    /// The running file, if a full update builds the new one from its recorded settings.
    fn update_template(&self, _job: &Job<'_>) -> Option<PathBuf> {
        None
    }

    /// Puts what a rehearsal runs into `work`. With `None`, the service is installed from its packages.
    fn rehearsal(&self, job: &Job<'_>, work: &Path) -> Result<Option<Rehearsal>, Failure>;
}

pub(crate) const ALL: [&dyn Registry; 7] = [&Debian, &Rpm, &Apk, &Go, &Maven, &Crates, &Jdk];

/// `None` for an ecosystem that only a later release knows.
pub(crate) fn registry(ecosystem: Ecosystem) -> Option<&'static dyn Registry> {
    ALL.into_iter().find(|registry| registry.ecosystem() == ecosystem)
}
