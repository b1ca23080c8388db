//! Decides which vulnerabilities a patch belongs to.

use std::collections::BTreeSet;

use super::ids::{Aliases, add_line};
use super::port::{code, is_header};
use super::{Part, Patch, Series};
use crate::coverage::{FileKind, is_document};

impl Series {
    /// Takes the vulnerabilities from the changelog entries that came with the patches. A patch that names none gets
    /// those of the item that names it, or else the one that it adds to upstream's own changelog.
    #[must_use]
    pub fn with_changelog(mut self, news: &str) -> Self {
        let mut items = Vec::new();
        for line in news.lines() {
            let begun = add_line(items.last_mut(), line);
            items.extend(begun);
        }
        self.aliases = Aliases::of(items.iter().map(String::as_str));
        self.named = items.iter().flat_map(|item| self.aliases.ids(item)).collect();
        news.clone_into(&mut self.news);
        let Self { patches, aliases, named, .. } = &mut self;
        for patch in patches {
            // A description may name an older CVE, whose fix it repairs.
            let own =
                patch.described(aliases).into_iter().filter(|id| named.is_empty() || named.contains(id));
            let sources = [own.collect(), patch.ids_in(news, aliases), &patch.announced(aliases) & named];
            patch.cves = sources.into_iter().find(|ids| !ids.is_empty()).unwrap_or_default();
        }
        self
    }
}

impl Patch {
    /// The vulnerabilities in its name and its description.
    pub(super) fn described(&self, aliases: &Aliases) -> BTreeSet<String> {
        let text = String::from_utf8_lossy(&self.text);
        let description = text
            .lines()
            .take_while(|line| !["diff ", "--- ", "Index: "].iter().any(|begin| line.starts_with(begin)));
        &aliases.ids(&Vec::from_iter(description).join("\n")) | &aliases.ids(&self.name)
    }

    /// The vulnerabilities in the items of a changelog that name it.
    pub(super) fn ids_in(&self, news: &str, aliases: &Aliases) -> BTreeSet<String> {
        let is_meant = |item: &&str| item.contains(&self.name) || self.is_titled(item, aliases);
        news.split("\n  * ").filter(is_meant).flat_map(|item| aliases.ids(item)).collect()
    }

    /// The vulnerability that it adds to a document. A patch with several, or without code, only announces a release.
    fn announced(&self, aliases: &Aliases) -> BTreeSet<String> {
        let documents = self.sections().filter(|(file, _)| is_document(file));
        let added: Vec<u8> =
            documents.flat_map(|(_, own)| Vec::from_iter(own.lines(b"+")).concat()).collect();
        Some(aliases.ids(&String::from_utf8_lossy(&added)))
            .filter(|ids| ids.len() == 1 && self.has_source())
            .unwrap_or_default()
    }

    /// Whether an item of a changelog is its subject, followed by nothing but ids. A longer one may describe further patches.
    fn is_titled(&self, item: &str, aliases: &Aliases) -> bool {
        let text = String::from_utf8_lossy(&self.text).replace("\n ", " ");
        let Some(subject) = text.lines().find_map(|line| line.strip_prefix("Subject:")) else { return false };
        let subject = subject
            .trim_start()
            .strip_prefix('[')
            .and_then(|rest| Some(rest.split_once(']')?.1))
            .unwrap_or(subject);
        // The last item of an entry ends at the signature.
        let mut words = item.split("\n\n").next().unwrap_or_default().split_whitespace();
        !subject.trim().is_empty()
            && subject.split_whitespace().all(|word| words.next() == Some(word))
            && words.all(|word| !aliases.ids(word).is_empty())
    }

    /// Whether it changes code outside headers.
    fn has_source(&self) -> bool {
        self.files.iter().any(|file| FileKind::of(file) == FileKind::Compiled && !is_header(file))
    }

