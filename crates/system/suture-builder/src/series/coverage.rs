//! Finds, for each CVE of a series, the changed files that no build contains.

use super::Series;
use super::owners::patches_of;
use crate::coverage::{Coverage, FileKind, omitted};

impl Series {
    /// A CVE has the files of its patches, and those that its changelog items name. Without a patch it has all files.
    pub fn coverage(&self) -> Coverage {
        let mut all = self.files(&self.whole());
        all.extend(self.difference.diffs.keys().cloned());
        let others: Vec<_> =
            all.iter().filter(|file| FileKind::of(file) == FileKind::Other).cloned().collect();
        let of_id = |id: &String| {
            let patched = self.files(&patches_of(&self.patches, id));
            let items: String =
                self.news.split("\n  * ").filter(|item| self.aliases.ids(item).contains(id)).collect();
            let belongs = |file: &&String| {
                let name = file.rsplit('/').next().unwrap_or(file);
                // These two are also ordinary words.
                let slash = if ["control", "rules"].contains(&name) { "/" } else { "" };
                patched.contains(*file) || items.contains(&format!("{slash}{name}"))
            };
            (id.clone(), omitted("its fix", &others.iter().filter(belongs).cloned().collect::<Vec<_>>()))
        };
        // Both builds use the old build dependencies, so they lack a fix that comes from a newer one.
        let rebuilds = self.news.split("\n  * ").filter(|item| item.to_lowercase().contains("rebuil"));
        let rebuilt = rebuilds
            .flat_map(|item| self.aliases.ids(item))
            .map(|id| (id, Some("its fix is a rebuild with newer dependencies".to_owned())));
        Coverage {
            by_id: rebuilt.chain(self.patches.iter().flat_map(|patch| &patch.cves).map(of_id)).collect(),
            otherwise: omitted("no patch names it, and the update", &others),
            changes_code: all.iter().any(|file| FileKind::of(file) == FileKind::Compiled),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::super::Patch;
    use super::*;

    fn set(words: &str) -> BTreeSet<String> {
        words.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn a_rebuild_is_no_part_of_a_patch() {
        let series = Series::new(Path::new("/"), Vec::new())
            .unwrap()
            .with_changelog("web\n  * Rebuild against libz 2 (CVE-2026-0001)\n  * CVE-2026-0002");
        assert_eq!(
            ["CVE-2026-0001", "CVE-2026-0002"].map(|id| series.coverage().omission(id).is_some()),
            [true, false]
        );
    }

    #[test]
    fn a_cve_is_incomplete_if_its_own_part_has_a_setting_or_a_script() {
        let news = "web\n  * CVE-2026-0001\n  * CVE-2026-0002\n  * CVE-2026-0003: also in d/web.service.\n  * CVE-2026-0004";
        let mut series = Series::new(Path::new("/"), Vec::new()).unwrap().with_changelog(news);
        series.difference.diffs.insert("debian/changelog".to_owned(), Vec::new());
        assert_eq!(series.coverage(), Coverage::default());

        series.difference.diffs.insert("debian/web.service".to_owned(), Vec::new());
        series.patches = [
            ("CVE-2026-0001", "a.c tests/a.sh NEWS"),
            ("CVE-2026-0002", "b.c"),
            ("", "b.c web.conf"),
            ("CVE-2026-0003", "c.c"),
        ]
        .map(|(ids, files)| Patch { cves: set(ids), files: set(files), ..Patch::default() })
        .into();
        let coverage = series.coverage();
        assert!(coverage.changes_code && coverage.omission("CVE-2026-0001").is_none());
        for (id, files) in [
            ("CVE-2026-0002", "web.conf,"),
            ("CVE-2026-0003", "debian/web.service, which"),
            ("CVE-2026-0004", "debian/web.service"),
        ] {
            assert!(coverage.omission(id).unwrap().contains(&format!("changes {files}")), "{coverage:?}");
        }
    }
}
