//! Rehearses a bundle with `suture rehearse`, until each of its deltas has run in a copy of a service.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;
use suture_bundle::update::Packaging;
use suture_fleet_api::proposal::plain;
use suture_fleet_api::software::{LoadedFile, Service};
use suture_host::audit::act::INTERRUPTED;
use suture_host::failure::Kind;
use suture_host::pipeline::fixed_on_load;
use suture_host::software::Running;
use suture_host::{Failure, files};
use suture_proposal::bundle::{Delta, Made};
use suture_proposal::rehearsal;
use suture_proposal::update::Update;
use suture_rehearsal::{Settings, Summary};
use suture_text::page::listed;
use suture_trust::Digest;

use super::{Sources, reason, running_copy};
use crate::Progress;
use crate::ecosystems::{Job, Rehearsal};
use crate::machine::long_way::Suture;
use crate::machine::{scratch, write};

const BUNDLE: &str = "fix.bundle";
const SETTINGS: &str = "rehearsal.toml";
/// How many of the daemons that share a library are tried until a copy starts.
const DAEMONS_MAX: usize = 3;

struct Trial {
    /// The digest of the rehearsal file.
    settings: Digest,
    summary: Summary,
    warning: Option<String>,
}

/// The predicate of a rehearsal that has passed. The bundle has the deltas of all `parts`, which are `whole` together.
pub(crate) fn run(
    (bundle, whole): (&[u8], &Made),
    parts: &[(&Update, &Made)],
    services: &[&Service],
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<Value, Failure> {
    let (mut trials, mut warned) = (Vec::new(), Vec::new());
    for part in parts {
        let (more, untried) = of_part((bundle, whole), *part, services, sources, progress)?;
        warned.extend(untried.into_iter().chain(more.iter().filter_map(|trial| trial.warning.clone())));
        trials.extend(more);
    }
    let settings: Vec<_> = trials.iter().map(|trial| (SETTINGS.to_owned(), trial.settings)).collect();
    let summary = trials.into_iter().map(|trial| trial.summary).reduce(Summary::and).unwrap_or_default();
    Ok(summary.predicate(&settings, warned).into())
}

/// The trials for one update, and a warning for each delta that none has loaded.
fn of_part(
    (bundle, whole): (&[u8], &Made),
    (update, made): (&Update, &Made),
    services: &[&Service],
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<(Vec<Trial>, Vec<String>), Failure> {
    let (work, mut trials, mut problem) = (scratch()?, Vec::<Trial>::new(), None);
    write(&work.path().join(BUNDLE), 0o644, bundle)?;
    let is_untried = |trials: &[Trial], delta: &Delta| {
        trials.iter().all(|trial| !trial.summary.deltas.contains(&delta.facts.id))
    };
    for service in services {
        let runs = |delta: &&Delta| service.files.iter().any(|file| file.build == delta.facts.old_build_id);
        if made.deltas.iter().filter(runs).any(|delta| is_untried(&trials, delta)) {
            progress.step(&format!("rehearsing {} with {}", update.subject, service.name));
            // Another service with the same library may start where this one doesn't.
            let trial =
                offered(work.path(), (update, whole), sources, progress).transpose().unwrap_or_else(|| {
                    let (file, derived) = (
                        work.path().join(SETTINGS),
                        derived(work.path(), (update, whole), service, sources)?,
                    );
                    write(&file, 0o644, derived.settings)?;
                    once(work.path(), &file, &[], sources, progress)
                        .map(|trial| Trial { warning: derived.warning, ..trial })
                });
            match trial {
                Ok(trial) => trials.push(trial),
                Err(failure) if failure.code == INTERRUPTED => return Err(failure),
                Err(failure) => problem = Some(failure),
            }
        }
    }
    if let Some(why) = trials.iter().find_map(|trial| trial.summary.failure()) {
        return Err(Failure::refused(why));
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
            sources.place(&own_file(update)).display()
        );
        return Err(failure.why(&why).help(help));
    }
    let untried = made.deltas.iter().filter(|delta| is_untried(&trials, delta));
    let untried = untried.map(|delta| format!("no copy has loaded {}", delta.facts.program)).collect();
    Ok((trials, untried))
}

/// Rehearses with the user's file, or else with a copy of one of the `running` daemons. A set-up that doesn't work says
/// nothing about the patch.
pub(crate) fn on_this_machine(
    bundle: &[u8],
    built @ (update, made): (&Update, &Made),
    running: &[Running],
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<Option<Summary>, Failure> {
    let work = scratch()?;
    write(&work.path().join(BUNDLE), 0o644, bundle)?;
    let judged = |trial: Result<Option<Trial>, Failure>, what: String| match trial {
        Err(failure) if failure.code != INTERRUPTED => {
            progress.note(&format!("{what}: {}", reason(&failure)));
            Ok(None)
        }
        trial => Ok(trial?.map(|trial| trial.summary)),
    };
    if sources.place(&own_file(update)).exists() {
        return judged(
            offered(work.path(), built, sources, progress),
            format!("{} can't judge the patch", own_file(update)),
        );
    }
    let (file, fixed) = (work.path().join(SETTINGS), fixed_builds(work.path(), made)?);
    let is_patched =
        |file: &LoadedFile| made.deltas.iter().any(|delta| delta.facts.old_build_id == file.build);
    for own in running.iter().filter(|own| own.service.files.iter().any(is_patched)).take(DAEMONS_MAX) {
        progress.step(&format!("rehearsing {} with a copy of {}", update.subject, own.service.name));
        let attempt = || once(work.path(), &file, &fixed, sources, progress);
        let trial =
            running_copy::prepare(work.path(), own).and_then(|settings| write(&file, 0o644, settings));
        // Nobody has made this copy dependable, so a second attempt that passes outweighs a failure.
        let trial = trial.and_then(|()| attempt()).and_then(|first| {
            let Some(why) = first.summary.failure() else { return Ok(first) };
            progress.note(&format!("trying once more, because {why}"));
            attempt().or_else(|failure| if failure.code == INTERRUPTED { Err(failure) } else { Ok(first) })
        });
        let trial = trial
            .map_err(|failure| failure.help(format!("write {}", sources.place(&own_file(update)).display())));
        if let Some(summary) = judged(trial.map(Some), format!("no rehearsal with {}", own.service.name))? {
            return Ok(Some(summary));
        }
    }
    Ok(None)
}

/// The code of the failure for a daemon that the user's own settings may start, although the derived ones don't.
pub(crate) const NOT_DERIVABLE: &str = "no-rehearsal";

/// Rehearses a full update with the user's file for the daemon, or else with a derived one. Returns its predicate too.
pub(crate) fn restart(
    bundle: &[u8],
    update: &Update,
    service: &Service,
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<(Summary, Value), Failure> {
    let (work, daemon) = (scratch()?, suture_proposal::restart::daemon(service));
    let (own, derived) = (sources.place(&format!("{daemon}.rehearsal.toml")), work.path().join(SETTINGS));
    write(&work.path().join(BUNDLE), 0o644, bundle)?;
    progress.step(&format!("rehearsing the restart of {daemon}"));
    suture_builder::require_sandbox().map_err(|error| {
        Failure::unexpected("it can't be rehearsed")
            .why(&format!("it can't be rehearsed: {error}"))
            .help(error.help())
    })?;
    let attempt = || {
        if own.exists() {
            return once(work.path(), &own, &[], sources, progress);
        }
        let Rehearsal { settings, warning } = of_old_files(work.path(), bundle, update, service)?;
        write(&derived, 0o644, settings)?;
        once(work.path(), &derived, &[], sources, progress).map(|trial| Trial { warning, ..trial })
    };
    let Trial { settings, summary, warning } = attempt().map_err(|failure| {
        let why = format!("it can't be rehearsed: {}", failure.why.as_ref().unwrap_or(&failure.what));
        if failure.kind == Kind::Unexpected {
            return failure.why(&why);
        }
        let (verb, code) = if own.exists() { ("correct", failure.code) } else { ("write", NOT_DERIVABLE) };
        failure
            .with_code(code)
            .why(&why)
            .help(format!("{verb} {}; `suture rehearse --help` has its keys", own.display()))
    })?;
    let predicate = summary.predicate(
        &[(SETTINGS.to_owned(), settings)],
        summary.warnings.iter().cloned().chain(warning).collect(),
    );
    Ok((summary, predicate.into()))
}

/// Derives a rehearsal from the old version in a full update, and puts that version into `work`.
fn of_old_files(
    work: &Path,
    bundle: &[u8],
    update: &Update,
    service: &Service,
) -> Result<Rehearsal, Failure> {
    let unknown = || Failure::usage(format!("no package says how {} is started", service.name));
    let bundled = suture_host::bundles::open(Path::new(BUNDLE), bundle)?.1.update.ok_or_else(unknown)?;
    let names: Vec<_> = bundled.update.files.iter().map(|file| file.name.as_str()).collect();
    let (settings, warning) = match bundled.update.packaging {
        Packaging::Deb | Packaging::Rpm => (rehearsal::of_package(update, service), None),
        Packaging::File => {
            require_own_cpu(bundled.contents[0][0])?;
            write(&work.join("program"), 0o755, bundled.contents[0][0])?;
            (Some(rehearsal::of_program()), None)
        }
        Packaging::Jars => {
            names
                .iter()
                .zip(&bundled.contents)
                .try_for_each(|(name, [old, _])| write(&work.join("lib").join(name), 0o644, old))?;
            write(&work.join(rehearsal::LOADER.0), 0o644, rehearsal::LOADER.1)?;
            (
                rehearsal::of_jars(&names),
                Some(
                    "the copy has only loaded and verified the classes of the jars, and has run none"
                        .to_owned(),
                ),
            )
        }
    };
    Ok(Rehearsal { settings: settings.ok_or_else(unknown)?, warning })
}

/// Go builds a program for any CPU, but a rehearsal has to run it.
fn require_own_cpu(program: &[u8]) -> Result<(), Failure> {
    match suture_builder::update::other_cpu(program) {
        Some(cpu) => Err(Failure::unexpected(format!(
            "the program is for {cpu}; propose its restart on a machine with that CPU"
        ))),
        None => Ok(()),
    }
}

/// Rehearses as this file says.
pub(crate) fn with_file(
    bundle: &[u8],
    made: &Made,
    file: &Path,
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<Summary, Failure> {
    let work = scratch()?;
    write(&work.path().join(BUNDLE), 0o644, bundle)?;
    once(work.path(), file, &fixed_builds(work.path(), made)?, sources, progress).map(|trial| trial.summary)
}

/// Writes them into `work`, and returns their names.
fn fixed_builds<'m>(work: &Path, made: &'m Made) -> Result<Vec<&'m str>, Failure> {
    let mut fixed = Vec::new();
    for delta in &made.deltas {
        if let Some(content) = &delta.fixed_build {
            write(&work.join(&delta.facts.id), 0o644, content)?;
            fixed.push(delta.facts.id.as_str());
        }
    }
    Ok(fixed)
}

fn own_file(update: &Update) -> String {
    format!("{}.rehearsal.toml", plain(&update.subject))
}

/// Rehearses with the file that the user has written, if any.
fn offered(
    work: &Path,
    (update, made): (&Update, &Made),
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<Option<Trial>, Failure> {
    let file = sources.place(&own_file(update));
    if !file.exists() {
        return Ok(None);
    }
    let trial = once(work, &file, &fixed_builds(work, made)?, sources, progress)?;
    trial.summary.warnings.iter().for_each(|warning| progress.note(&suture_text::page::clean(warning)));
    let warning = Some(format!("the copy ran as the author's own {} says", own_file(update)));
    Ok(Some(Trial { warning, ..trial }))
}

fn once(
    work: &Path,
    file: &Path,
    fixed: &[&str],
    sources: &Sources,
    progress: &dyn Progress,
) -> Result<Trial, Failure> {
    let bytes = files::read(file, "the rehearsal file")?;
    let installs = Settings::parse(&files::text(file, "the rehearsal file", &bytes)?)
        .is_ok_and(|settings| !settings.packages.is_empty());
    let command = Suture::new(&["rehearse", BUNDLE])
        .with("settings", [file])
        .with("fixed", fixed)
        .with("cache", [&sources.cache])
        .with("sources", &sources.directory);
    Ok(Trial {
        settings: Digest::of(&bytes),
        summary: command.by_root(installs).run(work, progress)?,
        warning: None,
    })
}

/// Derives a rehearsal file, and puts what it needs into `work`.
fn derived(
    work: &Path,
    (update, made): (&Update, &Made),
    service: &Service,
    sources: &Sources,
) -> Result<Rehearsal, Failure> {
    for target in update.targets.iter().filter(|target| target.is_in(service)) {
        let mut jobs = target.steps.iter().filter_map(|step| Job::of(target, step, sources).ok());
        if let Some(job) = jobs.find(|job| job.ecosystem.obstacle(job).is_none())
            && let Some(mut rehearsal) = job.ecosystem.rehearsal(&job, work)?
        {
            let deferred: Vec<_> = made.deltas.iter().flat_map(|delta| fixed_on_load(&delta.bytes)).collect();
            if let (Some(warning), false) = (&mut rehearsal.warning, deferred.is_empty()) {
                write(&work.join(rehearsal::DEFERRED), 0o644, deferred.join("\n"))?;
                *warning = format!(
                    "{warning}; it has left out {}, which the patch fixes on load",
                    listed(&deferred, 4)
                );
            }
            return Ok(rehearsal);
        }
    }
    let unknown = || Failure::usage(format!("no package says how {} is started", service.name));
    Ok(Rehearsal { settings: rehearsal::of_package(update, service).ok_or_else(unknown)?, warning: None })
}
