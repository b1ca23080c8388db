//! Finds upstream's tests for a fix and the sources of their package, and takes a fix out of a source again.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use semver::Version;
use suture_advisory::incoming::{FixLocation, Probe};

use super::code::{self, Items, Key};
use super::merge::declarations::with_imports;
use super::outline::{Declaration, Outline, reached, select};
use super::reach::{is_called_back, is_startup};
use super::reference::Reference;
use super::source::is_foreign;
use super::trees::{Edited, ModulePath, Trees, Versions, import};
use crate::judge::{Role, Source, Test};
use suture_builder::BuildError;
use suture_builder::changes::{TestFile, differing, read};
use suture_builder::go::files::{is_go, test_files};
use suture_builder::go::modules::STANDARD;
use suture_builder::go::suite::{File, Package, Suite, changed_tests};
use suture_builder::go::versions::Target;

/// How many calls may lie between a test and the fix that it is taken to be about.
const CALLERS_DEPTH: usize = 2;

/// The test files of a package in one release, with those that a recipe or a commit adds.
#[derive(PartialEq, Eq)]
struct Origin {
    owner: ModulePath,
    tree: PathBuf,
    added: Vec<TestFile>,
}

/// The suites of all fixes. Those of one release share theirs.
#[derive(Default)]
pub(super) struct Suites {
    all: Vec<Origin>,
    /// The changed test files of a package between two trees.
    changed: BTreeMap<([PathBuf; 2], PathBuf), Vec<Changed>>,
    /// Each test file by the digest of its name and text. Most are the same in all releases.
    files: BTreeMap<u64, Rc<File>>,
}

/// The declarations of a test file, and the tests that its change adds or alters, each after whether it is old.
type Changed = (Items, Vec<(bool, String)>);

fn changed(file: &TestFile) -> Changed {
    let texts = file.texts();
    (code::parse(&texts[1]), changed_tests(&texts))
}

/// The test files of a package by their paths in the module.
fn listed(tree: &Path, directory: &Path) -> BTreeSet<PathBuf> {
    let all = tree.join(directory);
    test_files(&all)
        .filter_map(|file| Some(directory.join(file.file_name()?)))
        .filter(|file| !is_foreign(file))
        .collect()
}

/// The tests that these files add or alter, each after whether it uses none of the `near` names, and whether it is old.
fn ranked(files: &[Changed], near: &BTreeSet<String>) -> Vec<(bool, bool, String)> {
    let of_file = |(items, tests): &Changed| {
        let users = items.iter().filter(|item| item.words().any(|word| near.contains(word)));
        let near: BTreeSet<_> = users.map(|item| &item.key.name).chain(near).collect();
        let is_near = |name: &str| {
            items.iter().any(|item| item.key.name == name && item.words().any(|word| near.contains(word)))
        };
        tests.iter().map(|(is_old, name)| (!is_near(name), *is_old, name.clone())).collect::<Vec<_>>()
    };
    files.iter().flat_map(of_file).collect()
}

/// The names of a fix's declarations and of their callers.
fn near(
    trees: &mut Trees<'_>,
    reference: &Reference,
    fix: &FixLocation,
) -> Result<BTreeSet<String>, BuildError> {
    if fix.recipe.is_some() {
        // The advisory of a daemon may name its entry points, which most tests use.
        let named = fix
            .functions
            .iter()
            .filter(|name| reference.own.values().flatten().any(|key| key.name == **name));
        return Ok(named.chain(reference.hint.values().flatten()).cloned().collect());
    }
    let mut all = fix.functions.clone();
    for (owner, own) in &reference.own {
        let package = trees.code(owner, &reference.at(Some(&reference.fixed)))?;
        let code = || package.items.values().flatten().filter(|item| item.kind != code::Kind::Type);
        let mut names: BTreeSet<_> =
            code().filter(|item| own.contains(&item.key)).map(|item| &item.key.name).collect();
        for _ in 0..CALLERS_DEPTH {
            let callers: Vec<_> =
                code().filter(|item| item.words().any(|word| names.contains(word))).collect();
            names.extend(callers.into_iter().map(|item| &item.key.name));
        }
        all.extend(names.into_iter().cloned());
    }
    Ok(all)
}

impl Suites {
    fn number(&mut self, origin: Origin) -> usize {
        self.all.iter().position(|known| *known == origin).unwrap_or_else(|| {
            self.all.push(origin);
            self.all.len() - 1
        })
    }

