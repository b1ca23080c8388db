//! Reads and writes durations, for all files and options. A day has 24 hours.
//!
//! Each caller checks its own range. Stored plans are read again at each start of a server, so a text
//! that was accepted once must keep its meaning.

use std::time::Duration;

use jiff::{SignedDuration, Span, SpanRelativeTo};

use crate::page::clean;

/// An error quotes at most this many characters.
const QUOTE_MAX: usize = 40;
const UNITS_NS: [(&str, u128); 7] = [
    ("d", 86_400_000_000_000),
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
    ("us", 1_000),
    ("ns", 1),
];

/// Reads a duration such as `500ms`, `1.5s`, `1m30s`, `48h` or `1d12h`. Only `0` needs no unit.
///
/// # Errors
/// The text is no duration, is negative, or counts months or years, whose length varies.
pub fn parse(text: &str) -> Result<Duration, String> {
    let read = if text == "0" { Some(Duration::ZERO) } else { in_order(text).or_else(|| in_any_order(text)) };
    read.ok_or_else(|| {
        let quote = clean(&text.chars().take(QUOTE_MAX).collect::<String>());
        format!("`{quote}` is not a time; write for example 500ms, 10s, 1m30s, 48h, 1d12h, or 0")
    })
}

/// With the largest unit first.
fn in_order(text: &str) -> Option<Duration> {
    let with_days = |_| text.parse::<Span>()?.to_duration(SpanRelativeTo::days_are_24_hours());
    text.parse::<SignedDuration>().or_else(with_days).and_then(Duration::try_from).ok()
}

/// Such as `30s1m`.
fn in_any_order(text: &str) -> Option<Duration> {
    let is_plain = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let mut parts = text.as_bytes().chunk_by(|a, b| a.is_ascii_digit() || !b.is_ascii_digit());
    let add = |sum: Duration, part| sum.checked_add(in_order(std::str::from_utf8(part).ok()?)?);
    parts.try_fold(Duration::ZERO, add).filter(|_| is_plain)
}

/// Writes a duration exactly, as [`parse`] reads it.
pub fn words(duration: Duration) -> String {
    let mut rest = duration.as_nanos();
    let parts = UNITS_NS.into_iter().filter_map(|(unit, size)| {
        let count = rest / size;
        rest %= size;
        (count > 0).then(|| format!("{count}{unit}"))
    });
    if duration.is_zero() { "0s".to_owned() } else { parts.collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_people_write_and_writes_it_back() {
        let rows = [
            ("0", 0, "0s"),
            ("0s", 0, "0s"),
            ("500ms", 500, "500ms"),
            ("1.5s", 1_500, "1s500ms"),
            ("90s", 90_000, "1m30s"),
            ("30s1m", 90_000, "1m30s"),
            ("1h 30m", 5_400_000, "1h30m"),
            ("PT5M", 300_000, "5m"),
            ("48h", 172_800_000, "2d"),
            ("1d", 86_400_000, "1d"),
            ("1d12h", 129_600_000, "1d12h"),
            ("3 days", 259_200_000, "3d"),
            ("1w", 604_800_000, "7d"),
        ];
        for (text, ms, written) in rows {
            let duration = Duration::from_millis(ms);
            assert_eq!((parse(text), words(duration).as_str()), (Ok(duration), written), "{text}");
            assert_eq!(parse(written), Ok(duration));
        }
    }

    #[test]
    fn refuses_all_else() {
        let large = ["99999999999999999999s", "9999999999999999h", "9223372036854775807d"];
        for text in
            ["", "10", "s", "-1s", "1s-1s", "1m ago", "d", "3d12", "1mo", "1y", "٣s"].into_iter().chain(large)
        {
            assert!(parse(text).is_err_and(|why| why.contains("is not a time")), "{text}");
        }
        assert!(parse(&"\x1b".repeat(999)).is_err_and(|why| why.len() < 400 && !why.contains('\x1b')));
    }
}
