//! Carries out a recipe, or the commits of an advisory, on the source of the running version.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use suture_advisory::recipe::{Commit, FilePart, Recipe, Releases, Take};

use super::commits::{self, Repositories};
use super::text::{Content, Merges, with_hunks};
use crate::error::{BuildError, PortError};

/// The old and the new content of each changed file.
pub(crate) type Changes = BTreeMap<PathBuf, [Content; 2]>;

/// The published source of one component.
pub(crate) trait Upstream {
    /// The directory of a release, or of the running version.
    fn tree(&mut self, version: Option<&str>) -> Result<PathBuf, BuildError>;
    /// The changes between two releases, apart from files that no build reads.
    fn between(&mut self, releases: &Releases) -> Result<Changes, BuildError>;
}

pub(crate) fn read(tree: &Path, file: &Path) -> Content {
    fs::read(tree.join(file)).ok().map(Into::into)
}

/// Those of these files that differ between two trees.
pub(crate) fn differing(trees: &[PathBuf; 2], files: impl IntoIterator<Item = PathBuf>) -> Changes {
    let all = files.into_iter().map(|file| (trees.each_ref().map(|tree| read(tree, &file)), file));
    all.filter(|([old, new], _)| old != new).map(|(sides, file)| (file, sides)).collect()
}

/// A reference to these files of a change between releases.
pub(crate) fn take_of<'p>(releases: Option<Releases>, files: impl Iterator<Item = &'p PathBuf>) -> Take {
    let files = files.flat_map(|file| FilePart::try_from(file.display().to_string())).collect();
    Take { releases, commit: None, files }
}

/// The changes of the running version that one fix has made so far.
pub(crate) struct Port<'a> {
    upstream: &'a mut dyn Upstream,
    running: PathBuf,
    changes: Changes,
}

impl<'a> Port<'a> {
    pub(crate) fn new(upstream: &'a mut dyn Upstream) -> Result<Self, BuildError> {
        Ok(Self { running: upstream.tree(None)?, upstream, changes: Changes::new() })
    }

    pub(crate) fn of_recipe(
        mut self,
        recipe: &Recipe,
        git: &mut Repositories,
    ) -> Result<Changes, BuildError> {
        recipe.check().map_err(PortError::Recipe)?;
        for take in &recipe.takes {
            let named = take.files.iter().map(|part| PathBuf::from(&part.path));
            let mut changes = match (&take.releases, &take.commit) {
                (Some(releases), _) if take.files.is_empty() => self.upstream.between(releases)?,
                (Some(Releases { from, to, .. }), _) => {
                    differing(&[self.upstream.tree(Some(from))?, self.upstream.tree(Some(to))?], named)
                }
                (_, Some(commit)) if take.files.is_empty() => {
                    commits::located(git.changes(commit)?.1, &[&self.running])?
                }
                (_, Some(commit)) => commits::named(&git.changes(commit)?.1, named),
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
            self.merge(changes, "the recipe")?;
        }
        for edit in &recipe.edits {
            let content = self.content(edit.file.clone().into());
            let text = edit.apply(&String::from_utf8_lossy(content.as_deref().unwrap_or_default()));
            *content = Some(text.map_err(PortError::Recipe)?.into_bytes().into());
        }
        Ok(self.finish())
    }

    /// Nobody has reviewed these commits, so the `fixed` release must contain each of them unaltered.
    /// Commits with one subject are the forms of one change for several branches, and one of them is enough.
    pub(crate) fn of_commits(
        mut self,
        all: &[Commit],
        fixed: &str,
        git: &mut Repositories,
    ) -> Result<Changes, BuildError> {
        let mut subjects = BTreeMap::<_, Result<(), BuildError>>::new();
        for commit in all {
            let (subject, changes) = git.changes(commit)?;
            let result = self.merge_released(changes, &format!("commit {:.12}", commit.hash), fixed);
            if subjects.get(&subject).is_none_or(Result::is_err) {
                subjects.insert(subject, result);
            }
        }
        subjects.into_values().collect::<Result<(), _>>().map(|()| self.finish())
    }

    pub(crate) fn of_releases(mut self, releases: &Releases) -> Result<Changes, BuildError> {
        let changes = self.upstream.between(releases)?;
        self.merge(changes, &releases.to).map(|()| self.finish())
    }

    fn merge_released(&mut self, changes: Changes, origin: &str, version: &str) -> Result<(), BuildError> {
        let fixed = self.upstream.tree(Some(version))?;
        let changes = commits::located(changes, &[&self.running, &fixed])?;
        for (file, [old, new]) in &changes {
            let released = read(&fixed, file);
            if Merges::default().merge([&released, old, new])? != Some(released) {
                return Err(
                    PortError::Unreleased { origin: origin.to_owned(), version: version.to_owned() }.into()
                );
            }
        }
        self.merge(changes, origin)
    }

    /// Merges all files or none.
    fn merge(&mut self, changes: Changes, origin: &str) -> Result<(), BuildError> {
        let mut merged = Vec::new();
        for (file, [old, new]) in changes {
            let content = Merges::default().merge([self.content(file.clone()), &old, &new])?;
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

    fn finish(mut self) -> Changes {
        self.changes.retain(|_, [old, new]| old != new);
        self.changes
    }
}
