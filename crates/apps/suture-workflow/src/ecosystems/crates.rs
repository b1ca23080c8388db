//! Rust crates.

use std::path::Path;

use suture_builder::ModuleChange;
use suture_builder::identifiers::Crates;
use suture_fleet_api::software::Component;
use suture_host::Failure;
use suture_host::pipeline::{Project, Subject};

use super::{Job, Registry, Rehearsal};

impl Registry for Crates {
    fn name(&self) -> &'static str {
        "crates.io"
    }

    fn upgrade(&self, Component { name, version, .. }: &Component, to: &str) -> String {
        format!("run `cargo update {name}@{version} --precise {to}`, and deploy the new build")
    }

    fn obstacle(&self, job: &Job<'_>) -> Option<String> {
        let (name, to, place) = (&job.from.name, job.to, job.supply.place(job.target.name()));
        job.source_tree().is_none().then(|| {
            format!("{name} {to} has the fix; link the program's source tree as {}.source", place.display())
        })
    }

    fn request(&self, job: &Job<'_>) -> Result<Subject, Failure> {
        Ok(Subject::Project(Project {
            run: Some("cargo build --release --locked".to_owned()),
            artifact: Some(Path::new("target/release").join(job.target.name())),
            // A program may have several versions of one crate.
            ..job.project(|from, to| {
                ModuleChange::new(&from.name, Some(&from.version), to.trim_start_matches('v'))
            })?
        }))
    }

    fn rehearsal(&self, job: &Job<'_>, work: &Path) -> Result<Option<Rehearsal>, Failure> {
        job.program_rehearsal(work)
    }
}
