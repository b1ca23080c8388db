//! Build roots: directories with a system of their own. A build sees one read-only, in the sandbox.
//!
//! Install scripts control all of a root apart from `/suture`. So no access from outside may follow one of its links.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::command::last_lines;
use crate::error::{BuildError, PackageError};
use crate::interrupt::{Watch, wait};
use crate::sandbox::{self, Mount, Sandbox, files};
use crate::tree;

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
            fs::create_dir_all(cache)?;
            // A root has set-user-id programs, which get no updates.
            fs::DirBuilder::new().recursive(true).mode(0o700).create(&roots)?;
            let lock = File::create(roots.join(format!("{name}.lock")))?;
            lock.lock()?;
            Ok(lock)
        };
        let lock = taken()
            .map_err(BuildError::doing(format!("taking a root directory in `{}`", roots.display())))?;
        crate::cache::prune(&roots, crate::cache::UNUSED_MAX);
        let root = Self { directory: roots.join(name), build_path: PathBuf::new(), _lock: lock };
        if !root.is_intact() {
            root.remove().map_err(BuildError::doing("removing a damaged root directory"))?;
        }
        Ok(root)
    }

    /// An install script can't change Suture's directory, but it may move it and make another.
    fn is_intact(&self) -> bool {
        let found = self.inside("suture").symlink_metadata();
        found.is_ok_and(|found| found.is_dir() && found.uid() == nix::unistd::geteuid().as_raw())
    }

    /// Must follow each run of install scripts.
    pub(super) fn check(&self) -> Result<(), BuildError> {
        if !self.is_intact() {
            let said = "an install script has replaced /suture in the build root".to_owned();
            return Err(PackageError::NoDependencies { said, log: None }.into());
        }
        files::directory(&self.own(""), 0o755).map_err(BuildError::doing("installing packages"))
    }

    pub(super) fn remove(&self) -> io::Result<()> {
        tree::remove(&self.directory).and_then(|()| tree::remove(&self.apt()))
    }

    /// Leaves only an empty directory for sources in it.
    pub(super) fn clear(&self) -> io::Result<()> {
        self.remove().and_then(|()| fs::create_dir_all(self.own("sources")))
    }

    /// The settings, lists and downloads of its package manager. They lie beside it, out of the reach of install scripts.
    pub(super) fn apt(&self) -> PathBuf {
        self.directory.with_added_extension("apt")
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

    /// A path inside as it is seen from outside. It may lead through links.
    pub(super) fn inside(&self, path: impl AsRef<Path>) -> PathBuf {
        let path = path.as_ref();
        self.directory.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// The same, if its directory is one of the system. Its last part may be a link.
    pub(super) fn resolve(&self, path: impl AsRef<Path>) -> io::Result<PathBuf> {
        let (path, top) = (self.inside(path), self.directory.canonicalize()?);
        let directory = suture_os::files::directory_of(&path).canonicalize()?;
        let is_inside = directory.starts_with(&top) && !directory.starts_with(top.join("suture"));
        let name = path.file_name().filter(|_| is_inside);
        name.map(|name| directory.join(name))
            .ok_or_else(|| io::Error::other(format!("`{}` leads out of the build root", path.display())))
    }

    /// The content of a regular file inside.
    pub(super) fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        files::read(&self.directory, Path::new(path))
    }

    /// For temporary files of programs that work on the root from outside.
    pub(super) fn temporary(&self) -> PathBuf {
        self.own("")
    }

    /// Marks it as complete, so that the next build finds it so.
    pub(super) fn complete(&self) -> Result<(), BuildError> {
        File::create(self.mark()).map(drop).map_err(BuildError::doing("finishing a root directory"))
    }

    /// Takes that mark away before a change, and says whether it was there.
    pub(super) fn reopen(&self) -> bool {
        fs::remove_file(self.mark()).is_ok()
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

    /// Puts a file at a path inside, in the place of a file or a link that is there.
    pub(super) fn write(&self, path: &str, content: impl AsRef<[u8]>, mode: u32) -> io::Result<()> {
        let unfinished = self.own("unfinished");
        fs::write(&unfinished, content)?;
        fs::set_permissions(&unfinished, fs::Permissions::from_mode(mode))?;
        fs::rename(unfinished, self.resolve(path)?)
    }

    pub(super) fn write_script(&self, path: &str, body: &str) -> io::Result<()> {
        self.write(path, format!("#!/bin/sh\n{body}"), 0o755)
    }

    /// Where the results of builds are kept.
    pub(super) fn builds(&self) -> PathBuf {
        self.own("builds")
    }

    /// Sets the build path: `known`, else that of the last time, else `usual`. Builds that were made
    /// at another path are removed.
    pub(super) fn build_at(&mut self, known: Option<PathBuf>, usual: PathBuf) -> io::Result<()> {
        let note = self.own("build-path");
        let before = fs::read_to_string(&note).ok().map(PathBuf::from);
        self.build_path = known.or_else(|| before.clone()).unwrap_or(usual);
        if before.as_ref() != Some(&self.build_path) {
            tree::remove(&self.builds())?;
            fs::write(note, self.build_path.as_os_str().as_encoded_bytes())?;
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
            let text = String::from_utf8_lossy(&self.read(file)?).into_owned();
            if !text.contains(&line) {
                self.write(file, text + &line, 0o644)?;
            }
        }
        std::os::unix::fs::lchown(self.resolve("etc/hosts")?, Some(id), Some(id))?;
        [self.own(""), self.own("linkers")].iter().try_for_each(|path| files::directory(path, 0o755))
    }

    /// A sandbox with this system. In a root of an earlier release, the settings of apt may hold the logins of archives.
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

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn no_link_of_a_root_leads_to_a_file_of_the_host() {
        let [cache, host] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (root, file) = (Root::take(cache.path(), "web").unwrap(), host.path().join("passwd"));
        root.clear().unwrap();
        fs::write(&file, "host").unwrap();
        for (target, link) in [(host.path(), "etc"), (&*file, "passwd"), (Path::new("suture"), "bin")] {
            symlink(target, root.inside(link)).unwrap();
        }
        for path in ["etc/passwd", "bin/complete", "../web.lock"] {
            assert!(root.write(path, "root", 0o644).is_err() && root.read(path).is_err(), "{path}");
        }
        root.write("passwd", "root", 0o644).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "host");

        fs::rename(root.own(""), root.inside("moved")).unwrap();
        symlink(host.path(), root.inside("suture")).unwrap();
        assert!(root.check().is_err());
        drop(root);
        assert!(!Root::take(cache.path(), "web").unwrap().directory().exists() && file.exists());
    }
}
