//! Durations, times and days in a plan file.

use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::Time;
use serde::Deserialize;
use suture_text::WrittenTime;

const SPAN_MAX: Duration = Duration::from_hours(24 * 365);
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
