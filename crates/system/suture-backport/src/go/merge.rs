//! Combines candidates into one diff against the running version.

pub(super) mod declarations;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use semver::Version;

use super::candidate::{Candidate, FileChange, Method};
use super::reach::Keys;
use super::trees::{Edited, ModulePath, Trees, Versions};
use super::{hooks, testing};
use suture_builder::ModuleFix;
use suture_builder::changes::Content;
use suture_builder::changes::read;
use suture_builder::go::files::is_go;
use suture_builder::go::modules::{STANDARD, spelt};
use suture_builder::go::requirements::{component, raise};
use suture_builder::go::versions::Target;
use suture_builder::{BuildError, PortError};

/// The new content of each file, with the last change that went into it.
type Files<'c> = BTreeMap<ModulePath, (Content, &'c FileChange)>;

#[derive(Default)]
pub(super) struct Merger {
    /// The result of each merge. A conflict has none.
    known: BTreeMap<[Content; 3], Option<Content>>,
}

/// The version to which each package is upgraded.
fn levels<'c>(candidates: &[&'c Candidate]) -> BTreeMap<&'c ModulePath, &'c Version> {
    let upgrades = candidates.iter().filter(|candidate| candidate.method == Method::Upgrade);
    let mut levels = BTreeMap::new();
    for (package, version) in upgrades.flat_map(|candidate| &candidate.packages) {
        let level = levels.entry(package).or_insert(version);
        *level = version.max(level);
    }
    levels
}

fn contents(files: Files<'_>) -> Edited {
    files.into_iter().map(|(path, (content, _))| (path, content)).collect()
}

impl Merger {
    pub(super) fn check(&mut self, candidates: &[&Candidate]) -> Result<(), BuildError> {
        hooked(candidates)?;
        self.files(candidates).map(drop)
    }

    pub(super) fn edited(&mut self, candidates: &[&Candidate]) -> Result<Edited, BuildError> {
        self.files(candidates).map(contents)
    }

    /// `without` has declarations that stay as some versions have them.
    pub(super) fn fix(
        &mut self,
        trees: &mut Trees<'_>,
        candidates: &[&Candidate],
        without: Option<(&Keys, &Versions)>,
    ) -> Result<(ModuleFix, Edited), BuildError> {
        let (mut fix, mut files) = (ModuleFix::default(), self.files(candidates)?);
        if let Some((keys, versions)) = without {
            revert(&mut files, trees, keys, versions)?;
        }
        for ((module, path), (content, last)) in &files {
            let running = trees.tree(module, &Versions::new())?;
            let target = Target::new(&trees.recipe, module, trees.source, [&running, &running, &last.tree])?;
            let content = last.localised(content.as_deref());
            fix.diff.extend(target.diff(path, &running, content.as_deref())?);
        }
        if let Some(((module, directory), functions)) = hooked(candidates)? {
            let running = trees.tree(&module, &Versions::new())?;
            let target = Target::new(&trees.recipe, &module, trees.source, [&*running; 3])?;
            for (path, text) in hooks::files(&module, &running, &directory, &functions) {
                fix.diff.extend(target.diff(&path, &running, Some(text.as_bytes()))?);
            }
        }
        // A scan knows the backported release of a fix from its advisory, but not the dependencies of that release,
        // or the later release of Go that a port has followed.
        let backports = candidates.iter().filter(|candidate| candidate.method == Method::Backport);
        let dependencies = backports.flat_map(|candidate| {
            candidate
                .packages
                .iter()
                .filter(|((module, _), _)| *module != candidate.module || candidate.has_repairs)
        });
        let changed: BTreeSet<_> =
            candidates.iter().flat_map(|candidate| &candidate.files).map(|file| &file.owner).collect();
        let taken = levels(candidates)
            .into_iter()
            .chain(dependencies)
            .filter(|(package, _)| changed.contains(package));
        let raised = taken.map(|((module, _), version)| match module.as_str() {
            STANDARD => component("stdlib", &version.to_string()),
            _ => component(module, &spelt(module, version)),
        });
        fix.raised.extend(raised.collect::<BTreeSet<_>>());
        for (module, version) in candidates.iter().flat_map(|candidate| &candidate.unlinked) {
            raise(&mut fix.unlinked, module, version);
        }
        Ok((fix, contents(files)))
    }

    fn merge(&mut self, ours: &Content, file: &FileChange) -> Result<Option<Content>, BuildError> {
        let sides = [ours, &file.old, &file.new];
        Ok(match self.known.entry(sides.map(Clone::clone)) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(place) => place.insert(declarations::merge(&file.path, sides)?).clone(),
        })
    }

    fn files<'c>(&mut self, candidates: &[&'c Candidate]) -> Result<Files<'c>, BuildError> {
        let (levels, mut files, mut merged) = (levels(candidates), Files::new(), BTreeSet::new());
        for (candidate, file) in
            candidates.iter().flat_map(|one| one.files.iter().map(move |file| (one, file)))
        {
            let (version, level) = (&candidate.packages[&file.owner], levels.get(&file.owner).copied());
            let key = (file.owner.0.clone(), file.path.clone());
            let content = match candidate.method {
                Method::Upgrade if level == Some(version) => file.new.clone(),
                Method::Upgrade => continue,
                method if (level < Some(version) || method == Method::Recipe) && merged.insert(file) => {
                    let ours = files.get(&key).map_or(&file.running, |(content, _)| content);
                    self.merge(ours, file)?
                        .ok_or_else(|| PortError::conflict(&file.path, &version.to_string()))?
                }
                _ => continue,
            };
            files.insert(key, (content, file));
        }
        Ok(files)
    }
}

fn revert(
    files: &mut Files<'_>,
    trees: &mut Trees<'_>,
    keys: &Keys,
    versions: &Versions,
) -> Result<(), BuildError> {
    for (owner, keys) in keys {
        let tree = trees.tree(&owner.0, versions)?;
        let own: Vec<_> = files
            .values_mut()
            .filter(|(content, file)| file.owner == *owner && is_go(&file.path) && content.is_some())
            .collect();
        let text = |side: &Content| String::from_utf8_lossy(side.as_deref().unwrap_or_default()).into_owned();
        let texts: Vec<_> =
            own.iter().map(|(content, file)| [&read(&tree, &file.path), content].map(text)).collect();
        for ((content, _), text) in own.into_iter().zip(testing::reverted(&texts, keys)) {
            *content = Some(text.into_bytes().into());
        }
    }
    Ok(())
}

/// The package that has the hooks, and their names.
fn hooked<'c>(candidates: &[&'c Candidate]) -> Result<Option<(ModulePath, Vec<&'c str>)>, PortError> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (candidate, (directory, name)) in candidates.iter().filter_map(|one| Some((one, one.hook.as_ref()?)))
    {
        all.entry((candidate.module.clone(), directory.clone())).or_default().push(name.as_str());
    }
    if all.len() > 1 {
        return Err(PortError::Recipe("the hooks of one patch must be in one package".to_owned()));
    }
    Ok(all.pop_first())
}
