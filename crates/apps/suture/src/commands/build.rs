//! `suture build`: runs the build pipeline, writes the files that were asked for, and prints the outcome.

mod series;

use std::path::{Path, PathBuf};

use suture_builder::{Pair, Shipped};
use suture_host::pipeline::{self, Observer, Outcome, single_patch};
use suture_host::{Failure, files};

use super::comparison;
use crate::args::BuildArgs;
use crate::console::{Console, Spinner};
use crate::exit::Exit;
use crate::output::{Kind, Output};

pub(super) fn run(args: &BuildArgs, console: &Console) -> Result<Exit, Failure> {
    let patches: Vec<&Path> = args.patch.iter().map(PathBuf::as_path).collect();
    let output = comparison::output(args.output.as_deref(), &patches, &args.comparison)?;
    let output = output.as_ref();
    // A fix that Suture has made lies beside its delta.
    let beside = |delta: &Output| Output::new(&delta.path().with_added_extension("patch"), Kind::Fix, []);
    let fix = output.filter(|_| single_patch(&args.patch).is_none()).map(beside).transpose()?;
    let outcome =
        pipeline::run(&args.request(), &mut Terminal::new(console, args.keep.as_deref(), fix.as_ref()))?;
    let built = match outcome {
        Outcome::Prepared(file, package) => return prepared(&file, &package, console),
        Outcome::Unchanged(file, _) => return unchanged(&file, console),
        Outcome::Built(built) => built,
        Outcome::Ported(..) | Outcome::Release(_) => {
            return Err(Failure::unexpected("the build has answered another request"));
        }
    };
    let exit = match &built.split {
        Some(split) => series::answer(&built, split, output, fix.as_ref(), console)?,
        None => comparison::answer(&built.whole, output, console)?,
    };
    for other in built.also_changed() {
        console.note(&format!("the fix also changes {other}; make its delta with --installed"));
    }
    for component in &built.raised {
        console.note(&format!("the fix contains {} {}", component.name, component.version));
    }
    Ok(exit)
}

/// Carries out the request of a parent process, and leaves the builds in the current directory.
pub(super) fn serve(file: &Path, console: &Console) -> Result<Exit, Failure> {
    let request = serde_json::from_str(&files::read_text(file, "the build request")?).map_err(|error| {
        Failure::usage(format!("`{}` is not a build request", file.display()))
            .why(&error)
            .help("use `suture build`")
    })?;
    let outcome = pipeline::run(&request, &mut Terminal::new(console, Some(Path::new(".")), None))?;
    console.print(&crate::console::in_one_line(&outcome)?).map(|()| Exit::Done)
}

/// The answer of `--if-changed`.
fn unchanged(file: &Path, console: &Console) -> Result<Exit, Failure> {
    let document = serde_json::json!({ "schema": 1, "id": null, "unchanged": true });
    console
        .answer(&document, |_| format!("the update doesn't change {}\n", file.display()))
        .map(|()| Exit::Done)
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

/// Shows the progress, and writes the intermediate results.
struct Terminal<'a> {
    console: &'a Console,
    keep: Option<&'a Path>,
    fix: Option<&'a Output>,
    kept: Option<Kept>,
    progress: Option<Spinner>,
}

impl<'a> Terminal<'a> {
    fn new(console: &'a Console, keep: Option<&'a Path>, fix: Option<&'a Output>) -> Self {
        Self { console, keep, fix, kept: None, progress: None }
    }
}

impl Observer for Terminal<'_> {
    fn step(&mut self, what: &str) {
        self.progress = Some(Spinner::step(what));
    }

    fn comparing(&mut self) {
        self.progress = Some(Spinner::start(comparison::COMPARING));
    }

    fn artifact(&mut self, file: &Path) -> Result<(), Failure> {
        self.kept = self.keep.map(|directory| Kept::new(directory, file)).transpose()?;
        Ok(())
    }

    fn module_fix(&mut self, diff: &[u8]) -> Result<(), Failure> {
        drop(self.progress.take());
        if let Some(place) = self.fix {
            place.write(diff)?;
            self.console.note(&format!("the fix is in {}", place.path().display()));
        }
        Ok(())
    }

    fn builds(&mut self, pair: &Pair) -> Result<(), Failure> {
        self.kept.iter().try_for_each(|kept| kept.write(pair))
    }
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