    fn between(&mut self, trees: [&PathBuf; 2], directory: &Path) -> &[Changed] {
        self.changed.entry((trees.map(Clone::clone), directory.to_owned())).or_insert_with_key(
            |(trees, _)| {
                let files = differing(trees, listed(&trees[1], directory));
                files.into_iter().map(|file| changed(&TestFile::new(file))).collect()
            },
        )
    }

    /// The tests that the fixing release and the later ones add or alter. `given` are those of its recipe or its commits.
    pub(super) fn find(
        &mut self,
        trees: &mut Trees<'_>,
        reference: &Reference,
        fix: &FixLocation,
        given: &[TestFile],
    ) -> Result<Vec<Test>, BuildError> {
        let (module, near) = (&reference.module, near(trees, reference, fix)?);
        let before = trees.tree(module, &reference.at(reference.before.as_ref()))?;
        let fixed = trees.tree(module, &reference.at(Some(&reference.fixed)))?;
        let newest =
            trees.tree(module, &reference.at(Some(&reference.newest))).unwrap_or_else(|_| fixed.clone());
        let named = reference
            .roots
            .keys()
            .filter(|(module, directory)| fix.packages.contains(&import(module, directory)));
        let directories = named.chain(reference.own.keys()).map(|(_, directory)| directory.as_path());
        // The tests of a fix in an internal package may be those of the module's interface.
        let directories = directories.chain(fix.packages.is_empty().then_some(Path::new("")));
        let (mut all, mut seen) = (BTreeSet::new(), BTreeSet::new());
        for directory in
            directories.chain(given.iter().filter_map(|file| file.path.parent())).collect::<BTreeSet<_>>()
        {
            let mut added: Vec<_> = given
                .iter()
                .filter(|file| file.path.parent() == Some(directory) && !is_foreign(&file.path))
                .cloned()
                .collect();
            let [mut own, mut later] = [[&before, &fixed], [&fixed, &newest]]
                .map(|sides| ranked(self.between(sides, directory), &near));
            // A recipe is needed where a release has many other changes.
            own.retain(|(is_far, ..)| !is_far || fix.recipe.is_none());
            // The release has its own version of a commit's tests, unless they are those of an earlier fix.
            let is_of_release =
                |name: &String| fix.recipe.is_some() || own.iter().any(|(.., known)| known == name);
            let first: Vec<_> = ranked(&added.iter().map(changed).collect::<Vec<_>>(), &near)
                .into_iter()
                .filter(|(.., name)| is_of_release(name))
                .collect();
            added.retain(|_| fix.recipe.is_some());
            let (owner, package) = ((module.clone(), directory.to_owned()), import(module, directory));
            let suite = self.number(Origin { owner: owner.clone(), tree: fixed.clone(), added });
            for (rank, (is_far, is_old, name)) in
                first.into_iter().map(|test| (0, test)).chain(own.into_iter().map(|test| (1, test)))
            {
                let role =
                    if later.iter().any(|(.., other)| *other == name) { Role::Superseded } else { Role::Fix };
                all.insert((rank, is_far, is_old, Test { suite, package: package.clone(), name, role }));
            }
            later.retain(|(is_far, ..)| !is_far || fix.functions.is_empty());
            let suite = self.number(Origin { owner, tree: newest.clone(), added: Vec::new() });
            let test = |name| Test { suite, package: package.clone(), name, role: Role::Later };
            all.extend(later.into_iter().map(|(is_far, is_old, name)| (1, is_far, is_old, test(name))));
        }
        Ok(all.into_iter().map(|(.., test)| test).filter(|test| seen.insert(test.clone())).collect())
    }

    pub(super) fn of_probe(&mut self, trees: &mut Trees<'_>, probe: &Probe) -> Result<Test, BuildError> {
        let (directory, tree) = (PathBuf::from(&probe.package), trees.tree(STANDARD, &Versions::new())?);
        let file =
            TestFile::new((directory.join("probes_test.go"), [None, Some(probe.source.as_bytes().into())]));
        let suite = self.number(Origin { owner: (STANDARD.to_owned(), directory), tree, added: vec![file] });
        Ok(Test { suite, package: probe.package.clone(), name: probe.name.clone(), role: Role::Probe })
    }

    pub(super) fn owner(&self, test: &Test) -> &ModulePath {
        &self.all[test.suite].owner
    }

