//! A source change that may contain the whole fix of a vulnerability.

mod choice;
mod least;
mod narrowing;
mod sharing;
mod standard;
mod toolchain;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use semver::Version;
use suture_advisory::incoming::{FixLink, FixLocation};
use suture_advisory::recipe::{Releases, Take};
use suture_text::page::listed;

pub(super) use self::choice::{Choice, FEW_DECLARATIONS};
use super::trees::{Module, ModulePath, Required, Trees, Versions, import, is_built};
use super::{merge, source};
use crate::commits::Repositories;
use crate::port::{Backport, Port, take_of};
use suture_builder::BuildError;
use suture_builder::changes::Content;
use suture_builder::changes::{Changes, TestFile, read};
use suture_builder::go::files::{built_from, go_files};
use suture_builder::go::modules::{self, STANDARD, number};
use suture_builder::go::versions::Target;

/// How a change reaches the running version. All upgrades are applied before the first backport.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Method {
    /// The packages are taken as the fixed version has them.
    Upgrade,
    /// A recipe is merged, even into an upgraded package: it may do more than upstream for a running process.
    Recipe,
    /// What the fixing release has changed in them is merged into the running version.
    Backport,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Candidate {
    pub(super) method: Method,
    pub(super) module: String,
    pub(super) version: Version,
    /// The release before its change, unless that is the running one.
    before: Option<Version>,
    pub(super) options: Vec<String>,
    /// The directory and the name of a function that must run after the switch.
    pub(super) hook: Option<(PathBuf, String)>,
    /// The packages that it covers, changed or not, each with the new version of its module.
    pub(super) packages: BTreeMap<ModulePath, Version>,
    /// The files whose content changes, or whose meaning does in a newer language.
    pub(super) files: Vec<FileChange>,
    pub(super) unlinked: Versions,
    /// Whether it has code from later releases than that of its fix.
    pub(super) has_repairs: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileChange {
    /// Its key in [`Candidate::packages`].
    pub(super) owner: ModulePath,
    /// Its path in the module.
    pub(super) path: PathBuf,
    /// The name of its package in symbols.
    pub(super) package: String,
    /// The directory of the module's new version.
    pub(super) tree: PathBuf,
    pub(super) running: Content,
    pub(super) old: Content,
    pub(super) new: Content,
    /// The changed declarations, each with a digest of its edit.
    pub(super) declarations: BTreeMap<String, u64>,
}

/// The changes of each package between two versions. Many fixes share a release, and with it the contents of its files.
pub(super) type Compared = BTreeMap<(ModulePath, Option<String>, String), Vec<FileChange>>;

impl Candidate {
    /// The start of a recipe that takes the same files of its own module.
    pub(super) fn draft(&self, running: &str) -> Option<Take> {
        let before = self.before.clone().or(number(&self.module, running).ok())?;
        let files = self.files.iter().filter(|file| file.owner.0 == self.module && file.old != file.new);
        let releases = Releases::new(&before.to_string(), &self.version.to_string());
        matches!(self.method, Method::Upgrade | Method::Backport)
            .then(|| take_of(releases, files.map(|file| &file.path)))
    }

    /// The change of a recipe or of linked commits, and the test files that come with it.
    fn pick(
        trees: &mut Trees<'_>,
        module: &str,
        fix: &FixLocation,
        git: &mut Repositories,
    ) -> Result<Option<(Self, Vec<TestFile>)>, BuildError> {
        // Commits may name the project's advisory, which matters only if nothing else locates the fix.
        let announced =
            fix.announcement.iter().filter(|_| fix.commits.is_empty() && fix.functions.is_empty());
        let links: Vec<_> = announced.cloned().map(FixLink::Review).chain(fix.commits.clone()).collect();
        let upstream = &mut Module(trees, module);
        let (Backport { changes, tests, .. }, newest) = match (&fix.recipe, &fix.release) {
            (Some(recipe), _) => {
                let releases = recipe.takes.iter().flat_map(|take| &take.releases);
                let newest = releases.flat_map(|releases| number(module, &releases.to)).max();
                let port = match module {
                    STANDARD => Port::merging(upstream, merge::declarations::merge),
                    _ => Port::new(upstream),
                };
                (port?.of_recipe(recipe, git)?, newest)
            }
            (None, Some(release)) if !links.is_empty() => {
                (Port::new(upstream)?.of_commits(&links, release, git)?, number(module, release).ok())
            }
            _ => return Ok(None),
        };
        // That release decides the version of the language, and knows the new settings.
        let versions = newest.map(|version| (module.to_owned(), modules::spelt(module, &version)));
        let tree = trees.tree(module, &versions.into_iter().collect())?;
        let (files, version) = (picked(trees, module, &tree, changes), number(module, &fix.version)?);
        let hook = fix.recipe.as_ref().and_then(|recipe| recipe.hook());
        let picked = Self {
            method: Method::Recipe,
            module: module.to_owned(),
            packages: files.iter().map(|file| (file.owner.clone(), version.clone())).collect(),
            version,
            before: None,
            options: fix.options(),
            hook: hook.map(|(directory, name)| (directory.into(), name.to_owned())),
            files,
            unlinked: Versions::new(),
            has_repairs: false,
        };
        Ok(Some((picked, tests)))
    }

    pub(super) fn upgrade(
        trees: &mut Trees<'_>,
        compared: &mut Compared,
        module: &str,
        to: &str,
        named: &BTreeSet<String>,
    ) -> Result<Option<Self>, BuildError> {
        let to = number(module, to)?;
        // The packages of another line of Go need its compiler and its runtime.
        if module == STANDARD && to.minor != number(module, &trees.running(module)?)?.minor {
            return Ok(None);
        }
        Self::between(trees, compared, module, None, &to, named).map(Some)
    }

    /// An advisory may name a later release than the one that made the fix.
    fn has_fix(&self, fix: &FixLocation) -> bool {
        self.files.iter().any(|file| {
            fix.functions.is_empty()
                || fix.functions.iter().any(|name| file.declarations.contains_key(name))
                || file.path.starts_with("vendor")
        })
    }

    fn between(
        trees: &mut Trees<'_>,
        compared: &mut Compared,
        module: &str,
        from: Option<&Version>,
        to: &Version,
        named: &BTreeSet<String>,
    ) -> Result<Self, BuildError> {
        let Required { linked: after, unlinked, unmet } = trees.required(module, to)?;
        let earlier = from.map(|from| trees.required(module, from)).transpose()?.unwrap_or_default();
        unmet.check_since(&earlier.unmet)?;
        let before = earlier.linked;
        let (mut packages, mut files) = (BTreeMap::new(), Vec::new());
        let mut changed = after.clone();
        changed.retain(|module, version| before.get(module) != Some(version));
        for package in trees.scope(named, &changed)? {
            if let Some(version) = changed.get(&package.0) {
                files.extend_from_slice(
                    match compared.entry((package.clone(), before.get(&package.0).cloned(), version.clone()))
                    {
                        Entry::Occupied(known) => known.into_mut(),
                        Entry::Vacant(place) => place.insert(changes(trees, &package, [&before, &after])?),
                    },
                );
                packages.insert(package, number(module, version)?);
            }
        }
        let method = if from.is_some() { Method::Backport } else { Method::Upgrade };
        Ok(Self {
            method,
            module: module.to_owned(),
            version: to.clone(),
            before: from.cloned(),
            options: Vec::new(),
            hook: None,
            packages,
            files,
            unlinked,
            has_repairs: false,
        })
    }

    /// Whether it has only changes of the one release of a module with which the other ends.
    pub(super) fn is_of_last_release(&self, other: &Self) -> bool {
        self.before.is_some()
            && self.module != STANDARD
            && (&self.module, &self.version) == (&other.module, &other.version)
    }

    /// Whether it makes all changes of the other.
    pub(super) fn contains(&self, other: &Self) -> bool {
        let is_later = [self.method, other.method] == [Method::Upgrade; 2];
        other.files.iter().all(|theirs| {
            self.files.iter().filter(|ours| ours.path == theirs.path && ours.owner == theirs.owner).any(
                |ours| {
                    is_later && self.packages[&ours.owner] >= other.packages[&ours.owner]
                        || ours.old == theirs.old && ours.new == theirs.new
                },
            )
        })
    }
}

impl fmt::Display for Candidate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let files: Vec<_> = self.files.iter().map(|file| file.path.display().to_string()).collect();
        write!(f, "{:?} of {} {}: {}", self.method, self.module, self.version, listed(&files, 4))
    }
}

