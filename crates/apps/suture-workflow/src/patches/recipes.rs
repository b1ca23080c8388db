//! How the fix of each ecosystem is built and rehearsed.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_builder::{BuildError, ModuleChange, Origins, Release};
use suture_fleet_api::software::{Component, Ecosystem};
use suture_host::pipeline::{Package, PackageFix, Project, ProjectFix, Subject};
use suture_host::processes::Selection;
use suture_host::software::{self, Running};
use suture_host::{Failure, files};
use suture_proposal::rehearsal;
use suture_proposal::update::{Step, Target};

use super::{Supply, failure};
use crate::machine::write;

pub(crate) trait Recipe {
    /// Why a step is not even tried.
    fn obstacle(&self, job: &Job<'_>) -> Option<String>;

    /// The program and the fix for the build pipeline.
    fn request(&self, job: &Job<'_>) -> Result<Subject, Failure>;

    /// The published source change, for a fix of which the pipeline has no diff.
    fn source_change(&self, job: &Job<'_>) -> Result<Vec<u8>, BuildError> {
        let Supply { sources, archives, .. } = job.supply;
        let origins = Origins { directory: sources.as_deref(), archives, ..Origins::default() };
        suture_builder::source_change(job.from, job.to, origins)
    }

    /// Puts what a rehearsal runs into `work`. With `None`, the service is installed from its packages.
    fn rehearsal(&self, job: &Job<'_>, work: &Path) -> Result<Option<Rehearsal>, Failure>;
}

const PACKAGE_TIMEOUT: Duration = Duration::from_hours(6);

/// One step that has a fixed version.
#[derive(Clone, Copy)]
pub(crate) struct Job<'a> {
    pub(crate) ecosystem: &'static dyn Recipe,
    pub(crate) target: &'a Target,
    pub(crate) from: &'a Component,
    pub(crate) to: &'a str,
    /// The earlier steps of the same file, which the build must contain too.
    pub(crate) taken: &'a [&'a Step],
    /// The services of this machine.
    pub(crate) local: &'a [Running],
    pub(crate) supply: &'a Supply,
}

/// A derived rehearsal file.
pub(crate) struct Rehearsal {
    pub(crate) settings: String,
    /// What it leaves untried.
    pub(crate) warning: Option<String>,
}

impl<'a> Job<'a> {
    /// The error says why no ecosystem can build the step.
    pub(crate) fn of(target: &'a Target, step: &'a Step, supply: &'a Supply) -> Result<Self, String> {
        let (from, name) = (&step.from, &step.from.name);
        let to = step.to.as_deref().ok_or_else(|| format!("no version of {name} has a fix yet"))?;
        if !step.is_plain() {
            return Err("a name or a version has characters that no package has".to_owned());
        }
        let ecosystem = of(from.ecosystem)
            .ok_or_else(|| format!("{name} is of a kind that only a later `suture` knows"))?;
        Ok(Self { ecosystem, target, from, to, taken: &[], local: &[], supply })
    }

    /// A local process that runs the file.
    pub(super) fn pid(&self, includes_containers: bool) -> Option<i32> {
        let is_usable = |running: &&Running| {
            self.target.is_in(&running.service) && (includes_containers || !running.in_container)
        };
        let pids = self.local.iter().filter(is_usable).flat_map(|running| &running.pids);
        pids.copied().find(|pid| suture_os::process::runs_a_program(*pid))
    }

    /// The tree in which a program was built, if the user offers one.
    pub(super) fn source_tree(&self) -> Option<PathBuf> {
        self.supply.place(&format!("{}.source", self.target.name())).canonicalize().ok()
    }

    /// A file with the build of a program that is in no package.
    fn program_file(&self) -> Option<PathBuf> {
        let offered =
            self.supply.sources.iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
        [PathBuf::from(&self.target.path)]
            .into_iter()
            .chain(offered)
            .find(|file| software::build_id(file).as_ref() == Some(&self.target.build))
    }

    /// The build of a program with new versions of the components that it links.
    pub(super) fn project(
        &self,
        change: fn(&Component, &str) -> Option<ModuleChange>,
    ) -> Result<Project, Failure> {
        let running =
            self.pid(true).map(|pid| pid.to_string().into()).or_else(|| self.program_file()).ok_or_else(
                || {
                    Failure::usage(format!("this machine doesn't have that build of {}", self.target.path))
                        .help(format!("copy it to {}", self.supply.place(self.target.name()).display()))
                },
            )?;
        let earlier = self.taken.iter().map(|step| change(&step.from, step.to.as_ref()?));
        let changes = earlier.chain([change(self.from, self.to)]).collect::<Option<_>>();
        let changes = changes
            .ok_or_else(|| Failure::usage(format!("{} {} names no module", self.from.name, self.to)))?;
        let fix = ProjectFix::Modules { changes, only: Vec::new() };
        Ok(Project { source: self.source_tree(), run: None, artifact: None, running: Some(running), fix })
    }

