//! The order of Maven's `ComparableVersion`. It is not transitive, so nothing may be sorted by it.

use std::cmp::Ordering;

use super::magnitude;

/// The known qualifiers, ascending. The empty one is a release, and unknown ones come last.
const QUALIFIERS: [&str; 7] = ["alpha", "beta", "milestone", "rc", "snapshot", "", "sp"];
const RELEASE: usize = 5;

/// A part of a version, from the lowest kind to the highest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Item<'a> {
    Qualifier(usize, &'a str),
    /// All later items belong to a list of their own.
    Hyphen,
    Number((usize, &'a str)),
}

impl Item<'_> {
    /// How it compares with the end of a shorter version.
    fn sign(self) -> Ordering {
        match self {
            Self::Qualifier(rank, _) => rank.cmp(&RELEASE),
            Self::Hyphen => Ordering::Equal,
            Self::Number((digits, _)) => digits.cmp(&0),
        }
    }
}

pub(super) fn compare(one: &str, other: &str) -> Option<Ordering> {
    // Maven puts `v2.0` and `unknown` before every number, which no author of an advisory means.
    let is_numeric = |version: &str| version.starts_with(|first: char| first.is_ascii_digit());
    if is_numeric(one) != is_numeric(other) {
        return None;
    }
    let texts = [one, other].map(str::to_ascii_lowercase);
    let (one, other) = (items(&texts[0]), items(&texts[1]));
    let shared = one.iter().zip(&other).map(|(left, right)| left.cmp(right));
    let longer = one.iter().skip(other.len()).map(|item| item.sign());
    let shorter = other.iter().skip(one.len()).map(|item| item.sign().reverse());
    Some(shared.chain(longer).chain(shorter).fold(Ordering::Equal, Ordering::then))
}

fn items(version: &str) -> Vec<Item<'_>> {
    fn begin_list(items: &mut Vec<Item<'_>>) {
        while items.pop_if(|last| *last != Item::Hyphen && last.sign().is_eq()).is_some() {}
        items.push(Item::Hyphen);
    }
    let (mut items, mut rest) = (Vec::new(), version);
    while let Some(first) = rest.chars().next() {
        let ends = |next: char| ".-".contains(next) || next.is_ascii_digit() != first.is_ascii_digit();
        let (token, after) = rest.split_at(rest.find(ends).unwrap_or(rest.len()));
        let before_digit = after.starts_with(|next: char| next.is_ascii_digit());
        if token.is_empty() || first.is_ascii_digit() {
            items.push(Item::Number(magnitude(token)));
        } else {
            if (before_digit || after.is_empty()) && items.last().is_some_and(|last| *last != Item::Hyphen) {
                begin_list(&mut items);
            }
            items.push(qualifier(token, before_digit));
        }
        if !after.starts_with('.') {
            begin_list(&mut items);
        }
        rest = after.strip_prefix(['.', '-']).unwrap_or(after);
    }
    while items.pop_if(|last| last.sign().is_eq()).is_some() {}
    items
}

fn qualifier(token: &str, before_digit: bool) -> Item<'_> {
    let name = match token {
        "a" if before_digit => "alpha",
        "b" if before_digit => "beta",
        "m" if before_digit => "milestone",
        "cr" => "rc",
        "ga" | "final" | "release" => "",
        other => other,
    };
    Item::Qualifier(QUALIFIERS.iter().position(|known| *known == name).unwrap_or(QUALIFIERS.len()), name)
}
