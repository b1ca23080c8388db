//! Build roots: directories with a system of their own. A build sees one read-only, in the sandbox.

use std::fs::File;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::command::{last_lines, wait};
use crate::error::{BuildError, PackageError};
use crate::interrupt::Watch;
use crate::sandbox::{self, Mount, Sandbox, files};
use crate::{tree, wrappers};

/// A build root. Other commands that want it wait until this is dropped.
#[derive(Debug)]
pub(super) struct Root {
    directory: PathBuf,
    /// Where the source is while it is built, seen from inside.
    pub(super) build_path: PathBuf,
    _lock: File,
}

impl Root {
    /// Takes the root directory `name` of the cache, which may be empty.
    pub(super) fn take(cache: &Path, name: &str) -> Result<Self, BuildError> {
        let roots = cache.join("roots");
        let taken = || -> io::Result<File> {
            std::fs::create_dir_all(cache)?;
            // A root has set-user-id programs, which get no updates.
            std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&roots)?;
            let lock = File::create(roots.join(format!("{name}.lock")))?;
            lock.lock()?;
            Ok(lock)
        };
        let lock = taken()
            .map_err(BuildError::doing(format!("taking a root directory in `{}`", roots.display())))?;
        Ok(Self { directory: roots.join(name), build_path: PathBuf::new(), _lock: lock })
    }

    /// Whether any root of the cache has this file of its own.
    pub(super) fn any_has(cache: &Path, name: &str) -> bool {
        cache
            .join("roots")
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
            .any(|root| root.path().join("suture").join(name).exists())
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// A path inside as it is seen from outside.
    pub(super) fn inside(&self, path: impl AsRef<Path>) -> PathBuf {
        let path = path.as_ref();
        self.directory.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// For temporary files of programs that work on the root from outside.
    pub(super) fn temporary(&self) -> PathBuf {
        self.inside("tmp")
    }

    /// Marks it as complete, so that the next build finds it so.
    pub(super) fn complete(&self) -> Result<(), BuildError> {
        File::create(self.mark()).map(drop).map_err(BuildError::doing("finishing a root directory"))
    }

    /// Takes that mark away before a change, and says whether it was there.
    pub(super) fn reopen(&self) -> bool {
        std::fs::remove_file(self.mark()).is_ok()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.mark().exists()
    }

    fn mark(&self) -> PathBuf {
        self.own("complete")
    }

    /// A file or directory that Suture keeps in the root.
    pub(super) fn own(&self, name: &str) -> PathBuf {
        self.inside("suture").join(name)
    }

    /// Puts a shell script at a path inside, in the place of a file or a link that is there.
    pub(super) fn write_script(&self, path: &str, body: &str) -> io::Result<()> {
        let unfinished = self.own("script");
        wrappers::script(&unfinished, body)?;
        std::fs::rename(unfinished, self.inside(path))
    }

    /// Where the results of builds are kept.
    pub(super) fn builds(&self) -> PathBuf {
        self.own("builds")
    }

    /// Sets the build path: `known`, else that of the last time, else `usual`. Builds that were made
    /// at another path are removed.
    pub(super) fn build_at(&mut self, known: Option<PathBuf>, usual: PathBuf) -> io::Result<()> {
        let note = self.own("build-path");
        let before = std::fs::read_to_string(&note).ok().map(PathBuf::from);
        self.build_path = known.or_else(|| before.clone()).unwrap_or(usual);
        if before.as_ref() != Some(&self.build_path) {
            tree::remove(&self.builds())?;
            std::fs::write(note, self.build_path.as_os_str().as_encoded_bytes())?;
        }
        Ok(())
    }

    /// The directory above the source tree, in which a build writes. It is removed after each build.
    pub(super) fn work(&self) -> PathBuf {
        self.own("work/build")
    }

    /// Adds the user of the sandbox, since some builds look it up.
    pub(super) fn admit_build_user(&self) -> io::Result<()> {
        let Some(id) = sandbox::build_user() else { return Ok(()) };
        for (file, line) in [
            ("etc/passwd", format!("buildd:x:{id}:{id}::/nonexistent:/bin/sh\n")),
            ("etc/group", format!("buildd:x:{id}:\n")),
        ] {
            let text = std::fs::read_to_string(self.inside(file))?;
            if !text.contains(&line) {
                std::fs::write(self.inside(file), text + &line)?;
            }
        }
        files::hand_over(&self.inside("etc/hosts"))?;
        [self.own(""), self.own("linkers")].iter().try_for_each(|path| files::directory(path, 0o755))
    }

    /// A sandbox with this system. The settings of apt may hold the logins of archives.
    pub(super) fn sandbox(&self) -> Sandbox {
        let mut sandbox = Sandbox::of_root(&self.directory);
        sandbox.mount("/etc/apt", Mount::Empty);
        sandbox.set("LC_ALL", "C.UTF-8");
        sandbox.set("HOME", "/nonexistent");
        sandbox
    }

    /// Runs `script` in a sandbox. Its output goes to a file beside the root.
    pub(super) fn run(
        &self,
        watch: &Watch,
        sandbox: &Sandbox,
        script: &str,
        which: &'static str,
        timeout: Duration,
    ) -> Result<(), BuildError> {
        let failed = || BuildError::doing("running the build of the package");
        let log_path = PathBuf::from(format!("{}.log", self.directory.display()));
        let log = File::create(&log_path).map_err(failed())?;
        let both = log.try_clone().map_err(failed())?;
        files::hand_over(&log_path).map_err(failed())?;
        let mut command = sandbox.shell(script).map_err(failed())?;
        command.stdout(log).stderr(both);
        let status = watch.run(&mut command, |child| wait(child, timeout)).map_err(failed())?;
        watch.check().map_err(failed())?;
        let Some(status) = status else {
            return Err(PackageError::TooSlow { which, timeout, log: log_path }.into());
        };
        if status.success() {
            return Ok(());
        }
        let last_lines = last_lines(&log_path).map_err(failed())?;
        let status = status.to_string();
        Err(BuildError::CommandFailed {
            which,
            status,
            last_lines,
            log: log_path,
            sees_listed_paths: false,
            left_out: Vec::new(),
        })
    }

    /// The output of a command inside.
    pub(super) fn ask(&self, script: &str) -> Option<String> {
        let output = self.sandbox().shell(script).ok()?.output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
    }
}
