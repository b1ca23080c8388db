//! `suture build --source DIR --patch FILE --run CMD --artifact PATH`.

mod jar;
mod package;
mod series;

use std::path::{Path, PathBuf};

use suture_builder::series::Series;
use suture_builder::{BuildError, Builds, Order, Pair, Recipe, Stage};
use suture_elf::runtime::Runtime;
use suture_host::Failure;
use suture_host::audit::act::INTERRUPTED;
use suture_host::engine::jvm;
use suture_host::engine::live::explanation;
use suture_host::files;
use suture_process::TargetProcess;
use tempfile::TempDir;

use super::comparison::{self, BuildFile};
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
        make(order)?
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

/// The source tree of a build.
pub(super) enum Tree<'a> {
    Own(&'a Path),
    /// One that only names the modules of a Go program.
    Derived(TempDir),
}

impl<'a> Tree<'a> {
    pub(super) fn of(own: Option<&'a Path>, running: Option<&[u8]>) -> Result<Self, Failure> {
        if let Some(own) = own {
            return Ok(Self::Own(own));
        }
        let directory = tempfile::tempdir()
            .map_err(|why| Failure::unexpected("no temporary directory can be made").why(&why))?;
        let written =
            Recipe::of(running.unwrap_or_default()).and_then(|recipe| recipe.write_tree(directory.path()));
        written.map(|()| Self::Derived(directory)).map_err(|error| failure(&error))
    }

    pub(super) fn path(&self) -> &Path {
        match self {
            Self::Own(path) => path,
            Self::Derived(directory) => directory.path(),
        }
    }
}

/// A fix that Suture has made lies beside its delta.
fn place_of_fix(delta: &Output) -> Result<Output, Failure> {
    Output::new(&delta.path().with_added_extension("patch"), Kind::Fix, [])
}

fn pid_of(named: &Path) -> Option<i32> {
    named.to_str().and_then(|text| text.parse().ok()).filter(|_| !named.exists())
}

/// The path under which `artifact` is compared. The libraries of a jar lie beside the one that runs.
pub(super) fn place_of_build(running: Option<&Path>, artifact: &Path) -> PathBuf {
    let name = artifact.file_name().unwrap_or_default();
    let jar = running.and_then(|named| match pid_of(named) {
        Some(pid) => jvm::jar(pid, &name.to_string_lossy())
            .map(|(path, _)| Path::new(&format!("/proc/{pid}/cwd")).join(path)),
        None => named.extension().is_some_and(|end| end == "jar").then(|| named.to_owned()),
    });
    jar.map_or_else(|| artifact.to_owned(), |jar| jar.with_file_name(name))
}

/// Reads the running program: the file `named`, or for a PID that process's copy of `artifact`.
pub(super) fn running(named: &Path, artifact: Option<&Path>) -> Result<Vec<u8>, Failure> {
    const ROLE: &str = "the running program";
    let Some(pid) = pid_of(named) else { return files::read(named, ROLE) };
    let name = artifact.and_then(Path::file_name).unwrap_or_default().to_string_lossy();
    if let Some((_, content)) = jvm::jar(pid, &name) {
        return Ok(content);
    }
    let process = examined(pid)?;
    let library = process.modules.iter().find(|module| !module.is_executable && module.name == name);
    let Some(library) = library else { return files::read(Path::new(&format!("/proc/{pid}/exe")), ROLE) };
    // Only root can open a mapping, which works even after its file was replaced.
    let mapped = package::mapped(pid, library.base).filter(|link| link.exists());
    files::read(&mapped.unwrap_or_else(|| format!("/proc/{pid}/root{}", library.path).into()), ROLE)
}

/// Examines the process that a delta is for. Nobody waits for builds that it would refuse.
fn examined(pid: i32) -> Result<TargetProcess, Failure> {
    let process = TargetProcess::examine(pid).map_err(|refusal| {
        explanation::because(Failure::usage(format!("process {pid} can't be examined")), pid, &refusal)
    })?;
    let Some(refusal) = process.unsupported_runtime() else { return Ok(process) };
    let failure = Failure::not_live_patchable(format!("process {pid} can't be patched"));
    Err(explanation::because(failure.with_code(refusal.code()), pid, &refusal))
}

/// Makes both builds, and shows progress.
pub(super) fn make(order: Order<'_>) -> Result<Pair, Failure> {
    staged(|on_stage| suture_builder::build(order, on_stage)).map_err(|error| failure(&error))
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
    let of_project = Some(source.join(comparison::PROJECT_FILE)).filter(|path| path.exists());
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

pub(super) fn failure(error: &BuildError) -> Failure {
    let what = "the two builds can't be made";
    let failure = match error {
        BuildError::Failed { .. } | BuildError::CommandFailed { .. } => Failure::unexpected(what),
        BuildError::Package(error) if error.is_unexpected() => Failure::unexpected(what),
        BuildError::Interrupted { .. } => Failure::unexpected(what).with_code(INTERRUPTED),
        BuildError::UnsupportedRuntime { .. } => Failure::not_live_patchable(what).with_code(Runtime::CODE),
        _ => Failure::usage(what),
    };
    failure.why(error).help(error.help())
}
