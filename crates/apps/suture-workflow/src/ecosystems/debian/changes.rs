//! Finds the vulnerabilities in the new entries of a changelog.

use std::collections::BTreeMap;

use suture_builder::News;
use suture_fleet_api::scan::Vulnerability;

/// Each id, described by the item that names the fewest others.
pub(super) fn vulnerabilities(news: &News) -> BTreeMap<String, Vulnerability> {
    let mut items = news.with_ids();
    items.sort_by_key(|(ids, ..)| ids.len());
    let mut all = BTreeMap::new();
    for (ids, text, urgency) in items {
        for id in ids {
            let title = text.strip_prefix(&id).unwrap_or(text).trim_start_matches([':', ' ', '-']);
            let title = title.split_inclusive(". ").next().unwrap_or(title).trim_end();
            all.entry(id).or_insert_with(|| Vulnerability {
                title: format!("{title:.300}"),
                severity: format!("urgency {urgency}"),
                ..Vulnerability::default()
            });
        }
    }
    all
}

/// Whether an item speaks of a security fix, with or without an id.
pub(super) fn mention_security(news: &News) -> bool {
    let mut texts = news.items.iter().map(|(text, _)| text.to_lowercase());
    texts.any(|text| text.contains("security") || text.contains("vulnerab"))
}

/// The ids whose newest item calls the fix partial.
pub(super) fn partly_fixed(news: &News) -> Vec<String> {
    let oldest_first = news.with_ids().into_iter().rev();
    let newest: BTreeMap<_, _> =
        oldest_first.flat_map(|(ids, text, _)| ids.into_iter().map(move |id| (id, text))).collect();
    newest.into_iter().filter(|(_, text)| says_partial(text)).map(|(id, _)| id).collect()
}

fn says_partial(text: &str) -> bool {
    let text = text.to_lowercase();
    let words: Vec<_> =
        text.split(|letter: char| !letter.is_alphabetic()).filter(|word| !word.is_empty()).collect();
    let is_fix = |word: &str| ["fix", "mitigat", "address"].iter().any(|stem| word.starts_with(stem));
    let is_adverb = |word: &str| matches!(word, "partially" | "partly");
    !words.iter().any(|word| word.starts_with("complet"))
        && words.array_windows().any(|&[first, second]| {
            (first == "partial" || is_adverb(first)) && is_fix(second) || is_fix(first) && is_adverb(second)
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fix_is_partial_if_the_newest_item_about_it_says_so() {
        let items = [
            "Complete the fix of CVE-2026-0001.",
            "Partially fix CVE-2026-0001 and CVE-2026-0002, which also needs a newer library.",
            "Partial mitigation for CVE-2026-0003.",
            "CVE-2026-0004 (fixed partly)",
            "Fix a partial read (CVE-2026-0005).",
            "Complete the partial fix of CVE-2026-0006.",
        ];
        let news = News { items: items.map(|text| (text.into(), "high".into())).into(), ..News::default() };
        assert_eq!(partly_fixed(&news), ["CVE-2026-0002", "CVE-2026-0003", "CVE-2026-0004"]);
    }
}
