//! Makes the fix that takes a module of a Go program to another version, as a whole or in some files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use suture_fleet_api::software::Component;

use super::modules::{STANDARD, fetch, is_path};
use super::port;
use super::recipe::Recipe;
use crate::error::{BuildError, GoError};
use crate::patch;

/// From this version of the language on, each round of a loop has its own variables.
const OWN_LOOP_VARIABLES: u32 = 22;
/// From this version on, a constraint sets the language of a file.
const FILE_LANGUAGES: u32 = 21;
const SOURCES: [&str; 7] = ["go", "s", "S", "c", "cc", "cpp", "h"];

/// The changes between two versions of a module, or of a crate.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ModuleChange {
    pub(crate) module: String,
    /// The program's own, unless another is named.
    pub(crate) from: Option<String>,
    pub(crate) to: String,
}

/// The fix that takes modules or crates to other versions.
#[derive(Debug, Default)]
pub struct ModuleFix {
    /// Its diff.
    pub diff: Vec<u8>,
    /// The versions that it contains in full, including the dependencies that they require.
    pub raised: Vec<Component>,
    /// The required versions of the Go modules that the program doesn't link so far.
    pub(crate) unlinked: BTreeMap<String, String>,
}

impl FromStr for ModuleChange {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORM: &str = "write MODULE@VERSION or MODULE@FROM..TO, such as golang.org/x/net@v0.23.0 or std@go1.22.1..go1.22.2";
        let (module, versions) = text.split_once('@').ok_or(FORM)?;
        let (from, to) = versions.split_once("..").map_or((None, versions), |(from, to)| (Some(from), to));
        Self::new(module, from, to).ok_or(FORM)
    }
}

impl ModuleChange {
    /// `None` if a word can't be the name or the version of a module.
    pub fn new(module: &str, from: Option<&str>, to: &str) -> Option<Self> {
        let is_sound = from.into_iter().chain([module, to]).all(is_path);
        is_sound.then(|| Self { module: module.to_owned(), from: from.map(str::to_owned), to: to.to_owned() })
    }
}

/// The number after the first dot of a version of Go, or 0.
pub(super) fn minor(version: &str) -> u32 {
    version
        .trim_start_matches("go")
        .split(|own: char| !own.is_ascii_digit())
        .nth(1)
        .and_then(|number| number.parse().ok())
        .unwrap_or(0)
}

impl Recipe<'_> {
    /// One diff with these changes. `only` has files and directories of the modules, or is empty for all.
    /// `source` is the tree of the main module, if the user has one.
    pub fn fix(
        &self,
        changes: &[ModuleChange],
        only: &[PathBuf],
        source: Option<&Path>,
    ) -> Result<ModuleFix, BuildError> {
        let (changes, resolved) = if only.is_empty() {
            self.with_requirements(changes)?
        } else {
            (changes.to_vec(), ModuleFix::default())
        };
        let (mut fix, mut unused) = (Vec::new(), only.iter().collect::<BTreeSet<_>>());
        let failed = || BuildError::doing("writing a temporary file");
        let marked = tempfile::NamedTempFile::new().map_err(failed())?;
        for ModuleChange { module, from, to } in &changes {
            let (own, place) = self.place(module, source)?;
            let from =
                from.as_deref().or(own).ok_or_else(|| GoError::NoVersion { module: module.clone() })?;
            let [old, new] = [fetch(module, from)?, fetch(module, to)?];
            let linked = fetch(module, own.unwrap_or(from)).unwrap_or_else(|_| old.clone());
            let raised = self.raised_language(module, &linked, &new)?;
            // The files that stay the same get another meaning too.
            let changes_loops = raised >= Some(OWN_LOOP_VARIABLES)
                && language(&old).max(language(&linked)) < OWN_LOOP_VARIABLES;
            let table = fs::read_to_string(linked.join("internal/godebugs/table.go"))
                .ok()
                .filter(|_| module == STANDARD);
            let is_vendored = |file: &Path| {
                let has =
                    |tree: &Path| file.parent().is_some_and(|package| has_go_files(&tree.join(package)));
                !place.starts_with("vendor")
                    || source.is_some_and(|source| has(&source.join(&place)))
                    || !has(&old)
            };
            for file in &built_from(&old) | &built_from(&new) {
                let is_chosen = only.is_empty() || only.iter().any(|own| file.starts_with(own));
                let mut sides = [&old, &new].map(|tree| tree.join(&file));
                if !is_chosen || !is_vendored(&file) {
                    continue;
                }
                if fs::read(&sides[0]).ok() == fs::read(&sides[1]).ok() {
                    sides = [linked.join(&file), linked.join(&file)];
                    let has_loop = || fs::read_to_string(&sides[0]).is_ok_and(|text| text.contains("for "));
                    if !(changes_loops && is_go(&file) && has_loop()) {
                        continue;
                    }
                }
                if let Some(text) = ported(&sides[1], raised, table.as_deref()) {
                    fs::write(&marked, text).map_err(failed())?;
                    marked.path().clone_into(&mut sides[1]);
                }
                if fs::read(&sides[0]).ok() != fs::read(&sides[1]).ok() {
                    fix.extend(patch::between(&place.join(&file).to_string_lossy(), &sides)?);
                    unused.retain(|path| !file.starts_with(path));
                }
            }
        }
        match unused.first() {
            Some(path) => Err(GoError::Unchanged { what: format!("`{}`", path.display()) }.into()),
            None if fix.is_empty() => Err(GoError::Unchanged { what: "the code".to_owned() }.into()),
            None => Ok(ModuleFix { diff: fix, ..resolved }),
        }
    }

    /// The version of the language that the files of a new release need, if the linked release has an older one.
    fn raised_language(&self, module: &str, linked: &Path, new: &Path) -> Result<Option<u32>, GoError> {
        let (before, after, toolchain) = (language(linked), language(new), minor(self.info.toolchain()));
        if module == STANDARD {
            Ok(None)
        } else if before.max(toolchain) < OWN_LOOP_VARIABLES && after >= OWN_LOOP_VARIABLES {
            Err(GoError::OtherLanguage { module: module.to_owned() })
        } else {
            Ok(Some(after.min(toolchain)).filter(|minor| *minor > before && *minor >= FILE_LANGUAGES))
        }
    }

    /// The program's version of a module, and the directory under which a fix names its files.
    fn place(&self, module: &str, source: Option<&Path>) -> Result<(Option<&str>, PathBuf), GoError> {
        if module == STANDARD {
            return Ok((Some(self.info.toolchain()), format!("{STANDARD}@{}", self.info.toolchain()).into()));
        }
        let all = self.info.module_versions();
        let at = all
            .iter()
            .position(|(own, other)| own.path == module || other.is_some_and(|other| other.path == module));
        let at = at.ok_or_else(|| GoError::NotLinked { module: module.to_owned() })?;
        let (required, used) = (all[at].0, all[at].1.unwrap_or(all[at].0));
        let version = Some(used.version).filter(|version| used.path == module && is_path(version));
        Ok(match source {
            Some(_) if at == 0 => (version, PathBuf::new()),
            Some(source) if source.join("vendor/modules.txt").exists() => {
                (version, Path::new("vendor").join(required.path))
            }
            _ if used.sum.is_empty() => {
                return Err(GoError::FromDirectory { module: module.to_owned(), revision: None });
            }
            _ => (version, format!("{}@{}", used.path, used.version).into()),
        })
    }
}

