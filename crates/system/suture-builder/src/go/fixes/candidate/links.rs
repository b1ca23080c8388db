//! Judges the commits that an advisory links to by the release with the fix.
//!
//! A link may lead to a half of the fix, to an earlier fix, or to another change. It only says where to look.

use std::collections::BTreeSet;
use std::fs;

use suture_advisory::incoming::FixLocation;

use super::super::outline::{Declaration, Outline, connected, is_exported, reached};
use super::super::trees::{ModulePath, Trees};
use super::super::{source, testing};
use super::sharing::added_fields;
use super::standard::{changed, outlines, texts};
use super::{Candidate, Compared, FileChange, Method};
use crate::error::BuildError;
use crate::go::files::{go_files, is_go};
use crate::ports::left_out;

impl Candidate {
    /// Notes the functions that the `release` changes, and these commits don't. Any of them may be a vulnerable one.
    pub(super) fn compared_with(self, release: Option<&Self>) -> Self {
        let lacking = release.map(|release| {
            let mut names = BTreeSet::new();
            for file in release.code() {
                let ours =
                    self.files.iter().find(|ours| (&ours.owner, &ours.path) == (&file.owner, &file.path));
                let is_lacking = |name: &&&str| {
                    ours.and_then(|ours| ours.declarations.get(**name)) != file.declarations.get(**name)
                };
                let texts = [file.texts()];
                let sides = outlines(&texts);
                let functions = changed(&sides).into_iter().filter(|one| one.is_function());
                names.extend(
                    functions.flat_map(|one| &one.names).filter(is_lacking).map(|name| format!("`{name}`")),
                );
            }
            Vec::from_iter(names)
        });
        Self { doubt: left_out(&format!("{} {}", self.module, self.version), lacking), ..self }
    }

    /// Ports with the tests of these commits, and none of their code. The first gives all that the vulnerable functions
    /// or the commits' declarations reach its form in the fixed release. The second has only that release's own changes there.
    pub(super) fn as_released(
        &self,
        trees: &mut Trees<'_>,
        compared: &mut Compared,
        fix: &FixLocation,
    ) -> [Result<Option<Self>, BuildError>; 2] {
        let packages = self.code().map(|file| testing::import(&self.module, &file.owner.1));
        let wider = FixLocation { packages: packages.chain(fix.packages.clone()).collect(), ..fix.clone() };
        let has_commits = |release: &Self| {
            self.code().all(|file| {
                let same = || release.files.iter().filter(|other| other.owner == file.owner);
                file.declarations.keys().all(|name| same().any(|other| other.declarations.contains_key(name)))
            })
        };
        let last = Self::backport(trees, compared, &self.module, &wider);
        let last = last.map(|last| last.filter(|last| has_commits(last) && last.has_fix(fix)));
        [Self::upgrade(trees, compared, &self.module, &fix.version, &wider.packages), last]
            .map(|whole| whole?.map(|whole| self.reached_part(whole, trees, fix)).transpose())
    }

    fn code(&self) -> impl Iterator<Item = &FileChange> {
        self.files.iter().filter(|file| is_go(&file.path))
    }

    fn reached_part(
        &self,
        mut port: Self,
        trees: &mut Trees<'_>,
        fix: &FixLocation,
    ) -> Result<Self, BuildError> {
        let versions = trees.required(&self.module, &port.version)?.0;
        let tree = trees.tree(&self.module, &versions)?;
        let owners: Vec<ModulePath> =
            port.packages.keys().filter(|(module, _)| *module == self.module).cloned().collect();
        let read = |owner: &ModulePath| go_files(&tree.join(&owner.1)).flat_map(fs::read_to_string).collect();
        let sources: Vec<Vec<String>> = owners.iter().map(read).collect();
        let packages: Vec<Vec<_>> =
            sources.iter().map(|files| files.iter().map(|text| Outline::of(text)).collect()).collect();
        let linked = self.code().flat_map(|file| file.declarations.keys());
        let roots = linked.chain(&fix.functions).cloned().chain(["init".to_owned()]).collect();
        let mut imports = BTreeSet::new();
        for ((owner, files), names) in owners.iter().zip(&packages).zip(reached_in(&packages, roots)) {
            let texts = texts(&port, owner);
            let sides = outlines(&texts);
            // A struct is no code, so a new field matters only where it is used.
            let code = files.iter().flat_map(|file| &file.declarations);
            let code = code.filter(|one| !one.head.starts_with("type ") && one.is_among(&names));
            let in_code: BTreeSet<_> = code.flat_map(Declaration::uses).collect();
            let has_unused_fields = |one: &&Declaration<'_>| {
                let versions = sides.iter().find_map(|[old, new]| old.get(one).zip(new.get(one)));
                versions
                    .and_then(|(old, new)| added_fields(old, new))
                    .is_some_and(|fields| fields.is_disjoint(&in_code))
            };
            let edits: Vec<_> = changed(&sides).into_iter().filter(|one| !has_unused_fields(one)).collect();
            let kept = connected(&names, &edits);
            let names = &names | &kept;
            let used = files.iter().filter(|file| file.declarations.iter().any(|one| one.is_among(&names)));
            imports.extend(used.flat_map(|file| source::imports(file.preamble.as_bytes())));
            port.keep(owner, &kept);
        }
        // Its own packages would lead to all that they import, also in files that nothing reaches.
        imports.retain(|path| owners.iter().all(|owner| testing::import(&self.module, &owner.1) != *path));
        if let Some(imported) = trees.with_imports(&imports, &versions)? {
            let is_kept = |owner: &ModulePath| owner.0 == self.module || imported.contains(owner);
            port.files.retain(|file| is_kept(&file.owner));
            port.packages.retain(|owner, _| is_kept(owner));
        }
        let (tests, test_tree) = (self.tests.clone(), self.test_tree.clone());
        Ok(Self { method: Method::Backport, tests, test_tree, has_commits: true, ..port })
    }
}

/// For each package, the names that the declarations with the names in `roots` lead to.
fn reached_in(packages: &[Vec<Outline<'_>>], mut roots: BTreeSet<String>) -> Vec<BTreeSet<String>> {
    loop {
        let of_package = |files: &Vec<Outline<'_>>| {
            reached(roots.clone(), files.iter().flat_map(|file| &file.declarations))
        };
        let (found, known): (Vec<_>, _) = (packages.iter().map(of_package).collect(), roots.len());
        roots.extend(found.iter().flatten().filter(|name| is_exported(name)).cloned());
        if roots.len() == known {
            return found;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exported_names_lead_into_another_package() {
        let packages =
            ["func Open() { b.Check(); own() }\n", "func Check() { limit() }\nfunc own() { other() }\n"];
        let found = reached_in(&packages.map(|text| vec![Outline::of(text)]), ["Open".to_owned()].into());
        assert_eq!(["limit", "other"].map(|name| found[1].contains(name)), [true, false]);
    }
}
