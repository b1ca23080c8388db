//! Gives a sandbox the toolchain of Go, the downloaded modules and a build cache.
//!
//! The user's own build cache stays outside. Sandboxes keep theirs beside it, and only a derived `go build`
//! writes to that: it runs none of the code that it compiles. Any other command gets a copy.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use super::inherit;
use crate::error::{BuildError, GoError};
use crate::go::flags;
use crate::go::modules::download_flags;
use crate::interrupt::Watch;
use crate::package::tool;
use crate::sandbox::{self, Mount, Sandbox, downloader, files};
use crate::scratch::Scratch;
use crate::wrappers::{self, quoted};
use crate::{Order, Recipe};

/// The user's settings that change a program. Those of proxies may hold credentials.
const SETTINGS: &str = "CC CXX CGO_CFLAGS CGO_CPPFLAGS CGO_CXXFLAGS CGO_ENABLED CGO_LDFLAGS GO111MODULE GOAMD64 GOARCH \
    GOEXPERIMENT GOFIPS140 GOFLAGS GOOS GOWORK";
/// Those that say what a build may use.
const LIMITS: [&str; 3] = ["GOGC", "GOMAXPROCS", "GOMEMLIMIT"];
/// Their defaults. With Go's own, the tools spend much of their time on collecting garbage.
const COLLECTOR: [(&str, &str); 2] = [("GOGC", "400"), ("GOMEMLIMIT", "2GiB")];
/// Go trims its own cache after the same time.
const UNUSED_MAX: Duration = Duration::from_hours(5 * 24);

/// The answer of `go env`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
struct Places {
    goroot: PathBuf,
    gopath: PathBuf,
    gomodcache: PathBuf,
    gocache: PathBuf,
    goenv: PathBuf,
    goversion: String,
}

#[derive(Debug)]
pub(super) struct Toolchain {
    places: Places,
    cache: PathBuf,
    /// The toolchain and the module cache, each with the path that the running program names instead.
    moved: Vec<(PathBuf, PathBuf)>,
    /// Whether the command has all settings, so that the user's must not apply.
    is_derived: bool,
    /// The shell command that downloads the modules.
    pub(super) download: String,
}

impl Toolchain {
    /// Finds or downloads the toolchain, if the order is for Go.
    pub(super) fn find(
        watch: &Watch,
        scratch: &Scratch,
        order: &Order<'_>,
    ) -> Result<Option<Self>, BuildError> {
        let (recipe, words) = (order.recipe(), || order.run.split_whitespace());
        let is_go =
            recipe.is_some() || order.source.join("go.mod").exists() || words().any(|word| word == "go");
        if !is_go || wrappers::find("go").is_none() {
            return Ok(None);
        }
        let named = words().find_map(|word| word.strip_prefix("GOTOOLCHAIN="));
        let named = named.filter(|name| *name == "local" || flags::is_allowed("GOTOOLCHAIN", name));
        let has_own_tree = !Recipe::has_written(order.source);
        let mut go = downloader("go");
        go.current_dir(order.source).envs(named.map(|name| ("GOTOOLCHAIN", name)));
        go.envs((!has_own_tree).then_some(("GOWORK", "off")));
        go.args(["env", "-json", "GOROOT", "GOPATH", "GOMODCACHE", "GOCACHE", "GOENV", "GOVERSION"]);
        let places: Places = tool::attempt(watch, &mut go)?
            .and_then(|answer| serde_json::from_str(&answer).map_err(|error| error.to_string()))
            .map_err(|said| GoError::NoModule { name: named.unwrap_or("the toolchain").to_owned(), said })?;
        let cache =
            cache(watch, scratch, order, &places).map_err(BuildError::doing("preparing Go's build cache"))?;
        let download =
            recipe.map_or_else(|| "go mod download".to_owned(), |recipe| recipe.download(has_own_tree));
        let is_derived = order.has_derived_command() || !has_own_tree && order.flags.is_some();
        let recorded = recipe.filter(|recipe| is_derived && (has_own_tree || recipe.is_repeatable()));
        let recorded = recorded.map_or_default(|recipe| recipe.toolchain_directories());
        let moved =
            [&places.goroot, &places.gomodcache].into_iter().zip(recorded).filter_map(|(here, there)| {
                let there = there.filter(|there| {
                    there != here && sandbox::is_free(there) && !scratch.path("").starts_with(there)
                })?;
                Some((here.canonicalize().ok()?, there.to_owned()))
            });
        Ok(Some(Self { moved: moved.collect(), places, cache, is_derived, download }))
    }

    /// A downloaded toolchain lies in the module cache, so it comes first.
    pub(super) fn seen(&self, path: &Path) -> PathBuf {
        let real = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let is_toolchain = |here: &Path| {
            self.places.goroot.canonicalize().is_ok_and(|root| real.starts_with(&root) == (root == here))
        };
        let moved = self.moved.iter().filter(|(here, _)| is_toolchain(here));
        let seen =
            moved.into_iter().find_map(|(here, there)| Some(there.join(real.strip_prefix(here).ok()?)));
        seen.map_or_else(|| path.to_owned(), |seen| seen.components().collect())
    }

