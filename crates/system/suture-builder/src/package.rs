//! Two builds of a program that a distribution has shipped: as it runs, and with a fix.
//!
//! ```text
//!  program ─► package and version ─► its source, and a build root with its build dependencies
//!                │ the distribution's own rules; the linker keeps relocations      ─► twin
//!                │ proof: the twin equals the shipped program in every loaded byte
//!                └ the same build with the fix                                     ─► new build
//! ```
//!
//! Nothing is built or installed in the user's system. Builds stay in the build root, for the next
//! file or the next fix. [`Distribution`] is the interface to one family of distributions.

mod built;
mod debian;
mod distribution;
pub mod dnf;
mod jar_coverage;
mod jars;
mod line_numbers;
pub mod maven;
mod program;
mod proof;
mod root;
mod stamps;
mod suite;
pub(crate) mod tool;

use std::path::{Path, PathBuf};
use std::time::Duration;

use sha2::{Digest as _, Sha256};

use crate::crate_hashes::Pass;
use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;
use crate::package_file::PackageFile;
use crate::provenance::{Provenance, Shipped};
use crate::series::{self, Series};
use crate::{Pair, Stage, artifact, patch};
use built::Built;
use debian::Debian;
pub(crate) use debian::release::fetch as fetch_packages;
pub use debian::{
    Installed, Listing, News, Offers, System, Upgrade, Waiting, installed, is_newer, is_rebuild, news,
    update_cves, upstream_repository,
};
pub use distribution::Origins;
use distribution::{Distribution, Package};
pub use jars::{Jars, Release, source_change};
pub(crate) use maven::release::fetch as fetch_jars;
pub use program::{Program, program_of};
use root::Root;
pub use suite::test_package;

/// The program to build again, and where its ingredients come from.
#[derive(Debug, Clone, Copy)]
pub struct PackageOrder<'a> {
    /// The program or the library as it runs.
    pub program: &'a Program,
    /// Names of functions, objects and texts in which the twin may differ from it.
    pub accepted: &'a [String],
    /// Where sources and build dependencies come from.
    pub origins: Origins<'a>,
    /// Where build roots are kept for the next time.
    pub cache: &'a Path,
    /// How long one build of the package may take.
    pub timeout: Duration,
}

/// A change of a package's source.
#[derive(Debug, Clone, Copy)]
pub enum Fix<'a> {
    /// A unified diff against the source as the package builds it.
    Patch(&'a [u8]),
    /// The source of another version of the package.
    Version(&'a str),
}

/// A fix that has been read or fetched.
enum Change {
    Patch(Vec<u8>),
    Version(Package),
}

/// Builds the twin and proves it, before there is a fix. A later [`build_package`] starts from it.
pub fn prepare_package(
    order: PackageOrder<'_>,
    on_stage: &mut dyn FnMut(Stage),
) -> Result<Shipped, BuildError> {
    watched(on_stage, |watch, on_stage| {
        Job::run(watch, order, None, on_stage, |job, on_stage| {
            job.twin(on_stage)?;
            Ok(job.shipped(Vec::new()))
        })
    })
}

/// Builds the twin, proves it, and builds the package with the fix. `on_stage` is told the progress.
///
/// Whatever fails, the system and its processes stay as they were.
pub fn build_package(
    order: PackageOrder<'_>,
    fix: Fix<'_>,
    on_stage: &mut dyn FnMut(Stage),
) -> Result<Pair, BuildError> {
    watched(on_stage, |watch, on_stage| {
        let version = if let Fix::Version(version) = fix { Some(version) } else { None };
        Job::run(watch, order, version, on_stage, |job, on_stage| job.pair(&job.change(fix)?, on_stage))
    })
}

/// The patches of another `version` of the package, or else those in `files`.
pub fn package_series(
    order: PackageOrder<'_>,
    version: Option<&str>,
    files: &[PathBuf],
    on_stage: &mut dyn FnMut(Stage),
) -> Result<Series, BuildError> {
    watched(on_stage, |watch, on_stage| {
        let patches = if version.is_some() { Vec::new() } else { series::read_all(files)? };
        let Job { distribution, package, root, .. } = Job::start(watch, order, version, &Debian, on_stage)?;
        let Some(version) = version else {
            return Series::new(&distribution.unpack(watch, &root, &package)?, patches);
        };
        distribution.series(
            watch,
            &root,
            &package,
            &distribution.other_version(watch, &root, &package, version, order.origins)?,
        )
    })
}

pub(crate) fn watched<T>(
    on_stage: &mut dyn FnMut(Stage),
    work: impl FnOnce(&Watch, &mut dyn FnMut(Stage)) -> Result<T, BuildError>,
) -> Result<T, BuildError> {
    let watch = Watch::begin().map_err(BuildError::doing("watching for signals"))?;
    watch.staged(on_stage, |on_stage| work(&watch, on_stage))
}

/// An order whose build root is ready.
struct Job<'a> {
    watch: &'a Watch,
    order: PackageOrder<'a>,
    distribution: &'a dyn Distribution,
    package: Package,
    root: Root,
}

