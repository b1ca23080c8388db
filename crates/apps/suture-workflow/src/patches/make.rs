//! Makes the deltas of an update with the build pipeline.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

use suture_bundle::Payload;
use suture_fleet_api::software::Component;
use suture_host::Failure;
use suture_host::audit::act::INTERRUPTED;
use suture_host::failure::Kind;
use suture_host::pipeline::{Built, Outcome, PackageFix, Subject, obstacles};
use suture_host::software::Running;
use suture_proposal::bundle::{Delta, Made};
use suture_proposal::update::{FixStatus, FixStatuses, Step, Target, Update};

use super::evidence::{self, Evidence};
use super::{Sources, failure, reason};
use crate::Progress;
use crate::ecosystems::{self, Job};
use crate::machine::long_way;

pub(crate) struct Maker<'a> {
    pub(crate) sources: &'a Sources,
    /// The text of `suture.toml`.
    pub(crate) marks: Option<&'a str>,
    /// The services of this machine. Their files are taken as they run.
    pub(crate) local: &'a [Running],
    /// Whether somebody reads the source change, before it is rolled out in stages.
    pub(crate) is_reviewed: bool,
    pub(crate) progress: &'a dyn Progress,
}

/// Why a step is not even tried.
pub(crate) fn obstacle(target: &Target, step: &Step, sources: &Sources) -> Option<String> {
    Job::of(target, step, sources).map_or_else(Some, |job| {
        job.ecosystem.obstacle(&job).filter(|_| !step.is_ported() || target.is_jar())
    })
}