fn changes(
    trees: &mut Trees<'_>,
    owner: &ModulePath,
    [before, after]: [&Versions; 2],
) -> Result<Vec<FileChange>, BuildError> {
    let (module, directory) = owner;
    let sides =
        [trees.tree(module, &Versions::new())?, trees.tree(module, before)?, trees.tree(module, after)?];
    let target = Target::new(&trees.recipe, module, trees.source, sides.each_ref().map(PathBuf::as_path))?;
    let names = &built_from(&sides[1].join(directory), false) | &built_from(&sides[2].join(directory), false);
    let mut files = Vec::new();
    for path in names
        .iter()
        .filter(|name| is_built(name))
        .map(|name| directory.join(name))
        .filter(|path| target.has(path))
    {
        let [old, new] = [&sides[1], &sides[2]].map(|tree| read(tree, &path));
        if old != new || target.changes_meaning(&path) {
            let running = if sides[0] == sides[1] { old.clone() } else { read(&sides[0], &path) };
            let file = FileChange::new(trees, owner.clone(), path, &sides[2], [running, old, new]);
            let releases = before.get(module).zip(after.get(module));
            // That edit would conflict with the number of the running release.
            let is_stamp = file.running != file.old
                && releases.is_some_and(|(from, to)| file.only_renumbers([from, to]));
            files.extend((!is_stamp).then_some(file));
        }
    }
    Ok(files)
}

fn picked(trees: &Trees<'_>, module: &str, tree: &Path, changes: Changes) -> Vec<FileChange> {
    let change = |(path, [old, new]): (PathBuf, [Content; 2])| {
        let owner = (module.to_owned(), path.parent().map_or_default(Path::to_owned));
        FileChange::new(trees, owner, path, tree, [old.clone(), old, new])
    };
    changes.into_iter().map(change).collect()
}

impl FileChange {
    /// The sources of its package in the release that it is from.
    pub(super) fn package(&self) -> Vec<String> {
        go_files(&self.tree.join(&self.owner.1)).flat_map(fs::read_to_string).collect()
    }

    fn new(
        trees: &Trees<'_>,
        owner: ModulePath,
        path: PathBuf,
        tree: &Path,
        [running, old, new]: [Content; 3],
    ) -> Self {
        let import = import(&owner.0, &owner.1);
        let package = if trees.recipe.info.package() == Some(&import) { "main".to_owned() } else { import };
        let [old_text, new_text] =
            [&old, &new].map(|side| String::from_utf8_lossy(side.as_deref().unwrap_or_default()));
        let declarations = source::changed_declarations(&old_text, &new_text);
        Self { owner, path, package, tree: tree.to_owned(), running, old, new, declarations }
    }
}