impl<'a> Job<'a> {
    /// Does work that needs the twin. If that differs, the work is repeated in the environment that the distribution has recorded.
    fn run<T>(
        watch: &'a Watch,
        order: PackageOrder<'a>,
        version: Option<&str>,
        on_stage: &mut dyn FnMut(Stage),
        work: impl Fn(&Self, &mut dyn FnMut(Stage)) -> Result<T, BuildError>,
    ) -> Result<T, BuildError> {
        let job = Self::start(watch, order, version, &Debian, on_stage)?;
        let mut result = work(&job, on_stage);
        // The next job may want the same root.
        let Self { distribution, package, root, .. } = job;
        drop(root);
        let may_improve = matches!(&result, Err(BuildError::Package(PackageError::NoTwin(difference)))
            if difference.substitutes.as_ref().is_none_or(|missing| !missing.is_empty()));
        if !may_improve || !order.origins.fetches_history {
            return result;
        }
        on_stage(Stage::FetchingHistory);
        let mut history = distribution.fetch_history(watch, &package, order.origins, order.cache)?;
        match history.has_grown.then(|| Self::start(watch, order, version, distribution, on_stage)) {
            Some(Ok(job)) => result = work(&job, on_stage),
            // The first twin stays in use, so that its differences can still be accepted.
            Some(Err(error)) => {
                distribution.forget_history(&package, order.cache);
                let BuildError::Package(error) = error else { return Err(error) };
                let words = error.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
                history.failure = Some(format!("the recorded environment can't be made, because {words}"));
            }
            None => {}
        }
        if let Err(BuildError::Package(PackageError::NoTwin(difference))) = &mut result {
            difference.unfetched = history.failure;
        }
        result
    }

    fn start(
        watch: &'a Watch,
        order: PackageOrder<'a>,
        version: Option<&str>,
        distribution: &'a dyn Distribution,
        on_stage: &mut dyn FnMut(Stage),
    ) -> Result<Self, BuildError> {
        let program = order.program;
        artifact::check_runtime(&program.file, &program.content)?;
        proof::parse(&program.file, &program.content)?;
        let package = program.package(distribution)?;
        if !nix::unistd::geteuid().is_root() {
            return Err(PackageError::NotRoot.into());
        }
        crate::require_sandbox()?;
        // Tools that run in other directories are given this path.
        let cache = std::path::absolute(order.cache)
            .map_err(|error| BuildError::input("cache", order.cache, error))?;
        on_stage(Stage::FindingSources);
        distribution.check_sources(watch, &package, version, order.origins, &cache)?;
        on_stage(Stage::Preparing);
        let root = distribution.prepare(watch, &package, &program.content, order.origins, &cache)?;
        Ok(Self { watch, order, distribution, package, root })
    }

