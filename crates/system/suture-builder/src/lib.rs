//! Runs the build of a project twice, without and with a fix, and captures where the result came
//! from.
//!
//! ```text
//!  source tree ──copy──► scratch tree, mounted over the source tree's own path
//!                          │ the user's command, compilers wrapped       ─► old build
//!                          │ patch
//!                          │ the same command again                      ─► new build
//!                          └ tools, digests, command                     ─► provenance
//! ```
//!
//! The user's tree is only read. While the command runs, the copy is bind-mounted at the *same
//! path* in a private mount namespace. Debug information, assertions and build caches thus contain
//! their usual paths, and a reproducible build matches the deployed one. To reproduce it from a
//! tree elsewhere, pass that path and the recorded environment variables.
//!
//! The flags that the comparison needs come from wrappers of the compilers, found first in `PATH`:
//! that reaches make, cmake, meson, autotools and cargo alike, whatever they do with `CFLAGS`.
//!
//! Only the user's own tree, command and patch are built with the user's rights. All other builds run in a sandbox.
#![forbid(unsafe_code)]

mod artifact;
mod build_path;
pub mod cache;
mod cargo_settings;
pub mod changes;
pub mod cleanup;
mod command;
mod coverage;
mod crate_hashes;
mod crate_lock;
mod crate_versions;
mod environment;
mod error;
pub mod go;
mod interrupt;
mod isolated;
mod module_fix;
mod package;
mod package_file;
mod parts;
pub mod patch;
mod provenance;
mod release;
mod revision;
mod rewrite;
mod running;
mod sandbox;
mod scratch;
pub mod series;
mod test_build;
pub mod test_run;
mod tree;
mod twin;
pub mod update;
mod wrappers;

pub use coverage::{Coverage, is_among_tests};
pub use crate_versions::{has_locked_crates, update_crates};
pub use error::go::explained;
pub use error::{BuildError, GoError, PackageError, PortError, TwinDifference};
pub use go::identify::Identified;
pub use go::modules::newest_go_release;
pub use go::recipe::Recipe;
pub use go::versions::ModuleChange;
pub use module_fix::{ModuleFix, Unmet};
pub use package::{
    Fix, Installed, Jars, Listing, News, Offers, Origins, PackageOrder, Program, Release, System, Upgrade,
    Waiting, build_package, installed, is_newer, is_rebuild, news, package_series, prepare_package,
    program_of, source_change, test_package, update_cves, upstream_repository,
};
pub use package::{dnf, maven};
pub use package_file::PackageFile;
pub use provenance::{Provenance, Record, Shipped, Tool};
pub use rewrite::{Decisions, Rewritten};
pub use sandbox::entry::{ENTRY_COMMAND, enter_sandbox};
pub use sandbox::{downloader, require_sandbox};

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate_hashes::Pass;
use go::modules::Copies;
use interrupt::Watch;
use isolated::Isolated;
use parts::Parts;
use scratch::Scratch;
use suture_go::shipped::Proof;
use wrappers::FlagMode;

/// The inputs and options of a build.
#[derive(Debug, Clone, Copy)]
pub struct Order<'a> {
    /// The source tree, without the fix.
    pub source: &'a Path,
    /// The fix, a unified diff.
    pub patch: &'a Path,
    /// The command, for a shell in the source tree.
    pub run: &'a str,
    /// The file that the command builds, relative to the source tree.
    pub artifact: &'a Path,
    /// The path at which the tree is built. Defaults to its own path.
    pub directory: Option<&'a Path>,
    /// The build variables to set. The other build variables are unset. Defaults to those of this
    /// process.
    pub environment: Option<&'a BTreeMap<String, String>>,
    /// The recorded flags, when an earlier build is reproduced.
    pub flags: Option<&'a [String]>,
    /// The content of the running build. The build without the fix must match it.
    pub running: Option<&'a [u8]>,
    /// Its record, if it is a Go program. Reading that of a large one takes seconds.
    pub recorded: Option<&'a Recipe<'a>>,
}

