//! Lets a fix change a module that Go fetches, or the standard library.
//!
//! The fix names such a file as Go does: `golang.org/x/net@v0.22.0/http2/frame.go`, or `std@go1.22.1/net/http/server.go`.
//! A copy of the module gets the fix, and hides the original for this build alone. So all paths stay as they were.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use semver::Version;
use suture_elf::runtime::GoModuleVersion;
use suture_identify::NO_VERSION;
use suture_os::command::Run;

use crate::error::{BuildError, GoError};
use crate::interrupt::Watch;
use crate::wrappers::quoted;
use crate::{cleanup, tree};

/// The name of the standard library, whose versions are those of the toolchain.
pub const STANDARD: &str = "std";
const FETCH_TIMEOUT: Duration = Duration::from_mins(30);

/// A module of a program, with its replacement.
pub type Linked<'d> = (GoModuleVersion<'d>, Option<GoModuleVersion<'d>>);

/// Whether a text can be the path or the version of a module. It is then no option, and leaves no directory.
pub fn is_path(text: &str) -> bool {
    let is_part = |part: &str| {
        part.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '_')
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~+".contains(&byte))
    };
    text.split('/').all(is_part)
}

/// Whether a recorded version names something published. A checkout without tags, such as that of a packager's recipes, gets one that doesn't.
pub(crate) fn is_release(version: &str, is_of_checkout: bool) -> bool {
    let is_untagged = is_of_checkout && version.contains(".0.0-20");
    version.starts_with('v')
        && is_path(version)
        && !version.ends_with(NO_VERSION)
        && !version.ends_with("dirty")
        && !is_untagged
}

/// The module that has a package, and the package's directory in it.
pub(crate) fn owner<'m, 'p>(modules: &[Linked<'m>], package: &'p str) -> Option<(&'m str, &'p str)> {
    let inside = |(module, _): &Linked<'m>| {
        let rest = package.strip_prefix(module.path)?;
        Some((module.path, if rest.is_empty() { rest } else { rest.strip_prefix('/')? }))
    };
    modules.iter().filter_map(inside).max_by_key(|(module, _)| module.len())
}

/// The user's `GOFLAGS` without those that choose modules or files. An empty value would let the saved ones apply.
pub(crate) fn download_flags() -> &'static str {
    let flags = std::env::var("GOFLAGS").unwrap_or_default();
    if flags.split(' ').any(|flag| flag == "-modcacherw") { "-modcacherw" } else { "-modcacherw=false" }
}

/// Has Go fetch a module, and returns its directory.
pub fn fetch(module: &str, version: &str) -> Result<PathBuf, BuildError> {
    download(module, version, &["mod", "download"], "Dir")
}

/// Has Go fetch only the `go.mod` of a module, and returns that file.
pub(super) fn fetch_go_mod(module: &str, version: &str) -> Result<PathBuf, BuildError> {
    download(module, version, &["list", "-m", "-e"], "GoMod")
        .or_else(|_| Ok(fetch(module, version)?.join("go.mod")))
}

/// `key` names the wanted path in the answer of the command.
fn download(module: &str, version: &str, command: &[&str], key: &str) -> Result<PathBuf, BuildError> {
    let name = format!("{module}@{version}");
    let failed =
        |said: &dyn std::fmt::Display| GoError::NoModule { name: name.clone(), said: said.to_string() };
    let mut go = crate::sandbox::downloader("go");
    go.current_dir("/").envs([("GO111MODULE", "on"), ("GOWORK", "off"), ("GOFLAGS", download_flags())]);
    if module == STANDARD {
        go.env("GOTOOLCHAIN", version).args(["env", "-json", "GOROOT", "GOVERSION"]);
    } else {
        // A pinned toolchain would refuse even to download a release for a newer Go.
        go.env("GOTOOLCHAIN", "auto").args(command).args(["-json", &name]);
    }
    let run =
        cleanup::download(&mut go, FETCH_TIMEOUT, || true).map_err(|why| failed(&format!("`go` {why}")))?;
    let answer: serde_json::Value = serde_json::from_slice(&run.stdout.bytes()).unwrap_or_default();
    let path = match [key, "GOROOT", "GOVERSION", "Error"].map(|key| answer[key].as_str()) {
        [Some(path), ..] => PathBuf::from(path),
        [_, Some(root), Some(found), _] if found.split([' ', '-']).next() == Some(version) => {
            Path::new(root).join("src")
        }
        [_, _, Some(found), _] => {
            return Err(failed(&format!("`go` is {found}, which fetches no toolchain")).into());
        }
        [.., Some(said)] => return Err(failed(&said).into()),
        _ => return Err(failed(&run.last_words()).into()),
    };
    Ok(path.canonicalize().map_err(|why| failed(&why))?)
}

/// Reads a version with or without its prefix. Before 1.21, the first release of a line of Go had two numbers.
pub fn number(module: &str, version: &str) -> Result<Version, GoError> {
    let bare = version.trim_start_matches("go").trim_start_matches('v');
    Version::parse(bare).or_else(|_| Version::parse(&format!("{bare}.0"))).map_err(|_| GoError::NoModule {
        name: format!("{module}@{version}").escape_debug().to_string(),
        said: "that is not the version of a release".to_owned(),
    })
}

/// A version as Go writes it.
pub fn spelt(module: &str, version: &Version) -> String {
    format!("{}{version}", if module == STANDARD { "go" } else { "v" })
}

