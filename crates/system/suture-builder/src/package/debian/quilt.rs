//! Finds the patches that an update adds to a source package, and the CVEs of each.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use suture_identify::debian::version::upstream;

use super::CHANGELOG;
use crate::error::BuildError;
use crate::interrupt::Watch;
use crate::package::distribution::Package;
use crate::series::{Difference, Patch, Series, listed};
use crate::{patch, tree};

const PATCHES: &str = "debian/patches";

/// The patches of an update, with all its changes. Each tree has its package unpacked, with its patches applied.
pub(super) fn update(
    watch: &Watch,
    old: (&Path, &Package),
    new: (&Path, &Package),
) -> Result<Series, BuildError> {
    let mut series = series(old, new)?;
    series.set_difference(changes(watch, [old.0, new.0])?, old.0)?;
    Ok(series)
}

fn series(
    (old_tree, old): (&Path, &Package),
    (new_tree, new): (&Path, &Package),
) -> Result<Series, BuildError> {
    let patches = |tree: &Path| {
        listed(&tree.join(PATCHES))
            .unwrap_or_default()
            .iter()
            .map(|path| Patch::read(path))
            .collect::<Result<Vec<_>, _>>()
    };
    let (mut before, mut after) = (patches(old_tree)?, patches(new_tree)?);
    let texts = |all: &[Patch]| all.iter().map(|patch| patch.text.clone()).collect::<BTreeSet<_>>();
    let kept = &texts(&before) & &texts(&after);
    for all in [&mut before, &mut after] {
        all.retain(|patch| !kept.contains(&patch.text));
    }
    let (mut changed, mut added): (Vec<_>, Vec<_>) =
        after.into_iter().partition(|patch| before.iter().any(|other| other.name == patch.name));
    changed.append(&mut before);
    let is_release = upstream(&old.version) != upstream(&new.version);
    added.retain(|_| !is_release);

    let changelog = fs::read(new_tree.join(CHANGELOG)).map_err(BuildError::doing("reading the changelog"))?;
    let known = fs::read(old_tree.join(CHANGELOG)).map_err(BuildError::doing("reading the changelog"))?;
    let news = news(&String::from_utf8_lossy(&changelog), &String::from_utf8_lossy(&known));
    let mut series = Series::new(old_tree, added)?.with_changelog(&news);
    // Maintainers often rewrite the headers and line numbers of old patches. Only their effect counts.
    let unsplit = match series.first_that_differs(changed.clone(), old_tree, new_tree) {
        _ if is_release => Some("the update is another upstream version".to_owned()),
        Ok(patch) => patch.map(|name| format!("the update changes or drops the patch {name}")),
        Err(BuildError::PatchDoesNotApply { .. }) => {
            Some("the new patches of the update don't apply after the old ones".to_owned())
        }
        Err(error) => return Err(error),
    };
    if let Some(why) = unsplit {
        series.unsplit(why, &changed);
    }
    Ok(series)
}

/// The difference between two such trees. It has the effect of each patch, and not its file.
pub(super) fn changes(watch: &Watch, trees: [&Path; 2]) -> Result<Difference, BuildError> {
    let [old, new] = trees.map(|tree| {
        tree::files(watch, tree).map(BTreeSet::from_iter).map_err(BuildError::doing("comparing the sources"))
    });
    let (files, mut found) = ([old?, new?], Difference::default());
    for file in
        files[0].union(&files[1]).filter(|file| !file.starts_with(".pc") && !file.starts_with(PATCHES))
    {
        // A link on one side must not be followed.
        let sides = [0, 1]
            .map(|side| if files[side].contains(file) { trees[side].join(file) } else { PathBuf::new() });
        let [before, after] = sides.each_ref().map(|path| fs::read(path).unwrap_or_default());
        let name = file.to_string_lossy().into_owned();
        if before == after {
            found.unchanged.insert(name);
        } else if before.contains(&0) || after.contains(&0) {
            found.diffs.insert(name.clone(), format!("Binary files a/{name} and b/{name} differ\n").into());
        } else {
            found.diffs.insert(name.clone(), patch::between(&name, &sides)?);
        }
    }
    Ok(found)
}

