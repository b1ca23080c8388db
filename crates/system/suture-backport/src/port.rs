//! Carries out a recipe, or the commits of an advisory, on the source of the running version.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use suture_advisory::incoming::FixLink;
use suture_advisory::recipe::{FilePart, Recipe, Releases, Take};

use super::commits::{self, Repositories};
use super::text::{Merges, as_reworked, keeps_code, statements, with_hunks};
use suture_builder::changes::{Changes, Content, TestFile, Upstream, differing, read};
use suture_builder::{BuildError, PortError};

/// One fix for the running version.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Backport {
    pub(crate) changes: Changes,
    /// They are not merged, because tests conflict much more often than the code does.
    pub(crate) tests: Vec<TestFile>,
    /// Where its last commit is from.
    pub(crate) repository: Option<String>,
}

/// A reference to these files of a change between releases.
pub(crate) fn take_of<'p>(releases: Option<Releases>, files: impl Iterator<Item = &'p PathBuf>) -> Take {
    let files = files.flat_map(|file| FilePart::try_from(file.display().to_string())).collect();
    Take { releases, commit: None, files }
}

/// Merges the change of a file from the second content to the third into the first. `None` if they conflict.
pub(crate) type Merge = fn(&Path, [&Content; 3]) -> Result<Option<Content>, BuildError>;

const PLAIN: Merge = |file, sides| Merges::default().merge_file(file, sides);

/// The changes of the running version that one fix has made so far.
pub(crate) struct Port<'a> {
    upstream: &'a mut dyn Upstream,
    running: PathBuf,
    changes: Changes,
    tests: Vec<TestFile>,
    repository: Option<String>,
    merge: Merge,
    /// Whether a commit of the fixed release counts although later ones have reworked its code. The release's form of it is then taken.
    pub(crate) takes_reworked: bool,
    /// If there are any, only the files of a commit in these Java packages count.
    pub(crate) packages: BTreeSet<PathBuf>,
}

/// Whether a file of a repository is in one of these Java packages. None stand for all.
pub(crate) fn is_among(packages: &BTreeSet<PathBuf>, file: &Path) -> bool {
    packages.is_empty() || packages.iter().any(|own| file.parent().is_some_and(|all| all.ends_with(own)))
}

impl<'a> Port<'a> {
    pub(crate) fn new(upstream: &'a mut dyn Upstream) -> Result<Self, BuildError> {
        Self::merging(upstream, PLAIN)
    }

    pub(crate) fn merging(upstream: &'a mut dyn Upstream, merge: Merge) -> Result<Self, BuildError> {
        Ok(Self {
            running: upstream.tree(None)?,
            upstream,
            changes: Changes::new(),
            tests: Vec::new(),
            repository: None,
            merge,
            takes_reworked: false,
            packages: BTreeSet::new(),
        })
    }

    pub(crate) fn of_recipe(
        mut self,
        recipe: &Recipe,
        git: &mut Repositories,
    ) -> Result<Backport, BuildError> {
        recipe.check().map_err(PortError::Recipe)?;
        for take in &recipe.takes {
            let named = take.files.iter().map(|part| PathBuf::from(&part.path));
            let mut changes = match (&take.releases, &take.commit) {
                (Some(releases), _) if take.files.is_empty() => self.upstream.between(releases)?,
                (Some(Releases { from, to, .. }), _) => {
                    differing(&[self.upstream.tree(Some(from))?, self.upstream.tree(Some(to))?], named)
                }
                (_, Some(commit)) => {
                    let fetched = git.fetch(commit)?;
                    self.tests.extend(fetched.tests(&[&self.running]));
                    self.repository = Some(commit.repository.clone());
                    if take.files.is_empty() {
                        commits::located(fetched.changes, &[&self.running])?
                    } else {
                        commits::named(&fetched.changes, named)
                    }
                }
                (None, None) => continue,
            };
            for FilePart { path, lines, .. } in &take.files {
                let unchanged = |place| PortError::Recipe(format!("it takes {place}, which has not changed"));
                let [old, new] = changes.get_mut(Path::new(path)).ok_or_else(|| unchanged(path.clone()))?;
                if !lines.is_empty() {
                    let text =
                        with_hunks([&*old, &*new].map(|side| side.as_deref().unwrap_or_default()), lines)?;
                    *new = Some(text.map_err(|line| unchanged(format!("{path}:{line}")))?.into());
                }
            }
            self.tests.extend(changes.extract_if(.., |path, _| commits::is_test(path)).map(TestFile::new));
            self.merge(changes, "the recipe")?;
        }
        for edit in &recipe.edits {
            let content = self.content(edit.file.clone().into());
            let text = edit.apply(&String::from_utf8_lossy(content.as_deref().unwrap_or_default()));
            *content = Some(text.map_err(PortError::Recipe)?.into_bytes().into());
        }
        Ok(self.finish())
    }

