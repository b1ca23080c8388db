//! Reads the part of a unified diff about each file.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Component, Path};

use super::Patch;
use crate::coverage::is_document;

/// The changes of one file.
pub(super) struct Section<'t> {
    /// The old and the new name, as the diff has them.
    names: [String; 2],
    /// Its bytes in the diff, with its head.
    range: Range<usize>,
    /// The lines of its hunks, each with its mark. The heading of a hunk, such as its function, has `@`.
    lines: Vec<(u8, &'t [u8])>,
}

impl<'t> Section<'t> {
    /// The lines with one of these marks.
    pub(super) fn lines(&self, marks: &[u8]) -> impl Iterator<Item = &'t [u8]> {
        self.lines.iter().filter(|(mark, _)| marks.contains(mark)).map(|(_, line)| *line)
    }
}

/// The numbers of old and new lines in a hunk, and its heading.
fn hunk_head(line: &[u8]) -> Option<([usize; 2], &[u8])> {
    let rest = line.strip_prefix(b"@@ -")?;
    let end = memchr::memmem::find(rest, b" @@")?;
    let (old, new) = str::from_utf8(&rest[..end]).ok()?.split_once(" +")?;
    let len = |range: &str| range.split_once(',').map_or(Some(1), |(_, len)| len.parse().ok());
    Some(([len(old)?, len(new)?], &rest[end + 3..]))
}

fn sections(diff: &[u8]) -> Vec<Section<'_>> {
    let name = |line: &[u8], mark: &str| {
        let name = String::from_utf8_lossy(line.strip_prefix(mark.as_bytes())?);
        Some(name.split('\t').next()?.trim_end().to_owned())
    };
    let mut lines = diff.split_inclusive(|byte| *byte == b'\n').peekable();
    let (mut all, mut end, mut left, mut command) = (Vec::<Section<'_>>::new(), 0, [0; 2], None);
    while let Some(line) = lines.next() {
        let start = end;
        end += line.len();
        // Mail programs strip the space from an empty line of context.
        let (mark, text) = if line.trim_ascii().is_empty() { (b' ', line) } else { (line[0], &line[1..]) };
        let is_in_hunk = mark == b'\\' || left != [0; 2] && b" +-".contains(&mark);
        if let Some(section) = all.last_mut().filter(|last| last.range.end == start) {
            let head = hunk_head(line);
            if let Some((lens, heading)) = head {
                left = lens;
                section.lines.push((b'@', heading));
            } else if is_in_hunk {
                for (left, marks) in left.iter_mut().zip([b" -", b" +"]) {
                    *left = left.saturating_sub(marks.contains(&mark).into());
                }
                section.lines.push((mark, text));
            }
            if is_in_hunk || head.is_some() {
                section.range.end = end;
                continue;
            }
        }
        left = [0; 2];
        if line.starts_with(b"diff ") {
            command = Some((start, String::from_utf8_lossy(line)));
        } else if let Some(old) = name(line, "--- ")
            && let Some(new) = lines.peek().and_then(|next| name(next, "+++ "))
        {
            end += lines.next().map_or(0, <[u8]>::len);
            // A command about another file is a rename or a change of its mode.
            let own = command.take().filter(|(_, words)| words.contains(&old) || words.contains(&new));
            all.push(Section {
                names: [old, new],
                range: own.map_or(start, |(at, _)| at)..end,
                lines: Vec::new(),
            });
        }
    }
    all
}

impl Patch {
    /// Most diffs have one directory too many before each name.
    pub(super) fn find_files(&mut self, tree: &Path) {
        let text = String::from_utf8_lossy(&self.text);
        let renames = text
            .lines()
            .filter_map(|line| line.strip_prefix("diff --git "))
            .flat_map(|names| names.split(' '));
        let heads = sections(&self.text).into_iter().flat_map(|section| section.names);
        let names: BTreeSet<_> = heads.chain(renames.map(|name| name.trim_end().to_owned())).collect();
        let file = |name: &String| {
            let stripped = name.split_once('/').map(|(_, rest)| rest);
            let chosen =
                stripped.filter(|rest| tree.join(rest).exists() || !tree.join(name).exists()).unwrap_or(name);
            let chosen = chosen.trim_start_matches("./");
            Path::new(chosen)
                .components()
                .all(|part| matches!(part, Component::Normal(_)))
                .then(|| chosen.to_owned())
        };
        self.files = names.iter().filter(|name| *name != "/dev/null").filter_map(file).collect();
    }

