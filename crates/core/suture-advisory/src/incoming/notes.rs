//! Reads a project's release notes, which often get the id of a vulnerability only after its commit.

use super::mentions;

const NAMES: [&str; 6] = ["changes", "changelog", "history", "news", "release", "version"];
const ENDINGS: [&str; 4] = ["adoc", "md", "rst", "txt"];

/// What the notes say about one bug report.
#[derive(Debug, PartialEq, Eq)]
pub struct Entry {
    /// Such as `#12` or `KEEPER-12`.
    bug: String,
    /// Its lines.
    pub text: String,
}

impl Entry {
    /// Whether a commit with this message belongs to it. The rest of a message may cite other numbers, but a key is often there.
    pub fn is_about(&self, message: &str) -> bool {
        let subject = message.lines().next().unwrap_or_default();
        mentions(if self.bug.starts_with('#') { subject } else { message }, &self.bug)
    }
}

/// Whether a file of a repository is named like release notes, such as `CHANGES.txt` or `release-notes/VERSION-2.x`.
pub fn is_notes(path: &str) -> bool {
    let path = path.to_lowercase();
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", &path));
    let is_text = name.rsplit_once('.').is_none_or(|(_, end)| end.len() < 2 || ENDINGS.contains(&end));
    !directory.contains('/') && is_text && NAMES.iter().any(|start| name.starts_with(start))
}

/// The first number of a bug report in a line.
fn bug(line: &str) -> Option<&str> {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|digit| digit.is_ascii_digit());
    let is_key = |text: &str| text.len() > 2 && text.bytes().all(|letter| letter.is_ascii_uppercase());
    line.split(|letter: char| !letter.is_alphanumeric() && !"#-".contains(letter)).find(|word| {
        word.strip_prefix('#').is_some_and(is_number)
            || word.split_once('-').is_some_and(|(key, number)| is_key(key) && is_number(number))
    })
}

/// An entry begins with a line that names a bug report, and goes on in the lines that are indented further and begin no item.
pub fn entries(notes: &str) -> Vec<Entry> {
    let depth = |line: &str| line.len() - line.trim_start().len();
    let (mut all, mut lines) = (Vec::new(), notes.trim_start_matches('\u{feff}').lines().peekable());
    while let Some(first) = lines.next() {
        let Some(bug) = bug(first) else { continue };
        let goes_on = |line: &&str| {
            let text = line.trim_start();
            depth(line) > depth(first) && !text.is_empty() && !text.starts_with(['*', '-', '+', '#'])
        };
        let mut text = first.to_owned();
        while let Some(line) = lines.next_if(goes_on) {
            text.extend(["\n", line]);
        }
        all.push(Entry { bug: bug.to_owned(), text });
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_has_its_continued_lines_and_no_others() {
        let notes = "1.2 (2099)\n#7: Limit the queue, as in #3\n  [CVE-2099-0001]\n#8: Tidy up\n\n  CVE-2099-0002\n\
                     * CVE-2099-0003 in the gate (GATE-9)\n  * Other (GATE-10)\n";
        for notes in [notes.to_owned(), format!("\u{feff}{}", notes.replace('\n', "\r\n"))] {
            let all = entries(&notes);
            let bugs =
                |id| Vec::from_iter(all.iter().filter(|own| own.text.contains(id)).map(|own| &*own.bug));
            assert_eq!([bugs("0001"), bugs("0002"), bugs("0003")], [vec!["#7"], vec![], vec!["GATE-9"]]);
            assert_eq!(all.len(), 4);
            assert!(all[0].is_about("Backport #7") && all[2].is_about("Mend\n\nfor GATE-9"));
            assert!(!all[0].is_about("Backport #70") && !all[0].is_about("Other\n\nUnlike #7"));
        }
    }

    #[test]
    fn notes_are_texts_near_the_top() {
        assert!(
            ["CHANGES.txt", "NEWS", "release-notes/VERSION-2.x", "site/changelog.md"]
                .into_iter()
                .all(is_notes)
        );
        assert!(!["Version.java", "release.sh", "a/b/NEWS", "README.md"].into_iter().any(is_notes));
    }

    #[test]
    fn any_text_gives_entries_that_it_contains() {
        let (pieces, mut seed) = (["#", "1", "-", "KEY", " ", "\n", "\u{a0}", "ä", "*", "\t"], 80_usize);
        for _ in 0..5000 {
            let piece = |_| {
                seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                pieces[(seed >> 33) % pieces.len()]
            };
            let text: String = (0..16).map(piece).collect();
            assert!(entries(&text).iter().all(|own| text.contains(&own.text) && own.text.contains(&own.bug)));
        }
    }
}
