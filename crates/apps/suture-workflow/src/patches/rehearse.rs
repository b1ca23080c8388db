//! Rehearses a bundle with `suture rehearse`, until each of its deltas has run in a copy of a service.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde::Deserialize;
use serde_json::{Value, json};
use suture_builder::{Origins, Release};
use suture_fleet_api::proposal::plain;
use suture_fleet_api::software::{Ecosystem, Service};
use suture_host::audit::act::INTERRUPTED;
use suture_host::{Failure, files};
use suture_proposal::bundle::{Delta, Made};
use suture_proposal::rehearsal;
use suture_proposal::update::Update;
use suture_rehearsal::{Check, Settings};
use suture_trust::{Digest, TestResult};

use super::make::program_file;
use super::{Supply, failure};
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
    #[serde(skip)]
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
                Err(failure) if failure.code == INTERRUPTED => return Err(failure),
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
            "write {}; `suture rehearse --help` has its keys",
            supply.place(&own_file(update)).display()
        );
        return Err(failure.why(&why).help(help));
    }
    let resource = |name: &str, digest: &dyn ToString| json!({ "name": name, "digest": { "sha256": digest.to_string() } });
    let settings = trials.iter().map(|(digest, _)| resource("rehearsal.toml", digest));
    let untried = made.deltas.iter().filter(|delta| is_untried(&trials, delta));
    let untried = untried.map(|delta| format!("no copy has loaded {}", delta.facts.program));
    let mut fields = json!({
        "result": "PASSED",
        "configuration": settings.chain(all().flat_map(|own| &own.deltas).map(|id| resource("delta", id))).collect::<Value>(),
        "passedTests": all().flat_map(|own| &own.checks).map(|check| &check.name).collect::<BTreeSet<_>>(),
        "warnedTests": untried.chain(all().filter_map(|own| own.warning.clone())).collect::<Value>(),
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
    let own = Some(supply.place(&own_file(update))).filter(|file| file.exists());
    let (file, warning) = if let Some(file) = own {
        (file, Some(format!("the copy ran as the author's own {} says", own_file(update))))
    } else {
        let (file, (text, warning)) = (work.join("rehearsal.toml"), derived(work, update, service, supply)?);
        let unknown = || Failure::usage(format!("no package says how {} is started", service.name));
        write(&file, 0o644, text.ok_or_else(unknown)?)?;
        (file, warning)
    };
    with_file(work, &file, supply, voice).map(|(digest, trial)| (digest, Trial { warning, ..trial }))
}

/// The text of a rehearsal file, and what it leaves untried. What it needs is put into `work`.
fn derived(
    work: &Path,
    update: &Update,
    service: &Service,
    supply: &Supply,
) -> Result<(Option<String>, Option<String>), Failure> {
    for target in update.targets.iter().filter(|target| target.is_in(service)) {
        let Some((from, to)) = target.steps.iter().find_map(|step| Some((&step.from, step.to.as_ref()?)))
        else {
            continue;
        };
        if from.ecosystem == Ecosystem::Maven
            && let Some(release) = Release::of_maven(&format!("{}:{}", from.name, from.version))
        {
            let jars = release.fetch(to, Origins::default(), &mut |_| ());
            let jars = jars.map_err(|error| failure("the jars can't be fetched", &error))?;
            // It has the jars of another version only if that was rehearsed before.
            let _ = fs::remove_dir_all(work.join("lib"));
            let beside = jars.path.parent().into_iter().flat_map(fs::read_dir).flatten().flatten();
            for file in beside.filter(|own| own.path().is_file()) {
                write(
                    &work.join("lib").join(file.file_name()),
                    0o644,
                    files::read(&file.path(), "the jar")?,
                )?;
            }
            write(&work.join(rehearsal::LOADER.0), 0o644, rehearsal::LOADER.1)?;
            let name = jars.path.file_name().unwrap_or_default().to_string_lossy();
            let warning =
                format!("the copy has only loaded and verified the classes of {name}, and has run none");
            return Ok((rehearsal::of_jar(&name), Some(warning)));
        }
        if from.ecosystem != Ecosystem::Debian
            && let Some(program) = program_file(target, supply)
        {
            write(&work.join("program"), 0o755, files::read(&program, "the program")?)?;
            return Ok((Some(rehearsal::of_program()), None));
        }
    }
    Ok((rehearsal::of_package(update, service), None))
}

fn with_file(
    work: &Path,
    file: &Path,
    supply: &Supply,
    voice: &dyn Voice,
) -> Result<(Digest, Trial), Failure> {
    let bytes = files::read(file, "the rehearsal file")?;
    let installs = Settings::parse(&files::text(file, "the rehearsal file", &bytes)?)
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
