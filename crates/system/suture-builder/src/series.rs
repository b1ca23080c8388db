//! A series of patches, such as a security update, and the fix that any part of it makes.

mod coverage;
mod ids;
mod includes;
mod owners;
mod port;
mod search;
mod sections;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use suture_os::command::{self, Leftovers};
use tempfile::TempDir;

pub use self::ids::cves;
pub(crate) use self::ids::{Aliases, add_line};
pub use self::port::Commit;
pub(crate) use self::port::Difference;
pub use self::search::{Objection, Split, State, Trial, Verdict, closed_and_open};
use crate::error::BuildError;
use crate::interrupt::Watch;
use crate::{Stage, patch};

/// More patches are a release, and their search would take hundreds of builds.
const PATCHES_MAX: usize = 200;
const TOOL_TIMEOUT: Duration = Duration::from_mins(5);

/// Patches, by their places in the series.
pub type Part = BTreeSet<usize>;

/// One patch of a series.
#[derive(Debug, Clone, Default)]
pub(crate) struct Patch {
    pub(crate) name: String,
    pub(crate) text: Vec<u8>,
    /// The vulnerabilities that its name, its description or a changelog give it, by their CVEs if they have any.
    pub(crate) cves: BTreeSet<String>,
    /// The files that it changes.
    pub(crate) files: BTreeSet<String>,
}

/// Patches in their order.
pub struct Series {
    pub(crate) patches: Vec<Patch>,
    /// The vulnerabilities that a changelog names. Some may have no patch.
    pub(crate) named: BTreeSet<String>,
    /// Why the update is more than these patches.
    pub(crate) unsplit: Option<String>,
    /// Then its new patches stand for the commits of their CVEs.
    own_commits: BTreeMap<String, Vec<Commit>>,
    /// Why the commits of these CVEs have given no patch.
    unlocated: BTreeMap<String, String>,
    /// The tests that come with the commits: a CVE, a file, and the number of a hunk in the update's diff of that.
    tests: Vec<(String, String, usize)>,
    /// For another version of a package: how the sources differ, and the new entries of its changelog.
    difference: Difference,
    news: String,
    aliases: Aliases,
    includes: includes::Includes,
    /// The files that the patches change, as they are without them.
    base: TempDir,
}

impl Patch {
    pub(crate) fn read(path: &Path) -> Result<Self, BuildError> {
        let bytes = fs::read(path).map_err(|error| BuildError::input("patch", path, error))?;
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let own = Self { name, text: suture_text::unmarked(&bytes).to_vec(), ..Self::default() };
        Ok(Self { cves: own.described(&Aliases::default()), ..own })
    }
}

/// The patches that the file `series` of a directory lists, as quilt has it.
pub(crate) fn listed(directory: &Path) -> Option<Vec<PathBuf>> {
    let text = suture_text::unmarked(&fs::read(directory.join("series")).ok()?).to_vec();
    let text = String::from_utf8_lossy(&text);
    let names =
        text.lines().filter_map(|line| line.split_whitespace().next()).filter(|name| !name.starts_with('#'));
    Some(names.map(|name| directory.join(name)).collect())
}

/// Each path is a patch, or a directory of patches.
pub(crate) fn read_all(paths: &[PathBuf]) -> Result<Vec<Patch>, BuildError> {
    let in_directory = |path: &PathBuf| {
        let Ok(entries) = path.read_dir() else { return vec![path.clone()] };
        listed(path).unwrap_or_else(|| {
            let is_patch = |file: &PathBuf| {
                file.extension()
                    .is_some_and(|end| end.eq_ignore_ascii_case("patch") || end.eq_ignore_ascii_case("diff"))
            };
            entries
                .flatten()
                .map(|entry| entry.path())
                .filter(is_patch)
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect()
        })
    };
    let patches: Vec<_> =
        paths.iter().flat_map(in_directory).map(|path| Patch::read(&path)).collect::<Result<_, _>>()?;
    if patches.is_empty() {
        return Err(BuildError::PatchDoesNotApply { said: "the series has no patch".to_owned() });
    }
    Ok(patches)
}

