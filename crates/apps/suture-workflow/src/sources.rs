//! Where updates come from, and how a failure to get one is reported.

use std::path::{Path, PathBuf};

use suture_builder::BuildError;
use suture_fleet_api::proposal::plain;
use suture_host::audit::act::INTERRUPTED;
use suture_host::{Failure, software};
use suture_proposal::update::Target;

/// Where updates come from, and how they are built. All paths are absolute.
#[derive(Debug, Clone, Default)]
pub struct Sources {
    /// Where advisories come from.
    pub advisories: AdvisoryOrigin,
    /// A directory with what the archives lack: packages, programs, their sources, and rehearsal files.
    pub directory: Option<PathBuf>,
    /// More archives.
    pub archives: Vec<String>,
    /// The names in which twins may differ from the shipped programs.
    pub accepted: Vec<String>,
    /// Where builds are kept.
    pub cache: PathBuf,
    /// Whether a package is built even if its update is another upstream release.
    pub new_releases: bool,
    /// Whether the shipped recipes are left out.
    pub own_recipes_only: bool,
    /// The vulnerabilities for which the user takes a port that can't be confirmed.
    pub unconfirmed: Vec<String>,
}

/// Where advisories come from.
#[derive(Debug, Clone, Default)]
pub enum AdvisoryOrigin {
    /// OSV's archives, and the usual directory.
    #[default]
    Osv,
    /// A mirror of those archives, and the usual directory.
    Mirror(String),
    /// This directory alone. Nothing is downloaded.
    Folder(PathBuf),
}

impl Sources {
    /// The usual value of `cache`.
    pub const CACHE: &str = "/var/cache/suture";
    /// The usual value of `directory`.
    pub const SOURCES: &str = "/var/lib/suture/sources";

    /// A file with the build of a program that is in no package.
    pub(crate) fn program(&self, target: &Target) -> Option<PathBuf> {
        let offered =
            self.directory.iter().flat_map(std::fs::read_dir).flatten().flatten().map(|entry| entry.path());
        let mut all = [PathBuf::from(&target.path), self.pulled(target)].into_iter().chain(offered);
        all.find(|file| software::build_id(file).as_ref() == Some(&target.build))
    }

    /// Where a program from an image is kept. A node has named it, so neither part may be a path.
    pub(crate) fn pulled(&self, target: &Target) -> PathBuf {
        let name = Path::new(&target.path).file_name().unwrap_or("program".as_ref());
        self.cache.join("images").join(format!("build-{}", plain(&target.build))).join(name)
    }

    /// Where the user may offer a file.
    pub(crate) fn place(&self, name: &str) -> PathBuf {
        self.directory.as_deref().unwrap_or(Path::new(Self::SOURCES)).join(name)
    }
}

/// A failure as the reason why a hole stays open.
pub(crate) fn reason(failure: &Failure) -> String {
    let why = failure.why.as_ref().unwrap_or(&failure.what).split_whitespace().collect::<Vec<_>>().join(" ");
    failure.help.iter().fold(format!("{why:.600}"), |why, help| format!("{why}; {help}"))
}

pub(crate) fn failure(what: &str, error: &BuildError) -> Failure {
    let failure = Failure::unexpected(what).why(error);
    if matches!(error, BuildError::Interrupted { .. }) { failure.with_code(INTERRUPTED) } else { failure }
}
