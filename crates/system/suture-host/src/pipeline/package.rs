//! Builds a package of the distribution, or fetches two versions of a published jar.

use std::collections::BTreeSet;

use suture_backport::{JarFixes, PackageCommits};
use suture_builder::maven::published_jars;
use suture_builder::{
    BuildError, Coverage, Fix, Jars, Origins, PackageError, PackageOrder, Program, Release, Stage,
    build_package, package_series,
};
use suture_fleet_api::profile::PackageManager;
use suture_identify::packages::host;

use super::fixes::{Trials, Waits};
use super::judge::Judge;
use super::series::Job;
use super::suite::Suite;
use super::{Built, Observer, Outcome, Package, PackageFix, Request, single_patch, stages, unsplit};
use crate::builds::{failure, of_process};
use crate::engine::jvm;
use crate::{Failure, files, processes};

pub(super) fn run(
    package: &Package,
    request: &Request,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let failed = |error| failure(&error);
    let cache = files::cache(package.cache.as_deref());
    let origins = Origins { cache: cache.as_deref().ok(), ..origins(package)? };
    if let Some(mut release) = package.name.as_deref().and_then(Release::of_maven) {
        if let (Release::Maven(_, running), false) = (&mut release, package.processes.is_empty()) {
            *running = Some(program(&Package { name: None, ..package.clone() }, origins)?.content);
        }
        return jar(release, origins, package, request, observer);
    }
    if package.name.is_some() {
        require_debian()?;
    }
    let program = program(package, origins)?;
    if suture_identify::is_jar(&program.content) {
        return jar(Release::of(program).map_err(failed)?, origins, package, request, observer);
    }
    require_debian()?;
    let (file, settings) = (&program.file, &request.comparison);
    observer.artifact(file)?;
    // Refusals print line breaks and tabs escaped, and users pass them back that way.
    let accepted: Vec<_> =
        package.accepted.iter().map(|name| name.replace("\\n", "\n").replace("\\t", "\t")).collect();
    let (cache, timeout) = (cache.clone()?, package.timeout);
    let order = PackageOrder { program: &program, accepted: &accepted, origins, cache: &cache, timeout };
    let (version, patches) = match &package.fix {
        PackageFix::Prepare => {
            let shipped = suture_builder::prepare_package(order, &mut stages(observer)).map_err(failed)?;
            return Ok(Outcome::Prepared(file.clone(), shipped));
        }
        PackageFix::Advised { .. } => {
            return Err(Failure::unexpected("single fixes are ported only into jars"));
        }
        PackageFix::Patches(paths) => (None, paths.as_slice()),
        PackageFix::Version(version) | PackageFix::Update { version, .. } => {
            (Some(version.as_str()), &[][..])
        }
    };
    if let Some(patch) = single_patch(patches) {
        let fix = std::fs::read(patch).map_err(|error| failed(BuildError::input("patch", patch, error)))?;
        let pair = build_package(order, Fix::Patch(&fix), &mut stages(observer)).map_err(failed)?;
        return unsplit(file, &pair, settings, observer).map(Outcome::from);
    }
    let mut series = package_series(order, version, patches, &mut stages(observer)).map_err(failed)?;
    let (mut lacks_commits, mut taken) = (false, BTreeSet::new());
    if let (PackageFix::Update { fixes, releases, tries_whole, .. }, true) =
        (&package.fix, series.needs_commits())
    {
        taken.extend(fixes.iter().filter(|(_, fix)| fix.takes_unconfirmed).map(|(id, _)| id.clone()));
        let mut fixes = fixes.clone();
        // The tracker's commits may be another part of a fix, which lies in an altered patch.
        fixes.retain(|id, fix| !series.has_own_patch(id) || !fix.tracked.is_empty());
        let commits = PackageCommits::fetch(&fixes, releases.each_ref().map(String::as_str), &mut |what| {
            observer.step(what);
        });
        lacks_commits = commits.is_incomplete;
        series.port(commits.by_id).map_err(failed)?;
        if let Some((id, why)) =
            series.unlocated().first_key_value().filter(|_| !series.is_ported() && !tries_whole)
        {
            let what = format!(
                "the update is another upstream release, in which no fix can be located ({id}: {why})"
            );
            let failure =
                if lacks_commits { Failure::usage(what) } else { Failure::not_live_patchable(what) };
            return Err(failure.help("--new-releases tries the whole release"));
        }
    }
    let fix = version.is_none().then(|| series.fix(&series.whole())).transpose().map_err(failed)?;
    let whole = version.map_or(Fix::Patch(fix.as_deref().unwrap_or_default()), Fix::Version);
    // The stages before the builds have been shown.
    let pair = build_package(order, whole, &mut |stage| {
        if !matches!(stage, Stage::FindingSources | Stage::Preparing) {
            observer.step(&stage.to_string());
        }
    });
    let coverage = series.coverage();
    if request.if_changed && matches!(pair, Err(BuildError::Package(PackageError::Unchanged { .. }))) {
        return Ok(Outcome::Unchanged(file.clone(), coverage));
    }
    let built = Job { series: &series, artifact: file, settings, lacks_commits }.run(
        pair.map_err(failed)?,
        fix.or_else(|| Some(series.changes())),
        version
            .filter(|_| series.is_ported())
            .map(|update| Judge::new(Suite { series: &series, order, update }, taken)),
        &mut |fix| build_package(order, Fix::Patch(fix), &mut |_| ()),
        observer,
    )?;
    Ok(Built { coverage, ..built }.into())
}