impl Series {
    /// These patches, or those of these directories, for a source tree.
    pub fn of_files(tree: &Path, paths: &[PathBuf]) -> Result<Self, BuildError> {
        Self::new(tree, read_all(paths)?)
    }

    /// The commits of a range, for a work tree of git that doesn't have them.
    pub fn of_commits(tree: &Path, range: &str) -> Result<Self, BuildError> {
        let directory =
            suture_os::files::private_directory().map_err(BuildError::doing("reading the commits"))?;
        let mut git = Command::new("git");
        git.current_dir(tree).args([
            "format-patch",
            "--relative",
            "--no-renames",
            "--no-signature",
            "--no-cover-letter",
            "--suffix=.patch",
            "-o",
        ]);
        git.arg(directory.path()).args(["--end-of-options", range]);
        command::succeed(&mut git, TOOL_TIMEOUT, Leftovers::Kill)
            .map_err(|why| BuildError::PatchDoesNotApply { said: format!("`git format-patch` {why}") })?;
        Self::of_files(tree, &[directory.path().to_owned()])
    }

    pub(crate) fn new(tree: &Path, mut patches: Vec<Patch>) -> Result<Self, BuildError> {
        if patches.len() > PATCHES_MAX {
            return Err(BuildError::PatchDoesNotApply {
                said: format!("the series has more than {PATCHES_MAX} patches"),
            });
        }
        let base = suture_os::files::private_directory()
            .map_err(BuildError::doing("copying the files of the patches"))?;
        for patch in &mut patches {
            patch.find_files(tree);
            copy(&patch.files, tree, base.path())?;
        }
        Ok(Self {
            patches,
            named: BTreeSet::new(),
            unsplit: None,
            own_commits: BTreeMap::new(),
            unlocated: BTreeMap::new(),
            tests: Vec::new(),
            difference: Difference::default(),
            news: String::new(),
            aliases: Aliases::default(),
            includes: includes::Includes::default(),
            base,
        })
    }

    /// Takes the difference between the source in `tree` and that of the update.
    pub(crate) fn set_difference(&mut self, difference: Difference, tree: &Path) -> Result<(), BuildError> {
        if self.needs_commits() {
            copy(&difference.diffs.keys().cloned().collect(), tree, self.base.path())?;
            self.includes =
                includes::Includes::read(tree, difference.diffs.keys().chain(&difference.unchanged));
        }
        self.difference = difference;
        Ok(())
    }

    /// For another version of a package: the diff between the two sources, for people.
    pub fn changes(&self) -> Vec<u8> {
        self.difference.text()
    }

    /// All of its patches.
    pub fn whole(&self) -> Part {
        (0..self.patches.len()).collect()
    }

    /// The names of some.
    pub fn names(&self, part: &Part) -> Vec<String> {
        part.iter().map(|at| self.patches[*at].name.clone()).collect()
    }

    /// Whether a path from debug information names one of some `files` of the source.
    pub fn is_among(path: &str, files: &BTreeSet<String>) -> bool {
        search::is_among(path, files)
    }

    /// One diff with the changes of some patches. The same patches always give the same text.
    pub fn fix(&self, part: &Part) -> Result<Vec<u8>, BuildError> {
        self.fix_with(part, &BTreeSet::new())
    }

    /// The same, but with all of the update's changes in the `whole` files.
    pub fn fix_with(&self, part: &Part, whole: &BTreeSet<String>) -> Result<Vec<u8>, BuildError> {
        let files = self.files(part);
        let patched = self.apply(part, &files)?;
        let diff = |file: &String| match self.difference.diffs.get(file).filter(|_| whole.contains(file)) {
            Some(diff) => Ok(diff.clone()),
            None => patch::between(file, &[self.base.path(), patched.path()].map(|tree| tree.join(file))),
        };
        Ok(files.union(whole).map(diff).collect::<Result<Vec<_>, BuildError>>()?.concat())
    }

