//! Makes the fix that takes a module of a Go program to another version, as a whole or in some files.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use super::files::{built_from, go_files, has_go_files, is_go};
use super::modules::{STANDARD, fetch, is_path};
use super::port;
use super::recipe::Recipe;
use super::requirements::GoMods;
use crate::error::{BuildError, GoError};
use crate::module_fix::{ModuleFix, Unmet};
use crate::patch;

/// From this version of the language on, each round of a loop has its own variables.
const OWN_LOOP_VARIABLES: u32 = 22;
/// From this version on, a constraint sets the language of a file.
const FILE_LANGUAGES: u32 = 21;

/// The changes between two versions of a module, or of a crate.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ModuleChange {
    /// The path of the module.
    pub module: String,
    /// The program's own, unless another is named.
    pub(crate) from: Option<String>,
    /// Its new version.
    pub to: String,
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
            self.with_requirements(changes, &mut GoMods::default())?
        } else {
            (changes.to_vec(), ModuleFix::default())
        };
        resolved.unmet.check_since(&Unmet::default())?;
        let (mut fix, mut unused) = (Vec::new(), only.iter().collect::<BTreeSet<_>>());
        for ModuleChange { module, from, to } in &changes {
            let (own, _) = self.place(module, source)?;
            let from =
                from.as_deref().or(own).ok_or_else(|| GoError::NoVersion { module: module.clone() })?;
            let [old, new] = [fetch(module, from)?, fetch(module, to)?];
            let linked = fetch(module, own.unwrap_or(from)).unwrap_or_else(|_| old.clone());
            let target = Target::new(self, module, source, [&linked, &old, &new])?;
            for file in &built_from(&old, true) | &built_from(&new, true) {
                let is_chosen = only.is_empty() || only.iter().any(|own| file.starts_with(own));
                if !is_chosen || !target.has(&file) {
                    continue;
                }
                let read = |tree: &Path| fs::read(tree.join(&file)).ok();
                let diff = match read(&new) {
                    content if content != read(&old) => target.diff(&file, &old, content.as_deref())?,
                    _ if target.changes_meaning(&file) => {
                        target.diff(&file, &linked, read(&linked).as_deref())?
                    }
                    _ => continue,
                };
                unused.retain(|path| diff.is_empty() || !file.starts_with(path));
                fix.extend(diff);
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
    pub fn place(&self, module: &str, source: Option<&Path>) -> Result<(Option<&str>, PathBuf), GoError> {
        if module == STANDARD {
            return Ok((Some(self.info.toolchain()), format!("{STANDARD}@{}", self.info.toolchain()).into()));
        }
        let all = self.modules();
        let at = all
            .iter()
            .position(|(own, other)| own.path == module || other.is_some_and(|other| other.path == module));
        let at = at.ok_or_else(|| GoError::NotLinked { module: module.to_owned() })?;
        let (required, used) = (all[at].0, all[at].1.unwrap_or(all[at].0));
        let version = Some(used.version).filter(|version| used.path == module && is_path(version));
        Ok(match source {
            Some(_) if at == 0 && !self.is_from_files() => (version, PathBuf::new()),
            Some(source) if source.join("vendor/modules.txt").exists() => {
                (version, Path::new("vendor").join(required.path))
            }
            // The user's tree takes its own copy of a module that came from a directory.
            _ if !is_path(used.version)
                || source.is_some() && self.local_modules().iter().any(|own| own.path == module) =>
            {
                return Err(GoError::FromDirectory { module: module.to_owned(), revision: None });
            }
            _ => (version, format!("{}@{}", used.path, used.version).into()),
        })
    }
}

/// A module of the program, into which the files of a newer release are ported.
pub struct Target<'a> {
    place: PathBuf,
    source: Option<&'a Path>,
    linked: &'a Path,
    old: &'a Path,
    new: &'a Path,
    raised_language: Option<u32>,
    /// The source of the standard library's table of settings.
    table: Option<String>,
}

impl<'a> Target<'a> {
    /// Takes the directories of the program's version, and of the two versions between which the change was made.
    pub fn new(
        recipe: &Recipe<'_>,
        module: &str,
        source: Option<&'a Path>,
        [linked, old, new]: [&'a Path; 3],
    ) -> Result<Self, GoError> {
        let table =
            fs::read_to_string(linked.join("internal/godebugs/table.go")).ok().filter(|_| module == STANDARD);
        let (place, raised_language) =
            (recipe.place(module, source)?.1, recipe.raised_language(module, linked, new)?);
        Ok(Self { place, source, linked, old, new, raised_language, table })
    }

    /// A vendored module lacks the packages that the program doesn't import.
    pub fn has(&self, file: &Path) -> bool {
        let has = |tree: &Path| file.parent().is_some_and(|package| has_go_files(&tree.join(package)));
        !self.place.starts_with("vendor")
            || self.source.is_some_and(|source| has(&source.join(&self.place)))
            || !has(self.old)
    }

    /// Whether the loops of a file get another meaning, even if its text stays the same.
    pub fn changes_meaning(&self, file: &Path) -> bool {
        self.raised_language >= Some(OWN_LOOP_VARIABLES)
            && language(self.old).max(language(self.linked)) < OWN_LOOP_VARIABLES
            && is_go(file)
            && fs::read_to_string(self.linked.join(file)).is_ok_and(|text| text.contains("for "))
    }

    /// The diff that gives a file of the tree `base` this content, rewritten for the program's language and settings.
    pub fn diff(&self, file: &Path, base: &Path, content: Option<&[u8]>) -> Result<Vec<u8>, BuildError> {
        let failed = || BuildError::doing("writing a temporary file");
        let directory = tempfile::tempdir().map_err(failed())?;
        let written = directory.path().join("new");
        if let Some(content) = content {
            let ported = self.ported(file, content);
            fs::write(&written, ported.as_ref().map_or(content, String::as_bytes)).map_err(failed())?;
        }
        patch::between(&self.place.join(file).to_string_lossy(), &[base.join(file), written])
    }

    /// The directory under which a fix names its files.
    pub fn place(&self) -> &Path {
        &self.place
    }

    /// A file as the running version of the language needs it, if that differs.
    pub fn ported(&self, file: &Path, content: &[u8]) -> Option<String> {
        let text = str::from_utf8(content).ok().filter(|_| is_go(file))?;
        let Some(table) = &self.table else { return Some(port::in_language(text, self.raised_language?)) };
        let directory = self.new.join(file.parent().filter(|_| port::has_settings(text))?);
        let package = go_files(&directory).flat_map(fs::read_to_string).chain([text.to_owned()]);
        let settings: Vec<_> = package.flat_map(|other| port::unknown_settings(&other, table)).collect();
        Some(port::with_unlisted(text.to_owned(), &settings))
    }
}

fn language(module: &Path) -> u32 {
    let text = fs::read_to_string(module.join("go.mod")).unwrap_or_default();
    text.lines().find_map(|line| line.strip_prefix("go ")).map_or(0, minor)
}
