//! Finds the commits that speak of a vulnerability in the words of its advisory.

use std::collections::BTreeSet;

pub(super) const WORDS_MAX: usize = 100;
/// So that "escape" matches "escaping".
const STEM_LEN: usize = 5;
/// A word in more messages than this tells nothing about one of them.
const MESSAGES_MAX: usize = 3;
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

/// The indices of the messages that match best, and whether that is hardly a coincidence.
///
/// All that name one of the `classes` match. Otherwise only the one with the most rare words does.
pub fn matching(
    wanted: &BTreeSet<String>,
    classes: &BTreeSet<&str>,
    messages: &[&str],
) -> (Vec<usize>, bool) {
    let indices = || 0..messages.len();
    let named: Vec<_> =
        indices().filter(|at| words(messages[*at]).any(|word| classes.contains(word))).collect();
    if (1..=MESSAGES_MAX).contains(&named.len()) {
        return (named, true);
    }
    let stem = |word: &str| word.chars().take(STEM_LEN).collect::<String>().to_lowercase();
    let stems: Vec<BTreeSet<_>> = messages.iter().map(|message| words(message).map(stem).collect()).collect();
    let mut rare: BTreeSet<_> = wanted.iter().map(|word| stem(word)).collect();
    rare.retain(|own| {
        !USUAL.contains(&&**own) && stems.iter().filter(|all| all.contains(own)).count() <= MESSAGES_MAX
    });
    let count = |at: usize| stems[at].intersection(&rare).count();
    let most = indices().map(count).max().unwrap_or_default();
    let best: Vec<_> = indices().filter(|at| most > 0 && count(*at) == most).collect();
    if best.len() == 1 { (best, most >= SURE_COUNT) } else { (Vec::new(), false) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_class_or_several_rare_words_make_a_match_sure() {
        let messages = [
            "Escape the quotes in log lines",
            "Limit GateKeeper's queue",
            "Quote paths",
            "Allow a security review",
        ];
        for (title, expected) in [
            ("Improper escaping of quotes in lines", (vec![0], true)),
            ("Improper escaping", (vec![0], false)),
            ("GateKeeper has a security vulnerability", (vec![1], true)),
            ("A security vulnerability allows quotes", (vec![], false)),
            ("", (vec![], false)),
        ] {
            let classes = words(title).filter(|word| is_class_name(word)).collect();
            assert_eq!(
                matching(&words(title).map(str::to_owned).collect(), &classes, &messages),
                expected,
                "{title}"
            );
        }
    }
}