    /// Downloads the modules of the clean copy, also those that only the patched `modules` import.
    pub(super) fn fetch(&self, scratch: &Scratch, source: &Path, modules: &[(PathBuf, PathBuf)]) -> Command {
        let mounts: Vec<_> = modules
            .iter()
            .map(|(copy, original)| format!("mount --bind {} {}\n", quoted(copy), quoted(original)))
            .filter(|_| scratch.has_namespace())
            .collect();
        let tools = quoted(&self.places.goroot.join("bin"));
        let script = format!("{}umask go+rx\nPATH={tools}:$PATH\n{}", mounts.concat(), self.download);
        // A fix must not bring a program that `PATH` finds in the tree.
        let path = wrappers::search_path().into_iter().filter(|path| {
            path.is_absolute() && path.canonicalize().is_ok_and(|real| !real.starts_with(source))
        });
        let mut shell = scratch.shell_at(source, &script);
        shell.env("PATH", std::env::join_paths(path).unwrap_or_default()).env_remove("GOROOT");
        shell.envs([("GOTOOLCHAIN", "local"), ("GODEBUG", "goindex=0")]);
        shell.envs(self.is_derived.then(|| ("GOFLAGS", download_flags())));
        shell
    }

    pub(super) fn show(&self, sandbox: &mut Sandbox, scratch: &Scratch) -> io::Result<()> {
        let Places { goroot, gopath, gomodcache, goenv, .. } = &self.places;
        let program = goroot.join("bin/go");
        for path in [gomodcache, goroot, &program] {
            sandbox.show(path);
        }
        for (here, there) in self.moved.iter().rev() {
            sandbox.mount(there, Mount::ReadOnly(here.clone()));
        }
        // The clones of private modules have the addresses of their repositories.
        if gomodcache.join("cache/vcs").exists() {
            sandbox.hide(&gomodcache.canonicalize()?.join("cache/vcs"));
            sandbox.hide(&self.seen(&gomodcache.join("cache/vcs")));
        }
        let is_setting = |name: &str| {
            LIMITS.contains(&name) || !self.is_derived && SETTINGS.split(' ').any(|allowed| allowed == name)
        };
        for (name, value) in COLLECTOR {
            sandbox.set(name, value);
        }
        let saved = fs::read_to_string(goenv).unwrap_or_default();
        for (name, value) in
            saved.lines().filter_map(|line| line.split_once('=')).filter(|(name, _)| is_setting(name))
        {
            sandbox.set(name, value);
        }
        // The compilers are among the recorded variables, and Go takes an empty variable for unset.
        inherit(sandbox, |name| {
            is_setting(name)
                && !["CC", "CXX"].contains(&name)
                && std::env::var_os(name).is_some_and(|value| !value.is_empty())
        });
        let cache = scratch.path("gocache");
        sandbox.mount(&cache, Mount::Writable(self.cache.clone()));
        for (name, path) in [
            ("GOROOT", &self.seen(goroot)),
            ("GOPATH", gopath),
            ("GOMODCACHE", &self.seen(gomodcache)),
            ("GOCACHE", &cache),
        ] {
            sandbox.set(name, path);
        }
        // The download has checked each module.
        for (name, value) in [("GOPROXY", "off"), ("GOSUMDB", "off"), ("GOTOOLCHAIN", "local")] {
            sandbox.set(name, value);
        }
        scratch.links().wrap(&scratch.wrappers(), &program)
    }
}

/// The directory that becomes `GOCACHE`.
fn cache(watch: &Watch, scratch: &Scratch, order: &Order<'_>, places: &Places) -> io::Result<PathBuf> {
    let (all, private) =
        (places.gocache.join(format!("suture-{}", nix::unistd::geteuid())), scratch.path("gocache"));
    if !all.is_absolute() || files::directory(&all, 0o700).is_err() {
        return files::writable(private);
    }
    // Flaws of cgo have let a module run code. With cgo, only builds of the same source share a cache.
    let has_cgo = order.recipe().is_none_or(|recipe| recipe.has_cgo());
    let key = format!("{} {}", places.goversion, if has_cgo { scratch.source_sha256() } else { "" });
    let shared = files::writable(all.join(hex::encode(&Sha256::digest(key)[..16])))?;
    fs::File::open(&shared)?.set_modified(SystemTime::now())?;
    crate::cache::prune(&all, UNUSED_MAX);
    // A bundle also chooses the compilers, the build path and the settings of git.
    if order.flags.is_none() && order.has_derived_command() {
        return Ok(shared);
    }
    // Another build may be changing the cache, so the copy is made in a sandbox. Go rebuilds what it lacks.
    let (mut sandbox, private) = (Sandbox::of_host(), files::writable(private)?);
    sandbox.mount("/shared", Mount::ReadOnly(shared));
    sandbox.mount("/private", Mount::Writable(private.clone()));
    let mut copy = sandbox.shell("cp -R /shared/. /private")?;
    watch.run(copy.stdout(Stdio::null()).stderr(Stdio::null()), |mut child| child.wait())?;
    Ok(private)
}