/// Two builds of one program.
#[derive(Debug)]
pub struct Pair {
    /// The build without the fix: content of the file.
    pub old: Vec<u8>,
    /// The build with the fix.
    pub new: Vec<u8>,
    /// Where they come from.
    pub provenance: Provenance,
}

/// The current stage, for progress output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Finding out whether the sources of a package can be had.
    FindingSources,
    /// Getting the source of a package and a root directory in which it can be built.
    Preparing,
    /// Building a package as it was shipped.
    BuildingTwin,
    /// Building it again, with the versions of libraries that the shipped program names.
    AdoptingVersions,
    /// Fetching the record of a package's build, because the twin differs.
    FetchingHistory,
    /// Downloading two published versions of a jar.
    FetchingJars,
    /// Copying and digesting the source tree.
    Copying,
    /// Building without the fix.
    BuildingOld,
    /// Building with the fix.
    BuildingNew,
}

impl std::fmt::Display for Stage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::FindingSources => "looking for the sources of the package",
            Self::Preparing => "getting the source of the package and what its build needs",
            Self::FetchingHistory => "fetching the record of its build, because the rebuild differs",
            Self::BuildingTwin => "building the package as it was shipped",
            Self::AdoptingVersions => "building it again, with the library versions that the program names",
            Self::FetchingJars => "fetching both versions of the jar",
            Self::Copying => "copying the source tree",
            Self::BuildingOld => "building without the fix",
            Self::BuildingNew => "building with the fix",
        })
    }
}

/// Makes both builds and reports progress to `on_stage`.
///
/// Fails if an input is missing, the patch doesn't apply, the command fails, or the artifact lacks
/// what the comparison needs. The source tree is never changed. A termination signal stops the
/// builds and is returned as an error.
pub fn build(order: Order<'_>, on_stage: &mut dyn FnMut(Stage)) -> Result<Pair, BuildError> {
    Builds::both(order, on_stage).map(|(_, pair)| pair)
}

/// A copy of a source tree that has been built without a fix, and can be built with one after another.
pub struct Builds {
    scratch: Scratch,
    watch: Watch,
    run: String,
    artifact: PathBuf,
    old: Vec<u8>,
    provenance: Provenance,
    /// The fix that the copy has now, and after it any rewrite.
    applied: Vec<Vec<u8>>,
    modules: Copies,
    isolated: Option<Isolated>,
    /// How a Go program matches the running one, unless it is identical.
    proof: Option<Proof>,
    /// The main package, if only some packages are built.
    parts: Option<Parts>,
    /// Why only some packages are built, if so.
    pub why_partial: Option<String>,
}

impl Builds {
    /// As [`build`], and keeps the copy.
    pub fn both(order: Order<'_>, on_stage: &mut dyn FnMut(Stage)) -> Result<(Self, Pair), BuildError> {
        let fix =
            std::fs::read(order.patch).map_err(|error| BuildError::input("patch", order.patch, error))?;
        let mut builds = Self::start(order, &fix, on_stage)?;
        builds.with(&fix, on_stage).map(|pair| (builds, pair))
    }

    /// Builds without a fix. One that doesn't apply, as `fix` may not, is refused before that.
    ///
    /// The builds run in the sandbox if they repeat a record, or if the fix is one of [`update_crates`].
    pub fn start(order: Order<'_>, fix: &[u8], on_stage: &mut dyn FnMut(Stage)) -> Result<Self, BuildError> {
        if order.is_foreign() || !crate_versions::split(fix).1.is_empty() {
            return Self::start_sandboxed(order, fix, on_stage);
        }
        Self::begin(order, fix, false, on_stage)
    }

    /// The same for a fix that was fetched. The builds always run in the sandbox.
    pub fn start_sandboxed(
        order: Order<'_>,
        fix: &[u8],
        on_stage: &mut dyn FnMut(Stage),
    ) -> Result<Self, BuildError> {
        Self::start_with_parts(order, fix, BTreeSet::new(), on_stage)
    }

