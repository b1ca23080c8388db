//! Finds the vulnerabilities in the new entries of a changelog.

use std::collections::{BTreeMap, BTreeSet};

use suture_builder::News;
use suture_builder::series::cves;
use suture_fleet_api::scan::Vulnerability;

/// Each id, described by the item that names the fewest others.
pub(super) fn vulnerabilities(news: &News) -> BTreeMap<String, Vulnerability> {
    let mut items: Vec<_> = news.items.iter().map(|(text, urgency)| (ids(text), text, urgency)).collect();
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

/// The CVE ids of an item, or else its GHSA ids.
fn ids(text: &str) -> BTreeSet<String> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
    let advisories =
        words.filter(|word| word.starts_with("GHSA-") && word.split('-').map(str::len).eq([4; 4]));
    Some(cves(text)).filter(|ids| !ids.is_empty()).unwrap_or_else(|| advisories.map(str::to_owned).collect())
}
