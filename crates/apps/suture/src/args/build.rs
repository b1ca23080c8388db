//! `suture build`: a project from its source tree, or a package of the distribution.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, ValueHint};
use suture_builder::ModuleChange;
use suture_host::pipeline::{Package, PackageFix, Project, ProjectFix, Request, Subject};

use super::{ComparisonArgs, ProcessArgs, duration};

const OF_PACKAGES: [&str; 13] = [
    "package",
    "installed",
    "pid",
    "name",
    "unit",
    "to",
    "prepare",
    "accept",
    "sources",
    "archives",
    "buildinfo",
    "timeout",
    "cache",
];

/// Build a program without and with a fix, and write the delta between the two builds
///
/// For a program that came with Debian or Ubuntu, choose the running process (--pid, --name,
/// --unit), the package (--package) or the file (--installed). Suture builds the package again from
/// its source. The result must be the program that runs, byte for byte, before the fix is built.
/// This needs root and bubblewrap.
///
/// For a project of your own, name the source tree, the build command and the program that it makes
/// (--source, --run, --artifact). Both builds are made from a copy of the tree, with the options
/// that the comparison needs. The tree itself stays as it is. This works with make, cmake, meson,
/// autotools and cargo.
///
/// A Go program records how it was built, so --running is enough for it. Add --source if it was built
/// in a checkout. The fix may be another version of one of its modules (--module).
///
/// A published jar is not built: --to fetches its other version, from Debian or with Maven.
///
/// Then the two builds are compared as `suture diff` does. If an update or a series can't go live as a
/// whole, the delta has the CVEs that can, and the exit code is 3.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("program").required(true).multiple(true).args(["source", "running", "package", "installed", "pid", "name", "unit"]))]
#[command(group = ArgGroup::new("project").multiple(true).args(["source", "running"]).conflicts_with_all(OF_PACKAGES))]
#[command(group = ArgGroup::new("command").multiple(true).args(["run", "running"]))]
#[command(group = ArgGroup::new("file").multiple(true).args(["artifact", "running"]))]
pub(crate) struct BuildArgs {
    #[command(flatten)]
    pub(crate) project: ProjectArgs,

    #[command(flatten)]
    pub(crate) package: PackageArgs,

    /// The fix, as `git diff` or `diff -u` writes it
    ///
    /// Repeat the option, or name a directory, for a series. Suture then finds the CVEs that can go live.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, required_unless_present_any = ["to", "prepare", "commits", "modules"])]
    pub(crate) patch: Vec<PathBuf>,

    /// Take a series from these commits, which the source tree doesn't have yet
    #[arg(long, value_name = "FROM..TO", requires = "source", conflicts_with = "patch")]
    pub(crate) commits: Option<String>,

    /// Take the fix from another version of a Go module or a crate; can be repeated
    ///
    /// The dependencies are raised as that version requires, unless FROM or --only selects a part of a Go module.
    /// With FROM, only the changes between the two versions are taken. The standard library is `std`, as in
    /// std@go1.22.1..go1.22.2.
    #[arg(long = "module", value_name = "MODULE@[FROM..]TO", requires = "running", conflicts_with_all = ["patch", "commits"])]
    pub(crate) modules: Vec<ModuleChange>,

    /// Take only this file or directory of the module; can be repeated
    #[arg(long, value_name = "PATH", requires = "modules")]
    pub(crate) only: Vec<PathBuf>,

    /// Exit with 0 if another version leaves the file as it is
    #[arg(long, conflicts_with_all = ["patch", "commits", "prepare"])]
    pub(crate) if_changed: bool,

    /// Where to write the delta; without this option the builds are only compared
    #[arg(short, long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) output: Option<PathBuf>,

    /// Keep the two builds in this directory, as NAME.old and NAME.new
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) keep: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) comparison: ComparisonArgs,
}

