//! Durations, limits, times and days in a plan file.

use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::Time;
use serde::Deserialize;
use suture_text::WrittenTime;

use crate::gates::rule::Unit;

const SPAN_MAX: Duration = Duration::from_hours(24 * 365);
pub(super) const MIB: f64 = 1_048_576.0;
const DAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Span(pub(super) Duration);

impl TryFrom<String> for Span {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match suture_text::duration::parse(&text)? {
            span if span <= SPAN_MAX => Ok(Self(span)),
            _ => Err(format!("`{text}` is longer than a year; give a shorter time")),
        }
    }
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "a number, or one with a unit in quotes, such as \"250ms\" or \"25%\"")]
enum Written<T> {
    Number(T),
    Text(String),
}

/// A number, in seconds, percent or bytes if it has a unit.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "Written<f64>")]
pub(super) struct Limit(pub(super) f64, pub(super) Option<Unit>);

impl TryFrom<Written<f64>> for Limit {
    type Error = String;

    fn try_from(written: Written<f64>) -> Result<Self, String> {
        const UNITS: [(&str, f64, Unit); 4] = [
            ("%", 1.0, Unit::Percent),
            ("KiB", 1024.0, Unit::Size),
            ("MiB", MIB, Unit::Size),
            ("GiB", 1024.0 * MIB, Unit::Size),
        ];
        let text = match written {
            Written::Number(number) => return Ok(Self(number, None)),
            Written::Text(text) => text,
        };
        let read = |(name, size, unit): (&str, f64, Unit)| {
            Some(Self(text.strip_suffix(name)?.trim_end().parse::<f64>().ok()? * size, Some(unit)))
        };
        let time = || Some(Self(suture_text::duration::parse(&text).ok()?.as_secs_f64(), Some(Unit::Time)));
        UNITS.into_iter().find_map(read).or_else(time).ok_or_else(|| {
            format!("`{text}` is not a limit; write a number without quotes, or for example \"250ms\", \"25%\" or \"2GiB\"")
        })
    }
}

/// A number of nodes, or a percentage of them.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "Written<usize>")]
pub(super) enum Nodes {
    Count(usize),
    Percent(usize),
}

impl Nodes {
    /// A share is rounded down, to at least one node.
    pub(super) fn among(self, all: usize) -> usize {
        match self {
            Self::Count(count) => count,
            Self::Percent(percent) => (all.saturating_mul(percent) / 100).max(1),
        }
    }
}

impl TryFrom<Written<usize>> for Nodes {
    type Error = &'static str;

    fn try_from(written: Written<usize>) -> Result<Self, Self::Error> {
        match written {
            Written::Number(count) => Ok(Self::Count(count)),
            Written::Text(text) => {
                let percent = text.strip_suffix('%').and_then(|number| number.trim_end().parse().ok());
                let percent = percent.filter(|percent| (1..=100).contains(percent));
                percent
                    .map(Self::Percent)
                    .ok_or("give a number without quotes, or a whole share from \"1%\" to \"100%\"")
            }
        }
    }
}

#[derive(Deserialize)]
#[serde(try_from = "WrittenTime")]
pub(super) struct Moment(pub(super) Timestamp);

impl TryFrom<WrittenTime> for Moment {
    type Error = &'static str;

    fn try_from(text: WrittenTime) -> Result<Self, Self::Error> {
        text.0
            .parse()
            .map(Self)
            .map_err(|_| "give a date, a time and an offset, such as 2026-10-30T17:00:00Z")
    }
}

#[derive(Deserialize)]
#[serde(try_from = "WrittenTime")]
pub(super) struct TimeOfDay(pub(super) Time);

impl TryFrom<WrittenTime> for TimeOfDay {
    type Error = &'static str;

    fn try_from(text: WrittenTime) -> Result<Self, Self::Error> {
        let time = Time::strptime("%H:%M", &text.0).or_else(|_| Time::strptime("%H:%M:%S", &text.0));
        time.map(Self).map_err(|_| "give a time of day from 00:00 to 23:59")
    }
}

/// From 1 for Monday.
#[derive(Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Day(pub(super) i8);

impl TryFrom<String> for Day {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let index = DAYS.iter().position(|day| text.len() >= 3 && day.starts_with(&text.to_lowercase()));
        let day = index.map(|index| Self(index as i8 + 1));
        day.ok_or_else(|| format!("`{text}` is not a day; write mon, tue, wed, thu, fri, sat or sun"))
    }
}