/// The last stable release in the line of a version, as advisories write both.
pub fn newest_go_release(module: &str, version: &str) -> Option<String> {
    let module = if module == "stdlib" { STANDARD } else { module };
    let own = number(module, version).ok()?;
    let all = releases(module, &own).ok()?.into_iter();
    let newest = all.filter(|other| (other.major, other.minor) == (own.major, own.minor)).max()?;
    Some(format!("{}{newest}", if version.starts_with('v') { "v" } else { "" }))
}

/// The stable releases of a module that has this version.
pub fn releases(module: &str, version: &Version) -> Result<Vec<Version>, GoError> {
    let (name, [before, after]) = match module {
        STANDARD => ("golang.org/toolchain", ["v0.0.1-go", ".linux-amd64"]),
        _ => (module, ["v", ""]),
    };
    let name = format!("{name}@{before}{version}{after}");
    let mut go = crate::sandbox::downloader("go");
    go.current_dir("/").envs([("GO111MODULE", "on"), ("GOWORK", "off"), ("GOFLAGS", download_flags())]);
    let run = cleanup::download(go.args(["list", "-m", "-versions", "--", &name]), FETCH_TIMEOUT, || true);
    let run =
        run.and_then(Run::succeed).map_err(|why| GoError::NoModule { name, said: format!("`go` {why}") })?;
    let listed = run.stdout.text();
    let all = listed
        .split_whitespace()
        .filter_map(|word| Version::parse(word.strip_prefix(before)?.strip_suffix(after)?).ok());
    Ok(all.filter(|other| other.pre.is_empty()).collect())
}

/// The modules whose files a fix names, each with its version.
pub fn named_in(fix: &[u8]) -> BTreeSet<(String, String)> {
    files_in(fix).into_iter().map(|[module, version, _]| (module, version)).collect()
}

/// The import paths of the directories of those files.
pub(crate) fn packages_in(fix: &[u8]) -> BTreeSet<String> {
    let package = |[module, _, file]: [String; 3]| {
        let path = if module == STANDARD { file } else { format!("{module}/{file}") };
        Some(path.rsplit_once('/')?.0.to_owned())
    };
    files_in(fix).into_iter().filter_map(package).collect()
}

/// The module, the version and the path of each file.
fn files_in(fix: &[u8]) -> Vec<[String; 3]> {
    let file = |line: &str| {
        let (_, file) = line.strip_prefix("+++ ").or_else(|| line.strip_prefix("--- "))?.split_once('/')?;
        let (module, rest) = file.split_once('@')?;
        let (version, path) = rest.split('\t').next()?.split_once('/')?;
        let number = version.strip_prefix(if module == STANDARD { "go" } else { "v" })?;
        (is_path(module) && is_path(version) && number.starts_with(|first: char| first.is_ascii_digit()))
            .then(|| [module, version, path].map(str::to_owned))
    };
    String::from_utf8_lossy(&suture_text::unmarked(fix)).lines().filter_map(file).collect()
}

/// The copies of modules in the tree of a build, each with its original.
#[derive(Debug, Default)]
pub(crate) struct Copies(Vec<(PathBuf, PathBuf)>);

impl Copies {
    /// Copies the modules that a fix names into `root`, unless that has directories with their names.
    pub(crate) fn add(&mut self, watch: &Watch, root: &Path, fix: &[u8]) -> Result<(), BuildError> {
        for (module, version) in named_in(fix) {
            let copy = root.join(format!("{module}@{version}"));
            if !copy.exists() {
                let original = fetch(&module, &version)?;
                let copied = fs::create_dir_all(&copy).and_then(|()| tree::copy(watch, &original, &copy));
                copied.map_err(BuildError::doing(format!("copying {module}")))?;
                self.0.push((copy, original));
            }
        }
        Ok(())
    }

    /// Each copy, with the original that it hides.
    pub(crate) fn mounts(&self) -> &[(PathBuf, PathBuf)] {
        &self.0
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Go would record that a tree with the copies has been modified.
    pub(crate) fn remove(self) -> Result<(), BuildError> {
        self.0
            .iter()
            .try_for_each(|(copy, _)| tree::remove(copy))
            .map_err(BuildError::doing("removing a copy of a module"))
    }

    /// A script that runs `script` with the copies in place of the originals. Go's index takes a module for unchangeable.
    pub(crate) fn around(&self, script: &str) -> String {
        let mount = |(copy, original): &(PathBuf, PathBuf)| {
            format!("mount --bind {} {} || exit\nexport GODEBUG=goindex=0\n", quoted(copy), quoted(original))
        };
        self.0.iter().map(mount).chain([script.to_owned()]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_module_with_a_version_is_fetched() {
        let files = [
            "example.org/m/v2@v2.1.0/a.go",
            "std@go1.22.1/net/ip.go",
            "units/node@.service",
            "../m@v1.0.0/a.go",
            "-x@v1/a",
            "@types/v1/a",
        ];
        let fix = files.map(|file| format!("--- /dev/null\r\n+++ b/{file}\r\n")).concat();
        let found: Vec<_> =
            named_in(fix.as_bytes()).into_iter().map(|(module, version)| module + " " + &version).collect();
        assert_eq!(found, ["example.org/m/v2 v2.1.0", "std go1.22.1"]);
        assert_eq!(Vec::from_iter(packages_in(fix.as_bytes())), ["example.org/m/v2", "net"]);
    }
}
