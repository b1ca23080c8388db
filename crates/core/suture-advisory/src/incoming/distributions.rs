//! The conventions of distributions in OSV, which its schema leaves open.

use serde_json::Value;

use super::{items, text};

/// Distributions put these before a CVE id.
const PREFIXES: [&str; 3] = ["DEBIAN-", "UBUNTU-", "ALPINE-"];
/// Errata and notices with these ids may list their CVEs only as `related`.
const ERRATA: [&str; 9] = ["ALSA-", "ALBA-", "ALEA-", "RLSA-", "RXSA-", "RHSA-", "RHBA-", "USN-", "CGA-"];
/// These errata are for bug fixes and enhancements.
const NOT_SECURITY: [&str; 6] = ["ALBA-", "ALEA-", "RLBA-", "RLEA-", "RHBA-", "RHEA-"];

/// One ecosystem for all repositories of a release. Separate products, such as Ubuntu's FIPS packages, keep their names.
pub(super) fn release(ecosystem: &str) -> String {
    match ecosystem.split(':').collect::<Vec<_>>()[..] {
        ["Ubuntu", number, "LTS"] | ["Ubuntu", "Pro", number] | ["Ubuntu", "Pro", number, "LTS"] => {
            format!("Ubuntu:{number}")
        }
        ["Red Hat", "enterprise_linux", number, ..] => {
            format!("Red Hat:enterprise_linux:{}", number.split('.').next().unwrap_or_default())
        }
        _ => ecosystem.to_owned(),
    }
}

/// The entries of `affected` that count.
///
/// Ubuntu may list a package for its public archive and again for Ubuntu Pro. Either fix closes the vulnerability,
/// so the public fix counts if there is one, and else Pro's.
pub(super) fn affected(file: &Value) -> impl Iterator<Item = &Value> + Clone {
    let has_fix = |entry: &Value| {
        items(&entry["ranges"])
            .flat_map(|range| items(&range["events"]))
            .any(|event| event["fixed"].is_string())
    };
    let rank = move |entry: &Value| {
        (has_fix(entry), !text(&entry["package"]["ecosystem"]).starts_with("Ubuntu:Pro:"))
    };
    let key = |entry: &Value| {
        let ecosystem = text(&entry["package"]["ecosystem"]);
        ecosystem
            .starts_with("Ubuntu:")
            .then(|| (release(ecosystem), text(&entry["package"]["name"]).to_owned()))
    };
    let mut best = std::collections::BTreeMap::new();
    for (key, entry) in items(&file["affected"]).filter_map(|entry| Some((key(entry)?, entry))) {
        let known = best.entry(key).or_insert((false, false));
        *known = rank(entry).max(*known);
    }
    items(&file["affected"]).filter(move |entry| key(entry).is_none_or(|key| best[&key] == rank(entry)))
}

/// The ids of the vulnerabilities that an advisory is about.
pub(super) fn ids(file: &Value) -> Vec<&str> {
    fn bare(id: &Value) -> &str {
        PREFIXES.iter().find_map(|prefix| text(id).strip_prefix(prefix)).unwrap_or(text(id))
    }
    let mut ids: Vec<_> =
        items(&file["aliases"]).chain(items(&file["upstream"])).chain([&file["id"]]).map(bare).collect();
    if has_prefix(file, &ERRATA) && !ids.iter().any(|id| id.starts_with("CVE-")) {
        ids.extend(items(&file["related"]).map(bare).filter(|id| id.starts_with("CVE-")));
    }
    ids
}

/// Whether it is an erratum that fixes no vulnerability.
pub(super) fn is_bug_fix(file: &Value) -> bool {
    has_prefix(file, &NOT_SECURITY) && !ids(file).iter().any(|id| id.starts_with("CVE-"))
}

/// The rating that a publisher gives in words: in a field, as Ubuntu's priority, or before the title of an erratum.
pub(super) fn stated_rating(file: &Value) -> Option<&'static str> {
    let priority =
        items(&file["severity"]).filter(|own| own["type"] == "Ubuntu").map(|own| text(&own["score"]));
    let heading = text(&file["summary"]).split(':').next().filter(|_| has_prefix(file, &ERRATA));
    [text(&file["database_specific"]["severity"])].into_iter().chain(priority).chain(heading).find_map(rating)
}

/// Translates a publisher's word to a rating of CVSS.
pub fn rating(word: &str) -> Option<&'static str> {
    match &*word.to_ascii_lowercase() {
        "negligible" | "low" => Some("low"),
        "moderate" | "medium" => Some("medium"),
        "important" | "high" => Some("high"),
        "critical" => Some("critical"),
        _ => None,
    }
}

fn has_prefix(file: &Value, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| text(&file["id"]).starts_with(prefix))
}
