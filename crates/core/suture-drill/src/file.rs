//! What scenario and target files share: limits, names, durations, and errors with a line.

use std::borrow::Borrow;
use std::fmt;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use suture_text::page::clean;
use thiserror::Error;
use toml::Spanned;

/// The longest scenario or target file.
pub const FILE_BYTES_MAX: usize = 64 << 10;
const NAME_BYTES_MAX: usize = 40;
const SPAN_MAX: Duration = Duration::from_hours(24);
const VERSION: u32 = 1;

/// The first mistake in a file.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("line {line}: {what}")]
pub struct FileError {
    /// From 1.
    pub line: usize,
    /// What is wrong, and what to do.
    pub what: String,
}

/// An offset in the text, and what is wrong there.
pub(crate) type Mistake = (usize, String);

/// Parses `text`, and has `check` find the mistakes that serde can't.
pub(crate) fn read<F: DeserializeOwned, T>(
    text: &str,
    check: impl FnOnce(F) -> Result<T, Mistake>,
) -> Result<T, FileError> {
    parse(text).and_then(check).map_err(|(offset, what)| FileError {
        line: text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1,
        what: clean(&what.replace('\n', " ")),
    })
}

fn parse<F: DeserializeOwned>(text: &str) -> Result<F, Mistake> {
    #[derive(Deserialize)]
    struct Versioned {
        version: Spanned<u32>,
    }
    if text.len() > FILE_BYTES_MAX {
        let what = format!("the file is longer than {} KiB; shorten it", FILE_BYTES_MAX >> 10);
        return Err((FILE_BYTES_MAX, what));
    }
    let mistake = |error: toml::de::Error| {
        (error.span().unwrap_or_default().start, suture_text::mistake(error.message()).into_owned())
    };
    let Versioned { version } = toml::from_str(text).map_err(mistake)?;
    if *version.as_ref() != VERSION {
        let what =
            format!("version {} is unknown here; this release reads version {VERSION}", version.as_ref());
        return Err((version.span().start, what));
    }
    toml::from_str(text).map_err(mistake)
}

/// Checks the name of a scenario, site, role, fault or probe.
pub fn check_name(name: &str) -> Result<(), String> {
    let is_plain = name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    if is_plain && name.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    let shown = clean(&name[..name.floor_char_boundary(2 * NAME_BYTES_MAX)]);
    Err(format!("`{shown}` can't be a name; use up to {NAME_BYTES_MAX} small letters, digits and hyphens"))
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Name(pub(crate) String);

impl TryFrom<String> for Name {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        check_name(&name).map(|()| Self(name))
    }
}

impl Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Span(pub(crate) Duration);

impl TryFrom<String> for Span {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match suture_text::duration::parse(&text) {
            Ok(span) if (Duration::from_millis(1)..=SPAN_MAX).contains(&span) => Ok(Self(span)),
            _ => Err(format!("`{text}` is not a time from 1ms to 24h; write for example 500ms, 30s or 5m")),
        }
    }
}
