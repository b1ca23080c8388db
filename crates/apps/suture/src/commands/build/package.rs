//! `suture build --package NAME | --installed FILE | --pid PID`.

use std::path::{Path, PathBuf};

use suture_builder::{
    BuildError, Fix, Origins, PackageError, PackageOrder, Program, Release, Shipped, Stage,
};
use suture_host::builds::{failure, of_process};
use suture_host::comparison::BuildFile;
use suture_host::{Failure, files, processes};

use super::{Kept, jar, series, single_patch, staged, tell_of_others, unchanged};
use crate::args::{BuildArgs, PackageArgs};
use crate::commands::comparison;
use crate::console::Console;
use crate::exit::Exit;

const ROLE: &str = "the program of the package";

pub(super) fn run(args: &BuildArgs, console: &Console) -> Result<Exit, Failure> {
    let patch: Vec<&Path> = args.patch.iter().map(PathBuf::as_path).collect();
    let output = comparison::output(args.output.as_deref(), &patch, &args.comparison)?;
    let cache = files::cache(args.package.cache.as_deref());
    let origins = Origins { cache: cache.as_deref().ok(), ..origins(&args.package)? };
    let of_jar = |release| jar::run(release, origins, args, output.as_ref(), console);
    if let Some(release) = args.package.package.as_deref().and_then(Release::of_maven) {
        return of_jar(release);
    }
    let program = program(&args.package, origins)?;
    if suture_builder::is_jar(&program.content) {
        return of_jar(Release::of(program).map_err(|error| failure(&error))?);
    }
    let file = &program.file;
    let kept = args.keep.as_deref().map(|directory| Kept::new(directory, file)).transpose()?;
    // Refusals print line breaks and tabs escaped, and users pass them back that way.
    let accepted: Vec<String> =
        args.package.accept.iter().map(|name| name.replace("\\n", "\n").replace("\\t", "\t")).collect();
    let (cache, timeout) = (cache.clone()?, args.package.timeout);
    let order = PackageOrder { program: &program, accepted: &accepted, origins, cache: &cache, timeout };
    let failed = |error| failure(&error);
    if args.package.prepare {
        let shipped = staged(|on_stage| suture_builder::prepare_package(order, on_stage));
        return prepared(file, &shipped.map_err(failed)?, console);
    }
    let build = |fix| staged(|on_stage| suture_builder::build_package(order, fix, on_stage)).map_err(failed);
    if let Some(patch) = single_patch(args) {
        let fix = std::fs::read(patch).map_err(|error| failure(&BuildError::input("patch", patch, error)))?;
        let pair = build(Fix::Patch(&fix))?;
        kept.iter().try_for_each(|kept| kept.write(&pair))?;
        let (old, new) =
            (BuildFile { path: file, content: &pair.old }, BuildFile { path: file, content: &pair.new });
        let exit =
            comparison::run(&old, &new, &args.comparison, output.as_ref(), console, Some(&pair.provenance))?;
        tell_of_others(&pair, console);
        return Ok(exit);
    }
    let version = args.package.to.as_deref();
    let series = staged(|on_stage| suture_builder::package_series(order, version, &args.patch, on_stage))
        .map_err(failed)?;
    let fix = version.is_none().then(|| series.fix(&series.whole())).transpose().map_err(failed)?;
    let whole = version.map_or(Fix::Patch(fix.as_deref().unwrap_or_default()), Fix::Version);
    let pair = staged(|on_stage| {
        // The stages before the builds have been shown.
        suture_builder::build_package(order, whole, &mut |stage| {
            if !matches!(stage, Stage::FindingSources | Stage::Preparing) {
                on_stage(stage);
            }
        })
    });
    if args.if_changed && matches!(pair, Err(BuildError::Package(PackageError::Unchanged { .. }))) {
        return unchanged(file, console);
    }
    let job = series::Job {
        series: &series,
        artifact: file,
        comparison: &args.comparison,
        output: output.as_ref(),
        kept: kept.as_ref(),
    };
    job.run(
        pair.map_err(failed)?,
        fix.or_else(|| series.changes.clone()),
        &mut |fix| suture_builder::build_package(order, Fix::Patch(fix), &mut |_| ()),
        console,
    )
}

/// The answer of `--prepare`.
fn prepared(file: &Path, package: &Shipped, console: &Console) -> Result<Exit, Failure> {
    let file = file.display().to_string();
    let document = serde_json::json!({ "schema": 1, "artifact": file, "package": package });
    let Shipped { source, version, accepted, .. } = package;
    let except = if accepted.is_empty() { "" } else { ", except for what was accepted" };
    console.answer(&document, |_| {
        format!("{file} is ready for a fix: a new build of {source} {version} equals it{except}\n")
    })?;
    Ok(Exit::Done)
}

fn origins(args: &PackageArgs) -> Result<Origins<'_>, Failure> {
    let directory = args.sources.as_deref();
    if let Some(directory) = directory {
        std::fs::read_dir(directory).map_err(|error| {
            Failure::usage(format!("`{}` can't be read", directory.display()))
                .why(&error)
                .help("--sources takes a directory")
        })?;
    }
    Ok(Origins { directory, archives: &args.archives, buildinfo: args.buildinfo.as_deref(), cache: None })
}

/// Finds the program to patch: its path in the package, and the content that runs.
fn program(args: &PackageArgs, origins: Origins<'_>) -> Result<Program, Failure> {
    let file = args.installed.as_ref().map(|file| file.canonicalize().unwrap_or_else(|_| file.clone()));
    let selection = args.processes.selection();
    let process = if selection.is_empty() { None } else { Some(processes::of_one_program(&selection)?) };
    let file = match (&args.package, process, file) {
        (Some(package), ..) => {
            let file = args.installed.as_deref();
            return suture_builder::program_of(package, file, origins).map_err(|error| failure(&error));
        }
        (None, Some(pid), file) => return of_process(pid, file.as_deref()),
        (None, None, file) => file.unwrap_or_default(),
    };
    let content = files::read(&file, ROLE)?;
    Ok(Program::installed(file, content))
}
