//! What upstream's releases say about one fix: its vulnerable code, its own declarations, and how a port differs from them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use semver::Version;
use suture_advisory::incoming::FixLocation;

use super::code::{Item, Key, Kind, Package};
use super::outline::is_exported;
use super::reach::{Extent, Keys, Packages, Reach};
use super::trees::{Edited, ModulePath, Required, Trees, Versions, import};
use crate::judge::Doubt;
use suture_builder::BuildError;
use suture_builder::go::modules::{STANDARD, number, spelt};

/// The names of some declarations in each package.
pub(super) type Names = BTreeMap<ModulePath, BTreeSet<String>>;

pub(super) struct Reference {
    pub(super) module: String,
    /// The packages that may have a part of the fix, with all that they import.
    pub(super) packages: BTreeSet<String>,
    /// The release before the fix, unless that is the running one.
    pub(super) before: Option<Version>,
    pub(super) fixed: Version,
    /// The last release that may have repairs of the fix.
    pub(super) newest: Version,
    /// What its commits or its recipe change.
    pub(super) hint: Names,
    /// The vulnerable functions, and what its commits change.
    pub(super) given: Keys,
    /// Those, and the code that sets what they read.
    pub(super) roots: Keys,
    /// All changes of the fixing release.
    changes: Keys,
    /// Those that are this fix, as far as that is known.
    pub(super) own: Keys,
    /// Whether `own` is no more than that.
    pub(super) is_located: bool,
    /// Whether its advisory names functions.
    has_functions: bool,
    /// What the roots reach in each release.
    reaches: BTreeMap<Version, Rc<Reach>>,
}

/// One release with the dependencies that it requires.
struct Release<'t, 'a> {
    trees: &'t mut Trees<'a>,
    versions: Versions,
    scope: BTreeSet<ModulePath>,
    error: Option<BuildError>,
}

impl Packages for Release<'_, '_> {
    fn resolve(&mut self, import: &str) -> Option<ModulePath> {
        let owner =
            self.trees.places(import, &self.versions).into_iter().find(|owner| self.scope.contains(owner));
        owner.filter(|(module, _)| self.versions.contains_key(module))
    }

    fn load(&mut self, owner: &ModulePath) -> Rc<Package> {
        self.trees.code(owner, &self.versions).map_err(|error| self.error = Some(error)).unwrap_or_default()
    }
}

/// Those of the declarations that meet a condition.
pub(super) fn filtered(all: &Keys, is_kept: impl Fn(&ModulePath, &Key) -> bool) -> Keys {
    let kept = |(owner, keys): (&ModulePath, &BTreeSet<Key>)| {
        (owner.clone(), keys.iter().filter(|key| is_kept(owner, key)).cloned().collect::<BTreeSet<_>>())
    };
    all.iter().map(kept).filter(|(_, keys)| !keys.is_empty()).collect()
}

fn has(keys: &Keys, owner: &ModulePath, key: &Key) -> bool {
    keys.get(owner).is_some_and(|keys| keys.contains(key))
}

fn is_named(fix: &FixLocation, (module, directory): &ModulePath, key: &Key) -> bool {
    fix.functions.contains(&key.name)
        && (key.receiver.is_empty() || fix.receivers.is_empty() || fix.receivers.contains(&key.receiver))
        && fix.packages.contains(&import(module, directory))
}

/// Each release has its own number.
pub(super) fn is_stamp(item: &Rc<Item>) -> bool {
    item.kind == Kind::Value && item.words().next().is_none() && item.key.name.eq_ignore_ascii_case("version")
}

pub(super) fn shown(keys: &Keys) -> Vec<String> {
    let of_package = |((module, directory), keys): (&ModulePath, &BTreeSet<Key>)| -> Vec<_> {
        let path = import(module, directory);
        let name = path.rsplit('/').find(|part| part.trim_start_matches('v').parse::<u8>().is_err());
        keys.iter().map(|key| format!("{}.{key}", name.unwrap_or_default())).collect()
    };
    keys.iter().flat_map(of_package).collect()
}

