//! Reads the commits of fixes from `data/CVE/list` of Debian's security tracker.
//!
//! An entry begins with its id, and its other lines are indented. Commits are in free text after `NOTE:`.

use std::collections::BTreeMap;

use super::FixLink;
use crate::recipe::Commit;

/// The words by which a note says that a commit is the cause.
const CAUSES: [&str; 7] = ["introduc", "caused by", "since", "added in", "added via", "exposed", "broken"];

/// The commits that the tracker gives as the fix of each `wanted` vulnerability.
///
/// Some of the commits are not the whole fix, so an entry with a link that can't be followed has none.
pub fn fixes(list: &str, wanted: &dyn Fn(&str) -> bool) -> BTreeMap<String, Vec<Commit>> {
    let (mut all, mut id, mut heading) = (BTreeMap::<_, Vec<_>>::new(), None, String::new());
    for line in list.lines().filter(|line| !line.trim().is_empty()) {
        if !line.starts_with(char::is_whitespace) {
            id = line.split_whitespace().next().map(str::to_ascii_uppercase).filter(|id| wanted(id));
            heading.clear();
        } else if let Some((id, note)) = id.as_ref().zip(line.trim().strip_prefix("NOTE:")) {
            let links = note.split_whitespace().filter(|word| word.contains("://"));
            let note = note.trim().to_ascii_lowercase();
            let label = note.split("http").next().unwrap_or_default();
            // A note that ends with a colon is the label of the bare links below it.
            if !label.is_empty() {
                heading = if note.ends_with(':') { note.clone() } else { String::new() };
            }
            let label = if label.is_empty() { &heading } else { label };
            if CAUSES.iter().all(|word| !label.contains(word)) || label.starts_with("fix") {
                let is_commit = |link: &&str| link.contains("commit") || label.starts_with("fixed by");
                all.entry(id.clone()).or_default().extend(links.filter(is_commit).map(commit));
            }
        }
    }
    let complete =
        |(id, commits): (String, Vec<_>)| Some((id, commits.into_iter().collect::<Option<Vec<_>>>()?));
    all.into_iter().filter_map(complete).filter(|(_, commits)| !commits.is_empty()).collect()
}

fn commit(link: &str) -> Option<Commit> {
    match FixLink::of(link.trim_matches(['(', ')', ',', '.']), "")? {
        FixLink::Commit(commit) => Some(commit),
        FixLink::Review(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first digit of each hash. `<a>` in the notes is a link to the commit `aaa…`.
    fn found(notes: &[&str]) -> String {
        let mut list =
            format!("CVE-2099-0001 (Fault)\n\t- web 1.2-1\n\tNOTE: {}\n", notes.join("\n\tNOTE: "));
        list += "CVE-2099-0002\n\tNOTE: <f>\n";
        for digit in ["a", "b", "c", "f"] {
            list = list.replace(
                &format!("<{digit}>"),
                &format!("https://example.org/web/commit/{}", digit.repeat(40)),
            );
        }
        let read = |list: &str| fixes(list, &|id| id == "CVE-2099-0001");
        assert_eq!(read(&list), read(&list.replace('\n', "\r\n\r\n").replace('\t', "        ")));
        read(&list).into_values().flatten().map(|commit| commit.hash[..1].to_owned()).collect()
    }

    #[test]
    fn the_commit_that_has_caused_a_fault_is_no_fix() {
        assert_eq!(
            found(&["https://example.org/news", "Introduced with: <a> (v1)", "Fixed by: <b> (v2)", "<c>"]),
            "bc"
        );
        assert_eq!(found(&["Introduced by:", "<a>", "<b>", "Fixed by:", "<c>"]), "c");
        for cause in ["Support added in", "It was added via", "Exposed after:", "Broken-by:"] {
            assert_eq!(found(&[&format!("{cause} <a>"), "<b>"]), "b", "{cause}");
        }
    }

    #[test]
    fn an_entry_with_a_link_that_cant_be_followed_has_no_commits() {
        assert_eq!(found(&["<a>", "https://example.org/web/commit/abcdef12"]), "");
        assert_eq!(found(&["<a>", "Fixed by: https://example.org/r1234"]), "");
        assert_eq!(found(&["<a>", "Introduced with: https://example.org/web/commit/abcdef12"]), "a");
    }
}