    /// The name of the first of `others` that has a file which this series doesn't turn from `old` into `new`.
    pub(crate) fn first_that_differs(
        &self,
        others: Vec<Patch>,
        old: &Path,
        new: &Path,
    ) -> Result<Option<String>, BuildError> {
        let own = self.files(&self.whole());
        let patched = self.apply(&self.whole(), &own)?;
        let differs = |file: &String| {
            let tree = if own.contains(file) { patched.path() } else { old };
            fs::read(tree.join(file)).ok() != fs::read(new.join(file)).ok()
        };
        Ok(others.into_iter().find_map(|mut patch| {
            patch.find_files(old);
            patch.files.iter().any(differs).then_some(patch.name)
        }))
    }

    fn files(&self, part: &Part) -> BTreeSet<String> {
        part.iter().flat_map(|at| &self.patches[*at].files).cloned().collect()
    }

    fn apply(&self, part: &Part, files: &BTreeSet<String>) -> Result<TempDir, BuildError> {
        let watch = Watch::begin().map_err(BuildError::doing("watching for signals"))?;
        let tree = suture_os::files::private_directory()
            .map_err(BuildError::doing("copying the files of the patches"))?;
        copy(files, self.base.path(), tree.path())?;
        for own @ Patch { name, text, .. } in part.iter().map(|at| &self.patches[*at]) {
            let apply = |text: &[u8]| patch::apply(&watch, tree.path(), &std::env::temp_dir(), text);
            // Its lines in a changelog often follow those of an unrelated patch.
            let applied = apply(text).or_else(|error| match own.without_documents() {
                Some(code) if matches!(error, BuildError::PatchDoesNotApply { .. }) => apply(&code),
                _ => Err(error),
            });
            if let Some(signal) = watch.caught() {
                return Err(BuildError::Interrupted { signal: signal.as_str(), stage: Stage::Copying });
            }
            applied.map_err(|error| match error {
                BuildError::PatchDoesNotApply { said } => {
                    BuildError::PatchDoesNotApply { said: format!("{name}: {said}") }
                }
                other => other,
            })?;
        }
        Ok(tree)
    }

    /// For each patch: itself, and the earlier ones without which it doesn't apply.
    pub fn needs(&self) -> Result<Vec<Part>, BuildError> {
        let mut all: Vec<Part> = Vec::new();
        for (at, patch) in self.patches.iter().enumerate() {
            let with = |earlier: &Part| {
                earlier.iter().flat_map(|other| all[*other].iter().copied()).chain([at]).collect::<Part>()
            };
            let applies = |part: &Part| match self.apply(part, &self.files(part)) {
                Err(BuildError::PatchDoesNotApply { .. }) => Ok(false),
                other => other.map(|_| true),
            };
            let neighbours = (0..at).filter(|other| !self.patches[*other].files.is_disjoint(&patch.files));
            let mut earlier: Part = if applies(&[at].into())? { Part::new() } else { neighbours.collect() };
            for other in earlier.clone().into_iter().rev() {
                let fewer = &earlier - &[other].into();
                if applies(&with(&fewer))? {
                    earlier = fewer;
                }
            }
            all.push(with(&earlier));
        }
        Ok(all)
    }

    /// Finds what can go live. `whole` is the trial of the whole update, and `try_part` builds and compares a part.
    pub fn split<E>(
        &self,
        needs: &[Part],
        whole: &Trial,
        try_part: &mut dyn FnMut(&Part) -> Result<Trial, E>,
    ) -> Result<Split, E> {
        search::split(self, needs, whole, try_part)
    }
}

fn copy(files: &BTreeSet<String>, from: &Path, to: &Path) -> Result<(), BuildError> {
    for file in files.iter().filter(|file| from.join(file).is_file() && !to.join(file).exists()) {
        let copied = fs::create_dir_all(suture_os::files::directory_of(&to.join(file)))
            .and_then(|()| fs::copy(from.join(file), to.join(file)));
        copied.map_err(BuildError::doing(format!("copying {file}")))?;
    }
    Ok(())
}