    /// Whether it changes the same code as a `later` patch. A header serves many source files, so there they must meet.
    fn is_near(&self, later: &Self) -> bool {
        let lines = |patch: &'_ Self, file: &String, marks: &[u8]| -> BTreeSet<Vec<u8>> {
            let sections = patch.sections().filter(|(own, _)| *own == file);
            sections
                .flat_map(|(_, own)| Vec::from_iter(own.lines(marks)))
                .filter_map(code)
                .map(Vec::from)
                .collect()
        };
        let are_apart = |file: &String| {
            is_header(file)
                && self.has_source()
                && later.has_source()
                && lines(self, file, b"@ +").is_disjoint(&lines(later, file, b"@ -"))
        };
        self.files.intersection(&later.files).any(|file| !is_document(file) && !are_apart(file))
    }
}

/// A patch that names no vulnerability may complete or prepare a fix in the same code, so it counts to that one.
/// So does one without a CVE beside the fix of a CVE, since its id may be another name for that.
pub(super) fn patches_of(patches: &[Patch], id: &str) -> Part {
    let named: Part = (0..patches.len()).filter(|at| patches[*at].cves.contains(id)).collect();
    let is_near = |at: &usize| {
        let own = &patches[*at].cves;
        (own.is_empty() || id.starts_with("CVE-") && own.iter().all(|own| !own.starts_with("CVE-")))
            && named.iter().any(|other| patches[*at.min(other)].is_near(&patches[*at.max(other)]))
    };
    &named | &(0..patches.len()).filter(is_near).collect()
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;
    use std::path::Path;

    use super::*;

    const NEWS: &str = "mail (2) stable; urgency=high\n\n  * Extend the fix (GCVE-25-2026-1, CVE-2026-0001)\n  \
                        * Reset a state (GCVE-25-2026-2).\n";

    /// Each change is a file, a line of context and an added line.
    fn series(patches: &[&[[&str; 3]]]) -> Series {
        let patch = |changes: &&[[&str; 3]]| {
            let mut text = String::new();
            for [file, context, added] in *changes {
                let _ = write!(text, "--- a/{file}\n+++ b/{file}\n@@ -1 +1,2 @@\n {context}\n+{added}\n");
            }
            Patch { name: "x.patch".to_owned(), text: text.into(), ..Patch::default() }
        };
        Series::new(Path::new("/nonexistent"), patches.iter().map(patch).collect())
            .unwrap()
            .with_changelog(NEWS)
    }

    #[test]
    fn a_patch_belongs_to_what_it_adds_to_a_changelog() {
        let code = ["a.c", "a();", "b();"];
        let series = series(&[
            &[["doc/ChangeLog", "Old", "Fix a write (GCVE-25-2026-1)."], code],
            &[["doc/ChangeLog", "Fix a write (GCVE-25-2026-1).", "GCVE-25-2026-2"], code],
            &[["doc/ChangeLog", "GCVE-25-2026-2", "Faster"], code],
            &[["NEWS", "Old", "GCVE-25-2026-1, GCVE-25-2026-2"], code],
            &[["NEWS", "Old", "CVE-2026-0001"], ["version.h", "a", "b"]],
            &[["NEWS", "Old", "CVE-2020-0001"], code],
        ]);
        assert_eq!(Vec::from_iter(&series.named), ["CVE-2026-0001", "GCVE-25-2026-2"]);
        let ids = series.patches.iter().map(|patch| Vec::from_iter(patch.cves.clone()).concat());
        assert_eq!(Vec::from_iter(ids), ["CVE-2026-0001", "GCVE-25-2026-2", "", "", "", ""]);
    }

    #[test]
    fn a_document_or_another_place_in_a_header_joins_no_patch_to_a_fix() {
        let other = ["b.c", "a();", "b();"];
        let series = series(&[
            &[["NEWS", "Old", "CVE-2026-0001"], ["a.c", "a();", "b();"], ["all.h", "int a;", "int b;"]],
            &[["NEWS", "Old", "Faster"], other],
            &[["all.h", "int y;", "int z;"], other],
            &[["all.h", "int b;", "int c;"], other],
            &[["all.h", "int y;", "int z;"]],
            &[["a.c", "y();", "z();"]],
            &[["NEWS", "Old", "GCVE-25-2026-2"], ["a.c", "w();", "x();"]],
        ]);
        assert_eq!(patches_of(&series.patches, "CVE-2026-0001"), [0, 3, 4, 5, 6].into());
        assert_eq!(patches_of(&series.patches, "GCVE-25-2026-2"), [5, 6].into());
    }
}
