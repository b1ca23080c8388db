//! Jars from Maven repositories.

use std::fs;
use std::path::Path;

use suture_advisory::incoming::FixLocation;
use suture_builder::Release;
use suture_fleet_api::software::{Component, Ecosystem, LoadedFile};
use suture_host::pipeline::{PackageFix, Subject};
use suture_host::{Failure, files};
use suture_identify::identifiers::Maven;
use suture_proposal::rehearsal;

use super::{Job, Registry, Rehearsal, package};
use crate::machine::{scratch, write};
use crate::sources::failure;

impl Registry for Maven {
    fn name(&self) -> &'static str {
        "Maven"
    }

    /// The first artifact of a jar is the jar itself.
    fn subject<'a>(&self, component: &'a Component, file: &'a LoadedFile) -> &'a str {
        let first = file.components.iter().find(|first| first.ecosystem == Ecosystem::Maven);
        first.unwrap_or(component).name.rsplit(':').next().unwrap_or_default()
    }

    fn upgrade(&self, component: &Component, to: &str) -> String {
        format!("deploy {}:{to}, and restart the JVM", component.name)
    }

    fn newest_release(&self, name: &str, version: &str) -> Option<String> {
        match Release::of_maven(&format!("{name}:{version}"))? {
            Release::Maven(coordinates, _) => coordinates.newest_release(),
            Release::Debian(_) => None,
        }
    }

    fn request(&self, job: &Job<'_>) -> Result<Subject, Failure> {
        Ok(request(job, PackageFix::Version(job.to.to_owned())))
    }

    fn port(
        &self,
        job: &Job<'_>,
        fixes: Vec<(String, FixLocation)>,
        witnesses: Vec<i32>,
    ) -> Result<Subject, Failure> {
        Ok(request(
            job,
            PackageFix::Advised {
                fixes: fixes.into_iter().map(|(_, fix)| fix).collect(),
                witnesses,
                beside: job.target.beside.clone(),
            },
        ))
    }

    fn rehearsal(&self, job: &Job<'_>, work: &Path) -> Result<Option<Rehearsal>, Failure> {
        let Some(Release::Maven(coordinates, _)) =
            Release::of_maven(&Release::coordinates(job.from, &job.target.path))
        else {
            return Ok(None);
        };
        let fetched = scratch()?;
        let jar = coordinates
            .copy_into(fetched.path())
            .map_err(|error| failure("the jars can't be fetched", &error))?;
        // It has the jars of another version only if that was rehearsed before.
        let _ = fs::remove_dir_all(work.join("lib"));
        let beside = jar.parent().into_iter().flat_map(fs::read_dir).flatten().flatten();
        for file in beside.filter(|entry| entry.path().is_file()) {
            write(&work.join("lib").join(file.file_name()), 0o644, files::read(&file.path(), "the jar")?)?;
        }
        write(&work.join(rehearsal::LOADER.0), 0o644, rehearsal::LOADER.1)?;
        let name = jar.file_name().unwrap_or_default().to_string_lossy();
        let warning =
            Some(format!("the copy has only loaded and verified the classes of {name}, and has run none"));
        Ok(rehearsal::of_jars(&[&name]).map(|settings| Rehearsal { settings, warning }))
    }
}

fn request(job: &Job<'_>, fix: PackageFix) -> Subject {
    let name = Release::coordinates(job.from, &job.target.path);
    package(Some(name), &job.target.path, job.pid(false), fix, job.sources)
}
