//! One step of an update, with the parts of its build and its rehearsal that ecosystems share.

use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_builder::ModuleChange;
use suture_fleet_api::software::Component;
use suture_host::pipeline::{Package, PackageFix, Project, ProjectFix, Subject};
use suture_host::processes::Selection;
use suture_host::software::Running;
use suture_host::{Failure, files};
use suture_proposal::rehearsal;
use suture_proposal::update::{Step, Target};

use super::{Registry, registry};
use crate::machine::write;
use crate::sources::Sources;

const PACKAGE_TIMEOUT: Duration = Duration::from_hours(6);

/// One step that has a fixed version.
#[derive(Clone, Copy)]
pub(crate) struct Job<'a> {
    pub(crate) ecosystem: &'static dyn Registry,
    pub(crate) target: &'a Target,
    pub(crate) from: &'a Component,
    pub(crate) to: &'a str,
    pub(crate) step: &'a Step,
    /// The earlier steps of the same file, which the build must contain too.
    pub(crate) taken: &'a [Step],
    /// The services of this machine.
    pub(crate) local: &'a [Running],
    pub(crate) sources: &'a Sources,
}

/// A derived rehearsal file.
pub(crate) struct Rehearsal {
    pub(crate) settings: String,
    /// What it leaves untried.
    pub(crate) warning: Option<String>,
}

impl<'a> Job<'a> {
    /// The error says why no ecosystem can build the step.
    pub(crate) fn of(target: &'a Target, step: &'a Step, sources: &'a Sources) -> Result<Self, String> {
        let (from, name) = (&step.from, &step.from.name);
        let to = step.to.as_deref().ok_or_else(|| format!("no version of {name} has a fix yet"))?;
        if !step.is_plain() {
            return Err("a name or a version has characters that no package has".to_owned());
        }
        let ecosystem = registry(from.ecosystem)
            .ok_or_else(|| format!("{name} is of a kind that only a later `suture` knows"))?;
        Ok(Self { ecosystem, target, from, to, step, taken: &[], local: &[], sources })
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
        self.sources.place(&format!("{}.source", self.target.name())).canonicalize().ok()
    }

    /// A file with its build, or else the program of a local process.
    pub(crate) fn program(&self) -> Option<PathBuf> {
        self.sources.program(self.target).or_else(|| Some(format!("/proc/{}/exe", self.pid(false)?).into()))
    }

    /// The build of a program with new versions of the components that it links.
    pub(super) fn project(
        &self,
        change: fn(&Component, &str) -> Option<ModuleChange>,
    ) -> Result<Project, Failure> {
        let earlier = self.taken.iter().map(|step| change(&step.from, step.to.as_ref()?));
        let changes = earlier.chain([change(self.from, self.to)]).collect::<Option<_>>();
        let changes = changes
            .ok_or_else(|| Failure::usage(format!("{} {} names no module", self.from.name, self.to)))?;
        self.project_with(ProjectFix::Modules { changes, only: Vec::new() })
    }

    /// The build of a program with a fix.
    pub(crate) fn project_with(&self, fix: ProjectFix) -> Result<Project, Failure> {
        let running = self
            .pid(true)
            .map(|pid| pid.to_string().into())
            .or_else(|| self.sources.program(self.target))
            .ok_or_else(|| {
                Failure::usage(format!("this machine doesn't have that build of {}", self.target.path))
                    .help(format!("copy it to {}", self.sources.place(self.target.name()).display()))
            })?;
        let versions = self
            .target
            .steps
            .iter()
            .map(|step| (step.from.name.clone(), step.from.version.clone()))
            .collect();
        Ok(Project {
            source: self.source_tree(),
            run: None,
            artifact: None,
            running: Some(running),
            versions,
            fix,
        })
    }

    /// The rehearsal that starts a copy of the program without arguments.
    pub(super) fn program_rehearsal(&self, work: &Path) -> Result<Option<Rehearsal>, Failure> {
        let Some(program) = self.sources.program(self.target) else { return Ok(None) };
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
    sources: &Sources,
) -> Subject {
    Subject::Package(Package {
        name,
        installed: Some(path.into()),
        processes: Selection { pids: Vec::from_iter(pid), ..Selection::default() },
        fix,
        accepted: sources.accepted.clone(),
        sources: sources.directory.clone(),
        archives: sources.archives.clone(),
        buildinfo: None,
        fetches_history: true,
        timeout: PACKAGE_TIMEOUT,
        cache: Some(sources.cache.clone()),
        checks_release: true,
    })
}