    /// Nobody has reviewed these commits, so the `fixed` release must contain the code of each.
    /// Where it has edited the lines beside that code, its version of the file is taken.
    /// A commit of another release may be the same change for another branch, so it is left out if it doesn't fit.
    pub(crate) fn of_commits(
        mut self,
        links: &[FixLink],
        fixed: &str,
        git: &mut Repositories,
    ) -> Result<Backport, BuildError> {
        let [inside, outside] = git.resolve(links, fixed)?;
        let origin = "the commit that its advisory links to".to_owned();
        let mut outcome = Err(PortError::Unreleased { origin, version: fixed.to_owned() }.into());
        for commit in inside.iter().chain(&outside) {
            let mut fetched = git.fetch(commit)?;
            fetched.changes.retain(|file, _| is_among(&self.packages, file));
            let mut tests = fetched.tests(&[&self.running]);
            if !inside.contains(commit) {
                (self.merge, self.takes_reworked) = (PLAIN, false);
                tests.retain(|test| self.tests.iter().all(|known| known.path != test.path));
            }
            match self.merge_released(fetched.changes, &format!("commit {:.12}", commit.hash), fixed) {
                Err(error) if inside.contains(commit) => return Err(error),
                Err(_) if matches!(outcome, Err(BuildError::Port(PortError::Misplaced { .. }))) => {}
                Err(error) => outcome = outcome.or(Err(error)),
                Ok(()) => {
                    for mut test in tests {
                        // A commit may add a test that shows the fault, which a later one reverses.
                        if let Some(at) = self.tests.iter().position(|known| known.path == test.path) {
                            [test.sides[0], _] = self.tests.remove(at).sides;
                        }
                        self.tests.push(test);
                    }
                    self.repository = Some(commit.repository.clone());
                    outcome = Ok(());
                }
            }
        }
        outcome.map(|()| self.finish())
    }

    /// Takes the changes of the `chosen` files.
    pub(crate) fn of_releases(
        mut self,
        releases: &Releases,
        chosen: &dyn Fn(&Path) -> bool,
    ) -> Result<Backport, BuildError> {
        let mut changes = self.upstream.between(releases)?;
        changes.retain(|file, _| chosen(file));
        self.merge(changes, &releases.to).map(|()| self.finish())
    }

    fn merge_released(&mut self, changes: Changes, origin: &str, version: &str) -> Result<(), BuildError> {
        let fixed = self.upstream.tree(Some(version))?;
        let mut changes = commits::located(changes, &[&self.running, &fixed])?;
        for (file, [old, new]) in &mut changes {
            let released = read(&fixed, file);
            let merged = Merges::default().merge([&released, old, new])?;
            // A release has a change that can be taken out of it.
            if merged.is_none() && statements::merge(file, [&released, new, old])?.is_some() {
                continue;
            }
            if merged.is_none() && keeps_code([&released, old, new]) {
                *new = released;
            } else if merged.as_ref() != Some(&released) {
                let (origin, version) = (origin.to_owned(), version.to_owned());
                let fits = merged.is_some() || statements::merge(file, [&released, old, new])?.is_some();
                if !fits
                    && self.takes_reworked
                    && let Some(reworked) = as_reworked([old, new, &released])?
                {
                    *new = reworked;
                    continue;
                }
                // The release may only have moved the new lines.
                return Err(if fits && !keeps_code([&released, old, new]) {
                    PortError::Misplaced { origin, version }
                } else {
                    PortError::Unreleased { origin, version }
                }
                .into());
            }
        }
        self.merge(changes, origin)
    }

    /// Merges all files or none.
    fn merge(&mut self, changes: Changes, origin: &str) -> Result<(), BuildError> {
        let mut merged = Vec::new();
        for (file, [old, new]) in changes {
            let content = (self.merge)(&file, [self.content(file.clone()), &old, &new])?;
            merged.push((content.ok_or_else(|| PortError::conflict(&file, origin))?, file));
        }
        for (content, file) in merged {
            *self.content(file) = content;
        }
        Ok(())
    }

    fn content(&mut self, file: PathBuf) -> &mut Content {
        let running = |file: &PathBuf| [(); 2].map(|()| read(&self.running, file));
        &mut self.changes.entry(file).or_insert_with_key(running)[1]
    }

    fn finish(mut self) -> Backport {
        self.changes.retain(|_, [old, new]| old != new);
        Backport { changes: self.changes, tests: self.tests, repository: self.repository }
    }
}
