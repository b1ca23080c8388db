//! The steps of each trial.

use std::time::{Duration, Instant};

use suture_host::engine::engine;
use suture_host::trust::permission;
use suture_patch::PatchState;
use suture_text::page::{counted, listed};

use super::patching::{Fault, Operation};
use super::probe::Probe;
use super::service::{self, Service};
use super::{coverage, snapshot};
use crate::messages::{Answer, Broken, Check, Job, Observed, Phase, TIMED, Trial, patch_path};

/// After so many runs of the load, a service that has not run gets no requests from it.
const IDLE_RUNS_MAX: u32 = 3;
/// Beside the fastest run so far, one that shows a JVM still warming up, and one for which it was cold.
const QUICKER: f64 = 0.95;
const COLD: f64 = 1.25;

/// The name of a check, and the step that makes it. A step that succeeds says what it saw.
type Step<'j> = (&'static str, fn(&mut Run<'j>) -> Result<String, Fault>);

struct Run<'j> {
    job: &'j Job,
    service: Service<'j>,
    observed: Observed,
    /// Whether the patch may make the service compile its code again.
    warms_up: bool,
    /// The probes that wait with open connections.
    held: Vec<Probe>,
}

pub(super) fn run(job: &Job) -> Answer {
    let steps: &[Step<'_>] = match job.trial {
        Trial::Exposed if !job.settings.has_probe() => &[("same-build", Run::code)],
        Trial::Exposed => &[("same-build", Run::code), ("hole-shown", Run::hole_shown)],
        Trial::Protected { .. } => &[
            ("hole-closed", Run::hole_closed),
            ("old-connections", Run::old_connections),
            ("applied-again", Run::applied_again),
            ("hole-returns", Run::hole_returns),
        ],
        Trial::Outdated(ref builds) => {
            return super::update::control(&job.settings, builds).map_err(Broken::Setup);
        }
        Trial::Updated(ref paths) => {
            return super::update::cycle(&job.settings, paths).map_err(Broken::Setup);
        }
        Trial::Fixed { .. } => &[("fixed-build", Run::fixed_build)],
        Trial::Traced(ref paths) => {
            let reached = coverage::record(job, paths).map_err(|why| Broken::Setup(why.to_string()))?;
            return Ok(Observed { reached, ..Observed::default() });
        }
        Trial::Patched | Trial::Control(_) => &[
            ("apply-under-load", |run| run.under_load("apply")),
            ("load", Run::timed_load),
            ("tests", Run::tests),
            ("revert-under-load", |run| run.under_load("revert")),
            ("code-restored", Run::restored),
        ],
        Trial::Save { .. } | Trial::Restore { .. } => &[("snapshot", Run::snapshot)],
    };
    let mut run = Run::start(job)?;
    let applies = |(name, _): &&Step<'_>| match *name {
        "hole-returns" => !job.settings.lasting_repair,
        "tests" => job.settings.tests.is_some(),
        "old-connections" => matches!(job.trial, Trial::Protected { probe_holds: true }),
        _ => true,
    };
    for (name, step) in steps.iter().filter(applies) {
        match step(&mut run) {
            Ok(detail) => run.observed.checks.push(Check::new(name, true, detail)),
            Err(Fault::Setup(why)) => return Err(Broken::Setup(why)),
            Err(Fault::Check(why)) => {
                run.observed.checks.push(Check::new(name, false, why));
                break;
            }
        }
    }
    Ok(run.observed)
}

impl<'j> Run<'j> {
    /// Starts the service, finds the deltas for its builds, applies the base patches, and lets it serve the load once.
    fn start(job: &'j Job) -> Result<Self, Broken> {
        let bundle =
            permission::read_patch(&patch_path(job.bases)).map_err(|why| Broken::Setup(why.in_one_line()))?;
        let is_fixed = matches!(job.trial, Trial::Fixed { .. });
        let builds = || {
            bundle
                .facts()
                .map(|facts| (facts, if is_fixed { &facts.new_build_id } else { &facts.old_build_id }))
        };
        let (command, ids) =
            (service::start_command(&job.settings), builds().map(|(_, id)| id.clone()).collect());
        let mut service = Service::start(&job.settings, &command, ids).map_err(Broken::Setup)?;
        service.warm_up().map_err(Broken::Setup)?;
        let modules: Vec<_> = service::processes().flat_map(|target| target.modules).collect();
        let (mut observed, mut warms_up) = (Observed::default(), false);
        for (facts, id) in builds() {
            let Some(module) = modules.iter().find(|module| module.build.as_ref() == Some(id)) else {
                continue;
            };
            observed.deltas.push(facts.id.clone());
            observed.paths.insert(id.clone(), module.path.clone());
            warms_up |= facts.warms_up();
        }
        if observed.deltas.is_empty() {
            let wanted: Vec<_> = builds().map(|(facts, id)| format!("{} ({id})", facts.program)).collect();
            return Err(Broken::OtherBuild(format!("no process in the sandbox has {}", listed(&wanted, 4))));
        }
        for base in (0..job.bases).filter(|_| !is_fixed).map(patch_path) {
            let applied = Operation::begin("apply", &base, &service).and_then(Operation::finish);
            applied.map_err(|(Fault::Check(why) | Fault::Setup(why))| {
                Broken::Setup(format!("for a base patch, {why}"))
            })?;
        }
        if !matches!(job.trial, Trial::Fixed { .. } | Trial::Save { .. } | Trial::Restore { .. }) {
            let served = service.run("load", &job.settings.load);
            served.map_err(|why| Broken::Setup(format!("without the patch, {why}")))?;
        }
        Ok(Self { job, service, observed, warms_up, held: Vec::new() })
    }