/// The code that sets a field or a variable which the reached changes begin to read, and the changed code that sets
/// any which is read, such as a default. `sides` has each package before and after the fixing release.
fn setters(reach: &Reach, changes: &Keys, sides: &BTreeMap<ModulePath, [Rc<Package>; 2]>) -> Keys {
    let (reached, mut read) = (filtered(changes, |owner, key| has(&reach.keys, owner, key)), BTreeSet::new());
    for (owner, key) in reached.iter().flat_map(|(owner, keys)| keys.iter().map(move |key| (owner, key))) {
        let [old, new] = sides[owner].each_ref().map(|side| {
            let is_global =
                |name: &&String| !side.get(&Key { name: (*name).clone(), ..Key::default() }).is_empty();
            let items = side.get(key).iter();
            items
                .flat_map(|item| item.names.iter().filter(is_global).chain(&item.selectors))
                .collect::<BTreeSet<_>>()
        });
        read.extend(&new - &old);
    }
    let of_package = |owner: &ModulePath| {
        let sets = |item: &&Rc<Item>| {
            let is_changed = has(changes, owner, &item.key);
            item.assigned
                .iter()
                .any(|(name, _)| read.contains(name) || is_changed && reach.reads(owner, name))
        };
        let items = sides[owner].iter().flat_map(|side| side.items.values().flatten());
        (owner.clone(), items.filter(sets).map(|item| item.key.clone()).collect())
    };
    reached.keys().map(of_package).collect()
}

impl Reference {
    /// `hint` has what its commits or its recipe change, and `all` the fixes of the module.
    pub(super) fn new(
        trees: &mut Trees<'_>,
        module: &str,
        fix: &FixLocation,
        hint: &Names,
        all: &[&FixLocation],
    ) -> Result<Self, BuildError> {
        let fixed = number(module, fix.release.as_ref().unwrap_or(&fix.version))?;
        let is_in_line = |other: &Version| (other.major, other.minor) == (fixed.major, fixed.minor);
        let later = all.iter().flat_map(|other| number(module, &other.version));
        let later = later.filter(|other| module != STANDARD || is_in_line(other));
        let listed = trees.releases(module, &fixed).unwrap_or_default().into_iter().filter(is_in_line);
        let hinted = hint.keys().map(|(module, directory)| import(module, directory));
        let mut this = Self {
            module: module.to_owned(),
            packages: hinted
                .filter(|_| !fix.packages.is_empty() && module != STANDARD)
                .chain(fix.packages.clone())
                .collect(),
            before: trees.previous(module, &fixed).unwrap_or_default().filter(|_| fix.release.is_some()),
            newest: listed.chain(later).fold(fixed.clone(), Version::max),
            fixed,
            hint: hint.clone(),
            roots: Keys::new(),
            given: Keys::new(),
            changes: Keys::new(),
            own: Keys::new(),
            is_located: false,
            has_functions: !fix.functions.is_empty(),
            reaches: BTreeMap::new(),
        };
        let siblings = all
            .iter()
            .copied()
            .filter(|other| other.release == fix.release && other.functions != fix.functions);
        this.locate(trees, fix, hint, &siblings.collect::<Vec<_>>()).map(|()| this)
    }

    /// The versions for one release of the module alone, or for the running one.
    pub(super) fn at(&self, version: Option<&Version>) -> Versions {
        version.map(|version| (self.module.clone(), spelt(&self.module, version))).into_iter().collect()
    }

    fn locate(
        &mut self,
        trees: &mut Trees<'_>,
        fix: &FixLocation,
        hint: &Names,
        siblings: &[&FixLocation],
    ) -> Result<(), BuildError> {
        let (before, fixed) = (self.at(self.before.as_ref()), self.at(Some(&self.fixed)));
        let (mut everything, mut changes, mut sides) = (Keys::new(), Keys::new(), BTreeMap::new());
        for owner in trees.scope(&self.packages, &fixed)?.into_iter().filter(|owner| owner.0 == self.module) {
            let is_named = self.packages.is_empty() || self.packages.contains(&import(&owner.0, &owner.1));
            let [old, new] = [trees.code(&owner, &before)?, trees.code(&owner, &fixed)?];
            let keys: BTreeSet<_> =
                old.changed(&new).into_iter().filter(|key| !new.get(key).iter().any(is_stamp)).collect();
            let running = trees.code(&owner, &Versions::new())?;
            let declared = running.items.keys().chain(new.items.keys()).filter(|_| is_named);
            everything.insert(owner.clone(), declared.chain(&keys).cloned().collect());
            changes.insert(owner.clone(), keys);
            sides.insert(owner, [old, new]);
        }
        let hinted =
            filtered(&changes, |owner, key| hint.get(owner).is_some_and(|names| names.contains(&key.name)));
        let named = filtered(&everything, |owner, key| is_named(fix, owner, key));
        let reach = self.reach(trees, (named.clone(), Extent::Whole), &self.fixed)?;
        let reached = filtered(&changes, |owner, key| has(&reach.keys, owner, key));

        // An advisory names the changed functions, and their exported callers, which other fixes may change.
        let mut own = filtered(&changes, |owner, key| has(&named, owner, key));
        let is_shared =
            |owner: &ModulePath, key: &Key| siblings.iter().any(|other| is_named(other, owner, key));
        let is_sole = !filtered(&own, |owner, key| !is_shared(owner, key)).is_empty();
        own = filtered(&own, |owner, key| !is_sole || !is_shared(owner, key));
        let private = filtered(&own, |_, key| !is_exported(&key.name));
        let is_known =
            !private.is_empty() || !own.is_empty() || fix.functions.is_empty() && !hinted.is_empty();
        let unnamed = if fix.functions.is_empty() { &hinted } else { &reached };
        let own = [&private, &own, unnamed]
            .into_iter()
            .find(|keys| !keys.is_empty())
            .cloned()
            .unwrap_or_else(|| filtered(&changes, |_, _| true));
        let items = |owner: &ModulePath, key: &Key| {
            sides[owner].iter().flat_map(|side| side.get(key)).cloned().collect::<Vec<_>>()
        };
        let used = |keys: &Keys| -> BTreeSet<String> {
            let all =
                keys.iter().flat_map(|(owner, keys)| keys.iter().flat_map(move |key| items(owner, key)));
            all.flat_map(|item| {
                item.words().filter(|word| **word != item.key.name).cloned().collect::<Vec<_>>()
            })
            .collect()
        };
        let words = used(&own);
        self.is_located =
            is_known || own.values().flatten().filter(|key| !words.contains(&key.name)).count() == 1;
        self.own = filtered(&changes, |owner, key| {
            has(&own, owner, key)
                || own.contains_key(owner) && words.contains(&key.name) && !is_shared(owner, key)
        });

        let is_given = |owner: &ModulePath, key: &Key| has(&named, owner, key) || has(&hinted, owner, key);
        let setters = setters(&reach, &changes, &sides);
        // If the named functions lead to no change, the fix may be anywhere.
        self.given = filtered(&everything, |owner, key| reached.is_empty() || is_given(owner, key));
        self.roots =
            filtered(&everything, |owner, key| has(&self.given, owner, key) || has(&setters, owner, key));
        self.changes = changes;
        Ok(())
    }