    /// The first release after a `version` that has a later test as the newest one does. It has the repair for that test.
    pub(super) fn first_with(
        &self,
        trees: &mut Trees<'_>,
        test: &Test,
        reference: &Reference,
        version: &Version,
    ) -> Result<Option<Version>, BuildError> {
        let (Origin { owner: (module, directory), tree: newest, .. }, key) =
            (&self.all[test.suite], Key { name: test.name.clone(), ..Key::default() });
        let tests = |tree: &Path| {
            let parsed = |path: PathBuf| {
                let items = code::parse(&String::from_utf8_lossy(&read(tree, &path).unwrap_or_default()));
                (path, items)
            };
            code::Package::new(listed(tree, directory).into_iter().map(parsed).collect())
        };
        let (wanted, mut later) = (tests(newest), trees.releases(module, version)?);
        later.push(reference.newest.clone());
        later.retain(|other| other > version && *other <= reference.newest);
        later.sort();
        Ok(later.into_iter().find(|other| {
            trees
                .tree(module, &reference.at(Some(other)))
                .is_ok_and(|tree| !tests(&tree).differs(&wanted, &key, None))
        }))
    }

    /// The package of these tests. They will run on a source, which has these edits.
    pub(super) fn package(
        &mut self,
        trees: &mut Trees<'_>,
        tests: &[&Test],
        (source, port): (&Source, &Edited),
    ) -> Result<Package, BuildError> {
        let mut suites = BTreeMap::new();
        for own in tests.chunk_by(|one, other| one.suite == other.suite) {
            suites.insert(own[0].suite, self.suite(trees, own[0], port)?);
        }
        let (module, directory) = self.owner(tests[0]);
        // A program imports a fork under the name of the module that it replaces.
        let mut versions = trees.recipe.info.module_versions().into_iter();
        let replaced = versions.find(|(_, used)| used.is_some_and(|used| used.path == module));
        Ok(Package {
            import: import(replaced.map_or(module.as_str(), |(required, _)| required.path), directory),
            place: trees.recipe.place(module, trees.source)?.1.join(directory).components().collect(),
            suites,
            tests: tests.iter().map(|test| (test.suite, test.name.clone())).collect(),
            repeats: tests.iter().any(|test| test.failure_counts(source)),
        })
    }

    fn suite(&mut self, trees: &mut Trees<'_>, member: &Test, port: &Edited) -> Result<Suite, BuildError> {
        let Origin { owner: owner @ (module, directory), tree, added } = &self.all[member.suite];
        let ported = trees.edited(owner, port)?;
        let running = trees.tree(module, &Versions::new())?;
        let target = Target::new(&trees.recipe, module, trees.source, [&running, &running, tree])?;
        let mut suite = Suite::new(tree, directory);
        let mut add = |layer, path: &Path, old: Option<&str>, text: &str| {
            let ported = if module == STANDARD { None } else { target.ported(path, text.as_bytes()) };
            let (name, text) =
                (path.file_name().unwrap_or_default().to_string_lossy(), ported.as_deref().unwrap_or(text));
            let file = self.files.entry(code::digest((&name, old, text)));
            suite.add(layer, Rc::clone(file.or_insert_with(|| Rc::new(File::new(&name, old, text)))));
        };
        for (layer, tree) in [&running, tree].into_iter().enumerate().filter(|_| member.role != Role::Probe) {
            for path in listed(tree, directory) {
                add(layer, &path, None, &String::from_utf8_lossy(&read(tree, &path).unwrap_or_default()));
            }
        }
        // Another line of Go has too many of them, and few compile.
        let words = ported.items.values().flatten().flat_map(|item| item.words()).collect();
        let later = if module == STANDARD {
            BTreeMap::new()
        } else {
            trees.code_in(&tree.join(directory))?.files.clone()
        };
        for (path, _) in
            later.iter().filter(|(_, items)| items.iter().any(|item| ported.get(&item.key).is_empty()))
        {
            let text = fs::read_to_string(tree.join(directory).join(path)).unwrap_or_default();
            if let Some(text) = later_api(&text, &ported, &words).filter(|_| is_go(path)) {
                let name = format!("api-{}_test.go", path.file_stem().unwrap_or_default().to_string_lossy());
                add(0, &directory.join(name), None, &text);
            }
        }
        for (layer, file) in (2..).zip(added) {
            let [old, new] = file.texts();
            add(layer, &file.path, Some(&old), &new);
        }
        Ok(suite)
    }
}

