//! Finds the ids of vulnerabilities in changelogs and patches.

use std::collections::{BTreeMap, BTreeSet};

/// The ids of the CVEs in a text.
pub fn cves(text: &str) -> BTreeSet<String> {
    let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
    let ids = |rest: &str| {
        let (year, rest) = rest.split_once('-').filter(|(year, _)| year.len() == 4 && digits(year) == 4)?;
        // Changelogs abbreviate as a shell does: `CVE-2024-{1234,1235}` or `CVE-2024-123{4,5}`.
        let (shared, rest) = rest.split_at(digits(rest));
        let list = rest.strip_prefix('{').and_then(|list| list.split('}').next()).unwrap_or_default();
        let numbers = list.split(',').map(str::trim).map(|end| [shared, &end[..digits(end)]].concat());
        Some(
            numbers
                .filter(|number| number.len() >= 4)
                .map(|number| format!("CVE-{year}-{number}"))
                .collect::<Vec<_>>(),
        )
    };
    // GCVE's authority 0 stands for the CVE programme, and any other can look like a year.
    let text = text.to_ascii_uppercase().replace("GCVE-0-", "CVE-").replace("GCVE-", " ");
    text.split("CVE-").skip(1).filter_map(ids).flatten().collect()
}

/// The GHSA and GCVE ids in a text.
fn others(text: &str) -> BTreeSet<String> {
    let is_id = |word: &&str| match Vec::from_iter(word.split('-'))[..] {
        ["GHSA", a, b, c] => [a, b, c].map(str::len) == [4; 3],
        ["GCVE", authority, _, ..] => authority.parse::<u32>().is_ok_and(|number| number != 0),
        _ => false,
    };
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
    words.map(|word| word.trim_matches('-')).filter(is_id).map(str::to_owned).collect()
}

/// Appends a line of a changelog to the `last` item, or returns the item that it begins.
pub(crate) fn add_line(last: Option<&mut String>, line: &str) -> Option<String> {
    let begun = ["* ", "- ", "+ "].iter().find_map(|mark| line.trim().strip_prefix(mark));
    match last.filter(|_| begun.is_none()) {
        // A line may break after a hyphen within an id.
        Some(text) if text.ends_with('-') && !text.ends_with(" -") => text.push_str(line.trim()),
        Some(text) => text.extend([" ", line.trim()]),
        None => return Some(begun.unwrap_or(line).trim().to_owned()),
    }
    None
}

/// The CVEs that a changelog gives to other ids.
#[derive(Debug, Clone, Default)]
pub(crate) struct Aliases(BTreeMap<String, BTreeSet<String>>);

impl Aliases {
    /// An item with one CVE and one other id says that they are the same.
    pub(crate) fn of<'t>(items: impl IntoIterator<Item = &'t str>) -> Self {
        let mut all = BTreeMap::<_, BTreeSet<_>>::new();
        for item in items {
            let (cves, mut others) = (cves(item), others(item));
            if let (1, 1, Some(other)) = (cves.len(), others.len(), others.pop_first()) {
                all.entry(other).or_default().extend(cves);
            }
        }
        Self(all)
    }

    /// The vulnerabilities in one item or line, by their CVEs if they have any.
    pub(crate) fn ids(&self, text: &str) -> BTreeSet<String> {
        let (mut ids, others) = (cves(text), others(text));
        let are_paired = others.len() <= ids.len();
        for other in others {
            match self.0.get(&other) {
                Some(cves) => ids.extend(cves.iter().cloned()),
                None if are_paired => {}
                None => _ = ids.insert(other),
            }
        }
        ids
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vulnerability_goes_by_its_cve_or_else_by_its_other_id() {
        let items = [
            ("Extend the fix (GCVE-25-2026-11-82-1, CVE-2026-0001)", "CVE-2026-0001"),
            ("Fix a write (GCVE-25-2026-11-82-1).", "CVE-2026-0001"),
            ("Fix a state (GCVE-25-2026-12-93-1).", "GCVE-25-2026-12-93-1"),
            ("GCVE-1337-2026-00001 and GCVE-0-2026-0002", "CVE-2026-0002"),
            ("GCVE-1338-2026-00001", "GCVE-1338-2026-00001"),
            (
                "CVE-2026-0003 (GHSA-aaaa-bbbb-cccc), CVE-2026-0004 (GHSA-aaaa-bbbb-dddd)",
                "CVE-2026-0003 CVE-2026-0004",
            ),
            (
                "CVE-2026-0005, GHSA-aaaa-bbbb-eeee, GHSA-aaaa-bbbb-ffff",
                "CVE-2026-0005 GHSA-aaaa-bbbb-eeee GHSA-aaaa-bbbb-ffff",
            ),
            ("GHSA-short and GCVE-ids", ""),
        ];
        let aliases = Aliases::of(items.map(|(item, _)| item));
        for (item, ids) in items {
            assert_eq!(Vec::from_iter(aliases.ids(item)).join(" "), ids, "{item}");
        }
    }
}
