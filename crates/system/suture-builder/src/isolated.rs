//! Builds a source tree in the sandbox.
//!
//! ```text
//!  clean copy ── patched, and its dependencies fetched, outside the sandbox
//!      └─ changes ─► working copy ── only the sandbox runs programs on it ─► artifact
//! ```
//!
//! Toolchains and downloads keep their paths, because programs contain those.

mod cargo;
mod go;
mod tools;

use std::collections::BTreeSet;
use std::env;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use nix::unistd::{User, getegid, geteuid};

use crate::error::BuildError;
use crate::interrupt::Watch;
use crate::sandbox::files::{self, Mirror};
use crate::sandbox::{self, Mount, Sandbox};
use crate::scratch::Scratch;
use crate::{Order, Recipe, revision, wrappers};

/// Variables that pass into the sandbox, beside the recorded ones and those of Go and cargo.
const VARIABLES: [&str; 6] = ["HOME", "USER", "LOGNAME", "LC_ALL", "TZ", "JAVA_HOME"];
/// Files that `go` and `cargo` write when they fetch.
const LOCK_FILES: [&str; 5] = ["Cargo.lock", "go.mod", "go.sum", "go.work", "go.work.sum"];

impl Order<'_> {
    /// Whether the command or the tree comes from a bundle or from the running program.
    pub(crate) fn is_foreign(&self) -> bool {
        self.flags.is_some() || self.has_derived_command() || Recipe::has_written(self.source)
    }

    /// The derived command with these values of string variables, if that can give the identical file.
    pub(crate) fn stamped_command(&self, stamps: &[(String, String)]) -> Option<String> {
        let has_own_tree = !Recipe::has_written(self.source);
        let recipe = self
            .recipe()
            .filter(|recipe| self.has_derived_command() && (has_own_tree || recipe.is_repeatable()))?;
        recipe.stamped_command(has_own_tree, stamps).ok().filter(|command| command != self.run)
    }

    /// The path at which the running Go program was built, if its files name that.
    pub(crate) fn recorded_directory(&self) -> Option<PathBuf> {
        self.recipe()
            .filter(|_| self.has_derived_command() && !Recipe::has_written(self.source))?
            .directory(self.source)
            .filter(|path| sandbox::is_free(path))
    }

    pub(crate) fn recipe(&self) -> Option<Recipe<'_>> {
        Some(self.recorded?.as_in(self.run))
    }

    pub(crate) fn has_derived_command(&self) -> bool {
        let command = self.recipe().and_then(|recipe| recipe.command(!Recipe::has_written(self.source)).ok());
        command.is_some_and(|command| command == self.run)
    }
}

/// The state that the builds of one tree share.
#[derive(Debug)]
pub(crate) struct Isolated {
    /// The user's tree.
    source: PathBuf,
    run: String,
    mirror: Mirror,
    go: Option<go::Toolchain>,
    /// The place of the repository around the tree, and its copy.
    repository: Option<(PathBuf, PathBuf)>,
}

impl Isolated {
    pub(crate) fn new(watch: &Watch, scratch: &Scratch, order: &Order<'_>) -> Result<Self, BuildError> {
        if !sandbox::is_free(&scratch.build_path()) {
            return Err(BuildError::NoPlace { directory: scratch.build_path() });
        }
        Ok(Self {
            source: order.source.to_owned(),
            run: order.run.to_owned(),
            mirror: Mirror::default(),
            go: go::Toolchain::find(watch, scratch, order)?,
            repository: repository(watch, scratch, order.source)
                .map_err(BuildError::doing("copying the repository of the source tree"))?,
        })
    }

    /// Fetches the dependencies of the clean copy, and gives `scratch` the sandbox of its next build.
    /// `modules` has each patched copy of a Go module, with its original.
    pub(crate) fn prepare(
        &mut self,
        watch: &Watch,
        scratch: &mut Scratch,
        modules: &[(PathBuf, PathBuf)],
    ) -> Result<(), BuildError> {
        let sandbox =
            self.sandbox(watch, scratch, modules).map_err(BuildError::doing("preparing the sandbox"))?;
        scratch.set_sandbox(sandbox);
        Ok(())
    }

    /// The same for another command of Go, whose modules the shell command `download` fetches.
    pub(crate) fn prepare_for(
        &mut self,
        download: &str,
        watch: &Watch,
        scratch: &mut Scratch,
        modules: &[(PathBuf, PathBuf)],
    ) -> Result<(), BuildError> {
        let usual = self.go.as_mut().map(|go| std::mem::replace(&mut go.download, download.to_owned()));
        let result = self.prepare(watch, scratch, modules);
        if let Some((go, usual)) = self.go.as_mut().zip(usual) {
            go.download = usual;
        }
        result
    }

    /// The path at which a build sees a file of Go or of its modules.
    pub(crate) fn seen(&self, path: &Path) -> PathBuf {
        self.go.as_ref().map_or_else(|| path.to_owned(), |go| go.seen(path))
    }

