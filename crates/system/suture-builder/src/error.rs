//! Build errors.

pub(crate) mod go;
mod package;
mod port;

use std::io;
use std::path::{Path, PathBuf};

use suture_elf::runtime::Runtime;
use thiserror::Error;

use crate::Stage;
pub use go::GoError;
pub use package::{PackageError, TwinDifference};
pub use port::PortError;

/// Why the pair of builds could not be made. The source tree is unchanged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BuildError {
    /// An input of the order can't be used.
    #[error("the {role} `{}` can't be used: {error}", path.display())]
    Input {
        /// The purpose of the input, such as "patch".
        role: &'static str,
        /// Its path.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// The artifact is not in the source tree.
    #[error("the artifact `{}` is not a path inside the source tree", artifact.display())]
    ArtifactOutside {
        /// The path as it was given.
        artifact: PathBuf,
    },
    /// The program belongs to a JVM, or is one of Go that takes no patch.
    #[error("{why}")]
    UnsupportedRuntime {
        /// The reason, which names the program.
        why: String,
    },
    /// The requested build path is invalid.
    #[error("the source tree can't be mounted at `{}` while it is built", directory.display())]
    NoPlace {
        /// The path as it was given.
        directory: PathBuf,
    },
    /// An environment variable that builds may not be given.
    #[error("`{}` is not a variable that a build is given", name.escape_debug())]
    ForeignVariable {
        /// Its name.
        name: String,
    },
    /// An untrusted build can't be isolated on this machine.
    #[error("this build needs the sandbox of bubblewrap, which can't be started: {why}")]
    NoSandbox {
        /// The cause.
        why: String,
    },
    /// The fix can't be applied.
    #[error("the patch does not apply to the source tree:\n{said}")]
    PatchDoesNotApply {
        /// The output of `patch`.
        said: String,
    },
    /// A program that is needed is missing, or something in the scratch directory failed.
    #[error("{what}: {error}")]
    Failed {
        /// The step that failed.
        what: String,
        /// Why it failed.
        error: io::Error,
    },
    /// The user's command failed.
    #[error("the build command, run {which}, failed with {status}:\n{last_lines}")]
    CommandFailed {
        /// Which of the two builds.
        which: &'static str,
        /// Its exit status.
        status: String,
        /// The last lines of its output.
        last_lines: String,
        /// A file with its full output, which is kept.
        log: PathBuf,
        /// Whether it ran in a sandbox to which the user can add paths.
        sees_listed_paths: bool,
        /// Directories of the source tree that were not copied.
        left_out: Vec<PathBuf>,
    },
    /// The command succeeded but did not make the artifact.
    #[error("the build command did not make `{}`", artifact.display())]
    NoArtifact {
        /// Relative to the source tree.
        artifact: PathBuf,
        /// Directories of the source tree that were not copied.
        left_out: Vec<PathBuf>,
    },
    /// A signal interrupted the builds.
    #[error("{signal} came while {stage}")]
    Interrupted {
        /// Name of the signal.
        signal: &'static str,
        /// The stage that was interrupted.
        stage: Stage,
    },
    /// The tree has an artifact of an earlier build, and the command left it as it was.
    #[error("the build command left `{}` as an earlier build in the tree had made it", artifact.display())]
    NotMadeAnew {
        /// Relative to the source tree.
        artifact: PathBuf,
    },
    /// The artifact is not a linked program.
    #[error("`{}` can't be read as a linked program: {why}", artifact.display())]
    NotABuild {
        /// Relative to the source tree.
        artifact: PathBuf,
        /// The cause.
        why: String,
    },
    /// The artifact lacks what the comparison needs, so the flags did not reach the tools.
    #[error("`{}` was built without {missing}", artifact.display())]
    FlagsMissed {
        /// Relative to the source tree.
        artifact: PathBuf,
        /// The missing requirement.
        missing: &'static str,
        /// The remedy.
        cure: &'static str,
    },
    /// The artifact was rewritten after the linker.
    #[error("BOLT has rewritten `{}`, and has dropped the relocations of its linker", artifact.display())]
    FromBolt {
        /// Relative to the source tree.
        artifact: PathBuf,
    },
    /// The build without the fix differs from the running one.
    #[error("the running program is not what the build command makes of `{}`: {why}", artifact.display())]
    NotTheRunningBuild {
        /// Relative to the source tree.
        artifact: PathBuf,
        /// The difference.
        why: String,
        /// The command, if the program is one of Go.
        go_command: Option<String>,
    },
    /// A package of the distribution can't be built again.
    #[error(transparent)]
    Package(#[from] PackageError),
    /// A Go program can't be built from what it records.
    #[error(transparent)]
    Go(#[from] GoError),
    /// One fix can't be ported.
    #[error(transparent)]
    Port(#[from] PortError),
    /// The fix changed nothing in the artifact.
    #[error("`{}` is the same without and with the patch", artifact.display())]
    SameArtifact {
        /// Relative to the source tree.
        artifact: PathBuf,
    },
}

impl BuildError {
    /// A file that the user names can't be read.
    pub fn input(role: &'static str, path: &Path, error: io::Error) -> Self {
        Self::Input { role, path: path.to_owned(), error }
    }

    /// Attaches the name of the failed step to an I/O error. For `map_err`.
    pub fn doing(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        let what = what.into();
        move |error| Self::Failed { what, error }
    }

    /// Whether the network, the machine or its tools may be the cause, so that a later attempt can succeed.
    pub fn may_be_transient(&self) -> bool {
        match self {
            Self::Port(error) => matches!(error, PortError::NoCommit { .. } | PortError::NoTwin { .. }),
            Self::Go(error) => matches!(error, GoError::NoModule { .. } | GoError::FromDirectory { .. }),
            _ => true,
        }
    }

    /// The remedy, in one sentence.
    pub fn help(&self) -> String {
        match self {
            Self::Input { .. } => "name one that can be read".to_owned(),
            Self::ArtifactOutside { .. } => {
                "name it relative to the source tree, such as src/server, without `..`".to_owned()
            }
            Self::UnsupportedRuntime { .. } => Runtime::HELP.to_owned(),
            Self::NoPlace { .. } => "name an absolute path, without `..` and outside the system's directories".to_owned(),
            Self::NoSandbox { .. } => suture_os::sandbox::remedy::find().to_owned(),
            Self::FromBolt { .. } => "deploy and build the program without BOLT, or restart with the new build".to_owned(),
            Self::ForeignVariable { .. } => "make the build again without it".to_owned(),
            Self::PatchDoesNotApply { .. } => {
                "give a unified diff (`git diff`, `diff -u`) against exactly this source tree".to_owned()
            }
            Self::Failed { .. } => "see that the programs are installed and that there is room".to_owned(),
            Self::CommandFailed { log, left_out, sees_listed_paths: true, .. } => format!(
                "its whole output is in `{}`{}; its sandbox has no network, and SUTURE_SANDBOX_PATHS shows it more directories",
                log.display(),
                without(left_out)
            ),
            Self::CommandFailed { log, left_out, .. } => {
                format!("its whole output is in `{}`{}", log.display(), without(left_out))
            }
            Self::Interrupted { .. } => "nothing is left of the builds; run it again".to_owned(),
            Self::NotMadeAnew { .. } => {
                "begin with a clean tree, such as in --run 'make clean && make' or --run 'rm -rf build && cmake -B build && cmake --build \
                 build'; this is done in a copy, and the tree itself stays as it is"
                    .to_owned()
            }
            Self::NoArtifact { left_out, .. } => {
                format!("name what the command makes, relative to the source tree{}", without(left_out))
            }
            Self::NotABuild { .. } => "name the executable or the shared library itself".to_owned(),
            Self::FlagsMissed { cure, .. } => {
                format!(
                    "if the tree has a directory that was configured before, begin without it (--run 'rm -rf build && …'); otherwise the build \
                     does not call its compiler by name, so tell it: {cure}"
                )
            }
            Self::NotTheRunningBuild { go_command: Some(command), .. } => format!(
                "build from the source of the release, with its settings. Correct this command, and give it with --run: {command}"
            ),
            Self::NotTheRunningBuild { .. } => {
                "build from the source of the release, with its compiler, its path and its options; release with `-g -ffunction-sections \
                 -fdata-sections -Wl,--emit-relocs`"
                    .to_owned()
            }
            Self::Package(error) => error.help(),
            Self::Go(error) => error.help(),
Self::Port(error) => error.help().to_owned(),
            Self::SameArtifact { .. } => {
                "see that the build compiles what the fix changes and links it into this program; another program or library may have the vulnerability"
                    .to_owned()
            }
        }
    }
}

/// Names the cache directories that were not copied, for a help text.
fn without(left_out: &[PathBuf]) -> String {
    const NAMED_MAX: usize = 5;
    if left_out.is_empty() {
        return String::new();
    }
    let named: Vec<String> =
        left_out.iter().take(NAMED_MAX).map(|path| format!("`{}`", path.display())).collect();
    let more = left_out.len().saturating_sub(NAMED_MAX);
    let more = if more == 0 { String::new() } else { format!(" and {more} more") };
    format!("; it is run in a copy without caches (CACHEDIR.TAG): {}{more}", named.join(", "))
}
