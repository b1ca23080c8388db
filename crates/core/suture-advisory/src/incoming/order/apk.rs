//! The order of apk-package(5): `number{.number}...{letter}{_suffix{number}}...{~hash}{-r#}`.

use std::cmp::Ordering;

use super::{leading_digits, magnitude};

const PREVIEWS: [&str; 4] = ["alpha", "beta", "pre", "rc"];
const SNAPSHOTS: [&str; 5] = ["cvs", "svn", "git", "hg", "p"];

/// A part of a version. If two versions go on with different kinds, the order of these variants decides.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Part<'a> {
    Preview(usize),
    End,
    Revision((usize, &'a str)),
    Hash(&'a str),
    SuffixNumber((usize, &'a str)),
    Snapshot(usize),
    Letter(&'a str),
    /// A later number with a leading zero is ordered as text, and so comes before all other numbers.
    Fraction(&'a str),
    Number((usize, &'a str)),
}

pub(super) fn compare(one: &str, other: &str) -> Option<Ordering> {
    Some(parts(one)?.cmp(&parts(other)?))
}

fn parts(version: &str) -> Option<Vec<Part<'_>>> {
    fn number(text: &str) -> Option<(usize, &str)> {
        (!text.is_empty() && leading_digits(text).1.is_empty()).then(|| magnitude(text))
    }
    fn split_off(text: &str, mark: char) -> (&str, Option<&str>) {
        text.split_once(mark).map_or((text, None), |(before, after)| (before, Some(after)))
    }
    let (rest, revision) = split_off(version, '-');
    let (rest, hash) = split_off(rest, '~');
    let mut pieces = rest.split('_');
    let first = pieces.next()?;
    let numbers = first.strip_suffix(|last: char| last.is_ascii_lowercase()).unwrap_or(first);
    let mut parts = Vec::new();
    for (index, digits) in numbers.split('.').enumerate() {
        let value = number(digits)?;
        parts.push(if index > 0 && digits.starts_with('0') {
            Part::Fraction(digits)
        } else {
            Part::Number(value)
        });
    }
    parts.extend(Some(&first[numbers.len()..]).filter(|letter| !letter.is_empty()).map(Part::Letter));
    for suffix in pieces {
        let name = suffix.trim_end_matches(|last: char| last.is_ascii_digit());
        let rank = |names: &[&str]| names.iter().position(|known| *known == name);
        parts.push(rank(&PREVIEWS).map(Part::Preview).or(rank(&SNAPSHOTS).map(Part::Snapshot))?);
        parts.extend(number(&suffix[name.len()..]).map(Part::SuffixNumber));
    }
    if let Some(hash) = hash {
        let is_hash = !hash.is_empty() && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
        parts.push(is_hash.then_some(Part::Hash(hash))?);
    }
    if let Some(revision) = revision {
        parts.push(Part::Revision(number(revision.strip_prefix('r')?)?));
    }
    parts.push(Part::End);
    Some(parts)
}
