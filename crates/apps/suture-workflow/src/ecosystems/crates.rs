//! Rust crates.

use std::path::Path;

use suture_builder::ModuleChange;
use suture_fleet_api::software::{Component, Gap, LoadedFile};
use suture_host::Failure;
use suture_host::pipeline::{Project, Subject};
use suture_identify::identifiers::Crates;
use suture_proposal::advisories::Matches;

use super::{Job, Lookup, Registry, Rehearsal};

/// The first release with all fixes that the `RustSec` database lists for `std`. Its export to OSV leaves those out.
const STANDARD_FIXED: &str = "1.58.1";

impl Registry for Crates {
    fn name(&self) -> &'static str {
        "crates.io"
    }

    fn find_fixes(&self, component: &Component, file: &LoadedFile, lookup: &mut Lookup<'_>) -> Matches {
        let mut matches = lookup.advisories.matches(self.name(), component, file);
        let Component { name, version, .. } = component;
        if version == Crates::UNRECORDED {
            let is_named = !matches.gaps.is_empty() || !matches.findings.is_empty();
            let reason = "advisories name this crate, and the program doesn't record its version";
            let gap = Gap::new(name, reason, "build the program with `cargo auditable build`");
            return Matches { gaps: Vec::from_iter(is_named.then_some(gap)), ..Matches::default() };
        }
        if name == Crates::STANDARD && self.is_later(STANDARD_FIXED, version) {
            matches.gaps.push(Gap::new(
                &file.path,
                format!("the standard library of Rust {version} has vulnerabilities that OSV doesn't list"),
                "deploy a build made with a current Rust",
            ));
        }
        matches
    }

    fn upgrade(&self, Component { name, version, .. }: &Component, to: &str) -> String {
        if name == Crates::STANDARD {
            return format!("deploy a build made with Rust {to}");
        }
        format!("run `cargo update {name}@{version} --precise {to}`, and deploy the new build")
    }

    fn obstacle(&self, job: &Job<'_>) -> Option<String> {
        let (name, to, place) = (&job.from.name, job.to, job.sources.place(job.target.name()));
        if name == Crates::STANDARD {
            return Some(format!("Rust {to} has the fix, and a patch keeps the program's toolchain"));
        }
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
