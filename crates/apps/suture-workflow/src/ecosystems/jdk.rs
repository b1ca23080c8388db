//! JDKs outside the distribution. They are judged, and never patched.

use std::path::Path;

use suture_fleet_api::software::{Component, LoadedFile};
use suture_host::Failure;
use suture_host::pipeline::Subject;
use suture_identify::identifiers::Jdk;
use suture_proposal::advisories::Matches;

use super::{Job, Lookup, Registry, Rehearsal};

impl Registry for Jdk {
    /// Its advisories have upstream's versions, which all vendors share.
    fn name(&self) -> &'static str {
        "Bitnami"
    }

    fn only_package(&self) -> Option<&'static str> {
        Some(Self::PACKAGE)
    }

    fn find_fixes(&self, component: &Component, file: &LoadedFile, lookup: &mut Lookup<'_>) -> Matches {
        let package = Component { name: Self::PACKAGE.to_owned(), ..component.clone() };
        let mut matches = lookup.advisories.matches(self.name(), &package, file);
        for finding in &mut matches.findings {
            finding.component.clone_from(component);
        }
        for step in &mut matches.steps {
            step.from.clone_from(component);
            // Without these, no earlier release is tried.
            step.fixes.clear();
        }
        matches
    }

    fn subject<'a>(&self, component: &'a Component, _file: &'a LoadedFile) -> &'a str {
        &component.name
    }

    fn upgrade(&self, component: &Component, to: &str) -> String {
        format!("install the latest update of the {} JDK, at least {to}, and restart the JVM", component.name)
    }

    fn obstacle(&self, job: &Job<'_>) -> Option<String> {
        Some(format!("a JDK can't be patched; {}", self.upgrade(job.from, job.to)))
    }

    fn request(&self, job: &Job<'_>) -> Result<Subject, Failure> {
        Err(Failure::not_live_patchable(self.obstacle(job).unwrap_or_default()))
    }

    fn rehearsal(&self, _job: &Job<'_>, _work: &Path) -> Result<Option<Rehearsal>, Failure> {
        Ok(None)
    }
}