    /// The proven twin, with the build-id of the shipped program.
    fn twin(&self, on_stage: &mut dyn FnMut(Stage)) -> Result<Vec<u8>, BuildError> {
        let Self { watch, order, distribution, package, root } = self;
        let mut build = |stage| {
            let built = Built::as_shipped(root);
            if !built.exists() {
                on_stage(stage);
                distribution.unpack(watch, root, package)?;
                built.fill(|into| distribution.build(watch, root, Pass::Old, order.timeout, into))?;
            }
            built.read(&package.name, &order.program.file)
        };
        let prove = |made: &[u8]| {
            proof::proven(order.program, made, order.accepted, package, distribution.substitutes(root))
        };
        let made = build(Stage::BuildingTwin)?;
        let result = prove(&made);
        let adopt = || {
            stamps::adopt(root, &made, &order.program.content)
                .map_err(BuildError::doing("adjusting the headers of the build root"))
        };
        if matches!(result, Err(BuildError::Package(PackageError::NoTwin(_)))) && adopt()? {
            return prove(&build(Stage::AdoptingVersions)?);
        }
        result
    }

    fn change(&self, fix: Fix<'_>) -> Result<Change, BuildError> {
        let Self { watch, order, distribution, package, root } = self;
        Ok(match fix {
            Fix::Patch(diff) => Change::Patch(diff.to_vec()),
            Fix::Version(version) => {
                Change::Version(distribution.other_version(watch, root, package, version, order.origins)?)
            }
        })
    }

    /// The text that identifies a change.
    fn text(&self, change: &Change) -> Result<Vec<u8>, BuildError> {
        match change {
            Change::Patch(patch) => Ok(patch.clone()),
            Change::Version(other) => self.distribution.description(&self.root, other),
        }
    }

    /// Unpacks the source, and changes it.
    fn unpack_with(&self, change: &Change) -> Result<(), BuildError> {
        let Self { watch, distribution, package, root, .. } = self;
        let tree = distribution.unpack(watch, root, package)?;
        let before = line_numbers::Sources::read(watch, &tree)?;
        match change {
            Change::Patch(patch) => patch::apply(watch, &tree, &root.temporary(), patch)?,
            Change::Version(other) => distribution.replace(watch, root, &tree, other)?,
        }
        before.restore_numbers(watch, &tree)
    }

    fn pair(&self, change: &Change, on_stage: &mut dyn FnMut(Stage)) -> Result<Pair, BuildError> {
        let Self { watch, order, distribution, package, root } = self;
        let fix = self.text(change)?;
        // Earlier releases have kept builds with other line numbers, which a reviewer wouldn't get.
        let fixed = Built::with_fix(root, &format!("{}-numbered", hex::encode(Sha256::digest(&fix))));
        if let (Change::Patch(patch), false) = (change, fixed.exists() || Built::as_shipped(root).exists()) {
            // A wrong patch is refused before anybody waits for the twin.
            patch::check(watch, &distribution.unpack(watch, root, package)?, &root.temporary(), patch)?;
        }
        let old = self.twin(on_stage)?;
        if !fixed.exists() {
            on_stage(Stage::BuildingNew);
            self.unpack_with(change)?;
            fixed.fill(|into| distribution.build(watch, root, Pass::New, order.timeout, into))?;
        }
        let file = &order.program.file;
        let new = fixed.read(&package.name, file)?;
        let changed = fixed.changed_since(watch, &Built::as_shipped(root))?;
        let (this, others): (Vec<_>, Vec<_>) =
            changed.into_iter().partition(|changed| changed.is(&package.name, file));
        if this.is_empty() {
            return Err(PackageError::Unchanged { file: file.clone(), others }.into());
        }
        let update = match change {
            Change::Patch(_) => None,
            Change::Version(other) => Some(other.version.clone()),
        };
        let provenance = Provenance::of_package(
            &|command| root.ask(command),
            (Shipped { update, ..self.shipped(others) }, &distribution.description(root, package)?),
            (distribution.command(), &root.build_path, file),
            &fix,
            (&old, &new),
        );
        Ok(Pair { old, new, provenance })
    }

    fn shipped(&self, also_changed: Vec<PackageFile>) -> Shipped {
        let Package { name, source, version, .. } = self.package.clone();
        Shipped {
            package: name,
            source,
            version,
            update: None,
            accepted: self.order.accepted.to_vec(),
            also_changed,
        }
    }
}
