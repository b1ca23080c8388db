//! `suture build --source DIR --patch FILE --run CMD --artifact PATH`.

mod jar;
mod package;
mod series;

use std::path::{Path, PathBuf};

use suture_builder::series::Series;
use suture_builder::{BuildError, Builds, Order, Pair, Recipe, Stage};
use suture_host::builds::{Tree, failure, place_of_build, running};
use suture_host::comparison::{BuildFile, PROJECT_FILE};
use suture_host::{Failure, files};

use super::comparison;
use crate::args::{BuildArgs, ComparisonArgs, ProjectArgs};
use crate::console::{Console, Progress};
use crate::exit::Exit;
use crate::output::{Kind, Output};

pub(super) fn run(args: &BuildArgs, console: &Console) -> Result<Exit, Failure> {
    let ProjectArgs { source: own_tree, run, artifact, running: runs } = &args.project;
    if own_tree.is_none() && runs.is_none() {
        return package::run(args, console);
    }
    let failed = |error| failure(&error);
    let running = runs.as_deref().map(|named| running(named, artifact.as_deref())).transpose()?;
    let recipe = || Recipe::of(running.as_deref().unwrap_or_default());
    let tree = Tree::of(own_tree.as_deref(), running.as_deref())?;
    let source = tree.path();
    let run = run.clone().map_or_else(|| recipe()?.command(own_tree.is_some()), Ok).map_err(failed)?;
    let artifact =
        &artifact.clone().map_or_else(|| recipe().map(|own| own.artifact()), Ok).map_err(failed)?;
    let comparison = with_project_marks(&args.comparison, source);
    let patches: Vec<&Path> = args.patch.iter().map(PathBuf::as_path).collect();
    let output = comparison::output(args.output.as_deref(), &patches, &comparison)?;
    let kept = args.keep.as_deref().map(|directory| Kept::new(directory, artifact)).transpose()?;
    let order = Order {
        source,
        patch: single_patch(args).unwrap_or(source),
        run: &run,
        artifact,
        directory: None,
        environment: None,
        flags: None,
        running: running.as_deref(),
    };
    let artifact = &place_of_build(runs.as_deref(), artifact);
    if single_patch(args).is_none() && args.modules.is_empty() {
        let of_files = || Series::of_files(source, &args.patch);
        let series = args.commits.as_ref().map_or_else(of_files, |range| Series::of_commits(source, range));
        let (series, whole) =
            series.and_then(|series| series.fix(&series.whole()).map(|fix| (series, fix))).map_err(failed)?;
        let mut builds = staged(|on_stage| Builds::start(order, &whole, on_stage)).map_err(failed)?;
        let pair = staged(|on_stage| builds.with(&whole, on_stage)).map_err(failed)?;
        let job = series::Job {
            series: &series,
            artifact,
            comparison: &comparison,
            output: output.as_ref(),
            kept: kept.as_ref(),
        };
        return job.run(pair, Some(whole), &mut |fix| builds.with(fix, &mut |_| ()), console);
    }
    let pair = if args.modules.is_empty() {
        staged(|on_stage| suture_builder::build(order, on_stage)).map_err(failed)?
    } else {
        let place = output.as_ref().map(place_of_fix).transpose()?;
        let progress = Progress::step("fetching both versions");
        let fix = match recipe() {
            Err(_) if suture_builder::has_locked_crates(source) && !args.only.is_empty() => {
                return Err(Failure::usage("a crate is updated as a whole").help("leave --only out"));
            }
            Err(_) if suture_builder::has_locked_crates(source) => {
                suture_builder::update_crates(source, &args.modules)
            }
            recipe => recipe.and_then(|own| own.fix(&args.modules, &args.only, own_tree.as_deref())),
        };
        let fix = fix.map_err(failed)?;
        drop(progress);
        // It is written before the builds, because a fix that fails is the start of one by hand.
        if let Some(place) = place {
            place.write(&fix)?;
            console.note(&format!("the fix is in {}", place.path().display()));
        }
        match staged(|on_stage| Builds::start(order, &fix, on_stage)?.with(&fix, on_stage)) {
            Err(BuildError::SameArtifact { .. }) if args.if_changed => return unchanged(artifact, console),
            pair => pair.map_err(failed)?,
        }
    };
    if let Some(kept) = &kept {
        kept.write(&pair)?;
    }
    let old = BuildFile { path: artifact, content: &pair.old };
    let new = BuildFile { path: artifact, content: &pair.new };
    comparison::run(&old, &new, &comparison, output.as_ref(), console, Some(&pair.provenance))
}

/// The answer of `--if-changed`.
fn unchanged(file: &Path, console: &Console) -> Result<Exit, Failure> {
    let document = serde_json::json!({ "schema": 1, "id": null, "unchanged": true });
    console
        .answer(&document, |_| format!("the update doesn't change {}\n", file.display()))
        .map(|()| Exit::Done)
}

/// A fix that Suture has made lies beside its delta.
fn place_of_fix(delta: &Output) -> Result<Output, Failure> {
    Output::new(&delta.path().with_added_extension("patch"), Kind::Fix, [])
}

/// Shows each stage of `work`.
pub(super) fn staged<T>(work: impl FnOnce(&mut dyn FnMut(Stage)) -> T) -> T {
    let mut progress = None;
    work(&mut |stage| drop(progress.replace(Progress::step(&stage.to_string()))))
}

fn tell_of_others(pair: &Pair, console: &Console) {
    for other in pair.provenance.package.iter().flat_map(|package| &package.also_changed) {
        console.note(&format!("the fix also changes {other}; make its delta with --installed"));
    }
}

/// The fix, unless it is a series or an update.
fn single_patch(args: &BuildArgs) -> Option<&Path> {
    args.patch.first().filter(|patch| args.patch.len() == 1 && !patch.is_dir()).map(PathBuf::as_path)
}

/// Defaults `--critical` to the `suture.toml` in the source tree.
fn with_project_marks(args: &ComparisonArgs, source: &Path) -> ComparisonArgs {
    let of_project = Some(source.join(PROJECT_FILE)).filter(|path| path.exists());
    ComparisonArgs { critical: args.critical.clone().or(of_project), ..args.clone() }
}

/// Where the two builds are kept, as `NAME.old` and `NAME.new`.
struct Kept {
    old: Output,
    new: Output,
}

impl Kept {
    fn new(directory: &Path, artifact: &Path) -> Result<Self, Failure> {
        std::fs::create_dir_all(directory).map_err(|error| {
            Failure::unexpected(format!("`{}` can't be made", directory.display())).why(&error)
        })?;
        let name = artifact.file_name().unwrap_or(artifact.as_os_str()).to_string_lossy();
        let output = |which| Output::new(&directory.join(format!("{name}.{which}")), Kind::Build, []);
        Ok(Self { old: output("old")?, new: output("new")? })
    }

    fn write(&self, pair: &Pair) -> Result<(), Failure> {
        for (output, content) in [(&self.old, &pair.old), (&self.new, &pair.new)] {
            output.write(content)?;
            files::make_executable(output.path())?;
        }
        Ok(())
    }
}
