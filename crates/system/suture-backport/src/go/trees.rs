//! The fetched versions of a program's modules, and the packages that a fix may be in.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use semver::Version;
use suture_advisory::recipe::Releases;

use super::code::{self, Items, Package};
use super::source;
use suture_builder::Recipe;
use suture_builder::Unmet;
use suture_builder::changes::Content;
use suture_builder::changes::{Changes, Upstream, differing};
use suture_builder::go::files::{built_from, go_files, has_go_files, is_go, is_test};
use suture_builder::go::modules::{Linked, STANDARD, fetch, is_path, number, releases, spelt};
use suture_builder::go::requirements::GoMods;
use suture_builder::go::versions::ModuleChange;
use suture_builder::{BuildError, GoError};

/// The modules that have another version than in the program.
pub(super) type Versions = BTreeMap<String, String>;
/// A module, and a directory or a file in it.
pub(super) type ModulePath = (String, PathBuf);

/// The new content of the files that a port changes.
pub(super) type Edited = BTreeMap<ModulePath, Content>;

pub(super) fn import(module: &str, directory: &Path) -> String {
    let path = Path::new(if module == STANDARD { "" } else { module }).join(directory);
    path.to_string_lossy().trim_end_matches('/').to_owned()
}

/// A port replaces this table by unlisted settings, and keeps the package that reads it.
const SETTINGS: &str = "internal/godebugs";
/// The most modules that one fix may change. A patch of more has no chance, and a large program's releases raise hundreds.
const MODULES_MAX: usize = 12;

pub(super) struct Trees<'a> {
    pub(super) recipe: Recipe<'a>,
    pub(super) source: Option<&'a Path>,
    /// The path and the version of each module whose version is known, by the path under which it is imported.
    linked: BTreeMap<&'a str, (String, String)>,
    fetched: BTreeMap<(String, String), PathBuf>,
    requirements: BTreeMap<(String, Version), Required>,
    go_mods: GoMods,
    imports: BTreeMap<PathBuf, BTreeSet<String>>,
    releases: BTreeMap<String, Vec<Version>>,
    /// The unlisted releases that can't be fetched either.
    missing: BTreeSet<(String, Version)>,
    scopes: BTreeMap<(BTreeSet<String>, Versions), BTreeSet<ModulePath>>,
    /// The declarations in each directory, and in each file by its digest.
    packages: BTreeMap<PathBuf, Rc<Package>>,
    parsed: BTreeMap<u64, Items>,
}

/// What a release requires.
#[derive(Clone, Default)]
pub(super) struct Required {
    /// The versions of the modules that the program links, and of the others.
    pub(super) linked: Versions,
    pub(super) unlinked: Versions,
    pub(super) unmet: Unmet,
}

/// The trees of one module.
pub(super) struct Module<'t, 'a>(pub(super) &'t mut Trees<'a>, pub(super) &'t str);

impl Upstream for Module<'_, '_> {
    fn tree(&mut self, version: Option<&str>) -> Result<PathBuf, BuildError> {
        let Self(trees, module) = self;
        let version = version.map(|version| number(module, version)).transpose()?;
        trees.tree(
            module,
            &version.iter().map(|version| ((*module).to_owned(), spelt(module, version))).collect(),
        )
    }

    fn between(&mut self, releases: &Releases) -> Result<Changes, BuildError> {
        let trees = [self.tree(Some(&releases.from))?, self.tree(Some(&releases.to))?];
        Ok(differing(&trees, &built_from(&trees[0], true) | &built_from(&trees[1], true)))
    }
}

/// Whether a file below the directory of a package may be a part of it.
pub(super) fn is_built(file: &Path) -> bool {
    (!is_go(file) || file.iter().count() == 1) && !source::is_foreign(file)
}

fn limit<'m>(modules: impl ExactSizeIterator<Item = &'m String>) -> Result<(), GoError> {
    if modules.len() > MODULES_MAX {
        return Err(GoError::ManyModules { most: MODULES_MAX, modules: modules.cloned().collect() });
    }
    Ok(())
}