    /// What some declarations reach in a release. If it changes too many modules, only its own is searched.
    pub(super) fn reach(
        &self,
        trees: &mut Trees<'_>,
        (roots, extent): (Keys, Extent),
        version: &Version,
    ) -> Result<Reach, BuildError> {
        let Required { linked: mut versions, unmet, .. } = trees.required(&self.module, version)?;
        let whole = trees.scope(&self.packages, &versions);
        let is_partial = whole.is_err() || !unmet.is_empty();
        let scope = whole.or_else(|_| {
            versions = self.at(Some(version));
            trees.scope(&self.packages, &versions)
        })?;
        let mut release = Release { trees, versions, scope, error: None };
        let mut reach = Reach::from(roots, extent, &mut release);
        reach.is_partial = is_partial;
        // A fix may also remove a method.
        for owner in reach.keys.clone().into_keys() {
            let removed = reach.implied(&owner, &*release.trees.code(&owner, &Versions::new())?);
            reach
                .keys
                .entry(owner)
                .or_default()
                .extend(removed.into_iter().filter(|key| is_exported(&key.name)));
        }
        release.error.map_or(Ok(reach), Err)
    }

    fn reach_of_roots(&mut self, trees: &mut Trees<'_>, version: &Version) -> Result<Rc<Reach>, BuildError> {
        if !self.reaches.contains_key(version) {
            let mut reach = self.reach(trees, (self.roots.clone(), Extent::Whole), version)?;
            let running = number(&self.module, &trees.running(&self.module)?)?;
            if self.module == STANDARD && self.is_located && running.minor != self.fixed.minor {
                reach.keys = self.around_own(trees, &reach.keys, version)?;
            }
            self.reaches.insert(version.clone(), Rc::new(reach));
        }
        Ok(Rc::clone(&self.reaches[version]))
    }

    /// Those of the `reached` declarations that the fixing release changes, that the fix's own reach, or that lead to those.
    ///
    /// A fix of Go is one commit, and its advisory adds all exported callers of the changed functions. What else those callers
    /// reach is no part of the vulnerability, and differs between all lines of Go.
    fn around_own(
        &self,
        trees: &mut Trees<'_>,
        reached: &Keys,
        version: &Version,
    ) -> Result<Keys, BuildError> {
        let below = self.reach(trees, (self.own.clone(), Extent::Whole), version)?.keys;
        let above = self.above_own(trees, reached, version)?;
        Ok(filtered(reached, |owner, key| {
            above.contains(key) || has(&below, owner, key) || has(&self.changes, owner, key)
        }))
    }

