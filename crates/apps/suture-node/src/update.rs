//! Carries out one step of a full update. It runs in a worker, which outlives a killed agent.

mod probation;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use suture_agent::UpdateSettings;
use suture_agent::member::{Service, UpdateJob, UpdateResult, UpdateStep};
use suture_authorization::Patch;
use suture_bundle::update::Side;
use suture_host::audit::Act;
use suture_host::audit::act::content;
use suture_host::engine::engine;
use suture_host::engine::update::{Installation, Installed, Location};
use suture_host::trust::permission;
use suture_host::{Failure, files, processes};
use suture_os::process;
use suture_patch::Installer;

use crate::observe;
use crate::permit::{Trust, permit, require_unchanged};

/// A service is up once its processes have stayed for this long.
const SETTLE: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// A job, and the bundle that it is for.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct UpdateRequest {
    pub(crate) file: PathBuf,
    /// The SHA-256 of the bundle.
    pub(crate) bundle: String,
    /// Where its files are staged.
    pub(crate) directory: PathBuf,
    pub(crate) trust: Trust,
    pub(crate) job: UpdateJob,
    /// Without an agent, the worker watches the new version for this long, and takes it back if it fails.
    #[serde(default)]
    pub(crate) probation: Option<Duration>,
}

impl UpdateRequest {
    /// How long its commands may take together, after those of a worker that is still at the same job.
    pub(crate) fn time_limit(&self) -> Duration {
        self.job.services.iter().map(|service| 2 * (4 * service.update.timeout + service.startup)).sum()
    }
}

pub(crate) fn work(request: &UpdateRequest) -> UpdateResult {
    recorded(request).unwrap_or_else(|failure| UpdateResult::Failed(failure.in_one_line()))
}

/// Each step that may change the machine is an entry of its audit log. The way back needs no authorization.
fn recorded(request: &UpdateRequest) -> Result<UpdateResult, Failure> {
    let UpdateRequest { file, bundle, directory, trust, job, probation } = request;
    let bytes = files::read_bundle(file)?;
    let patch = Patch::read(&bytes).map_err(|error| permission::unusable(file, &error))?;
    require_unchanged(&patch, file, bundle)?;
    // Root may update a machine that has no trust root.
    let is_ungoverned = probation.is_some() && suture_host::trust::trust_dir::find(None).is_none();
    if job.step != UpdateStep::TakeBack && !is_ungoverned {
        permit(&patch, file, trust, false, None)?;
    }
    let installation = Installation::open(&bytes, directory).map_err(Failure::unexpected)?;
    let work = Work { installation, services: &job.services };
    let is_back = job.step == UpdateStep::TakeBack;
    if job.step == UpdateStep::Prepare {
        return work.prepare().map(|()| UpdateResult::Done(Vec::new())).map_err(Failure::unexpected);
    }
    let act = Act::begin(if is_back { "service.revert" } else { "service.update" }, is_back, &|text| {
        tracing::warn!("{text}");
    })?;
    act.on(content("bundle", &bytes));
    let result = if is_back { work.take_back(patch.method.is_one_way()) } else { work.install() };
    let result = match (result.unwrap_or_else(UpdateResult::Failed), probation) {
        (result, Some(probation)) if !is_back => work.keep_or_take_back(result, *probation),
        (result, _) => result,
    };
    let outcome = match &result {
        UpdateResult::Done(_) => suture_audit_log::Outcome::done(),
        UpdateResult::Failed(_) => suture_audit_log::Outcome::failed("not-installed"),
        UpdateResult::Down(_) => suture_audit_log::Outcome::failed("down"),
        UpdateResult::Kept => suture_audit_log::Outcome::refused("no-way-back"),
    };
    act.end(&outcome).unwrap_or_else(|failure| tracing::error!("{failure}"));
    Ok(result)
}

struct Work<'a> {
    installation: Installation<'a>,
    services: &'a [Service],
}

