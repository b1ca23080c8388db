//! Why a package of the distribution can't be built again.

use std::fmt::{self, Display};
use std::path::PathBuf;
use std::time::Duration;

use suture_fleet_api::profile::PackageManager;
use suture_identify::packages::host;
use thiserror::Error;

use crate::package_file::PackageFile;

/// Why a package of the distribution can't be built again.
#[derive(Debug, Error)]
#[expect(missing_docs, reason = "each message says what its variant and its fields mean")]
pub enum PackageError {
    #[error("`{}` belongs to no package", file.display())]
    NoPackage { file: PathBuf },
    #[error("the process runs another `{}` than this system has, and no upgrade of {package} since its start is on record", file.display())]
    VersionUnknown { file: PathBuf, package: String },
    #[error("the package `{}` is not installed, and the archives don't have it: {said}", package.escape_debug())]
    NotInstalled { package: String, said: String },
    #[error("the package {package} has no program or library `{}`", file.display())]
    NotInPackage { package: String, file: PathBuf },
    #[error("the package {package} has {} programs or libraries: {}", programs.len(), list(programs.iter().map(|path| path.display())))]
    NotOneProgram { package: String, programs: Vec<PathBuf> },
    #[error("`{}` belongs to no package, and doesn't say which release of Maven it is", file.display())]
    UnknownJar { file: PathBuf },
    #[error("{jar} or its version {} can't be fetched: {said}", to.escape_debug())]
    NoJar { jar: String, to: String, said: String },
    #[error("the jar is not the published {jar}: {why}")]
    OtherJar { jar: String, why: String },
    #[error("a package is built in a root directory of its own, which needs the rights of root")]
    NotRoot,
    #[error("/etc/os-release names no release of Debian or Ubuntu")]
    UnknownDistribution,
    #[error("the program `{name}` is not installed")]
    ToolMissing { name: String },
    #[error("the archives can't be reached: {said}")]
    NoNetwork { said: String },
    #[error("the disk is full: {said}")]
    DiskFull { said: String },
    #[error("`{}` names no archive", archive.escape_debug())]
    BadArchive { archive: String },
    #[error("an archive can't be used:\n{said}")]
    ArchiveUnusable { said: String },
    #[error("`{}` can't be used: {why}", path.display())]
    BadBuildInfo { path: PathBuf, why: String },
    #[error("the source of {package} {} is not available: {said}", version.escape_debug())]
    NoSource { package: String, version: String, said: String },
    #[error("the build dependencies can't be installed:\n{said}")]
    NoDependencies { said: String, log: Option<PathBuf> },
    #[error("{package} {version} is the version that runs")]
    SameVersion { package: String, version: String },
    #[error("the build {which} was stopped after {} s", timeout.as_secs())]
    TooSlow { which: &'static str, timeout: Duration, log: PathBuf },
    #[error("the build made no package {package} with `{}`", file.display())]
    NotBuilt { package: String, file: PathBuf },
    #[error("the rules of the package build `{}` without {missing}", file.display())]
    FlagsIgnored { file: PathBuf, missing: &'static str },
    #[error("`{}` has no build-id, and its rebuild differs slightly, so no process would be recognised as that build", file.display())]
    NoBuildId { file: PathBuf },
    #[error("{0}")]
    NoTwin(Box<TwinDifference>),
    #[error("`{}` is the same without and with the fix, which changes {}", file.display(), if others.is_empty() { "no other program or library either".to_owned() } else { list(others) })]
    Unchanged { file: PathBuf, others: Vec<PackageFile> },
}

/// How a package that was built again differs from the shipped one.
#[derive(Debug)]
pub struct TwinDifference {
    /// The program.
    pub file: PathBuf,
    /// Name and version of the source package.
    pub version: String,
    /// Sections that differ.
    pub sections: Vec<String>,
    /// The functions, objects and strings that differ, if they account for all differences.
    pub parts: Vec<String>,
    /// Functions whose length differs. They move all code behind them, so they can't be accepted.
    pub resized: Vec<String>,
    /// Recorded build dependencies that were not available. `None` without a record.
    pub substitutes: Option<Vec<String>>,
    /// Why the record or its build dependencies could not be fetched, if that was tried.
    pub unfetched: Option<String>,
}

impl Display for TwinDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` differs from a new build of {} in ", self.file.display(), self.version)?;
        if self.sections.is_empty() {
            return f.write_str("the kind of its build-id");
        }
        f.write_str(&self.sections.join(", "))?;
        for (index, part) in self.parts.iter().enumerate() {
            write!(f, "{} `{}`", if index == 0 { ':' } else { ',' }, part.escape_debug())?;
        }
        if !self.resized.is_empty() {
            write!(f, "; functions of another length: {}", list(&self.resized))?;
        }
        Ok(())
    }
}

impl TwinDifference {
    fn help(&self) -> String {
        let cause = match &self.substitutes {
            None => "the distribution probably used other versions of compiler or libraries, or another path: give its record of the build with --buildinfo".to_owned(),
            Some(missing) if missing.is_empty() => "the environment is the recorded one, so the build depends on the time or the machine".to_owned(),
            Some(missing) => format!("the distribution built it with {}: give these with --archive or --sources", list(missing)),
        };
        let cause = self.unfetched.iter().fold(cause, |cause, why| format!("{why}; {cause}"));
        if self.parts.is_empty() {
            return cause;
        }
        format!(
            "{cause}; a difference that doesn't matter, such as a date in a text, can be accepted with --accept NAME"
        )
    }
}

impl PackageError {
    /// Whether the machine or the network is the cause, and not what the user asked for.
    pub fn is_unexpected(&self) -> bool {
        matches!(
            self,
            Self::ToolMissing { .. }
                | Self::NoNetwork { .. }
                | Self::DiskFull { .. }
                | Self::ArchiveUnusable { .. }
                | Self::NoDependencies { .. }
                | Self::TooSlow { .. }
        )
    }

    pub(super) fn help(&self) -> String {
        let help = match self {
            Self::NoPackage { .. } => {
                "name a file that a package has installed (`dpkg -S FILE`), or build from your own source with --source"
            }
            Self::VersionUnknown { .. } => {
                "if it runs in a container, or the log is gone, name its version with --package NAME=VERSION"
            }
            Self::NotInstalled { .. } => {
                "check its name (`apt-cache policy NAME`), run `apt-get update`, or give a directory with its .deb as --sources"
            }
            Self::NotInPackage { .. } => "name one that `dpkg -L PACKAGE` or `apt-file list PACKAGE` shows",
            Self::NotOneProgram { .. } => {
                "name the program or library with --installed FILE, or a process with --pid"
            }
            Self::UnknownJar { .. } => {
                "name it with --package GROUP:ARTIFACT:VERSION, or compare two files with `suture diff`"
            }
            Self::NoJar { .. } => {
                "check both versions, and that `mvn` reaches a repository that has them, which may be their project's own"
            }
            Self::OtherJar { .. } => {
                "build it from its own source with --source, or compare two files with `suture diff`"
            }
            Self::ToolMissing { name } if name == "mvn" => return host::install_advice(&["maven"]),
            Self::ToolMissing { name } if name == "javac" => {
                return host::install_advice(&[host::tool_package("default-jdk-headless")]);
            }
            Self::NotRoot => "run it with sudo; nothing is installed in the system itself",
            Self::UnknownDistribution => "build from source with --source, --run and --artifact",
            Self::ToolMissing { .. } if host::manager() != Some(PackageManager::Apt) => {
                "build the package on a machine with its release of Debian or Ubuntu"
            }
            Self::ToolMissing { .. } => "run `apt-get install dpkg-dev`",
            Self::NoNetwork { .. } => {
                "check that `apt-get update` works, or make the delta on another machine with --package NAME=VERSION"
            }
            Self::DiskFull { .. } => "free some gigabytes, or name a directory on another disk with --cache",
            Self::BadArchive { .. } => {
                "write it as in sources.list, in quotes: --archive 'URL SUITE COMPONENT'"
            }
            Self::ArchiveUnusable { .. } => {
                "check its address, suite and key: --archive '[signed-by=KEYRING] URL SUITE COMPONENT'"
            }
            Self::BadBuildInfo { .. } => "give the amd64 .buildinfo file of the version that runs",
            Self::NoSource { .. } => {
                "add a snapshot of the archive with --archive, or a directory with the .dsc and its files with --sources"
            }
            Self::NoDependencies { log: Some(log), .. } => {
                return format!(
                    "the whole output is in `{}`; if packages are missing, add an archive with --archive",
                    log.display()
                );
            }
            Self::NoDependencies { .. } => "add an archive that has them with --archive",
            Self::SameVersion { .. } => {
                "name another version, or run `apt-get update` first: there may be a newer one"
            }
            Self::TooSlow { log, .. } => {
                return format!("allow more with --timeout; its output so far is in `{}`", log.display());
            }
            Self::NotBuilt { .. } => {
                "if the update renames or removes the file, install it and restart the program"
            }
            Self::FlagsIgnored { .. } => {
                "this package can't be patched as it is shipped; deploy a build of your own, and use --source"
            }
            Self::NoBuildId { .. } => {
                "install the update and restart, and ask the vendor to link with -Wl,--build-id"
            }
            Self::NoTwin(difference) => return difference.help(),
            Self::Unchanged { others, .. } if others.is_empty() => {
                "the package doesn't compile the code that the fix changes; for scripts and settings, install the update"
            }
            Self::Unchanged { .. } => {
                "name one of these with --installed FILE; nothing has to be built again"
            }
        };
        help.to_owned()
    }
}

/// The first items, and how many more there are.
fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    const SHOWN: usize = 12;
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    match items.len() {
        0 => "none".to_owned(),
        1..=SHOWN => items.join(", "),
        count => format!("{} and {} more", items[..SHOWN].join(", "), count - SHOWN),
    }
}