fn language(module: &Path) -> u32 {
    let text = fs::read_to_string(module.join("go.mod")).unwrap_or_default();
    text.lines().find_map(|line| line.strip_prefix("go ")).map_or(0, minor)
}

/// A file of Go in another language, or for a standard library with this `table` of settings.
fn ported(file: &Path, language: Option<u32>, table: Option<&str>) -> Option<String> {
    let text = fs::read_to_string(file).ok().filter(|_| is_go(file))?;
    let Some(table) = table else { return Some(port::in_language(&text, language?)) };
    let package = go_files(file.parent()?).filter_map(|other| fs::read_to_string(other).ok());
    let settings: Vec<_> = package.flat_map(|other| port::unknown_settings(&other, table)).collect();
    Some(port::with_unlisted(text, &settings))
}

fn is_go(file: &Path) -> bool {
    file.extension().is_some_and(|own| own == "go")
}

fn go_files(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let files = directory.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    files.filter(|file| is_go(file) && !is_test(file))
}

fn has_go_files(directory: &Path) -> bool {
    go_files(directory).next().is_some()
}

fn is_test(file: &Path) -> bool {
    file.to_string_lossy().ends_with("_test.go")
}

/// The files of a module that a build may read: its sources, and all below a package that embeds some.
fn built_from(module: &Path) -> BTreeSet<PathBuf> {
    let is_read = |entry: &walkdir::DirEntry| {
        let is_other_module = entry.depth() > 0 && entry.path().join("go.mod").exists();
        entry.file_name() != "testdata" && !is_other_module
    };
    let embeds = |file: PathBuf| fs::read_to_string(file).is_ok_and(|text| text.contains("\n//go:embed "));
    let (mut files, mut embedding) = (BTreeSet::new(), Vec::new());
    for entry in walkdir::WalkDir::new(module).into_iter().filter_entry(is_read).flatten() {
        let path = entry.path();
        if entry.file_type().is_dir() {
            embedding.extend(go_files(path).any(embeds).then(|| path.to_owned()));
            continue;
        }
        let is_source = path.extension().is_some_and(|own| SOURCES.iter().any(|known| own == *known));
        let is_list = ["go.mod", "go.sum"].iter().any(|name| entry.file_name() == *name);
        if !is_test(path)
            && !is_list
            && (is_source || embedding.iter().any(|package| path.starts_with(package)))
        {
            files.extend(path.strip_prefix(module).map(Path::to_owned));
        }
    }
    files
}
