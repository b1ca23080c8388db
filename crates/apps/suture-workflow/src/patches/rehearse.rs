//! Rehearses a bundle with `suture rehearse`, until each of its deltas has run in a copy of a service.

use std::collections::BTreeSet;
use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};
use suture_fleet_api::proposal::plain;
use suture_fleet_api::software::Service;
use suture_host::{Failure, files};
use suture_proposal::bundle::{Delta, Made};
use suture_proposal::rehearsal;
use suture_proposal::update::Update;
use suture_rehearsal::{Check, Settings};
use suture_trust::{Digest, TestResult};

use super::Supply;
use super::make::program_file;
use crate::Voice;
use crate::machine::long_way::Suture;
use crate::machine::{scratch, write};

const BUNDLE: &str = "fix.bundle";

/// The document of one rehearsal.
#[derive(Deserialize)]
struct Trial {
    checks: Vec<Check>,
    deltas: Vec<String>,
    longest_pause_us: Option<u64>,
    warm_up_ms: Option<u64>,
}

/// The predicate of a rehearsal that has passed.
pub(crate) fn run(
    bundle: &[u8],
    (update, made): (&Update, &Made),
    services: &[&Service],
    supply: &Supply,
    voice: &dyn Voice,
) -> Result<Value, Failure> {
    let (work, mut trials, mut problem) = (scratch()?, Vec::<(Digest, Trial)>::new(), None);
    write(&work.path().join(BUNDLE), 0o644, bundle)?;
    let is_untried = |trials: &[(Digest, Trial)], delta: &Delta| {
        trials.iter().all(|(_, own)| !own.deltas.contains(&delta.facts.id))
    };
    for service in services {
        let runs = |delta: &&Delta| service.files.iter().any(|file| file.build == delta.facts.old_build_id);
        if made.deltas.iter().filter(runs).any(|delta| is_untried(&trials, delta)) {
            voice.step(&format!("rehearsing with {}", service.name));
            // Another service with the same library may start where this one doesn't.
            match once(work.path(), update, service, supply, voice) {
                Ok(trial) => trials.push(trial),
                Err(failure) => problem = Some(failure),
            }
        }
    }
    let all = || trials.iter().map(|(_, trial)| trial);
    if let Some(check) = all().flat_map(|own| &own.checks).find(|check| !check.passed) {
        return Err(Failure::refused(format!(
            "the patch fails the check `{}` of its rehearsal: {}",
            check.name, check.detail
        )));
    }
    // A module that only the nodes' own settings load is in no copy. Its program is.
    let family = |delta: &Delta| {
        update
            .targets
            .iter()
            .find(|own| own.build == delta.facts.old_build_id)
            .map(suture_proposal::update::Target::family)
    };
    let tried: BTreeSet<_> =
        made.deltas.iter().filter(|delta| !is_untried(&trials, delta)).map(family).collect();
    if made.deltas.iter().any(|delta| !tried.contains(&family(delta))) {
        let failure =
            problem.unwrap_or_else(|| Failure::usage("no copy of a service runs one of the builds"));
        let why = format!("it can't be rehearsed: {}", failure.why.as_ref().unwrap_or(&failure.what));
        let help = format!(
            "put {} into the directory of --sources; `suture rehearse --help` has its keys",
            own_file(update)
        );
        return Err(failure.why(&why).help(help));
    }
    let resource = |name: &str, digest: &dyn ToString| json!({ "name": name, "digest": { "sha256": digest.to_string() } });
    let settings = trials.iter().map(|(digest, _)| resource("rehearsal.toml", digest));
    let untried = made.deltas.iter().filter(|delta| is_untried(&trials, delta));
    let mut fields = json!({
        "result": "PASSED",
        "configuration": settings.chain(all().flat_map(|own| &own.deltas).map(|id| resource("delta", id))).collect::<Value>(),
        "passedTests": all().flat_map(|own| &own.checks).map(|check| &check.name).collect::<BTreeSet<_>>(),
        "warnedTests": untried.map(|delta| format!("no copy has loaded {}", delta.facts.program)).collect::<Value>(),
    });
    let times =
        [all().filter_map(|own| own.longest_pause_us).max(), all().filter_map(|own| own.warm_up_ms).max()];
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
) -> Result<(Digest, Trial), Failure> {
    let own = supply
        .sources
        .as_ref()
        .map(|directory| directory.join(own_file(update)))
        .filter(|file| file.exists());
    let file = own.clone().unwrap_or_else(|| work.join("rehearsal.toml"));
    if own.is_none() {
        let is_program = |build: &String| {
            service.files.first().is_some_and(|own| own.build == *build && own.package().is_none())
        };
        let program = update
            .targets
            .iter()
            .find(|target| is_program(&target.build))
            .and_then(|target| program_file(target, supply));
        let text = match program {
            Some(program) => write(&work.join("program"), 0o755, files::read(&program, "the program")?)
                .map(|()| rehearsal::of_program())?,
            None => rehearsal::of_package(update, service)
                .ok_or_else(|| Failure::usage(format!("no package says how {} is started", service.name)))?,
        };
        write(&file, 0o644, text)?;
    }
    let bytes = files::read(&file, "the rehearsal file")?;
    let installs = Settings::parse(&files::text(&file, "the rehearsal file", &bytes)?)
        .is_ok_and(|own| !own.packages.is_empty());
    let command = Suture::new(&["rehearse", BUNDLE])
        .with("settings", [file])
        .with("cache", [&supply.cache])
        .with("sources", &supply.sources);
    let trial = Trial::deserialize(command.by_root(installs).run(work, voice)?);
    Ok((
        Digest::of(&bytes),
        trial
            .map_err(|error| Failure::unexpected("the result of the rehearsal can't be read").why(&error))?,
    ))
}
