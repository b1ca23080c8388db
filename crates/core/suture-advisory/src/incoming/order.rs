//! The order of versions in each ecosystem. A comparison fails if it would have to guess.

mod apk;
mod debian;
mod maven;

use std::cmp::Ordering;

const VERSION_BYTES_MAX: usize = 256;

/// Orders two versions of an ecosystem of OSV. `0` comes before all others.
pub fn compare(ecosystem: &str, one: &str, other: &str) -> Option<Ordering> {
    if one == "0" || other == "0" {
        return Some((one != "0").cmp(&(other != "0")));
    }
    let is_version = |text: &str| {
        (1..=VERSION_BYTES_MAX).contains(&text.len())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_+~:^".contains(&byte))
    };
    match ecosystem.split(':').next()? {
        _ if !is_version(one) || !is_version(other) => None,
        "Red Hat" | "AlmaLinux" | "Rocky Linux" => Some(rpm_version::rpm_evr_compare(one, other)),
        _ if one.contains('^') || other.contains('^') => None,
        "Alpine" | "Wolfi" => apk::compare(one, other),
        "Go" | "crates.io" => semantic(one, other),
        "Maven" => maven::compare(one, other),
        "Debian" | "Ubuntu" => debian::compare(one, other),
        "Bitnami" => Some(of_java(one)?.cmp(&of_java(other)?)),
        _ => None,
    }
}

/// A key that orders the versions of Java. Bitnami writes `11.0.15.1` as `11.0.15-1`.
fn of_java(version: &str) -> Option<(Vec<u32>, bool)> {
    let preview = version.strip_suffix("-ea");
    let parts = preview.unwrap_or(version).split(['.', '-']);
    let mut numbers: Vec<u32> = parts.map(|part| part.parse().ok()).collect::<Option<_>>()?;
    while numbers.pop_if(|last| *last == 0).is_some() {}
    Some((numbers, preview.is_none()))
}

/// Advisories have versions such as `0.52` and `1.0.25.1`. Their first three numbers decide most comparisons.
fn semantic(one: &str, other: &str) -> Option<Ordering> {
    fn split(version: &str) -> Option<([u64; 3], Option<semver::Prerelease>)> {
        let mut rest = version.strip_prefix('v').unwrap_or(version).split('+').next()?;
        let mut numbers = [0; 3];
        for (index, number) in numbers.iter_mut().enumerate() {
            let Some(part) = (if index == 0 { Some(rest) } else { rest.strip_prefix('.') }) else { break };
            let (digits, after) = leading_digits(part);
            (*number, rest) = (digits.parse().ok()?, after);
        }
        // A commit id may begin with digits too.
        let is_dotted = rest.is_empty() || version.contains('.');
        let preview = if rest.is_empty() { Some("") } else { rest.strip_prefix('-') };
        is_dotted.then(|| (numbers, preview.and_then(|text| text.parse().ok())))
    }
    let (one, other) = (split(one)?, split(other)?);
    Some(if one.0 == other.0 { one.1?.cmp(&other.1?) } else { one.0.cmp(&other.0) })
}

fn leading_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}

/// A key that orders numbers of any length.
fn magnitude(digits: &str) -> (usize, &str) {
    let digits = digits.trim_start_matches('0');
    (digits.len(), digits)
}