    fn operate(&mut self, verb: &'static str) -> Result<(), Fault> {
        let pause = Operation::begin(verb, &patch_path(self.job.bases), &self.service)?.finish()?;
        self.observed.pause_us = self.observed.pause_us.max(Some(pause));
        Ok(())
    }

    /// Notes the old code that is still in effect under the patch.
    fn note_obstacle(&mut self) {
        let mut all = service::processes().flat_map(|process| process.old_code);
        self.observed.obstacle = all.find(|(id, _)| self.observed.deltas.contains(id)).map(|(_, code)| code);
    }

    /// Checks that the service runs the code of its files and base patches, and no other.
    fn code(&mut self) -> Result<String, Fault> {
        self.service.await_ready()?;
        let mut present = service::processes().flat_map(|process| process.patches);
        if present.any(|(id, state)| state != PatchState::Off && self.observed.deltas.contains(&id)) {
            return Err("a process has the patch".to_owned().into());
        }
        let patches: Vec<_> = (0..=self.job.bases).map(patch_path).collect();
        let audit = engine().audit(&patches, &[], &self.service.pids());
        if !audit.drift.is_empty() {
            return Err(listed(&audit.drift, 2).into());
        }
        let rest = if audit.unchecked.is_empty() {
            String::new()
        } else {
            format!("; not compared: {}", listed(&audit.unchecked, 1))
        };
        Ok(format!("the code in memory is that of the build without the fix{rest}"))
    }

    fn hole_shown(&mut self) -> Result<String, Fault> {
        let probe = Probe::start(&mut self.service)?;
        self.observed.probe_holds = probe.holds();
        Ok(probe.finish(&mut self.service)?.ok_or_else(|| "`probe` shows no vulnerability".to_owned())?)
    }

    /// Opens the connections of a probe that goes on later.
    fn hold(&mut self) -> Result<(), Fault> {
        if matches!(self.job.trial, Trial::Protected { probe_holds: true }) {
            self.held.push(Probe::start(&mut self.service)?);
        }
        Ok(())
    }

    /// Finishes the probes that were held last.
    fn release(&mut self, count: usize) -> Result<(), String> {
        self.held.drain(self.held.len().saturating_sub(count)..).try_for_each(|probe| {
            probe.finish(&mut self.service)?.map_or(Ok(()), |how| Err(format!("on an old connection, {how}")))
        })
    }

    fn safe(&mut self) -> Result<(), String> {
        self.service.probe()?.map_or(Ok(()), Err)
    }

    fn hole_closed(&mut self) -> Result<String, Fault> {
        self.hold()?;
        self.hold()?;
        self.operate("apply")?;
        self.safe()?;
        Ok("`probe` shows no vulnerability, and the service still answers".to_owned())
    }

    fn old_connections(&mut self) -> Result<String, Fault> {
        self.release(1)?;
        Ok("`probe` shows no vulnerability on a connection from before the patch".to_owned())
    }

    fn applied_again(&mut self) -> Result<String, Fault> {
        self.hold()?;
        self.operate("revert")?;
        self.service.run("load", &self.job.settings.load)?;
        self.operate("apply")?;
        self.release(2)?;
        self.safe()?;
        self.note_obstacle();
        Ok("`probe` shows no vulnerability after a revert, more load and a second apply".to_owned())
    }

    /// Gives the fixed build the requests that the patched copy had.
    fn fixed_build(&mut self) -> Result<String, Fault> {
        self.service.run("load", &self.job.settings.load)?;
        if let Trial::Fixed { runs, .. } = &self.job.trial {
            runs.iter().take(TIMED + 1).try_for_each(|runs| self.load(*runs).map(drop))?;
        }
        if !self.job.settings.has_probe() {
            return Ok("it serves the load".to_owned());
        }
        self.safe()?;
        Ok("it serves the load, and `probe` shows no vulnerability".to_owned())
    }

    fn hole_returns(&mut self) -> Result<String, Fault> {
        self.operate("revert")?;
        self.hole_shown()
    }

