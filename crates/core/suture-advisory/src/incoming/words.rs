//! Finds the commits that speak of a vulnerability in the words of its advisory.

use std::collections::BTreeSet;

pub(super) const WORDS_MAX: usize = 100;
/// So that "escape" matches "escaping".
const STEM_LEN: usize = 5;
/// A word in more commits than this tells nothing about one of them.
const COMMITS_MAX: usize = 5;
/// A longer message lists many changes, and so has many words by chance.
const MESSAGE_CHARS_MAX: usize = 1000;
/// So many words are no coincidence.
const SURE_COUNT: usize = 3;
/// The stems of words that titles have whatever their subject.
const USUAL: [&str; 14] = [
    "allow", "apach", "attac", "could", "denia", "impro", "issue", "leadi", "poten", "secur", "servi",
    "throu", "versi", "vulne",
];

/// The words of a text that are long enough to tell something.
pub(super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric())
        .filter(|word| (STEM_LEN..100).contains(&word.len()))
}

/// Such as `RewriteValve`, but not `Tomcat` or `HTTP`.
pub fn is_class_name(word: &str) -> bool {
    word.starts_with(char::is_uppercase)
        && word.contains(char::is_lowercase)
        && word.chars().skip(1).any(char::is_uppercase)
}

/// One commit of a release.
#[derive(Default)]
pub struct Change {
    /// Its message.
    pub message: String,
    /// Its entries in the release notes.
    pub notes: String,
    /// The names of the Java files that it changes, without their directories and endings.
    pub classes: BTreeSet<String>,
    /// Whether it changes the code of the vulnerable jar.
    pub is_in_jar: bool,
}

impl Change {
    /// Whether it speaks of a class, or changes that or its test.
    fn concerns(&self, name: &str) -> bool {
        let is_file = |own: &String| {
            [Some(&**own), own.strip_suffix("Test"), own.strip_prefix("Test")].contains(&Some(name))
        };
        [&self.message, &self.notes].iter().any(|text| words(text).any(|word| word == name))
            || self.classes.iter().any(is_file)
    }

    fn stems(&self) -> BTreeSet<String> {
        let message = format!("{:.MESSAGE_CHARS_MAX$}", self.message);
        let is_plain = self.message.chars().count() <= MESSAGE_CHARS_MAX;
        let more = self.classes.iter().filter(|_| is_plain).chain([&self.notes]).filter(|_| self.is_in_jar);
        more.chain([&message]).flat_map(|text| words(text)).flat_map(stems).collect()
    }
}

/// Those of a word, or of each part of one like `maxNumberLength`.
fn stems(word: &str) -> impl Iterator<Item = String> {
    let parts =
        word.as_bytes().chunk_by(|one, next| !(one.is_ascii_lowercase() && next.is_ascii_uppercase()));
    parts.filter_map(|part| Some(str::from_utf8(part.get(..STEM_LEN)?).ok()?.to_lowercase()))
}

/// The indices of the jar's changes that match best, and whether that is hardly a coincidence.
///
/// All that concern one of the `names` match. Otherwise only those with the most rare words do.
pub fn matching(wanted: &BTreeSet<String>, names: &BTreeSet<&str>, changes: &[Change]) -> (Vec<usize>, bool) {
    let indices = || (0..changes.len()).filter(|at| changes[*at].is_in_jar);
    let direct: Vec<_> =
        indices().filter(|at| names.iter().any(|name| changes[*at].concerns(name))).collect();
    if (1..=COMMITS_MAX).contains(&direct.len()) {
        return (direct, true);
    }
    let known: Vec<_> = changes.iter().map(Change::stems).collect();
    let mut rare: BTreeSet<_> = wanted.iter().flat_map(|word| stems(word)).collect();
    rare.retain(|own| {
        !USUAL.contains(&&**own) && known.iter().filter(|all| all.contains(own)).count() <= COMMITS_MAX
    });
    let count = |at: usize| known[at].intersection(&rare).count();
    let most = indices().map(count).max().unwrap_or_default();
    let best: Vec<_> = indices().filter(|at| most > 0 && count(*at) == most).collect();
    let is_close = most >= SURE_COUNT && 2 * most >= rare.len();
    if is_close || best.len() == 1 { (best, is_close) } else { (Vec::new(), false) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_class_or_most_of_the_rare_words_make_a_match_close() {
        let change = |message: &str, class: &str| Change {
            message: message.to_owned(),
            classes: [class.to_owned()].into(),
            is_in_jar: !class.is_empty(),
            ..Change::default()
        };
        let changes = [
            change("Escape the quotes in log lines", "Log"),
            change("Limit GateKeeper's queue", "Queue"),
            change("Quote paths", "Paths"),
            change("Allow a security review", "Review"),
            change("Merge commit from fork", "ZipReaderTest"),
            change("Enforce `maxNumberLength`", "AsyncParser"),
            change("Document LogWriter", ""),
            Change { notes: "#7: Check the CookieJar".to_owned(), ..change("Fix #7", "Web") },
            change(&format!("{}\nsigned tokens expire", "Many fixes. ".repeat(90)), "SignedTokensExpire"),
        ];
        for (title, expected) in [
            ("Improper escaping of quotes in lines", (vec![0], true)),
            ("Improper escaping", (vec![0], false)),
            ("Escaping quotes in lines gives remote users higher rights", (vec![0], false)),
            ("GateKeeper has a security vulnerability", (vec![1], true)),
            ("ZipReader loops", (vec![4], true)),
            ("The async parser takes numbers of any length", (vec![5], true)),
            ("LogWriter leaks", (vec![], false)),
            ("CookieJar leaks", (vec![7], true)),
            ("Signed tokens never expire", (vec![], false)),
            ("A security vulnerability allows quotes", (vec![], false)),
            ("", (vec![], false)),
        ] {
            let names = words(title).filter(|word| is_class_name(word)).collect();
            assert_eq!(
                matching(&words(title).map(str::to_owned).collect(), &names, &changes),
                expected,
                "{title}"
            );
        }
    }
}