/// A file of a release with only the declarations that a port lacks. Upstream's tests may prepare their input with those.
///
/// A method that the port's own code or a library might call stays out, because it could stand in for a part of the fix.
fn later_api(text: &str, port: &code::Package, words: &BTreeSet<&String>) -> Option<String> {
    let is_later = |key: Key| {
        let is_of_old_type = !port.get(&Key { name: key.receiver.clone(), ..Key::default() }).is_empty();
        let is_implicit = is_startup(&key.name)
            || is_of_old_type && (words.contains(&key.name) || is_called_back(&key.name));
        port.get(&key).is_empty() && !is_implicit
    };
    let outline = Outline::of(text);
    let has_body = |one: &Declaration<'_>| !one.is_function() || one.text.trim_end().ends_with('}');
    let later = outline.declarations.iter().filter(|one| has_body(one) && one.keys().all(is_later));
    let later: String = later.map(|one| one.text).collect();
    (!later.is_empty()).then(|| [outline.preamble, &later].concat())
}

/// The new text of each file with the old version of these declarations. New declarations stay, so that tests still compile.
pub(super) fn reverted(texts: &[[String; 2]], own: &BTreeSet<Key>) -> Vec<String> {
    let files: Vec<_> = texts.iter().map(|sides| sides.each_ref().map(|text| Outline::of(text))).collect();
    let pairs =
        files.iter().flat_map(|[old, new]| old.unlike(new).filter_map(|one| Some([one, new.get(one)?])));
    let is_own = |one: &Declaration<'_>| one.keys().any(|key| own.contains(&key));
    let pairs = pairs.filter(|[old, new]| old.names == new.names && !old.head.starts_with("type "));
    let (mut pending, mut rest): (Vec<_>, Vec<_>) = pairs.partition(|[old, _]| is_own(old));
    let (mut keys, mut used) = (BTreeSet::new(), BTreeSet::new());
    // A function with another signature goes back together with its callers.
    let needs = |[caller, _]: &[&Declaration<'_>; 2], [old, new]: &[&Declaration<'_>; 2]| {
        old.is_function()
            && old.head.split(" {").next() != new.head.split(" {").next()
            && old.is_among(&caller.uses())
    };
    while let Some(pair) = pending.pop() {
        pending.extend(rest.extract_if(.., |other| needs(other, &pair) || needs(&pair, other)));
        keys.insert(&pair[0].key);
        used.extend(pair[0].uses());
    }
    let is_removed = |one: &&Declaration<'_>| files.iter().all(|[_, new]| new.get(one).is_none());
    let removed: Vec<_> = files.iter().flat_map(|[old, new]| old.unlike(new)).filter(is_removed).collect();
    let used = reached(used, removed.iter().copied());
    keys.extend(removed.iter().filter(|one| one.is_among(&used)).map(|one| &one.key));
    let text = |([old, new], [before, after]): (&[Outline<'_>; 2], &[String; 2])| {
        with_imports(&select(old, new, &|one| !keys.contains(&one.key)), [after, after, before])
    };
    files.iter().zip(texts).map(text).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_get_no_later_method_that_could_change_the_port() {
        let port = code::Package::new(
            [("a.go".into(), code::parse("type T int; func f(v any) { v.check() }"))].into(),
        );
        let words = port.items.values().flatten().flat_map(|item| item.words()).collect();
        let later = "func (T) Sample() {}\ntype U int\nfunc (U) String() {}\n";
        let rest =
            "func f() {}\nfunc (T) check() {}\nfunc (T) UnmarshalJSON() {}\nfunc init() {}\nfunc fast()\n";
        assert_eq!(later_api(&[later, rest].concat(), &port, &words).as_deref(), Some(later));
    }

    #[test]
    fn a_fix_is_taken_out_with_what_it_needs_to_compile() {
        let old = "func a() { gone() }\nfunc b() { a() }\nfunc c() { 1 }\nfunc gone() {}\n";
        let new = "func a(n int) { limit }\nfunc b() { a(1) }\nfunc c() { 2 }\nconst limit = 1\n";
        let texts =
            reverted(&[[old.into(), new.into()]], &[Key { name: "a".into(), ..Key::default() }].into());
        assert_eq!(texts, [old.replace("{ 1 }\n", "{ 2 }\nconst limit = 1\n")]);
    }
}
