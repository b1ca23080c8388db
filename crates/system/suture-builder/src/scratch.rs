//! Where the builds are made: a copy of the tree, the wrappers, the log.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;

use tempfile::TempDir;

use crate::build_path::Mounting;
use crate::crate_hashes::Pass;
use crate::environment::{self, Environment};
use crate::error::BuildError;
use crate::go::Links;
use crate::interrupt::Watch;
use crate::sandbox::{Sandbox, files};
use crate::tree;
use crate::wrappers::{self, FlagMode};

/// A directory for both builds, removed with this value.
#[derive(Debug)]
pub(crate) struct Scratch {
    directory: TempDir,
    build_path: PathBuf,
    mounting: Mounting,
    source_sha256: String,
    environment: Environment,
    flag_mode: FlagMode,
    left_out: Vec<PathBuf>,
    /// The sandbox of the current build, unless the builds are trusted.
    sandbox: Option<Sandbox>,
}

impl Scratch {
    /// Copies the tree at `source` (an absolute path), to be built at `build_path` with these
    /// variables. `SOURCE_DATE_EPOCH` defaults to the newest modification time in the source.
    pub(crate) fn new(
        watch: &Watch,
        source: &Path,
        build_path: PathBuf,
        mut environment: Environment,
        flag_mode: FlagMode,
        is_sandboxed: bool,
    ) -> Result<Self, BuildError> {
        if !source.is_dir() {
            let error = io::Error::from(io::ErrorKind::NotADirectory);
            return Err(BuildError::input("source tree", source, error));
        }
        let directory = tempfile::Builder::new()
            .prefix("suture-build.")
            .permissions(fs::Permissions::from_mode(0o700))
            .tempdir_in(outside(&[source, &build_path]));
        let directory = directory.map_err(BuildError::doing("making a scratch directory"))?;
        let (source_sha256, newest) =
            tree::digest(watch, source).map_err(BuildError::doing("reading the source tree"))?;
        let is_date = |text: &String| text.parse::<u64>().is_ok();
        if !environment.get(environment::DATE).is_some_and(is_date) {
            let date = newest.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
            environment.insert(environment::DATE.to_owned(), date.to_string());
        }
        let mut scratch = Self {
            directory,
            build_path,
            mounting: Mounting::possible(),
            source_sha256,
            environment,
            flag_mode,
            left_out: Vec::new(),
            sandbox: is_sandboxed.then(Sandbox::of_host),
        };
        for path in
            [scratch.tree(), scratch.wrappers(), scratch.temporary(), scratch.mirror(), scratch.path("patch")]
        {
            fs::create_dir(path).map_err(BuildError::doing("making a scratch directory"))?;
        }
        let copied = tree::copy(watch, source, &scratch.tree());
        scratch.left_out = copied.map_err(BuildError::doing("copying the source tree"))?;
        scratch.wrap(flag_mode, Pass::Old)?;
        if !scratch.has_namespace() && !is_sandboxed {
            tracing::warn!(
                "no mount namespace can be made: paths in the debug information are those of a scratch directory, \
                 and the old build is not the one that is made in the source tree"
            );
        }
        Ok(scratch)
    }

    /// Writes wrappers that add these flags.
    pub(crate) fn wrap(&self, flag_mode: FlagMode, pass: Pass) -> Result<(), BuildError> {
        wrappers::write(&self.wrappers(), flag_mode, pass, self.sandbox.is_some())
            .and_then(|()| wrappers::find("go").map_or(Ok(()), |go| self.links().wrap(&self.wrappers(), &go)))
            .map_err(BuildError::doing("wrapping the compilers"))
    }

    /// The links that Go has made in this pass.
    pub(crate) fn links(&self) -> Links {
        Links::new(Path::new("/"), self.directory.path().join("go"))
    }

    /// Which flags are added to the build without the fix.
    pub(crate) fn flag_mode(&self) -> FlagMode {
        self.flag_mode
    }

    pub(crate) fn sandbox(&self) -> Option<&Sandbox> {
        self.sandbox.as_ref()
    }

    pub(crate) fn set_sandbox(&mut self, sandbox: Sandbox) {
        self.sandbox = Some(sandbox);
    }

    /// A file or a directory in here.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// The copy in which the command runs. A sandbox has a second one.
    pub(crate) fn work(&self) -> PathBuf {
        if self.sandbox.is_some() { self.path("work") } else { self.tree() }
    }