    fn begin(
        order: Order<'_>,
        fix: &[u8],
        is_sandboxed: bool,
        on_stage: &mut dyn FnMut(Stage),
    ) -> Result<Self, BuildError> {
        let watch = Watch::begin().map_err(BuildError::doing("watching for signals"))?;
        let artifact = checked_artifact(order.artifact)?;
        order.running.map_or(Ok(()), |running| artifact::check_runtime(&artifact, running))?;
        let source = order
            .source
            .canonicalize()
            .map_err(|error| BuildError::input("source tree", order.source, error))?;
        let directory = order.directory.map_or_else(
            || Ok(order.recorded_directory().unwrap_or_else(|| source.clone())),
            build_path::checked,
        )?;
        let environment = order.environment.map_or_else(environment::of_process, Clone::clone);
        environment::check(&environment)?;
        if is_sandboxed {
            require_sandbox()?;
        }

        let mut parts = order.recipe().map(|recipe| Parts::of(&recipe)).transpose()?.flatten();

        let (scratch, isolated, mut old, provenance, proof) = watch.staged(on_stage, |on_stage| {
            on_stage(Stage::Copying);
            if order.flags.is_some() {
                crate_versions::check_shown(&watch, &source, fix)?;
            }
            let (fix, _) = crate_versions::split(fix);
            let mut scratch = Scratch::new(
                &watch,
                &source,
                directory,
                environment,
                FlagMode::recorded(order.flags),
                is_sandboxed,
            )?;
            let mut modules = Copies::default();
            modules.add(&watch, &scratch.tree(), fix)?;
            if !modules.is_empty() && !scratch.has_namespace() && !is_sandboxed {
                return Err(GoError::NoNamespace.into());
            }
            if !fix.is_empty() || !is_sandboxed {
                patch::check(&watch, &scratch.tree(), &scratch.path("patch"), fix)?;
            }
            modules.remove()?;
            let order = Order { source: &source, ..order };
            let mut isolated = is_sandboxed.then(|| Isolated::new(&watch, &scratch, &order)).transpose()?;
            on_stage(Stage::BuildingOld);
            parts::prepare(&watch, &mut scratch, (isolated.as_mut(), parts.as_ref()), &[])?;
            parts::complete(&watch, &mut scratch, (isolated.as_mut(), parts.as_mut()), &[])?;
            artifact::remove_if_go(&scratch, &artifact)?;
            let earlier = artifact::made_at(&scratch, &artifact);
            let mut provenance = Provenance::capture(&scratch, revision::of(&source), order.run, &artifact);
            command::run(&watch, &scratch, order.run, "without the fix")?;
            let mut old = artifact::take(&scratch, &artifact, earlier)?;
            let mut proof = twin::proof(&old, order.running);
            if let Some(stamped) = proof
                .as_ref()
                .filter(|proof| proof.difference().is_none())
                .and_then(|proof| order.stamped_command(&proof.stamps))
            {
                artifact::remove_if_go(&scratch, &artifact)?;
                command::run(&watch, &scratch, &stamped, "without the fix")?;
                (old, provenance.command) = (artifact::take(&scratch, &artifact, None)?, stamped);
                proof = twin::proof(&old, order.running);
            }
            Ok((scratch, isolated, old, provenance, proof))
        })?;
        if let Some(running) = order.running {
            let go_command = go::is_go(&old).then(|| provenance.command.clone());
            let differs =
                |why| BuildError::NotTheRunningBuild { artifact: artifact.clone(), why, go_command };
            old = twin::adopt(old, running, proof.as_ref(), parts.as_mut()).map_err(differs)?;
        }
        let (run, modules, applied) = (provenance.command.clone(), Copies::default(), Vec::new());
        Ok(Self {
            scratch,
            watch,
            run,
            artifact,
            old,
            provenance,
            applied,
            modules,
            isolated,
            proof,
            parts,
            why_partial: None,
        })
    }