impl<'a> Trees<'a> {
    pub(super) fn new(recipe: Recipe<'a>, source: Option<&'a Path>) -> Self {
        let known = |(required, replacement): Linked<'a>| {
            let module = replacement.unwrap_or(required).path;
            let version = recipe.place(module, source).ok()?.0?;
            Some((required.path, (module.to_owned(), version.to_owned())))
        };
        Self {
            linked: recipe.modules().into_iter().filter_map(known).collect(),
            recipe,
            source,
            fetched: BTreeMap::new(),
            requirements: BTreeMap::new(),
            go_mods: GoMods::default(),
            imports: BTreeMap::new(),
            releases: BTreeMap::new(),
            missing: BTreeSet::new(),
            scopes: BTreeMap::new(),
            packages: BTreeMap::new(),
            parsed: BTreeMap::new(),
        }
    }

    /// The program's version of a module.
    pub(super) fn running(&self, module: &str) -> Result<String, GoError> {
        if let Some((_, version)) = self.linked.get(module).filter(|(used, _)| used == module) {
            return Ok(version.clone());
        }
        let (version, _) = self.recipe.place(module, self.source)?;
        version.map(str::to_owned).ok_or_else(|| GoError::NoVersion { module: module.to_owned() })
    }

    pub(super) fn tree(&mut self, module: &str, versions: &Versions) -> Result<PathBuf, BuildError> {
        let key =
            (module.to_owned(), versions.get(module).cloned().map_or_else(|| self.running(module), Ok)?);
        if !self.fetched.contains_key(&key) {
            self.fetched.insert(key.clone(), fetch(module, &key.1)?);
        }
        Ok(self.fetched[&key].clone())
    }

    /// The stable releases of a module that has this version. Of Go, only the one before it in its line is known.
    pub(super) fn releases(&mut self, module: &str, version: &Version) -> Result<Vec<Version>, GoError> {
        if module == STANDARD {
            return Ok(Vec::from_iter(
                version.patch.checked_sub(1).map(|patch| Version::new(1, version.minor, patch)),
            ));
        } else if !self.releases.contains_key(module) {
            self.releases.insert(module.to_owned(), releases(module, version)?);
        }
        Ok(self.releases[module].clone())
    }

    /// The last stable release before a version, if it is later than the running one.
    pub(super) fn previous(&mut self, module: &str, version: &Version) -> Result<Option<Version>, GoError> {
        let running = number(module, &self.running(module)?)?;
        // The first release of a line descends from the start of the line before, whose point releases may have the fix too.
        let is_ancestor = |other: &Version| {
            other.patch == 0 || (other.major, other.minor) == (version.major, version.minor)
        };
        let mut all = self.releases(module, version)?;
        all.retain(|other| *other > running && other < version && is_ancestor(other));
        // A caching proxy lists only the releases that somebody has fetched through it.
        let usual = match version.patch.checked_sub(1) {
            Some(patch) => Some(Version::new(version.major, version.minor, patch)),
            None => version.minor.checked_sub(1).map(|minor| Version::new(version.major, minor, 0)),
        };
        let unlisted = usual.filter(|usual| module != STANDARD && *usual > running && !all.contains(usual));
        if let Some(usual) =
            unlisted.filter(|usual| !self.missing.contains(&(module.to_owned(), usual.clone())))
        {
            if self.tree(module, &[(module.to_owned(), spelt(module, &usual))].into()).is_ok() {
                return Ok(Some(usual));
            }
            self.missing.insert((module.to_owned(), usual));
        }
        Ok(all.into_iter().max())
    }

    /// The declarations of a package.
    pub(super) fn code(
        &mut self,
        (module, inner): &ModulePath,
        versions: &Versions,
    ) -> Result<Rc<Package>, BuildError> {
        let directory = self.tree(module, versions)?.join(inner);
        self.code_in(&directory)
    }

    pub(super) fn code_in(&mut self, directory: &Path) -> Result<Rc<Package>, BuildError> {
        if !self.packages.contains_key(directory) {
            let mut files = BTreeMap::new();
            for file in built_from(directory, false).into_iter().filter(|file| is_built(file)) {
                let content =
                    fs::read(directory.join(&file)).map_err(BuildError::doing("reading a release"))?;
                files.insert(file.clone(), self.parse(&file, &content));
            }
            self.packages.insert(directory.to_owned(), Rc::new(Package::new(files)));
        }
        Ok(Rc::clone(&self.packages[directory]))
    }

    /// The same for the running version with a port.
    pub(super) fn edited(&mut self, owner: &ModulePath, port: &Edited) -> Result<Rc<Package>, BuildError> {
        let (running, mut files) = (self.code(owner, &Versions::new())?, None);
        for ((_, path), content) in port.iter().filter(|((module, _), _)| *module == owner.0) {
            if let Some(file) = path.strip_prefix(&owner.1).ok().filter(|file| is_built(file)) {
                let items = content.as_ref().map(|content| self.parse(file, content));
                files
                    .get_or_insert_with(|| running.files.clone())
                    .insert(file.to_owned(), items.unwrap_or_default());
            }
        }
        Ok(files.map_or(running, |files| Rc::new(Package::new(files))))
    }

    fn parse(&mut self, file: &Path, content: &[u8]) -> Items {
        if !is_go(file) {
            return vec![code::other_file(content)];
        }
        self.parsed
            .entry(code::digest(content))
            .or_insert_with(|| code::parse(&String::from_utf8_lossy(content)))
            .clone()
    }

    /// Many fixes share a release.
    pub(super) fn required(&mut self, module: &str, version: &Version) -> Result<Required, BuildError> {
        let key = (module.to_owned(), version.clone());
        if !self.requirements.contains_key(&key) {
            let change = ModuleChange::new(module, None, &spelt(module, version));
            let change =
                change.ok_or_else(|| GoError::NotLinked { module: module.escape_debug().to_string() })?;
            let (changes, fix) = self.recipe.with_requirements(&[change], &mut self.go_mods)?;
            let linked = changes.into_iter().map(|change| (change.module, change.to)).collect();
            self.requirements
                .insert(key.clone(), Required { linked, unlinked: fix.unlinked, unmet: fix.unmet });
        }
        Ok(self.requirements[&key].clone())
    }

    /// The packages that may have a part of a fix: the named ones, and all that they import.
    /// Without a name, with one that a module lacks, or with C code that may include any file, they are all packages of the modules in `versions`.
    pub(super) fn scope(
        &mut self,
        named: &BTreeSet<String>,
        versions: &Versions,
    ) -> Result<BTreeSet<ModulePath>, BuildError> {
        let key = (named.clone(), versions.clone());
        if !self.scopes.contains_key(&key) {
            let scope = self.find_scope(named, versions)?;
            self.scopes.insert(key.clone(), scope);
        }
        Ok(self.scopes[&key].clone())
    }

    fn find_scope(
        &mut self,
        named: &BTreeSet<String>,
        versions: &Versions,
    ) -> Result<BTreeSet<ModulePath>, BuildError> {
        // A package that the running version lacks matters only if an older one begins to import it.
        let mut present = named.clone();
        present.retain(|path| !matches!(self.resolve(path, &Versions::new()), Ok(None)));
        let named = if present.is_empty() || versions.contains_key(STANDARD) { named } else { &present };
        let mut roots: Vec<_> =
            named.iter().map(|path| self.resolve(path, versions)).collect::<Result<_, _>>()?;
        // An advisory of the standard library names the packages of all lines of Go, also those that this line lacks.
        roots.retain(|root| root.is_some() || !versions.contains_key(STANDARD));
        if let Some(roots) = roots.into_iter().collect::<Option<Vec<_>>>().filter(|roots| !roots.is_empty()) {
            if versions.contains_key(STANDARD) {
                return self.standard_scope(roots, versions);
            }
            if let Some(packages) = self.imported_without_c(roots, versions)? {
                return Ok(packages);
            }
        }
        let mut all = BTreeSet::new();
        limit(versions.keys())?;
        for module in versions.keys() {
            for tree in [self.tree(module, versions)?, self.tree(module, &Versions::new())?] {
                let files = built_from(&tree, true).into_iter().filter(|file| is_go(file));
                all.extend(files.filter_map(|file| Some((module.clone(), file.parent()?.to_owned()))));
                // C code may lie beside the packages that include it.
                all.insert((module.clone(), PathBuf::new()));
            }
        }
        Ok(all)
    }

    fn imported_without_c(
        &mut self,
        roots: Vec<ModulePath>,
        versions: &Versions,
    ) -> Result<Option<BTreeSet<ModulePath>>, BuildError> {
        let (packages, mut has_c) = (self.imported(roots, versions, &|_| true)?, false);
        for (module, path) in packages.iter().filter(|(module, _)| versions.contains_key(module)) {
            let directory = self.tree(module, versions)?.join(path);
            has_c |= self.imports.get(&directory).is_none_or(|imports| imports.contains("C"));
        }
        Ok((!has_c || !self.recipe.has_cgo()).then_some(packages))
    }

    /// Go's team names each public package that a fix changes, but not the vendored and internal ones behind it.
    fn standard_scope(
        &mut self,
        roots: Vec<ModulePath>,
        versions: &Versions,
    ) -> Result<BTreeSet<ModulePath>, BuildError> {
        let is_private =
            |(_, path): &ModulePath| path.iter().any(|part| part == "internal" || part == "vendor");
        let runtime =
            ["runtime", SETTINGS, "internal/godebug"].map(|path| (STANDARD.to_owned(), path.into()));
        let runtime = self.imported(runtime.into(), versions, &is_private)?;
        let is_in_runtime = roots.iter().any(|root| runtime.contains(root));
        // A flaw of a cryptographic primitive is published for that primitive, and not only for the protocols above it.
        let is_primitive = roots
            .iter()
            .any(|(_, path)| path.starts_with("crypto") && !path.ends_with("tls") && !path.ends_with("x509"));
        self.imported(roots, versions, &|package| {
            (is_primitive || !package.1.starts_with("crypto/internal/fips140"))
                && is_private(package)
                && (is_in_runtime || !runtime.contains(package))
        })
    }

    fn imported(
        &mut self,
        mut pending: Vec<ModulePath>,
        versions: &Versions,
        is_followed: &dyn Fn(&ModulePath) -> bool,
    ) -> Result<BTreeSet<ModulePath>, BuildError> {
        let (mut found, mut seen, mut changed) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        while let Some(package) = pending.pop() {
            changed.extend(versions.get_key_value(&package.0).map(|(module, _)| module));
            limit(changed.iter().copied())?;
            let directory = self.tree(&package.0, versions)?.join(&package.1);
            let imports = self.imports.entry(directory).or_insert_with_key(|directory| {
                let files = go_files(directory).filter(|file| !source::is_foreign(file));
                files.flat_map(fs::read).flat_map(|text| source::imports(&text)).collect()
            });
            for path in imports.clone().into_iter().filter(|path| seen.insert(path.clone())) {
                pending.extend(self.resolve(&path, versions)?.filter(is_followed));
            }
            found.insert(package);
        }
        Ok(found)
    }

    /// Where the package with an import path may be.
    pub(super) fn places(&self, import: &str, versions: &Versions) -> Vec<ModulePath> {
        if versions.contains_key(STANDARD) {
            ["", "vendor"].map(|top| (STANDARD.to_owned(), Path::new(top).join(import))).into()
        } else {
            let inside = |top: &Path| {
                let (module, _) = self.linked.get(top.to_str()?)?;
                Some((module.clone(), Path::new(import).strip_prefix(top).ok()?.to_owned()))
            };
            Path::new(import).ancestors().filter_map(inside).collect()
        }
    }

    fn resolve(&mut self, import: &str, versions: &Versions) -> Result<Option<ModulePath>, BuildError> {
        for (module, inner) in self.places(import, versions).into_iter().filter(|_| is_path(import)) {
            if has_go_files(&self.tree(&module, versions)?.join(&inner)) {
                return Ok(Some((module, inner)));
            }
        }
        Ok(None)
    }

    /// Whether the source of all modules is known, and none of it refers to these functions.
    pub(super) fn never_uses(&mut self, functions: &BTreeSet<String>) -> bool {
        if functions.is_empty() || ["", "init", "main"].iter().any(|name| functions.contains(*name)) {
            return false;
        }
        let is_free = |entry: Result<walkdir::DirEntry, walkdir::Error>| {
            let Ok(path) = entry.map(walkdir::DirEntry::into_path) else { return false };
            let is_compiled = is_go(&path) && !is_test(&path) && !path.is_dir();
            !is_compiled
                || fs::read_to_string(path)
                    .is_ok_and(|text| !functions.iter().any(|name| source::uses(&text, name)))
        };
        // A tree that the user offers is not known to be the program's before it has been built.
        let modules = self.recipe.info.module_versions();
        !modules.is_empty()
            && !self.recipe.is_from_files()
            && modules.into_iter().map(|(required, replacement)| replacement.unwrap_or(required)).all(
                |used| {
                    !used.sum.is_empty()
                        && self
                            .tree(used.path, &Versions::new())
                            .is_ok_and(|tree| walkdir::WalkDir::new(tree).into_iter().all(is_free))
                },
            )
    }
}