    /// The copy that gets the fix.
    pub(crate) fn tree(&self) -> PathBuf {
        self.directory.path().join("tree")
    }

    /// The directories that were not copied because they have a `CACHEDIR.TAG`.
    pub(crate) fn left_out(&self) -> &[PathBuf] {
        &self.left_out
    }

    /// SHA-256 of the tree without the fix.
    pub(crate) fn source_sha256(&self) -> &str {
        &self.source_sha256
    }

    /// The variables for both builds, including `SOURCE_DATE_EPOCH`.
    pub(crate) fn environment(&self) -> &Environment {
        &self.environment
    }

    /// The path of the copy while it is built.
    pub(crate) fn build_path(&self) -> PathBuf {
        if !self.has_namespace() && self.sandbox.is_none() { self.tree() } else { self.build_path.clone() }
    }

    /// Whether the builds have mounts of their own.
    pub(crate) fn has_namespace(&self) -> bool {
        self.mounting != Mounting::Nowhere
    }

    /// An empty directory for [`Mounting::shell`].
    fn mirror(&self) -> PathBuf {
        self.directory.path().join("mirror")
    }

    /// The directory of the wrappers, which is first in `PATH`.
    pub(crate) fn wrappers(&self) -> PathBuf {
        self.directory.path().join("wrappers")
    }

    /// The `TMPDIR` of the commands, independent of the user's.
    pub(crate) fn temporary(&self) -> PathBuf {
        self.directory.path().join("tmp")
    }

    /// A file that outlives this directory, beside it.
    pub(crate) fn persistent_file(&self) -> io::Result<(fs::File, PathBuf)> {
        let beside = self.directory.path().parent().unwrap_or(Path::new("/"));
        let file = tempfile::Builder::new().prefix("suture-build.").suffix(".log").tempfile_in(beside)?;
        Ok(file.keep()?)
    }

    /// The file with the output of the commands.
    pub(crate) fn log(&self) -> PathBuf {
        self.directory.path().join("log")
    }

    /// Opens the log for appending. A build may open it again as `/dev/stderr`.
    pub(crate) fn open_log(&self) -> io::Result<fs::File> {
        let log = fs::File::options().create(true).append(true).open(self.log())?;
        self.sandbox().map_or(Ok(()), |_| files::hand_over(&self.log())).map(|()| log)
    }

    /// The variables that lead a build to the wrappers and to its temporary directory.
    pub(crate) fn tool_variables(&self) -> [(&'static str, OsString); 3] {
        let mut path = self.wrappers().into_os_string();
        path.extend(std::env::var_os("PATH").into_iter().flat_map(|usual| [":".into(), usual]));
        let cargo = self.wrappers().join(wrappers::CARGO_WRAPPER);
        [("PATH", path), ("RUSTC_WRAPPER", cargo.into()), ("TMPDIR", self.temporary().into())]
    }

    /// A shell that runs a build in the copy, at the build path if possible.
    pub(crate) fn shell(&self, script: &str) -> io::Result<Command> {
        if let Some(sandbox) = &self.sandbox {
            return sandbox.shell(&format!("cd {} || exit\n{script}", wrappers::quoted(&self.build_path)));
        }
        let mut command = self.shell_at(&self.build_path, script);
        environment::apply(&mut command, &self.environment);
        // An external target directory may hold objects compiled with other flags.
        command.envs(self.tool_variables()).env_remove("CARGO_TARGET_DIR");
        Ok(command)
    }

    /// A shell outside any sandbox, in [`Self::tree`], which is mounted at `path` if possible.
    pub(crate) fn shell_at(&self, path: &Path, script: &str) -> Command {
        self.mounting.shell(&self.tree(), path, &self.mirror(), script)
    }
}

/// A directory for temporary files that is in none of these trees: it would be copied into itself,
/// or hidden by the copy.
fn outside(trees: &[&Path]) -> PathBuf {
    let usual = std::env::temp_dir();
    let whole = usual.canonicalize().unwrap_or(usual);
    let around =
        trees.iter().filter(|tree| whole.starts_with(tree)).min_by_key(|tree| tree.as_os_str().len());
    around.and_then(|tree| tree.parent()).map_or(whole, Path::to_owned)
}