    /// Its changes, each with its file.
    pub(super) fn sections(&self) -> impl Iterator<Item = (&String, Section<'_>)> {
        sections(&self.text).into_iter().filter_map(|section| {
            let is_named = |own: &&String| section.names.iter().any(|name| Path::new(name).ends_with(own));
            Some((self.files.iter().filter(is_named).max_by_key(|own| own.len())?, section))
        })
    }

    /// Its text without the changes of documents. `None` if it has no such changes, or no others.
    pub(super) fn without_documents(&self) -> Option<Vec<u8>> {
        let (mut text, mut at) = (Vec::new(), 0);
        for (_, Section { range, .. }) in self.sections().filter(|(file, _)| is_document(file)) {
            text.extend(&self.text[at..range.start]);
            at = range.end;
        }
        text.extend(&self.text[at..]);
        (at > 0 && !self.files.iter().all(|file| is_document(file))).then_some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RENAME: &str =
        "Subject: Check\n---\n a.c | 2\n\ndiff --git a/b.c b/c.c\nrename from b.c\nrename to c.c\n";
    const NEWS: &str =
        "--- a/NEWS\t2026-01-01\n+++ b/NEWS\n@@ -1,3 +1,3 @@\n--- old\n+++ new\n\n end\n\\ No newline\n";
    const README: &str =
        "diff --git a/README b/README\nindex 1..2\n--- a/README\n+++ b/README\n@@ -1 +1 @@\n-a\n+b\n";
    const CODE: &str = "--- /dev/null\n+++ b/a.c\n@@ -0,0 +1 @@ main()\n+check();\n-- \n2.53.0\n";

    fn patch(text: &[u8]) -> Patch {
        let mut patch = Patch { text: text.into(), ..Patch::default() };
        patch.find_files(Path::new("/nonexistent"));
        patch
    }

    #[test]
    fn a_hunk_ends_with_its_count_of_lines() {
        let patch = patch([RENAME, NEWS, CODE].concat().as_bytes());
        assert_eq!(Vec::from_iter(&patch.files), ["NEWS", "a.c", "b.c", "c.c"]);
        let shown = |(file, section): (&String, Section<'_>)| {
            format!("{file}: {}", String::from_utf8_lossy(&Vec::from_iter(section.lines(b"@+-")).concat()))
        };
        assert_eq!(
            Vec::from_iter(patch.sections().map(shown)),
            ["NEWS: \n-- old\n++ new\n", "a.c:  main()\ncheck();\n"]
        );
    }

    #[test]
    fn only_documents_are_left_out() {
        let kept = |parts: &[&str]| patch(parts.concat().as_bytes()).without_documents();
        assert_eq!(kept(&[RENAME, NEWS, README, CODE]), Some([RENAME, CODE].concat().into()));
        assert_eq!([kept(&[NEWS, README]), kept(&[CODE])], [None, None]);
    }

    #[test]
    fn a_patch_needs_no_other_for_its_lines_in_a_changelog() {
        let tree = tempfile::tempdir().unwrap();
        let adding =
            |file, line, before| format!("--- a/{file}\n+++ b/{file}\n@@ -1 +1,2 @@\n+{line}\n {before}\n");
        for file in ["NEWS", "a.c", "b.c"] {
            std::fs::write(tree.path().join(file), "0\n").unwrap();
        }
        let patches = [("a.c", 1, 0), ("b.c", 2, 0), ("a.c", 3, 1)].map(|(file, line, before)| {
            patch((adding("NEWS", line, line - 1) + &adding(file, line, before)).as_bytes())
        });
        let series = super::super::Series::new(tree.path(), patches.into()).unwrap();
        assert_eq!(series.needs().unwrap(), [[0].into(), [1].into(), [0, 2].into()]);
    }

    #[test]
    fn a_damaged_diff_gives_ordered_sections() {
        let whole = [RENAME, NEWS, README, CODE].concat().into_bytes();
        for (at, byte) in (0..whole.len()).flat_map(|at| b"\n\xff@+-\\9 ".map(|byte| (at, byte))) {
            let mut changed = whole.clone();
            changed[at] = byte;
            for text in [&changed[..], &changed[..=at], &changed[at..]] {
                let ends = sections(text).into_iter().flat_map(|own| [own.range.start, own.range.end]);
                assert!(ends.chain([text.len()]).is_sorted());
                patch(text).without_documents();
            }
        }
    }
}