impl Work<'_> {
    fn prepare(&self) -> Result<(), String> {
        Side::BOTH.into_iter().try_for_each(|side| self.installation.stage(side))?;
        for service in self.services {
            let how = &service.update;
            if how.installer == Installer::Auto && !self.installation.has_begun() {
                self.installation.locate(
                    &key(service),
                    &self.pids(service, Side::Old),
                    how.restart.is_empty(),
                )?;
            }
            self.installation.check(&how.installer, &self.location(service), how.timeout)?;
        }
        Ok(())
    }

    fn location(&self, service: &Service) -> Location {
        self.installation.location(&key(service))
    }

    fn await_turn(&self) -> Result<(), String> {
        self.services
            .iter()
            .try_for_each(|own| self.installation.await_turn(&own.update.installer, own.update.timeout))
    }

    fn install(&self) -> Result<UpdateResult, String> {
        self.await_turn()?;
        if self.installation.has_begun() {
            self.installation.stage(Side::New)?;
        } else {
            self.prepare()?;
            for service in self.services.iter().filter(|service| !service.is_rescue) {
                checks(service, &self.pids(service, Side::Old))
                    .map_err(|why| format!("a check fails already without the update: {why}"))?;
            }
            self.installation.begin()?;
        }
        self.go_to(Side::New)
    }

    fn take_back(&self, is_one_way: bool) -> Result<UpdateResult, String> {
        // The order began with the old version. So the new one tells of an installation whose mark is lost.
        let runs_new = |service| self.runs(service, Side::New).is_ok();
        if !self.installation.has_begun() && !self.services.iter().any(runs_new) {
            return Ok(UpdateResult::Done(Vec::new()));
        }
        self.await_turn()?;
        for service in self.services {
            match self.installation.installed(&service.update.installer, &self.location(service))? {
                Installed::Other(what) => {
                    self.installation.end();
                    return Ok(UpdateResult::Done(vec![format!("{what}, so it was left as it is")]));
                }
                Installed::Version(Side::Old) if self.pids(service, Side::New).is_empty() => {}
                _ if is_one_way => return Ok(UpdateResult::Kept),
                _ => {}
            }
        }
        self.installation.stage(Side::Old)?;
        let result = self.go_to(Side::Old)?;
        if matches!(result, UpdateResult::Done(_)) {
            self.installation.end();
        }
        Ok(result)
    }

    /// Does only what is still to do. The scripts of a package may restart its service, for example.
    fn go_to(&self, side: Side) -> Result<UpdateResult, String> {
        let (name, mut notes) = (self.installation.update().name_of(side), Vec::new());
        for service in self.services {
            let (how, location) = (&service.update, self.location(service));
            let restart = if how.restart.is_empty() {
                &UpdateSettings::restart_of(&location.units)
            } else {
                &how.restart
            };
            if self.installation.installed(&how.installer, &location)? != Installed::Version(side) {
                self.installation
                    .install(&how.installer, &location, side, how.timeout)
                    .map_err(|why| format!("{name} can't be installed: {why}"))?;
                notes.push(format!("installed {name}"));
            }
            let begun = Instant::now();
            let restarted = self
                .runs(service, side)
                .map(drop)
                .or_else(|_| self.installation.run("restart", restart, side, how.timeout));
            let title = service.units.iter().chain(&service.names).next().map_or("", String::as_str);
            if let Err(why) = restarted.and_then(|()| self.await_up(service, side)) {
                return Ok(UpdateResult::Down(format!("{title} doesn't come up with {name}: {why}")));
            }
            notes.push(format!("{title} runs {name}, and was up after {:.1?}", begun.elapsed()));
        }
        Ok(UpdateResult::Done(notes))
    }

    /// The processes of a service that run a build of one version.
    fn pids(&self, service: &Service, side: Side) -> Vec<i32> {
        let builds: BTreeSet<_> = self.installation.update().builds_of(side).collect();
        let mut pids = processes::all().unwrap_or_default();
        pids.retain(|pid| {
            observe::process(*pid, Vec::new(), Vec::new()).is_among(&service.names, &service.units)
                && !crate::namespaces::is_rehearsed(*pid)
                && engine()
                    .examine(*pid)
                    .is_ok_and(|process| process.builds().any(|build| builds.contains(&build)))
        });
        pids
    }

    /// The same, if there are some and none runs the other version.
    fn runs(&self, service: &Service, side: Side) -> Result<Vec<i32>, String> {
        if let Some(pid) = self.pids(service, side.other()).first() {
            return Err(format!(
                "{} ({pid}) still runs the {} version",
                process::name(*pid),
                side.other().name()
            ));
        }
        Some(self.pids(service, side))
            .filter(|pids| !pids.is_empty())
            .ok_or_else(|| "no process runs the expected build".to_owned())
    }

    fn await_up(&self, service: &Service, side: Side) -> Result<(), String> {
        let begun = Instant::now();
        loop {
            let seen = self.runs(service, side).and_then(|pids| {
                let has_stayed = pids.iter().any(|pid| process::age(*pid).is_some_and(|age| age >= SETTLE));
                let checked =
                    if service.is_rescue && side == Side::Old { Ok(()) } else { checks(service, &pids) };
                checked.and(
                    has_stayed.then_some(()).ok_or_else(|| "its processes end again and again".to_owned()),
                )
            });
            if seen.is_ok() || begun.elapsed() >= service.startup + SETTLE {
                return seen;
            }
            std::thread::sleep(LOOK_EVERY);
        }
    }
}

fn key(service: &Service) -> String {
    format!("{} {}", service.names.join("/"), service.units.join("/"))
}

fn checks(service: &Service, pids: &[i32]) -> Result<(), String> {
    service.checks.iter().try_for_each(|check| {
        let ask =
            || suture_signals::check(check, pids).map_err(|why| format!("{}: {why}", check.probe.name()));
        (1..check.failures).fold(ask(), |answer, _| answer.or_else(|_| ask()))
    })
}
