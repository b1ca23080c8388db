//! Go modules and the standard library.

use std::path::{Path, PathBuf};

use suture_builder::ModuleChange;
use suture_fleet_api::software::Component;
use suture_host::Failure;
use suture_host::pipeline::Subject;
use suture_identify::identifiers::Go;

use super::{Job, Registry, Rehearsal};

impl Registry for Go {
    fn name(&self) -> &'static str {
        "Go"
    }

    fn upgrade(&self, component: &Component, to: &str) -> String {
        let to = to.trim_start_matches('v');
        match &*component.name {
            "stdlib" => format!("deploy a build made with Go {to}"),
            module => format!("deploy a build with {module}@v{to}"),
        }
    }

    fn newest_release(&self, name: &str, version: &str) -> Option<String> {
        suture_builder::newest_go_release(name, version)
    }

    /// Only the proposal of an earlier release takes whole modules.
    fn obstacle(&self, job: &Job<'_>) -> Option<String> {
        (job.from.name == "stdlib").then(|| {
            format!("Go {} has the fix; `suture build --module std@FROM..TO --only PACKAGE` ports it", job.to)
        })
    }

    fn request(&self, job: &Job<'_>) -> Result<Subject, Failure> {
        job.project(|from, to| {
            ModuleChange::new(&from.name, None, &format!("v{}", to.trim_start_matches('v')))
        })
        .map(Subject::Project)
    }

    fn update_template(&self, job: &Job<'_>) -> Option<PathBuf> {
        job.program()
    }

    fn rehearsal(&self, job: &Job<'_>, work: &Path) -> Result<Option<Rehearsal>, Failure> {
        job.program_rehearsal(work)
    }
}