/// The entries before the first that the old changelog has too.
fn news(changelog: &str, known: &str) -> String {
    let is_known = |line: &&str| {
        line.starts_with(|first: char| first.is_ascii_alphanumeric()) && known.lines().any(|own| own == *line)
    };
    changelog.lines().take_while(|line| !is_known(line)).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "web (1.0-1) stable; urgency=low\n\n  * Fix CVE-2020-0001.\n";

    fn tree(changelog: &str, patches: &[(&str, &str)]) -> tempfile::TempDir {
        let tree = tempfile::tempdir().unwrap();
        fs::create_dir_all(tree.path().join(PATCHES)).unwrap();
        fs::write(tree.path().join(CHANGELOG), changelog).unwrap();
        for (name, description) in patches {
            fs::write(
                tree.path().join(PATCHES).join(name),
                format!("{description}\n--- /dev/null\n+++ b/{name}.c\n@@ -0,0 +1 @@\n+x\n"),
            )
            .unwrap();
        }
        let names: Vec<_> = patches.iter().map(|(name, _)| *name).collect();
        fs::write(tree.path().join(PATCHES).join("series"), format!("# all\n{}", names.join("\n"))).unwrap();
        tree
    }

    fn package(version: &str) -> Package {
        Package {
            name: "web".into(),
            source: "web".into(),
            version: version.into(),
            binary_version: version.into(),
        }
    }

    #[test]
    fn a_patch_gets_its_cves_from_its_name_its_description_or_the_changelog() {
        let entry = "web (1.0-2) stable; urgency=high\n\n  * CVE-2026-0001, CVE-2026-0002\n  * CVE-2026-0003\n    - third\n  * CVE-2026-0004\n\n";
        let patches = [
            ("old", ""),
            ("cve-2026-0001.patch", ""),
            ("second", "CVE-2026-0002, after CVE-2020-0001"),
            ("third", ""),
        ];
        let (old, new) = (tree(OLD, &patches[..1]), tree(&format!("{entry}{OLD}"), &patches));
        let found = series((old.path(), &package("1.0-1")), (new.path(), &package("1.0-2"))).unwrap();
        let ids: Vec<_> = found.patches.iter().map(|patch| Vec::from_iter(patch.cves.clone())).collect();
        assert_eq!(ids, [["CVE-2026-0001"], ["CVE-2026-0002"], ["CVE-2026-0003"]]);
        assert_eq!((found.named.len(), found.unsplit), (4, None));

        let found = series((old.path(), &package("1.0-1")), (new.path(), &package("1.1-1"))).unwrap();
        assert!(found.patches.is_empty() && found.unsplit.is_some() && found.named.len() == 4);
    }

    #[test]
    fn a_patch_gets_the_cves_behind_its_subject() {
        let entry = "web (1.0-2) stable; urgency=high\n\n  * BUG: check a length (CVE-2026-0001), and a type\n  \
                     * BUG: close a\n    stream (CVE-2026-0002)\n\n -- Test <test@example.org>\n\n";
        let patches = [
            ("first", "Subject: [PATCH] BUG: check a length\n"),
            ("second", "Subject: [PATCH 2/3] BUG: close\n a stream\n"),
            ("third", "Subject: [PATCH]\n"),
        ];
        let (old, new) = (tree(OLD, &[]), tree(&format!("{entry}{OLD}"), &patches));
        let found = series((old.path(), &package("1.0-1")), (new.path(), &package("1.0-2"))).unwrap();
        let ids: Vec<_> =
            found.patches.iter().map(|patch| Vec::from_iter(patch.cves.clone()).concat()).collect();
        assert_eq!(ids, ["", "CVE-2026-0002", ""]);
    }

    #[test]
    fn a_new_patch_locates_its_fix_unless_an_altered_one_may_have_a_part() {
        let entry = "web (1.0-2) stable; urgency=high\n\n  * CVE-2026-0001, CVE-2026-0002\n  * Update stable.diff (CVE-2026-0003).\n\n";
        let ids = ["CVE-2026-0001", "CVE-2026-0002", "CVE-2026-0003"];
        let patches: Vec<_> =
            [("stable.diff", "For CVE-2026-0002")].into_iter().chain(ids.map(|id| (id, ""))).collect();
        let (old, new) = (tree(OLD, &[("stable.diff", "")]), tree(&format!("{entry}{OLD}"), &patches));
        fs::write(new.path().join("stable.diff.c"), "y\n").unwrap();
        let found = series((old.path(), &package("1.0-1")), (new.path(), &package("1.0-2"))).unwrap();
        assert_eq!(ids.map(|id| found.has_own_patch(id)), [true, false, false]);
    }

    #[test]
    fn an_old_patch_may_get_another_text_but_no_other_effect() {
        let old = tree(OLD, &[("old", "")]);
        let new = tree(OLD, &[("old", "Subject: rewritten"), ("CVE-2026-0001", "")]);
        fs::write(old.path().join("old.c"), "x\n").unwrap();
        for (content, patches, why) in
            [("x\n", 1, None), ("y\n", 0, Some("the update changes or drops the patch old"))]
        {
            fs::write(new.path().join("old.c"), content).unwrap();
            let found = series((old.path(), &package("1.0-1")), (new.path(), &package("1.0-2"))).unwrap();
            assert_eq!((found.patches.len(), found.unsplit.as_deref()), (patches, why));
        }
    }
}
