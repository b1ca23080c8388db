//! The interface to a family of distributions.
//!
//! | step | Debian and Ubuntu | an RPM distribution would use |
//! | --- | --- | --- |
//! | `owner` | `dpkg-query -S`, `/var/log/dpkg.log` | `rpm -qf`, `dnf history` |
//! | `installed`, `unpack_shipped` | `dpkg-query -L`, `apt-get download` | `rpm -ql`, `dnf download` |
//! | `prepare` | mmdebstrap, `apt-get source`, `.buildinfo` | `mock --init`, `dnf download --source`, Koji's list of the build root |
//! | `unpack`, `replace` | `dpkg-source -x` | `rpmbuild -bp` |
//! | `build` | `dpkg-buildpackage` with `nostrip` | `rpmbuild -bb --noprep` without `debug_package` and `__strip` |

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::root::Root;
pub(super) use suture_identify::debian::Package;

use crate::crate_hashes::Pass;
use crate::error::BuildError;
use crate::interrupt::Watch;
use crate::series::Series;

/// Where packages come from, beside the archives that the system uses.
#[derive(Debug, Clone, Copy, Default)]
pub struct Origins<'a> {
    /// A directory with source and binary packages. It is searched first.
    pub directory: Option<&'a Path>,
    /// More archives, such as snapshots, in the notation of the package manager.
    pub archives: &'a [String],
    /// The distribution's record of the environment in which it built the package.
    pub buildinfo: Option<&'a Path>,
    /// The cache. It keeps downloaded packages, because archives drop a version when the next one comes.
    pub cache: Option<&'a Path>,
    /// Whether the record and its old build dependencies are fetched from the distribution when a twin differs.
    pub fetches_history: bool,
}

/// The result of fetching the record of a build, and finding its build dependencies.
#[derive(Debug, Default)]
pub(super) struct History {
    /// Whether more is known than before, so that another twin is worth building.
    pub(super) has_grown: bool,
    /// Why a part is missing.
    pub(super) failure: Option<String>,
}

pub(super) trait Distribution {
    /// The package of a file, in the version that was installed at the given time, or is now.
    fn owner(&self, file: &Path, at: Option<SystemTime>) -> Result<Package, BuildError>;

    /// The files of a package if that version, or any if none is named, is installed.
    fn installed(&self, name: &str, version: Option<&str>) -> Result<Option<Vec<PathBuf>>, BuildError>;

    /// Fetches a package that is not installed, and unpacks it into a directory.
    fn unpack_shipped(
        &self,
        watch: &Watch,
        name: &str,
        version: Option<&str>,
        origins: Origins<'_>,
        into: &Path,
    ) -> Result<Package, BuildError>;

    /// Fails if the source of a package can't be had, or that of its other `version`. It needs no build root.
    fn check_sources(
        &self,
        watch: &Watch,
        package: &Package,
        version: Option<&str>,
        origins: Origins<'_>,
        cache: &Path,
    ) -> Result<(), BuildError>;

    /// The patches that another version adds, whose source has been fetched.
    fn series(
        &self,
        watch: &Watch,
        root: &Root,
        package: &Package,
        other: &Package,
    ) -> Result<Series, BuildError>;

    /// Makes a build root with the source of a package and its build dependencies, or finds it in
    /// the cache. The shipped `program` may contain the path at which it was built.
    fn prepare(
        &self,
        watch: &Watch,
        package: &Package,
        program: &[u8],
        origins: Origins<'_>,
        cache: &Path,
    ) -> Result<Root, BuildError>;

    /// Fetches what the distribution has kept of the environment of a build, for the next [`prepare`](Self::prepare).
    fn fetch_history(
        &self,
        watch: &Watch,
        package: &Package,
        origins: Origins<'_>,
        cache: &Path,
    ) -> Result<History, BuildError>;

    /// Removes what [`fetch_history`](Self::fetch_history) has kept.
    fn forget_history(&self, package: &Package, cache: &Path);

    /// The recorded build dependencies that the root has in another version. `None` without a record.
    fn substitutes(&self, root: &Root) -> Option<Vec<String>>;

    /// Unpacks a fresh copy of the source in the root, and returns its directory.
    fn unpack(&self, watch: &Watch, root: &Root, package: &Package) -> Result<PathBuf, BuildError>;

    /// The document that lists the files of the source with their digests.
    fn description(&self, root: &Root, package: &Package) -> Result<Vec<u8>, BuildError>;

    /// Fetches the source of another version. `candidate` is the one that an upgrade would install.
    fn other_version(
        &self,
        watch: &Watch,
        root: &Root,
        package: &Package,
        version: &str,
        origins: Origins<'_>,
    ) -> Result<Package, BuildError>;

    /// Changes the source in `tree` to that of another version. Version number and date stay.
    fn replace(&self, watch: &Watch, root: &Root, tree: &Path, other: &Package) -> Result<(), BuildError>;

    /// The command that builds a package, for the provenance.
    fn command(&self) -> &'static str;

    /// Builds the unpacked source, and unpacks each resulting package into `into/NAME`.
    fn build(
        &self,
        watch: &Watch,
        root: &Root,
        pass: Pass,
        timeout: Duration,
        into: &Path,
    ) -> Result<(), BuildError>;

    /// Builds the unpacked source with the tests that its rules run, and keeps nothing.
    fn test(&self, watch: &Watch, root: &Root, timeout: Duration) -> Result<(), BuildError>;
}