fn require_debian() -> Result<(), Failure> {
    let kind = match host::family() {
        Some(PackageManager::Dnf) => "RPM",
        Some(PackageManager::Apk) => "apk",
        Some(PackageManager::Apt) | None => return Ok(()),
    };
    Err(Failure::not_live_patchable(format!("Suture can't build live patches of {kind} packages"))
        .help("upgrade the package and restart the process, or build from source with --source, --run and --artifact"))
}

fn jar(
    release: Release,
    origins: Origins<'_>,
    package: &Package,
    request: &Request,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let (PackageFix::Version(to) | PackageFix::Update { version: to, .. }) = &package.fix else {
        return compiled_jar(release, package, request, observer);
    };
    let source = release.debian_source().map_err(|error| failure(&error))?;
    let jars = release.fetch(to, origins, &mut stages(observer)).map_err(|error| failure(&error))?;
    observer.artifact(&jars.path)?;
    let built = unsplit(&jars.path, &jars.pair, &request.comparison, observer)?;
    let coverage = if package.checks_release && (built.whole.delta.is_some() || built.whole.changes_nothing())
    {
        observer.step("checking the rest of the release");
        jars.coverage(source.as_ref(), origins).map_err(|error| failure(&error))?
    } else {
        Coverage::default()
    };
    // Debian answers for all that its jars bundle.
    let raised = if source.is_none() { jars.newly_bundled() } else { Vec::new() };
    Ok(Built { raised, coverage, ..built }.into())
}

fn compiled_jar(
    release: Release,
    package: &Package,
    request: &Request,
    observer: &mut dyn Observer,
) -> Result<Outcome, Failure> {
    let (failed, settings) = (|error| failure(&error), &request.comparison);
    match (release, &package.fix) {
        (Release::Maven(name, running), PackageFix::Advised { fixes, witnesses, beside }) => {
            let (first, names) = (witnesses.first().copied(), beside.clone());
            let beside = Box::new(move || first.map_or_else(|| published_jars(&names), jvm::jar_contents));
            let fixes = &mut JarFixes::fetch(name, running, beside, fixes, &mut |what| observer.step(what)).map_err(failed)?;
            let artifact = &fixes.path();
            observer.artifact(artifact)?;
            Trials { fixes, artifact, settings, observer, witnesses, is_staged: request.is_staged, waits: Waits::default() }.run()
        }
        (Release::Maven(name, running), PackageFix::Patches(paths)) if single_patch(paths).is_some() => {
            let patch = files::read(&paths[0], "the patch")?;
            observer.step("compiling the changed files of the sources jar");
            let jars = Jars::patched(name, running, &patch).map_err(failed)?;
            observer.artifact(&jars.path)?;
            unsplit(&jars.path, &jars.pair, settings, observer).map(Outcome::from)
        }
        _ => Err(Failure::usage("a published jar needs no preparation, and takes its fix from another version")
            .help("give --to VERSION, or one --patch for a jar of Maven; or build it with --source, --run and --artifact")),
    }
}

fn origins(package: &Package) -> Result<Origins<'_>, Failure> {
    let directory = package.sources.as_deref();
    if let Some(directory) = directory {
        std::fs::read_dir(directory).map_err(|error| {
            Failure::usage(format!("`{}` can't be read", directory.display()))
                .why(&error)
                .help("--sources takes a directory")
        })?;
    }
    Ok(Origins {
        directory,
        archives: &package.archives,
        buildinfo: package.buildinfo.as_deref(),
        cache: None,
        fetches_history: package.fetches_history,
    })
}

/// Finds the program to patch: its path in the package, and the content that runs.
fn program(package: &Package, origins: Origins<'_>) -> Result<Program, Failure> {
    let file = package.installed.as_ref().map(|file| file.canonicalize().unwrap_or_else(|_| file.clone()));
    let selection = &package.processes;
    let process = if selection.is_empty() { None } else { Some(processes::of_one_program(selection)?) };
    let file = match (&package.name, process, file) {
        (Some(name), ..) => {
            let file = package.installed.as_deref();
            return suture_builder::program_of(name, file, origins).map_err(|error| failure(&error));
        }
        (None, Some(pid), file) => return of_process(pid, file.as_deref()),
        (None, None, file) => file.unwrap_or_default(),
    };
    let content = files::read(&file, "the program of the package")?;
    Ok(Program::installed(file, content))
}
