//! Finds the patches of a source package's last security update, and takes them out again.

use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::path::Path;
use std::process::Command;

use super::done;
use crate::Failure;

/// The newest changelog entry that names new vulnerabilities, with its patches.
pub(super) struct Update {
    vulnerabilities: BTreeSet<String>,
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
            series.push((
                name.to_owned(),
                !in_name.unwrap_or_else(|| cves(header)).is_disjoint(&vulnerabilities),
            ));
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
        Ok(Some(Self { vulnerabilities, series }))
    }

    /// A diff from the source with all patches to the source before the update. Later patches that
    /// don't apply without the update go with it.
    pub(super) fn undo(&self, tree: &Path) -> Result<Vec<u8>, Failure> {
        let work = tempfile::tempdir()?;
        for side in ["a", "b"] {
            done(Command::new("cp").arg("-a").arg(tree).arg(work.path().join(side)))?;
        }
        for (name, belongs) in &self.series {
            let apply = |side: &str, more: &[&str]| {
                let mut command = Command::new("patch");
                command.args(["--strip=1", "--forward", "--batch", "--no-backup-if-mismatch"]).args(more);
                done(
                    command
                        .arg("--input")
                        .arg(tree.join("debian/patches").join(name))
                        .current_dir(work.path().join(side)),
                )
            };
            apply("a", &[])?;
            if !belongs && apply("b", &["--dry-run"]).is_ok() {
                apply("b", &[])?;
            }
        }
        // Equal time stamps give the same diff each time, so the cache has its build.
        done(Command::new("find").arg(work.path()).args([
            "-exec",
            "touch",
            "-h",
            "-d",
            "2000-01-01",
            "{}",
            "+",
        ]))?;
        Ok(Command::new("diff")
            .args(["-ruN", "--no-dereference", "a", "b"])
            .current_dir(work.path())
            .output()?
            .stdout)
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

/// The CVE ids in a text.
fn cves(text: &str) -> BTreeSet<String> {
    let id = |rest: &str| {
        let mut numbers = rest.split(|c: char| !c.is_ascii_digit());
        let (year, number) = (numbers.next()?, numbers.next()?);
        (year.len() == 4 && number.len() >= 4).then(|| format!("CVE-{year}-{number}"))
    };
    text.to_uppercase().split("CVE-").skip(1).filter_map(id).collect()
}
