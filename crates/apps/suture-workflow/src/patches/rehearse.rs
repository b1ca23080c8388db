//! Rehearses a bundle with `suture rehearse`, until each of its deltas has run in a copy of a service.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};
use suture_fleet_api::proposal::plain;
use suture_fleet_api::software::Service;
use suture_host::audit::act::INTERRUPTED;
use suture_host::{Failure, files};
use suture_proposal::bundle::{Delta, Made};
use suture_proposal::rehearsal;
use suture_proposal::update::Update;
use suture_rehearsal::{Settings, Summary};
use suture_trust::{Digest, TestResult};

use super::Supply;
use crate::Voice;
use crate::ecosystems::{Job, Rehearsal};
use crate::machine::long_way::Suture;
use crate::machine::{scratch, write};

const BUNDLE: &str = "fix.bundle";

struct Trial {
    /// The digest of the rehearsal file.
    settings: Digest,
    summary: Summary,
    warning: Option<String>,
}

/// The predicate of a rehearsal that has passed.
pub(crate) fn run(
    bundle: &[u8],
    (update, made): (&Update, &Made),
    services: &[&Service],
    supply: &Supply,
    voice: &dyn Voice,
) -> Result<Value, Failure> {
    let (work, mut trials, mut problem) = (scratch()?, Vec::<Trial>::new(), None);
    write(&work.path().join(BUNDLE), 0o644, bundle)?;
    let is_untried = |trials: &[Trial], delta: &Delta| {
        trials.iter().all(|trial| !trial.summary.deltas.contains(&delta.facts.id))
    };
    for service in services {
        let runs = |delta: &&Delta| service.files.iter().any(|file| file.build == delta.facts.old_build_id);
        if made.deltas.iter().filter(runs).any(|delta| is_untried(&trials, delta)) {
            voice.step(&format!("rehearsing with {}", service.name));
            // Another service with the same library may start where this one doesn't.
            match once(work.path(), update, service, supply, voice) {
                Ok(trial) => trials.push(trial),
                Err(failure) if failure.code == INTERRUPTED => return Err(failure),
                Err(failure) => problem = Some(failure),
            }
        }
    }
    let all = || trials.iter().map(|trial| &trial.summary);
    if let Some(check) = all().flat_map(|summary| &summary.checks).find(|check| !check.passed) {
        return Err(Failure::refused(format!(
            "the patch fails the check `{}` of its rehearsal: {}",
            check.name, check.detail
        )));
    }
    if all().any(|summary| !summary.passed || summary.checks.is_empty()) {
        return Err(Failure::refused("the rehearsal has ended without passing its checks"));
    }
    // A module that only the nodes' own settings load is in no copy. Its program is.
    let family = |delta: &Delta| {
        update
            .targets
            .iter()
            .find(|target| target.build == delta.facts.old_build_id)
            .map(suture_proposal::update::Target::family)
    };
    let tried: BTreeSet<_> =
        made.deltas.iter().filter(|delta| !is_untried(&trials, delta)).map(family).collect();
    if made.deltas.iter().any(|delta| !tried.contains(&family(delta))) {
        let failure =
            problem.unwrap_or_else(|| Failure::usage("no copy of a service runs one of the builds"));
        let why = format!("it can't be rehearsed: {}", failure.why.as_ref().unwrap_or(&failure.what));
        let help = format!(
            "write {}; `suture rehearse --help` has its keys",
            supply.place(&own_file(update)).display()
        );
        return Err(failure.why(&why).help(help));
    }
    let resource = |name: &str, digest: &dyn ToString| json!({ "name": name, "digest": { "sha256": digest.to_string() } });
    let settings = trials.iter().map(|trial| resource("rehearsal.toml", &trial.settings));
    let untried = made.deltas.iter().filter(|delta| is_untried(&trials, delta));
    let untried = untried.map(|delta| format!("no copy has loaded {}", delta.facts.program));
    let mut fields = json!({
        "result": "PASSED",
        "configuration": settings.chain(all().flat_map(|summary| &summary.deltas).map(|id| resource("delta", id))).collect::<Value>(),
        "passedTests": all().flat_map(|summary| &summary.checks).map(|check| &check.name).collect::<BTreeSet<_>>(),
        "warnedTests": untried.chain(trials.iter().filter_map(|trial| trial.warning.clone())).collect::<Value>(),
    });
    let times = [
        all().filter_map(|summary| summary.longest_pause_us).max(),
        all().filter_map(|summary| summary.warm_up_ms).max(),
    ];
    for (key, time) in
        [TestResult::PAUSE, TestResult::WARM_UP].into_iter().zip(times).filter(|(_, time)| time.is_some())
    {
        fields[key] = json!(time);
    }
    Ok(fields)
}

fn own_file(update: &Update) -> String {
    format!("{}.rehearsal.toml", plain(&update.subject))
}

fn once(
    work: &Path,
    update: &Update,
    service: &Service,
    supply: &Supply,
    voice: &dyn Voice,
) -> Result<Trial, Failure> {
    let offered = Some(supply.place(&own_file(update))).filter(|file| file.exists());
    let (file, warning) = if let Some(file) = offered {
        (file, Some(format!("the copy ran as the author's own {} says", own_file(update))))
    } else {
        let (file, derived) = (work.join("rehearsal.toml"), derived(work, update, service, supply)?);
        write(&file, 0o644, derived.settings)?;
        (file, derived.warning)
    };
    let bytes = files::read(&file, "the rehearsal file")?;
    let installs = Settings::parse(&files::text(&file, "the rehearsal file", &bytes)?)
        .is_ok_and(|settings| !settings.packages.is_empty());
    let command = Suture::new(&["rehearse", BUNDLE])
        .with("settings", [file])
        .with("cache", [&supply.cache])
        .with("sources", &supply.sources);
    Ok(Trial { settings: Digest::of(&bytes), summary: command.by_root(installs).run(work, voice)?, warning })
}

/// Derives a rehearsal file, and puts what it needs into `work`.
fn derived(work: &Path, update: &Update, service: &Service, supply: &Supply) -> Result<Rehearsal, Failure> {
    for target in update.targets.iter().filter(|target| target.is_in(service)) {
        let mut jobs = target.steps.iter().filter_map(|step| Job::of(target, step, supply).ok());
        if let Some(job) = jobs.find(|job| job.ecosystem.obstacle(job).is_none())
            && let Some(rehearsal) = job.ecosystem.rehearsal(&job, work)?
        {
            return Ok(rehearsal);
        }
    }
    let unknown = || Failure::usage(format!("no package says how {} is started", service.name));
    Ok(Rehearsal { settings: rehearsal::of_package(update, service).ok_or_else(unknown)?, warning: None })
}
