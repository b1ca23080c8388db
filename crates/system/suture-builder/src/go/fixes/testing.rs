//! Finds the tests that come with a candidate, and the sources of their package.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::candidate::Candidate;
use super::source::is_foreign;
use super::trees::{Trees, Versions};
use crate::error::BuildError;
use crate::go::files::test_files;
use crate::go::modules::STANDARD;
use crate::go::suite::{Package, Suite, changed_tests};
use crate::go::versions::Target;
use crate::ports::changes::{TestFile, differing, read};
use crate::ports::testing::Test;

/// The test files of a package by their paths in the module.
fn listed(tree: &Path, directory: &Path) -> BTreeSet<PathBuf> {
    let all = tree.join(directory);
    test_files(&all)
        .filter_map(|file| Some(directory.join(file.file_name()?)))
        .filter(|file| !is_foreign(file))
        .collect()
}

/// The test files that differ in these packages of two releases.
pub(super) fn between(trees: &[PathBuf; 2], directories: &BTreeSet<&Path>) -> Vec<TestFile> {
    let files = directories.iter().flat_map(|directory| listed(&trees[1], directory));
    differing(trees, files).into_iter().map(TestFile::new).collect()
}

fn directory(file: &TestFile) -> &Path {
    file.path.parent().unwrap_or(Path::new(""))
}

pub(super) fn import(module: &str, directory: &Path) -> String {
    let path = Path::new(if module == STANDARD { "" } else { module }).join(directory);
    path.to_string_lossy().trim_end_matches('/').to_owned()
}

/// The tests that a candidate adds, and then those that it alters.
pub(super) fn of(change: usize, candidate: &Candidate) -> Vec<Test> {
    let (mut all, mut seen) = (Vec::new(), BTreeSet::new());
    for file in candidate.tests.iter().filter(|file| !is_foreign(&file.path)) {
        let suite = import(&candidate.module, directory(file));
        let tests = changed_tests(&file.texts()).into_iter();
        all.extend(tests.map(|(is_old, name)| (is_old, Test { suite: suite.clone(), name, change })));
    }
    all.sort();
    all.into_iter().map(|(_, test)| test).filter(|test| seen.insert(test.clone())).collect()
}

/// The package of these tests. Their helpers come from the same release as they do, or for a commit from the running one.
pub(super) fn package(
    trees: &mut Trees<'_>,
    candidates: &[Candidate],
    tests: &[Test],
) -> Result<Option<Package>, BuildError> {
    let owners: BTreeSet<_> = tests.iter().map(|test| test.change).collect();
    let of_suite = |owner: &usize| {
        let candidate = &candidates[*owner];
        let is_in = move |file: &&TestFile| import(&candidate.module, directory(file)) == tests[0].suite;
        candidate.tests.iter().filter(is_in).map(move |file| (candidate, file))
    };
    let changed: Vec<_> = owners.iter().flat_map(of_suite).collect();
    let Some((last, directory)) = changed.last().map(|(last, file)| (*last, directory(file))) else {
        return Ok(None);
    };
    let (module, running) = (&last.module, trees.tree(&last.module, &Versions::new())?);
    let target = Target::new(&trees.recipe, module, trees.source, [&running, &running, &last.test_tree])?;
    let mut suite = Suite::default();
    let mut add = |layer, path: &Path, old: Option<&str>, text: &str| {
        let ported = if module == STANDARD { None } else { target.ported(path, text.as_bytes()) };
        suite.add(
            layer,
            &path.file_name().unwrap_or_default().to_string_lossy(),
            old,
            ported.as_deref().unwrap_or(text),
        );
    };
    let helpers = if last.has_commits { [&last.test_tree, &running] } else { [&running, &last.test_tree] };
    for (layer, tree) in helpers.into_iter().enumerate() {
        for path in listed(tree, directory) {
            add(layer, &path, None, &String::from_utf8_lossy(&read(tree, &path).unwrap_or_default()));
        }
    }
    for (layer, (_, file)) in (helpers.len()..).zip(&changed) {
        let [old, new] = file.texts();
        add(layer, &file.path, Some(&old), &new);
    }
    // A program imports a fork under the name of the module that it replaces.
    let mut versions = trees.recipe.info.module_versions().into_iter();
    let replaced = versions.find(|(_, used)| used.is_some_and(|used| used.path == module));
    Ok(Some(Package {
        import: import(replaced.map_or(module.as_str(), |(required, _)| required.path), directory),
        place: target.place().join(directory).components().collect(),
        data: last.test_tree.join(directory),
        suite,
        tests: tests.iter().map(|test| test.name.clone()).collect(),
    }))
}