/// Builds and proves the twin of a packaged file, so that a later fix takes less time.
pub(crate) fn prepare_twin(
    package: &Component,
    path: &str,
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<(), Failure> {
    let name = format!("{}={}", package.name, package.version);
    long_way::build(
        ecosystems::package(Some(name), path, None, PackageFix::Prepare, sources),
        None,
        false,
        progress,
    )
    .map(drop)
}

/// The status of the vulnerabilities whose build has failed. Only an interruption stays an error.
fn open_after(
    result: Result<(), Failure>,
    evidence: &mut Evidence<'_>,
) -> Result<Option<FixStatus>, Failure> {
    match result {
        Err(failure) if failure.code != INTERRUPTED => {
            // Any other failure may pass, or the user may remove its cause.
            evidence.is_conclusive &= failure.kind == Kind::Analysis;
            Ok(Some(FixStatus::Open(reason(&failure))))
        }
        result => result.map(|()| None),
    }
}

impl Maker<'_> {
    /// A build that fails leaves its vulnerabilities open. Only an interruption is an error.
    pub(crate) fn make(&self, update: &Update) -> Result<Made, Failure> {
        let mut families = BTreeMap::<_, Vec<Evidence<'_>>>::new();
        for target in &update.targets {
            let earlier = families.entry(target.family()).or_default();
            // Without the source, or with a twin that differs, the next file of the package fares no better.
            let evidence = match earlier.iter().find_map(Evidence::total_failure) {
                Some(why) => Evidence::skipped(target, why),
                None => self.target(target)?,
            };
            earlier.push(evidence);
        }
        let loaded: Vec<_> = self
            .local
            .iter()
            .flat_map(|running| &running.service.files)
            .map(|file| file.path.as_str())
            .collect();
        Ok(evidence::conclude(families.into_values(), &loaded))
    }

    /// The single fixes of a jar come first. A whole release needs no source and no compiler, so it may close more.
    fn target<'t>(&self, target: &'t Target) -> Result<Evidence<'t>, Failure> {
        let can_port = |step: &Step| step.is_ported() && obstacle(target, step, self.sources).is_none();
        // Only the first artifact of a jar is the jar itself.
        let own = target
            .steps
            .iter()
            .find(|step| step.to.is_some())
            .filter(|step| target.is_jar() && can_port(step));
        let Some(own) = own else {
            return self.attempt(target, &|step| !target.is_jar() && can_port(step), 0);
        };
        let ported = self.attempt(target, &|step| step == own, 0)?;
        let closed = ported.closed().len();
        if closed >= own.holes.len()
            || ported.doubts_releases
            || own.holes.iter().any(|id| own.recipe(id).is_some())
        {
            return Ok(ported);
        }
        let whole = self.attempt(target, &|_| false, closed)?;
        let is_conclusive =
            whole.is_conclusive && (ported.is_conclusive || whole.closed().len() >= own.holes.len());
        // Otherwise the reasons would be those of other changes.
        let is_better = !whole.leaves_old_state && whole.closed().len() > closed || !ported.has_verdicts;
        let classes = ported.classes.clone();
        let mut better = if is_better { whole } else { ported };
        (better.is_conclusive, better.classes) = (is_conclusive, classes);
        Ok(better)
    }

    /// After the ports, whole releases are added one by one. Each stays in if the patch still goes live. Else an earlier one is tried,
    /// if it fixes more than `closed` vulnerabilities.
    fn attempt<'t>(
        &self,
        target: &'t Target,
        is_ported: &dyn Fn(&Step) -> bool,
        closed: usize,
    ) -> Result<Evidence<'t>, Failure> {
        let mut evidence = Evidence::new(target);
        let (ported, whole): (Vec<_>, Vec<_>) = target.steps.iter().partition(|step| is_ported(step));
        if let Some(status) = open_after(self.port(&ported, &mut evidence), &mut evidence)? {
            for step in ported {
                evidence.add_all(step, &status);
            }
        }
        for step in whole {
            let registry = ecosystems::registry(step.from.ecosystem);
            let earlier = |step: &Step| {
                let registry = registry?;
                step.earlier(|one, other| registry.is_later(one, other))
                    .filter(|step| step.holes.len() > closed)
            };
            let (before, steps): (_, Vec<_>) =
                (evidence.results(), successors(Some(step.clone()), earlier).collect());
            for (at, step) in steps.iter().enumerate() {
                // What refuses the earliest release is nearly always in the later ones too.
                if at == 1 && steps.len() > 2 && !self.goes_live(&steps[steps.len() - 1], target)? {
                    break;
                }
                evidence.retry(step, &before);
                if let Some(status) = open_after(self.step(step, &mut evidence), &mut evidence)? {
                    evidence.add_all(step, &status);
                }
                if evidence.taken.contains(step) {
                    break;
                }
            }
        }
        Ok(evidence)
    }

    /// Whether a step by itself closes a vulnerability, or changes nothing.
    fn goes_live(&self, step: &Step, target: &Target) -> Result<bool, Failure> {
        let mut evidence = Evidence::new(target);
        Ok(open_after(self.step(step, &mut evidence), &mut evidence)?.is_none()
            && evidence.total_failure().is_none())
    }

    /// The local processes that help to choose the fixes of a file. A reviewer must get the same result without them.
    pub(super) fn witnesses(&self, target: &Target) -> Vec<i32> {
        let running = self.local.iter().filter(|running| !self.is_reviewed && target.is_in(&running.service));
        running.flat_map(|running| running.pids.clone()).collect()
    }

    fn step(&self, step: &Step, evidence: &mut Evidence<'_>) -> Result<(), Failure> {
        let alone = Job {
            local: self.local,
            ..Job::of(evidence.target, step, self.sources).map_err(Failure::not_live_patchable)?
        };
        let Job { target, from, to, ecosystem, .. } = alone;
        if let Some(why) = ecosystem.obstacle(&alone) {
            return Err(Failure::not_live_patchable(why));
        }
        self.progress.step(&format!("{}: {} {} to {to}", target.path, from.name, from.version));
        let outcome = self.build(&Job { taken: &evidence.taken, ..alone }, evidence.is_ported)?;
        let built = match &outcome {
            Outcome::Built(built) if built.chosen().delta.is_some() => built,
            _ => {
                evidence.add(step, &outcome);
                return Ok(());
            }
        };
        // Only a JVM can tell whether it has results of the old code.
        if let Some(why) = built.chosen().old_state().filter(|_| built.split.is_none() && !target.is_jar()) {
            return Err(Failure::not_live_patchable(why));
        }
        let held = obstacles(built.chosen().delta.as_deref().unwrap_or_default(), &self.witnesses(target));
        if let Some(held) = held.iter().find(|held| held.refuses) {
            return Err(Failure::not_live_patchable(format!("`{}` {}", held.function, held.why)));
        }
        evidence.leaves_old_state = !held.is_empty();
        let replaced: BTreeSet<_> = built.chosen().replaced().cloned().collect();
        // This may be only the delta of the earlier steps, which may or may not have brought this fix along.
        if !evidence.taken.is_empty() && replaced.is_subset(&evidence.replaced) {
            let single = self.build(&alone, false)?;
            if !matches!(&single, Outcome::Built(single) if single.whole.delta.is_some()) {
                evidence.add(step, &single);
                return Ok(());
            }
        }
        evidence.delta = Some(self.delta(&alone, built)?);
        evidence.replaced = replaced;
        evidence.raised.clone_from(&built.raised);
        if built.raised.iter().all(|raised| raised.name != from.name) && built.whole.delta.is_some() {
            evidence.raised.push(Component { version: to.to_owned(), ..from.clone() });
        }
        evidence.taken.push(step.clone());
        evidence.add(step, &outcome);
        Ok(())
    }

    fn build(&self, job: &Job<'_>, is_ported: bool) -> Result<Outcome, Failure> {
        let subject = job.ecosystem.request(job)?;
        let is_package = matches!(subject, Subject::Package(_));
        // The new delta replaces the earlier one, so it must contain the earlier steps.
        if let Some(lost) =
            job.taken.iter().find(|step| is_package || is_ported || step.from.ecosystem != job.from.ecosystem)
        {
            return Err(Failure::not_live_patchable(format!(
                "the patch for {} takes that file from a release of {}, and can't also update {}",
                job.target.name(),
                lost.from.name,
                job.from.name
            )));
        }
        long_way::build(subject, self.marks, is_package && !job.target.is_jar(), self.progress)
    }

    pub(super) fn delta(&self, job: &Job<'_>, built: &Built) -> Result<Delta, Failure> {
        let unusable = || Failure::unexpected("the result of the build can't be used");
        let (bytes, record) =
            built.chosen().delta.clone().zip(built.chosen().provenance.clone()).ok_or_else(unusable)?;
        let (_, facts) = Payload::read(&bytes).map_err(|error| unusable().why(&error))?;
        if facts.old_build_id != job.target.build {
            let Job { target, from, .. } = job;
            return Err(Failure::usage(format!(
                "{} is not the file that is published as {} {}",
                target.path, from.name, from.version
            ))
            .help(format!("rebuild it with {}", job.to)));
        }
        let diff = match &built.fix {
            None if self.is_reviewed => self.published_change(job)?,
            fix => fix.clone().unwrap_or_default(),
        };
        let diff = String::from_utf8_lossy(&diff).into_owned();
        Ok(Delta {
            bytes,
            facts,
            fixed_build: built.fixed_build.clone(),
            origin: record.origin(),
            diff,
            fates: FixStatuses::new(),
        })
    }

    /// A jar goes live without its sources, so they may be missing.
    fn published_change(&self, job: &Job<'_>) -> Result<Vec<u8>, Failure> {
        self.progress.step("  fetching the sources, for the reviewer");
        match job
            .ecosystem
            .source_change(job)
            .map_err(|error| failure("the sources can't be fetched", &error))
        {
            Err(failure) if failure.code != INTERRUPTED => {
                self.progress.note(&format!(
                    "the source change of {} can't be shown: {}",
                    job.from.name,
                    reason(&failure)
                ));
                Ok(Vec::new())
            }
            diff => diff,
        }
    }
}
