//! The build pipeline: builds a program without and with a fix, and compares the builds.
//!
//! ```text
//!  Request ─► project: a source tree ──┬─► one comparison ─────────┬─► Outcome
//!             package: Debian, Maven ──┴─► series: split by CVE ───┘
//! ```
//!
//! `suture build` calls [`run`] itself. `fix`, `propose` and `approve` send the same [`Request`] to a child process.

mod confirm;
mod fixes;
mod judge;
mod package;
mod project;
mod request;
mod rewrite;
mod series;
mod suite;
mod witnesses;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use suture_advisory::recipe::Take;
use suture_builder::series::Verdict;
use suture_builder::{Coverage, PackageFile, Pair, Shipped, Stage};
use suture_fleet_api::software::Component;
use suture_proposal::update::FixStatus;
use suture_proposal::upstream::{PortReview, PortReviews, UpstreamTest, UpstreamTests};

pub use self::request::{Package, PackageFix, Project, ProjectFix, Request, Subject, single_patch};
pub use self::witnesses::{fixed_on_load, obstacles};
use crate::Failure;
use crate::comparison::{BuildFile, Compared, Settings};

/// The hidden command that reads a [`Request`] from a file and prints its [`Outcome`].
pub const COMMAND: &str = "build-request";

/// The result of a request.
#[derive(Debug, Serialize, Deserialize)]
pub enum Outcome {
    /// The twin of this file has been built and proven.
    Prepared(PathBuf, Shipped),
    /// The other version leaves this file as it is.
    Unchanged(PathBuf, Coverage),
    /// The builds have been compared.
    Built(Box<Built>),
    /// The result of each advised fix, and the build with those that go live.
    Ported(Vec<Ported>, Option<Box<Built>>),
    /// The answer to the request for a full update.
    Release(suture_builder::update::release::Packed),
}

/// The result of one fix of [`ProjectFix::Advised`] or [`PackageFix::Advised`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Ported {
    /// Whether it goes live.
    pub status: FixStatus,
    /// If not, the start of a recipe.
    pub draft: Option<Take>,
    /// If so, the results of the tests that come with it.
    pub tests: Vec<UpstreamTest>,
    /// How its port compares with upstream. An open fix has this only if a port could be taken unconfirmed.
    pub review: Option<PortReview>,
    /// Whether it stays open for a reason that may pass, such as a failed download.
    pub may_be_transient: bool,
    /// Whether the release that its advisory names lacks it, or has a regression.
    #[serde(default)]
    pub doubts_release: bool,
    /// The old functions in which a goroutine may stay without lacking this fix.
    #[serde(default)]
    pub unrelated: BTreeSet<String>,
    /// The top-level classes that it changes, if it stays open and they are known.
    #[serde(default)]
    pub classes: BTreeSet<String>,
}

/// The comparisons of a request.
#[derive(Debug, Serialize, Deserialize)]
pub struct Built {
    /// The comparison with the whole fix.
    pub whole: Compared,
    /// The verdict for each CVE, if the fix is a series.
    pub split: Option<Split>,
    /// The diff of [`Self::chosen`], if the pipeline has derived it.
    pub fix: Option<Vec<u8>>,
    /// The new versions of Go modules or crates, including the dependencies that they require.
    pub raised: Vec<Component>,
    /// The parts of the update that no delta contains.
    pub coverage: Coverage,
    /// The build with the chosen fix. A child process leaves it in a file, from which the parent takes it.
    #[serde(skip)]
    pub fixed_build: Option<Vec<u8>>,
}

/// The result of splitting a series by CVE.
#[derive(Debug, Serialize, Deserialize)]
pub struct Split {
    /// One for each CVE. They judge only the compiled code; see [`Built::coverage`].
    pub verdicts: Vec<Verdict>,
    /// The part that can go live, if the whole can't.
    pub part: Option<Compared>,
    /// How often the program was built with a fix.
    pub builds: usize,
    /// Whether the commits of some CVE could not be downloaded, which may work another time.
    pub lacks_commits: bool,
    /// How each port compares with the update. An open fix has this only if its port could be taken unconfirmed.
    pub reviews: PortReviews,
    /// The outcome of upstream's tests, for each live port that comes with some.
    pub tests: UpstreamTests,
}

impl Built {
    /// The result of a fix that is not split.
    pub fn new(whole: Compared) -> Self {
        Self {
            whole,
            split: None,
            fix: None,
            raised: Vec::new(),
            coverage: Coverage::default(),
            fixed_build: None,
        }
    }

    /// The comparison that has the delta, if there is a delta.
    pub fn chosen(&self) -> &Compared {
        self.split.as_ref().and_then(|split| split.part.as_ref()).unwrap_or(&self.whole)
    }

    /// The other programs and libraries of the source package that the same fix changes.
    pub fn also_changed(&self) -> impl Iterator<Item = &PackageFile> {
        let packages = self.chosen().provenance.iter().flat_map(|record| &record.builds.package);
        packages.flat_map(|package| &package.also_changed)
    }
}

/// Receives progress and intermediate results. An error ends the pipeline.
pub trait Observer {
    /// A long step begins.
    fn step(&mut self, what: &str);
    /// A comparison begins.
    fn comparing(&mut self);
    /// The file to build is known.
    fn artifact(&mut self, file: &Path) -> Result<(), Failure>;
    /// The diff between module versions is ready. It is useful even if the builds fail.
    fn module_fix(&mut self, diff: &[u8]) -> Result<(), Failure>;
    /// The two builds of the result are ready.
    fn builds(&mut self, pair: &Pair) -> Result<(), Failure>;
}

/// Carries out a request. A change that can't go live is an outcome, not a failure.
pub fn run(request: &Request, observer: &mut dyn Observer) -> Result<Outcome, Failure> {
    match &request.subject {
        Subject::Project(project) => project::run(project, request, observer),
        Subject::Package(package) => package::run(package, request, observer),
        Subject::Release(order) => order
            .run(&mut |what| observer.step(what))
            .map(Outcome::Release)
            .map_err(|error| Failure { help: None, ..crate::builds::failure(&error) }),
    }
}

fn stages(observer: &mut dyn Observer) -> impl FnMut(Stage) {
    move |stage| observer.step(&stage.to_string())
}

fn compare(
    path: &Path,
    pair: &Pair,
    settings: &Settings,
    observer: &mut dyn Observer,
) -> Result<Compared, Failure> {
    observer.comparing();
    let [old, new] = [&pair.old, &pair.new].map(|content| BuildFile { path, content });
    Compared::of(&old, &new, settings, Some(&pair.provenance))
}

fn unsplit(
    path: &Path,
    pair: &Pair,
    settings: &Settings,
    observer: &mut dyn Observer,
) -> Result<Built, Failure> {
    observer.builds(pair)?;
    compare(path, pair, settings, observer).map(Built::new)
}

impl From<Built> for Outcome {
    fn from(built: Built) -> Self {
        Self::Built(Box::new(built))
    }
}