    /// The rehearsal that starts a copy of the program without arguments.
    pub(super) fn program_rehearsal(&self, work: &Path) -> Result<Option<Rehearsal>, Failure> {
        let Some(program) = self.program_file() else { return Ok(None) };
        write(&work.join("program"), 0o755, files::read(&program, "the program")?)?;
        Ok(Some(Rehearsal { settings: rehearsal::of_program(), warning: None }))
    }
}

/// A published file, by the name of its release or as a process runs it.
pub(crate) fn package(
    name: Option<String>,
    path: &str,
    pid: Option<i32>,
    fix: PackageFix,
    supply: &Supply,
) -> Subject {
    Subject::Package(Package {
        name,
        installed: Some(path.into()),
        processes: Selection { pids: Vec::from_iter(pid), ..Selection::default() },
        fix,
        accepted: supply.accepted.clone(),
        sources: supply.sources.clone(),
        archives: supply.archives.clone(),
        buildinfo: None,
        timeout: PACKAGE_TIMEOUT,
        cache: Some(supply.cache.clone()),
        checks_release: true,
    })
}

fn of(ecosystem: Ecosystem) -> Option<&'static dyn Recipe> {
    match ecosystem {
        Ecosystem::Debian => Some(&Debian),
        Ecosystem::Go => Some(&Go),
        Ecosystem::Maven => Some(&Maven),
        Ecosystem::Cargo => Some(&Crates),
        Ecosystem::Other => None,
    }
}

struct Debian;
struct Go;
struct Maven;
struct Crates;

impl Recipe for Debian {
    fn obstacle(&self, job: &Job<'_>) -> Option<String> {
        let [from, to] = [&job.from.version, job.to]
            .map(|version| version.rsplit_once('-').map_or(version, |(upstream, _)| upstream));
        (from != to && !job.supply.new_releases && !job.target.is_jar()).then(|| {
            "the update is another upstream release, which seldom goes live; --new-releases tries it"
                .to_owned()
        })
    }

    fn request(&self, job: &Job<'_>) -> Result<Subject, Failure> {
        let pid = job.pid(false);
        let name = pid.is_none().then(|| format!("{}={}", job.from.name, job.from.version));
        Ok(package(name, &job.target.path, pid, PackageFix::Version(job.to.to_owned()), job.supply))
    }

    fn rehearsal(&self, _: &Job<'_>, _: &Path) -> Result<Option<Rehearsal>, Failure> {
        Ok(None)
    }
}

impl Recipe for Go {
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

    fn rehearsal(&self, job: &Job<'_>, work: &Path) -> Result<Option<Rehearsal>, Failure> {
        job.program_rehearsal(work)
    }
}

impl Recipe for Crates {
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

impl Recipe for Maven {
    fn obstacle(&self, job: &Job<'_>) -> Option<String> {
        let (outer, _) = job.target.path.split_once("!/")?;
        Some(format!("{} is nested in {outer}; rebuild that jar with version {}", job.from.name, job.to))
    }

    fn request(&self, job: &Job<'_>) -> Result<Subject, Failure> {
        let name = format!("{}:{}", job.from.name, job.from.version);
        Ok(package(
            Some(name),
            &job.target.path,
            job.pid(false),
            PackageFix::Version(job.to.to_owned()),
            job.supply,
        ))
    }

    fn rehearsal(&self, job: &Job<'_>, work: &Path) -> Result<Option<Rehearsal>, Failure> {
        let Some(release) = Release::of_maven(&format!("{}:{}", job.from.name, job.from.version)) else {
            return Ok(None);
        };
        let jars = release.fetch(job.to, Origins::default(), &mut |_| ());
        let jars = jars.map_err(|error| failure("the jars can't be fetched", &error))?;
        // It has the jars of another version only if that was rehearsed before.
        let _ = fs::remove_dir_all(work.join("lib"));
        let beside = jars.path.parent().into_iter().flat_map(fs::read_dir).flatten().flatten();
        for file in beside.filter(|entry| entry.path().is_file()) {
            write(&work.join("lib").join(file.file_name()), 0o644, files::read(&file.path(), "the jar")?)?;
        }
        write(&work.join(rehearsal::LOADER.0), 0o644, rehearsal::LOADER.1)?;
        let name = jars.path.file_name().unwrap_or_default().to_string_lossy();
        let warning =
            Some(format!("the copy has only loaded and verified the classes of {name}, and has run none"));
        Ok(rehearsal::of_jar(&name).map(|settings| Rehearsal { settings, warning }))
    }
}
