//! The order of deb-version(7).

use std::cmp::Ordering;

use super::{leading_digits, magnitude};

pub(super) fn compare(one: &str, other: &str) -> Option<Ordering> {
    let (one, other) = (split(one)?, split(other)?);
    Some(one.0.cmp(&other.0).then(part(one.1, other.1)).then(part(one.2, other.2)))
}

/// The epoch, the upstream version and the revision.
fn split(version: &str) -> Option<(u32, &str, &str)> {
    let (epoch, rest) = version.split_once(':').unwrap_or(("0", version));
    let (upstream, revision) = rest.rsplit_once('-').unwrap_or((rest, ""));
    upstream.starts_with(|first: char| first.is_ascii_digit()).then_some((
        epoch.parse().ok()?,
        upstream,
        revision,
    ))
}

fn part(mut one: &str, mut other: &str) -> Ordering {
    while !one.is_empty() || !other.is_empty() {
        let order = take_run(&mut one).cmp(&take_run(&mut other));
        if order.is_ne() {
            return order;
        }
    }
    Ordering::Equal
}

/// Takes a text and the number after it. A tilde sorts before the end, and letters before other characters.
fn take_run<'a>(rest: &mut &'a str) -> (Vec<i32>, (usize, &'a str)) {
    let (text, after) = rest.split_at(rest.bytes().take_while(|byte| !byte.is_ascii_digit()).count());
    let weight = |byte: u8| match byte {
        b'~' => -1,
        _ if byte.is_ascii_alphabetic() => i32::from(byte),
        _ => i32::from(byte) + 256,
    };
    let (digits, after) = leading_digits(after);
    *rest = after;
    (text.bytes().map(weight).chain([0]).collect(), magnitude(digits))
}
