//! The source changes that each contain the whole fix of a vulnerability.

mod links;
mod narrowing;
mod sharing;
mod standard;
mod toolchain;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use semver::Version;
use suture_advisory::incoming::FixLocation;
use suture_advisory::recipe::{Releases, Take};
use suture_text::page::listed;

use self::standard::Span;
use super::trees::{Module, ModulePath, Trees, Versions};
use super::{merge, source, testing};
use crate::error::BuildError;
use crate::go::files::{built_from, go_files, is_go};
use crate::go::modules::{self, STANDARD, number};
use crate::go::versions::Target;
use crate::ports::changes::{Backport, Changes, Port, TestFile, Upstream as _, read, take_of};
use crate::ports::commits::Repositories;
use crate::ports::text::Content;

/// How a change reaches the running version. All upgrades are applied before the first backport.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Method {
    /// The packages are taken as the fixed version has them.
    Upgrade,
    /// A recipe is merged, even into an upgraded package: it may do more than upstream for a running process.
    Recipe,
    /// What the fixing release has changed in them is merged into the running version.
    Backport,
    /// Its commits are merged into the running version.
    Commits,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Candidate {
    pub(super) method: Method,
    pub(super) module: String,
    version: Version,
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
    /// The test files of its own module that come with it.
    pub(super) tests: Vec<TestFile>,
    /// The release that has their helpers and their data.
    pub(super) test_tree: PathBuf,
    pub(super) has_commits: bool,
    /// Whether it has code from later releases than that of its fix.
    pub(super) has_repairs: bool,
    /// Why it may lack a part of the fix after all.
    pub(super) doubt: Option<String>,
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
    /// The candidates for a fix, the best first, or why there is none. Sets `lacks_source` if a later attempt may find more.
    /// `fixes` are all those of the program.
    pub(super) fn all(
        trees: &mut Trees<'_>,
        compared: &mut Compared,
        module: &str,
        fix: &FixLocation,
        fixes: &[(String, FixLocation)],
        git: &mut Repositories,
        lacks_source: &mut bool,
    ) -> Result<Vec<Self>, String> {
        let unchanged = format!(
            "{module} {} changes no code that its advisory names, so a patch can't contain the fix; see the advisory",
            fix.version
        );
        let shares_release = |(name, other): &&(String, FixLocation)| {
            name == module && other.release.is_some() && other.release == fix.release
        };
        let others: Vec<_> = fixes.iter().filter(shares_release).map(|(_, other)| other).collect();
        let module = if module == "stdlib" { STANDARD } else { module };
        let picked = Self::pick(trees, module, fix, git);
        let is_missing =
            |result: &Result<_, BuildError>| result.as_ref().is_err_and(BuildError::may_be_transient);
        if fix.recipe.is_some() {
            *lacks_source = is_missing(&picked);
            return picked.map(Vec::from_iter).map_err(|error| error.to_string());
        }
        let has_idle_commits = matches!(&picked, Ok(Some(picked)) if picked.files.is_empty());
        // The candidates below report a release that can't be fetched.
        if let Ok(Some(why)) = toolchain::as_fix(trees, compared, module, fix, has_idle_commits) {
            return Err(why);
        }
        let upgrade = Self::upgrade(trees, compared, module, &fix.version, &fix.packages);
        if matches!(&upgrade, Ok(Some(upgrade)) if upgrade.files.is_empty()) {
            return Err(unchanged);
        }
        *lacks_source = is_missing(&picked);
        let (picked, mut all) = (picked.unwrap_or_default(), Vec::new());
        if let Some(span) = &Span::of(fix, fixes).filter(|_| module == STANDARD) {
            let newest = Self::upgrade(trees, compared, module, &span.to.to_string(), &fix.packages);
            all.push(newest);
            match standard::ports(trees, compared, fix, span) {
                Ok(ports) => {
                    let [repaired, single] = ports.map(|ports| ports.into_iter().map(|port| Ok(Some(port))));
                    all.extend(repaired.chain([upgrade]).chain(single));
                }
                Err(error) => all.extend([upgrade, Err(error)]),
            }
        } else {
            let backport = Self::backport(trees, compared, module, fix);
            let both = upgrade.iter().flatten().zip(backport.iter().flatten()).next();
            let plain = both.and_then(|(upgrade, last)| upgrade.without_earlier_methods(last, fix));
            let mut ports = [upgrade, backport.map(|found| found.filter(|found| found.has_fix(fix)))];
            // Several releases of a module seldom go live. The named functions show that the last one has the fix.
            if !fix.functions.is_empty() {
                ports.reverse();
            }
            let smallest = ports.iter().flatten().flatten().next();
            let mut linked = picked.or_else(|| smallest?.announced(trees, fix, git));
            if fix.functions.is_empty() {
                linked = linked.map(|linked| linked.compared_with(smallest));
            } else if let Some(commits) = linked.take() {
                all.extend(commits.as_released(trees, compared, fix));
            }
            all.push(Ok(linked.take_if(|linked| linked.doubt.is_none())));
            let reached = smallest.map_or(Ok(None), |port| port.reached(trees, fix));
            let own =
                reached.iter().flatten().next().or(smallest).and_then(|port| port.without(&others, fix));
            all.extend(ports.into_iter().chain([reached, Ok(own), Ok(plain)]));
            if !fix.packages.is_empty() {
                all.push(Self::upgrade(trees, compared, module, &fix.version, &BTreeSet::new()));
            }
            all.push(Ok(linked));
        }
        *lacks_source |= all.iter().any(is_missing);
        let why = all.iter().find_map(|result| result.as_ref().err()).map(ToString::to_string);
        let found: Vec<_> =
            all.into_iter().flatten().flatten().filter(|found| !found.files.is_empty()).collect();
        let elsewhere =
            || format!("its fix can't be distinguished from the other changes up to version {}", fix.version);
        if found.is_empty() { Err(why.unwrap_or_else(elsewhere)) } else { Ok(found) }
    }

    /// The start of a recipe that takes the same files of its own module.
    pub(super) fn draft(&self, running: &str) -> Option<Take> {
        let before = self.before.clone().or(number(&self.module, running).ok())?;
        let files = self.files.iter().filter(|file| file.owner.0 == self.module && file.old != file.new);
        let releases = Releases::new(&before.to_string(), &self.version.to_string());
        matches!(self.method, Method::Upgrade | Method::Backport)
            .then(|| take_of(releases, files.map(|file| &file.path)))
    }

    fn pick(
        trees: &mut Trees<'_>,
        module: &str,
        fix: &FixLocation,
        git: &mut Repositories,
    ) -> Result<Option<Self>, BuildError> {
        let upstream = &mut Module(trees, module);
        let (Backport { changes, mut tests }, newest) = match (&fix.recipe, &fix.release) {
            (Some(recipe), _) => {
                let releases = recipe.takes.iter().flat_map(|take| &take.releases);
                let newest = releases.flat_map(|releases| number(module, &releases.to)).max();
                let port = match module {
                    STANDARD => Port::merging(upstream, merge::declarations::merge),
                    _ => Port::new(upstream),
                };
                (port?.of_recipe(recipe, git)?, newest)
            }
            (None, Some(release)) if !fix.commits.is_empty() => {
                (Port::new(upstream)?.of_commits(&fix.commits, release, git)?, number(module, release).ok())
            }
            _ => return Ok(None),
        };
        let takes = || fix.recipe.iter().flat_map(|recipe| &recipe.takes);
        let directories = changes.keys().filter_map(|path| path.parent()).collect();
        for whole in takes().filter(|take| take.files.is_empty()).flat_map(|take| &take.releases) {
            let sides = [upstream.tree(Some(&whole.from))?, upstream.tree(Some(&whole.to))?];
            tests.extend(testing::between(&sides, &directories));
        }
        // That release decides the version of the language, and knows the new settings.
        let versions = newest.map(|version| (module.to_owned(), modules::spelt(module, &version)));
        let tree = trees.tree(module, &versions.into_iter().collect())?;
        let (files, version) = (picked(trees, module, &tree, changes), number(module, &fix.version)?);
        let hook = fix.recipe.as_ref().and_then(|recipe| recipe.hook());
        Ok(Some(Self {
            method: if fix.recipe.is_some() { Method::Recipe } else { Method::Commits },
            module: module.to_owned(),
            packages: files.iter().map(|file| (file.owner.clone(), version.clone())).collect(),
            version,
            before: None,
            options: fix.options(),
            hook: hook.map(|(directory, name)| (directory.into(), name.to_owned())),
            files,
            unlinked: Versions::new(),
            tests,
            test_tree: tree,
            has_commits: fix.recipe.is_none() || takes().any(|take| take.commit.is_some()),
            has_repairs: false,
            doubt: None,
        }))
    }

    fn upgrade(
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

    fn backport(
        trees: &mut Trees<'_>,
        compared: &mut Compared,
        module: &str,
        fix: &FixLocation,
    ) -> Result<Option<Self>, BuildError> {
        let Some(release) = &fix.release else { return Ok(None) };
        let (release, running) = (number(module, release)?, number(module, &trees.running(module)?)?);
        let Some(before) = modules::previous(module, &release)?.filter(|before| *before > running) else {
            return Ok(None);
        };
        Self::between(trees, compared, module, Some(&before), &release, &fix.packages).map(Some)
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
        let (after, unlinked) = trees.required(module, to)?;
        let before = from.map(|from| trees.required(module, from)).transpose()?.unwrap_or_default().0;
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
        // The tests of the packages that an advisory names are those of its fix.
        let own = files.iter().filter(|file| file.owner.0 == module && file.old != file.new);
        let is_named = |file: &&FileChange| named.contains(&file.package);
        let has_named = own.clone().any(|file| is_named(&file));
        let directories =
            own.filter(|file| !has_named || is_named(file)).map(|file| &*file.owner.1).collect();
        let sides = [trees.tree(module, &before)?, trees.tree(module, &after)?];
        let (tests, [_, test_tree]) = (testing::between(&sides, &directories), sides);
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
            tests,
            test_tree,
            has_commits: false,
            has_repairs: false,
            doubt: None,
        })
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
    let is_built = |path: &PathBuf| {
        let is_of_subpackage = is_go(path) && path.parent() != Some(directory);
        !is_of_subpackage && !source::is_foreign(path) && target.has(path)
    };
    let mut files = Vec::new();
    for path in names.iter().map(|name| directory.join(name)).filter(is_built) {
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
        let owner = (module.to_owned(), path.parent().map(Path::to_owned).unwrap_or_default());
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
        let (module, directory) = &owner;
        let import = Path::new(if module == STANDARD { "" } else { module }).join(directory);
        let import = import.to_string_lossy().trim_end_matches('/').to_owned();
        let package = if trees.recipe.info.package() == Some(&import) { "main".to_owned() } else { import };
        let [old_text, new_text] =
            [&old, &new].map(|side| String::from_utf8_lossy(side.as_deref().unwrap_or_default()));
        let declarations = source::changed_declarations(&old_text, &new_text);
        Self { owner, path, package, tree: tree.to_owned(), running, old, new, declarations }
    }
}
