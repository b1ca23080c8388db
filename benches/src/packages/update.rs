//! Finds the patches of a source package's last security update, and takes them out again.

use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::path::Path;
use std::process::Command;

use suture_builder::BuildError;
use suture_builder::series::{Part, Series, cves};

use super::done;
use crate::Failure;

/// The newest changelog entry that names new vulnerabilities, with its patches.
pub(super) struct Update {
    entry: String,
    pub(super) vulnerabilities: BTreeSet<String>,
    /// All patches of the package in their order, and whether each belongs to the update.
    series: Vec<(String, bool)>,
}

impl Update {
    /// `None` if the update has no patches of its own. `tree` is the source without any patch.
    pub(super) fn last(tree: &Path, changelog: &str) -> Result<Option<Self>, Failure> {
        let Ok(names) = fs::read_to_string(tree.join("debian/patches/series")) else { return Ok(None) };
        let (mut older, mut is_newest) = (changelog, true);
        let (entry, vulnerabilities) = loop {
            let Some((entry, rest)) = older.split_once("\n -- ") else { return Ok(None) };
            let new = &cves(entry) - &cves(rest);
            if !new.is_empty() {
                break (entry, new);
            }
            (older, is_newest) = (rest, false);
        };
        let mut series = Vec::new();
        for name in names.lines().filter_map(|line| line.split('#').next()?.split_whitespace().next()) {
            let patch =
                String::from_utf8_lossy(&fs::read(tree.join("debian/patches").join(name))?).into_owned();
            let in_name = Some(cves(name)).filter(|found| !found.is_empty());
            let header = patch.split("\n+++ ").next().unwrap_or_default();
            let is_fix = !in_name.unwrap_or_else(|| cves(header)).is_disjoint(&vulnerabilities);
            series.push((name.to_owned(), is_fix || entry.contains(name)));
        }
        let is_fix = |(_, belongs): &(String, bool)| *belongs;
        if let Some((first, last)) = series.iter().position(is_fix).zip(series.iter().rposition(is_fix)) {
            // Tests and preparations between the fixes came with them.
            series[first..last].iter_mut().for_each(|(_, belongs)| *belongs = true);
        } else {
            if !is_newest || entry.to_lowercase().contains("new upstream") {
                return Ok(None);
            }
            // Patches that don't name their vulnerability were added at the end.
            series.iter_mut().rev().take(vulnerabilities.len()).for_each(|(_, belongs)| *belongs = true);
        }
        Ok(Some(Self { entry: entry.to_owned(), vulnerabilities, series }))
    }

    /// Takes the update out of the source. Later patches that don't apply without it go with it.
    pub(super) fn undo(&self, tree: &Path) -> Result<Undone, Failure> {
        let work = tempfile::tempdir()?;
        let [shipped, before] = ["a", "b"].map(|side| work.path().join(side));
        for side in [&shipped, &before] {
            done(Command::new("cp").arg("-a").arg(tree).arg(side))?;
        }
        let mut patches = vec![work.path().join("undo.patch")];
        for (name, belongs) in &self.series {
            let patch = tree.join("debian/patches").join(name);
            let apply = |side: &Path, more: &[&str]| {
                let mut command = Command::new("patch");
                command.args(["--strip=1", "--forward", "--batch", "--no-backup-if-mismatch"]).args(more);
                done(command.arg("--input").arg(&patch).current_dir(side))
            };
            apply(&shipped, &[])?;
            if !belongs && apply(&before, &["--dry-run"]).is_ok() {
                apply(&before, &[])?;
            } else {
                patches.push(patch);
            }
        }
        let mut diff = Command::new("diff");
        let undo = diff.args(["-ruN", "--no-dereference", "a", "b"]).current_dir(work.path()).output()?;
        fs::write(&patches[0], undo.stdout)?;
        Ok(Undone {
            series: Series::of_files(&before, &patches[1..])?.with_changelog(&self.entry),
            from_shipped: Series::of_files(&shipped, &patches)?,
        })
    }
}

/// A source without its last update.
pub(super) struct Undone {
    /// The patches of the update.
    pub(super) series: Series,
    /// The diff that takes them out of the shipped source, and then the same patches.
    from_shipped: Series,
}

impl Undone {
    /// A diff from the shipped source to the one that has only this part of the update.
    pub(super) fn leaving(&self, part: &Part) -> Result<Vec<u8>, BuildError> {
        self.from_shipped.fix(&part.iter().map(|at| at + 1).chain([0]).collect())
    }
}

impl fmt::Display for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.vulnerabilities.last().map_or("", String::as_str))?;
        match self.vulnerabilities.len() {
            0 | 1 => Ok(()),
            count => write!(f, " and {} more", count - 1),
        }
    }
}