    /// The fix's own declarations, and those of the `reached` ones that lead to them.
    fn above_own(
        &self,
        trees: &mut Trees<'_>,
        reached: &Keys,
        version: &Version,
    ) -> Result<BTreeSet<Key>, BuildError> {
        let mut items = Vec::new();
        for (owner, keys) in reached {
            let package = trees.code(owner, &self.at(Some(version)))?;
            items.extend(
                keys.iter().flat_map(|key| package.get(key)).filter(|item| item.kind != Kind::Type).cloned(),
            );
        }
        let (mut above, mut next) =
            (BTreeSet::new(), self.own.values().flatten().cloned().collect::<BTreeSet<_>>());
        while !next.is_empty() {
            let names: BTreeSet<_> = next.iter().map(|key| key.name.clone()).collect();
            above.append(&mut next);
            let callers = items.extract_if(.., |item| item.words().any(|word| names.contains(word)));
            next = callers.map(|item| item.key.clone()).collect();
        }
        Ok(above)
    }

    /// The reached declarations that none of the `ports` has as one of the `releases` does.
    pub(super) fn differing(
        &self,
        trees: &mut Trees<'_>,
        reach: &Reach,
        ports: &[&Edited],
        releases: &[&Version],
    ) -> Result<Keys, BuildError> {
        let mut all = reach.keys.clone();
        for release in releases {
            let versions = trees.required(&self.module, release)?.linked;
            for (owner, keys) in &mut all {
                let (theirs, running) = (trees.code(owner, &versions)?, trees.code(owner, &Versions::new())?);
                // A direct call wouldn't compile without such a method, so only formatting can tell that it is missing.
                let is_gained = |method: &Key| {
                    let kind = Key { name: method.receiver.clone(), ..Key::default() };
                    running.get(method).is_empty()
                        && !running.get(&kind).is_empty()
                        && !has(&self.changes, owner, method)
                };
                let gained = theirs.stringers().filter(|(_, method)| is_gained(method));
                let gained: Vec<_> = gained
                    .map(|(path, _)| path.clone())
                    .filter(|path| !running.files.contains_key(path))
                    .collect();
                let gained =
                    if gained.is_empty() || theirs.formats_values(&running) { Vec::new() } else { gained };
                let theirs = theirs.without(&gained);
                for port in ports {
                    let ours = trees.edited(owner, port)?.without(&gained);
                    keys.retain(|key| {
                        ours.differs(&theirs, key, Some(&reach.words))
                            && !theirs.get(key).iter().any(is_stamp)
                    });
                }
            }
            all.retain(|_, keys| !keys.is_empty());
        }
        Ok(all)
    }

    /// What differs in a port from this `version`, both by itself and in its trial, where other fixes may complete it or edit it further.
    pub(super) fn lacking(
        &mut self,
        trees: &mut Trees<'_>,
        version: &Version,
        ports: [&Edited; 2],
    ) -> Result<Keys, BuildError> {
        let reach = self.reach_of_roots(trees, version)?;
        self.differing(trees, &reach, &ports, &[version, &self.fixed])
    }

    /// The same for the judge.
    pub(super) fn doubt(
        &mut self,
        trees: &mut Trees<'_>,
        version: &Version,
        ports: [&Edited; 2],
    ) -> Result<Option<Doubt>, BuildError> {
        let (reach, differing) = (self.reach_of_roots(trees, version)?, self.lacking(trees, version, ports)?);
        let mut names = [true, false]
            .map(|wanted| shown(&filtered(&differing, |owner, key| has(&self.own, owner, key) == wanted)))
            .concat();
        names.extend(reach.is_partial.then(|| "go.mod".to_owned()));
        // Without named functions, nothing shows that a test takes each path to the fix.
        let paths =
            if self.has_functions { BTreeSet::new() } else { self.above_own(trees, &reach.keys, version)? };
        let is_testable = self.is_located && differing.values().all(|keys| keys.is_disjoint(&paths));
        Ok(Doubt::about(&spelt(&self.module, &self.fixed), &names, is_testable))
    }

    /// The fix's declarations, and those that they use, which the newest release has otherwise than the fixed one and the port.
    pub(super) fn later(&self, trees: &mut Trees<'_>, port: &Edited) -> Result<Keys, BuildError> {
        let mut all = Keys::new();
        for (owner, own) in &self.own {
            let fixed = trees.code(owner, &self.at(Some(&self.fixed)))?;
            let (newest, ours) =
                (trees.code(owner, &self.at(Some(&self.newest)))?, trees.edited(owner, port)?);
            let code = own.iter().flat_map(|key| fixed.get(key)).filter(|item| item.kind != Kind::Type);
            let words: BTreeSet<_> = code.flat_map(|item| item.words()).cloned().collect();
            let is_changed = |key: &&Key| {
                (own.contains(key) || words.contains(&key.name))
                    && [&fixed, &ours].iter().all(|side| side.differs(&newest, key, Some(&words)))
                    && !fixed.get(key).iter().any(is_stamp)
            };
            all.insert(owner.clone(), fixed.items.keys().filter(is_changed).cloned().collect());
        }
        Ok(all)
    }
}