/// What is built of a source tree.
#[derive(Debug, Clone, Args)]
pub(crate) struct ProjectArgs {
    /// The source tree, without the fix
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath, requires = "command", requires = "file")]
    pub(crate) source: Option<PathBuf>,

    /// The command that builds the project; a shell runs it in the tree, without and with the fix
    #[arg(long, value_name = "CMD", requires = "project")]
    pub(crate) run: Option<String>,

    /// The executable, shared library or jar that the build makes, relative to the source tree
    #[arg(long, value_name = "PATH", requires = "project")]
    pub(crate) artifact: Option<PathBuf>,

    /// The file or process that runs; stop at once if the build without the fix differs from it
    #[arg(long, value_name = "FILE|PID", value_hint = ValueHint::FilePath)]
    pub(crate) running: Option<PathBuf>,
}

/// What is built of a package.
#[derive(Debug, Args)]
pub(crate) struct PackageArgs {
    /// A package, installed or not, or a jar of Maven as GROUP:ARTIFACT:VERSION
    ///
    /// Suture takes the program with the name of the package, the only one in it, or the one that
    /// --installed names.
    #[arg(long, value_name = "NAME[=VERSION]", conflicts_with = "ProcessArgs")]
    pub(crate) package: Option<String>,

    /// A program or library that a package has installed, or a jar
    ///
    /// With --pid, --name or --unit, it is taken as that process runs it, even if the file was
    /// replaced since.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) installed: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) processes: ProcessArgs,

    /// Take the fix from this version of the package instead of a patch; `candidate` is the next
    /// update
    #[arg(long, value_name = "VERSION", conflicts_with = "patch")]
    pub(crate) to: Option<String>,

    /// Only build the package as it was shipped and prove it, so that a later fix takes less time
    #[arg(long, conflicts_with_all = ["patch", "to", "output", "keep"])]
    pub(crate) prepare: bool,

    /// Accept a difference between the package built again and the shipped program
    ///
    /// Give the name that the refusal prints. Can be repeated.
    #[arg(long, value_name = "NAME")]
    pub(crate) accept: Vec<String>,

    /// A directory with source packages, binary packages or .buildinfo files that the archives don't have
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) sources: Option<PathBuf>,

    /// One more archive, such as a snapshot, written as in sources.list; can be repeated
    #[arg(long = "archive", value_name = "'URL SUITE'")]
    pub(crate) archives: Vec<String>,

    /// The distribution's record of the build: use its path, its date and its versions of compilers
    /// and libraries
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) buildinfo: Option<PathBuf>,

    /// How long each of the two builds of a package may take
    #[arg(long, value_name = "TIME", default_value = "6h", value_parser = duration::span)]
    pub(crate) timeout: Duration,

    /// Where to keep builds for the next time, about 1 GB for each package [default:
    /// ~/.cache/suture]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) cache: Option<PathBuf>,
}

impl BuildArgs {
    pub(crate) fn request(&self) -> Request {
        let subject = if self.project.source.is_some() || self.project.running.is_some() {
            Subject::Project(self.project())
        } else {
            Subject::Package(self.package())
        };
        Request {
            subject,
            comparison: self.comparison.settings(),
            if_changed: self.if_changed,
            is_staged: false,
        }
    }

    fn project(&self) -> Project {
        let ProjectArgs { source, run, artifact, running } = self.project.clone();
        let fix = match &self.commits {
            Some(range) => ProjectFix::Commits(range.clone()),
            None if self.modules.is_empty() => ProjectFix::Patches(self.patch.clone()),
            None => ProjectFix::Modules { changes: self.modules.clone(), only: self.only.clone() },
        };
        Project { source, run, artifact, running, versions: std::collections::BTreeMap::new(), fix }
    }

    fn package(&self) -> Package {
        let args = &self.package;
        Package {
            name: args.package.clone(),
            installed: args.installed.clone(),
            processes: args.processes.selection(),
            fix: match &args.to {
                Some(version) => PackageFix::Version(version.clone()),
                None if args.prepare => PackageFix::Prepare,
                None => PackageFix::Patches(self.patch.clone()),
            },
            accepted: args.accept.clone(),
            sources: args.sources.clone(),
            archives: args.archives.clone(),
            buildinfo: args.buildinfo.clone(),
            fetches_history: false,
            timeout: args.timeout,
            cache: args.cache.clone(),
            checks_release: false,
        }
    }
}