    /// How the build without a fix was made, if it is a Go program.
    fn recipe(&self) -> Result<Recipe<'_>, BuildError> {
        Ok(Recipe::of(go::rebuilt(&self.old))?.as_in(&self.run))
    }

    /// Takes the last fix out, and builds with this one.
    pub fn with(&mut self, fix: &[u8], on_stage: &mut dyn FnMut(Stage)) -> Result<Pair, BuildError> {
        self.undo()?;
        self.add_and_build(crate_versions::split(fix).0, fix, on_stage)
    }

    fn undo(&mut self) -> Result<(), BuildError> {
        while let Some(last) = self.applied.pop() {
            self.watch.staged(&mut |_| (), |_| {
                patch::undo(&self.watch, &self.scratch.tree(), &self.scratch.path("patch"), &last)
            })?;
        }
        Ok(())
    }

    /// Adds a change to the copy. The record names `fix`.
    fn add_and_build(
        &mut self,
        change: &[u8],
        fix: &[u8],
        on_stage: &mut dyn FnMut(Stage),
    ) -> Result<Pair, BuildError> {
        let Self { scratch, watch, applied, modules, isolated, parts, .. } = self;
        watch.staged(on_stage, |on_stage| {
            on_stage(Stage::BuildingNew);
            modules.add(watch, &scratch.tree(), change)?;
            patch::apply_and_keep(watch, &scratch.tree(), &scratch.path("patch"), change)?;
            applied.push(change.to_vec());
            scratch.wrap(scratch.flag_mode().with_fix(change), Pass::New)?;
            parts::prepare(watch, scratch, (isolated.as_mut(), parts.as_ref()), modules.mounts())
        })?;
        self.watch.during(Stage::BuildingNew, || self.check_surfaces())?;
        let Self { scratch, watch, run, artifact, modules, isolated, parts, .. } = self;
        let new = watch.during(Stage::BuildingNew, || {
            let script = if isolated.is_some() { run.clone() } else { modules.around(run) };
            parts::complete(watch, scratch, (isolated.as_mut(), parts.as_mut()), modules.mounts())?;
            artifact::remove_if_go(scratch, artifact)?;
            command::run(watch, scratch, &script, "with the fix")?;
            artifact::take(scratch, artifact, None)
        })?;
        let Self { artifact, old, provenance, .. } = self;
        if go::rebuilt(old) == new {
            return Err(BuildError::SameArtifact { artifact: artifact.clone() });
        }
        Ok(Pair { provenance: provenance.with_builds(fix, old, &new), old: old.clone(), new })
    }
}

/// Checks that the artifact's path stays inside the tree.
fn checked_artifact(path: &Path) -> Result<PathBuf, BuildError> {
    use std::path::Component;
    let stays = path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
    if stays && path.file_name().is_some() {
        Ok(path.to_owned())
    } else {
        Err(BuildError::ArtifactOutside { artifact: path.to_owned() })
    }
}

impl Watch {
    /// As [`Self::staged`], for more work of a stage that was reported already.
    fn during<T>(&self, stage: Stage, work: impl FnOnce() -> Result<T, BuildError>) -> Result<T, BuildError> {
        self.staged(&mut |_| (), |on_stage| {
            on_stage(stage);
            work()
        })
    }

    /// Runs `work`. If a signal ends it, the error names the signal and the stage.
    fn staged<T>(
        &self,
        on_stage: &mut dyn FnMut(Stage),
        work: impl FnOnce(&mut dyn FnMut(Stage)) -> Result<T, BuildError>,
    ) -> Result<T, BuildError> {
        let mut current = Stage::Copying;
        let result = work(&mut |stage| {
            current = stage;
            on_stage(stage);
        });
        self.caught()
            .map_or(result, |signal| Err(BuildError::Interrupted { signal: signal.as_str(), stage: current }))
    }
}