    fn sandbox(
        &mut self,
        watch: &Watch,
        scratch: &Scratch,
        modules: &[(PathBuf, PathBuf)],
    ) -> io::Result<Sandbox> {
        let (tree, work) = (scratch.tree(), files::writable(scratch.work())?);
        if !modules.iter().all(|(copy, _)| copy.canonicalize().is_ok_and(|real| real == *copy)) {
            return Err(io::Error::other("the fix replaces a module by a link"));
        }
        if !LOCK_FILES.iter().any(|name| tree.join(name).is_symlink()) {
            let go = self.go.as_ref().map(|go| go.fetch(scratch, &self.source, modules));
            for mut fetch in go.into_iter().chain(cargo::fetch(&self.source, &tree, &self.run)) {
                // The build may not need what is missing. If it does, its log has this output too.
                let log = scratch.open_log()?;
                fetch.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
                watch.run(&mut fetch, Child::wait_with_output)?;
            }
        }
        // The copies of modules are mounted below. That of the standard library has ten thousand files.
        let is_mounted = |path: &Path| modules.iter().any(|(copy, _)| *copy == tree.join(path));
        self.mirror.update(watch, &tree, &work, |path| !is_mounted(path))?;

        let mut sandbox = Sandbox::of_host();
        let home = env::home_dir().unwrap_or_default();
        sandbox.hide(&home);
        inherit(&mut sandbox, |name| VARIABLES.contains(&name));
        describe_user(&mut sandbox, scratch, &home)?;
        if let Some((place, copy)) = &self.repository {
            sandbox.mount(place, Mount::ReadOnly(copy.clone()));
        }
        // The tree that Suture writes for a Go program has no Rust.
        if !Recipe::has_written(&self.source) {
            cargo::show(&mut sandbox, scratch, &self.source, &home)?;
        }
        tools::show(&mut sandbox, scratch, &home);
        if let Some(go) = &self.go {
            go.show(&mut sandbox, scratch)?;
        }
        files::hand_over(&scratch.wrappers())?;
        sandbox.show(&scratch.wrappers());
        for path in [scratch.temporary(), scratch.wrappers().join(wrappers::NOTES), scratch.path("go")] {
            files::hand_over(&files::writable(path.clone())?)?;
            sandbox.mount(&path, Mount::Writable(path.clone()));
        }
        sandbox.mount(scratch.build_path(), Mount::Writable(work));
        for (copy, original) in modules {
            files::hand_over(copy)?;
            sandbox.mount(self.seen(original), Mount::ReadOnly(copy.clone()));
            // Go's index takes a module for unchangeable.
            sandbox.set("GODEBUG", "goindex=0");
        }
        for (name, value) in scratch.environment() {
            sandbox.set(name, value);
        }
        for (name, value) in scratch.tool_variables() {
            sandbox.set(name, value);
        }
        Ok(sandbox)
    }
}

fn inherit(sandbox: &mut Sandbox, is_allowed: impl Fn(&str) -> bool) {
    for (name, value) in env::vars_os().filter(|(name, _)| name.to_str().is_some_and(&is_allowed)) {
        sandbox.set(name, value);
    }
}

/// Shows a file with this text.
fn add_file(sandbox: &mut Sandbox, scratch: &Scratch, place: &Path, text: &str) -> io::Result<()> {
    let (_, file) = tempfile::NamedTempFile::new_in(scratch.path(""))?.keep()?;
    fs::write(&file, text)?;
    files::hand_over(&file)?;
    sandbox.mount(place, Mount::ReadOnly(file));
    Ok(())
}

/// The user keeps their name, which some builds write into the program.
fn describe_user(sandbox: &mut Sandbox, scratch: &Scratch, home: &Path) -> io::Result<()> {
    let name = User::from_uid(geteuid()).ok().flatten().map_or_else(|| "build".to_owned(), |user| user.name);
    let [user, group] = sandbox::build_user().map_or([geteuid().as_raw(), getegid().as_raw()], |id| [id; 2]);
    for (place, text) in [
        ("/etc/passwd", &*format!("{name}:x:{user}:{group}::{}:/bin/sh\n", home.display())),
        ("/etc/group", &format!("{name}:x:{group}:\n")),
        ("/etc/hosts", "127.0.0.1 localhost\n::1 localhost\n"),
        ("/etc/gitconfig", "[safe]\ndirectory = *\n"),
    ] {
        add_file(sandbox, scratch, Path::new(place), text)?;
    }
    Ok(())
}

/// Copies the tracked files around a tree that is part of a repository. Builds read its revision and its other modules.
fn repository(watch: &Watch, scratch: &Scratch, source: &Path) -> io::Result<Option<(PathBuf, PathBuf)>> {
    let Some((top, tracked)) = revision::enclosing(source) else { return Ok(None) };
    let (inner, build_path) = (source.strip_prefix(&top).map_err(io::Error::other)?, scratch.build_path());
    let place = build_path.ancestors().nth(inner.iter().count());
    let has_home = env::home_dir().is_some_and(|home| home.starts_with(&top));
    let Some(place) =
        place.filter(|place| !has_home && build_path.ends_with(inner) && sandbox::is_free(place))
    else {
        return Ok(None);
    };
    let tracked: BTreeSet<_> = tracked.iter().flat_map(|file| file.ancestors()).collect();
    let is_wanted = |path: &Path| {
        path.iter().any(|name| name == ".git") || tracked.contains(path) && path.parent() != Some(inner)
    };
    let copy = files::writable(scratch.path("repository"))?;
    Mirror::default().update(watch, &top, &copy, is_wanted)?;
    Ok(Some((place.to_owned(), copy)))
}