    /// Begins the operation when the load has reached the service, and repeats the load until it has
    /// ended. The control only has the load.
    fn under_load(&mut self, verb: &'static str) -> Result<String, Fault> {
        if let Trial::Control(runs) = &self.job.trial {
            return self.load(runs.get(self.observed.phases.len()).copied().unwrap_or(1));
        }
        // The processes of the load may use a patched library too.
        let (pids, patch) = (self.service.pids(), patch_path(self.job.bases));
        let before = service::activity(&pids);
        let is_idle = || service::activity(&pids) == before;
        let pause = self.phase(|service, phase| {
            let mut operation = loop {
                // A run may be over before its requests show. Then the operation begins with the next.
                let has_shown = phase.runs > 0 && !is_idle();
                if !has_shown && phase.runs == IDLE_RUNS_MAX {
                    return Err(Fault::Setup("`load` sends the service no requests".to_owned()));
                }
                let begun = service.load(phase, |service, load| {
                    let is_loaded = has_shown || load.run.wait_while(is_idle);
                    is_loaded.then(|| Operation::begin_on(&pids, verb, &patch, service))
                })?;
                if let Some(operation) = begun {
                    break operation?;
                }
            };
            while operation.child.run.is_at_work() {
                service.load(phase, |_, _| ())?;
            }
            operation.finish()
        })?;
        self.observed.pause_us = self.observed.pause_us.max(Some(pause));
        Ok(format!("the service was stopped for {pause} µs"))
    }

    fn load(&mut self, runs: u32) -> Result<String, Fault> {
        self.phase(|service, phase| Ok((0..runs).try_for_each(|_| service.load(phase, |_, _| ()))?))?;
        Ok(format!("{} without a failure", counted(runs as usize, "run")))
    }

    /// A phase that fails is kept too: the control must get as far.
    fn phase<T>(
        &mut self,
        runs: impl FnOnce(&mut Service<'j>, &mut Phase) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut phase = Phase::default();
        let ended = runs(&mut self.service, &mut phase);
        self.observed.phases.push(phase);
        ended
    }

    fn timed_load(&mut self) -> Result<String, Fault> {
        let detail = match &self.job.trial {
            Trial::Control(runs) => {
                self.load(runs.get(TIMED).copied().unwrap_or(self.job.settings.compare.runs))
            }
            _ if self.warms_up => self.load_until_warm(),
            _ => self.load(self.job.settings.compare.runs),
        }?;
        self.observed.memory =
            self.service.pids().into_iter().filter_map(suture_os::process::memory_in_use).sum();
        self.note_obstacle();
        Ok(detail)
    }

    /// Repeats the load for as long as it gets quicker.
    fn load_until_warm(&mut self) -> Result<String, Fault> {
        let (settings, begun, mut runs) = (&self.job.settings, Instant::now(), Vec::new());
        self.phase(|service, phase| {
            let mut steady = 0;
            while steady < settings.compare.runs
                && (phase.runs < settings.compare.runs || begun.elapsed() < settings.timeout())
            {
                let (before, start) = (phase.fastest, Instant::now());
                service.load(phase, |_, _| ())?;
                runs.push((start.elapsed(), begun.elapsed()));
                steady =
                    if phase.runs == 1 || phase.fastest < before.mul_f64(QUICKER) { 0 } else { steady + 1 };
            }
            Ok(())
        })?;
        let fastest = runs.iter().map(|(took, _)| *took).min().unwrap_or_default();
        let cold = runs.iter().take_while(|(took, _)| *took > fastest.mul_f64(COLD)).last();
        let warm_up = *self.observed.warm_up.insert(cold.map_or(Duration::ZERO, |(_, end)| *end));
        Ok(format!(
            "{} without a failure; the JVM warmed up for {:.1} s",
            counted(runs.len(), "run"),
            warm_up.as_secs_f64()
        ))
    }

    fn tests(&mut self) -> Result<String, Fault> {
        self.service.run("tests", self.job.settings.tests.as_deref().unwrap_or_default())?;
        Ok("they pass with and without the patch".to_owned())
    }

    /// Saves or loads. The check that gets a name is made of two copies.
    fn snapshot(&mut self) -> Result<String, Fault> {
        let Job { settings, trial, .. } = self.job;
        let commands =
            settings.snapshot.as_ref().ok_or_else(|| Fault::Setup("there is no `[snapshot]`".to_owned()))?;
        if matches!(trial, Trial::Save { is_patched: true } | Trial::Restore { is_patched: true, .. }) {
            self.operate("apply")?;
        }
        match trial {
            Trial::Restore { state, .. } => snapshot::restore(&mut self.service, commands, state)?,
            _ => self.observed.saved = Some(snapshot::save(&mut self.service, commands)?),
        }
        Ok(String::new())
    }

    fn restored(&mut self) -> Result<String, Fault> {
        self.load(1)?;
        self.code()
    }
}
