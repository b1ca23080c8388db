//! The ranges of the durations that options take.

use std::time::Duration;

use suture_text::duration::parse;

/// Longest time that a command waits.
const TIMEOUT_MAX: Duration = Duration::from_hours(24);
/// Shortest time that may be declared.
const SPAN_MIN: Duration = Duration::from_secs(1);
/// Longest time that may be declared. The policy may limit it further.
const SPAN_MAX: Duration = Duration::from_hours(365 * 24);

/// Parses a timeout, from zero to one day.
pub(super) fn timeout(text: &str) -> Result<Duration, String> {
    match parse(text)? {
        time if time > TIMEOUT_MAX => Err(format!("`{text}` is longer than a day")),
        time => Ok(time),
    }
}

/// Parses a declared duration, up to a year. The minimum is one second, the resolution of
/// timestamps.
pub(super) fn span(text: &str) -> Result<Duration, String> {
    match parse(text)? {
        time if time > SPAN_MAX => Err(format!("`{text}` is longer than a year")),
        time if time < SPAN_MIN => Err(format!("`{text}` is shorter than a second")),
        time => Ok(time),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_waits_a_day_at_most_and_nothing_is_declared_for_longer_than_a_year() {
        assert!(timeout("0").is_ok() && timeout("24h").is_ok() && timeout("1d").is_ok());
        assert_eq!(timeout("1d1ms"), Err("`1d1ms` is longer than a day".to_owned()));
        assert!(span("1s").is_ok() && span("48h").is_ok() && span("365d").is_ok());
        assert_eq!(span("365d1ms"), Err("`365d1ms` is longer than a year".to_owned()));
        assert_eq!(span("0h"), Err("`0h` is shorter than a second".to_owned()));
    }
}
