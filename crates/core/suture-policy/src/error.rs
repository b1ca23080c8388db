//! Errors for invalid packs and requests.

use thiserror::Error;

/// An error in a pack, with its position and a suggested fix.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{file}:{line}:{column}: {what}")]
pub struct PackError {
    /// The file, by the name it was given with.
    pub file: String,
    /// Line, from 1.
    pub line: usize,
    /// Column, from 1, in characters.
    pub column: usize,
    /// A one-line description of the problem.
    pub what: String,
    /// A one-sentence suggested fix.
    pub help: String,
}

/// Maximum number of characters of untrusted text in an error.
const QUOTED_CHARS_MAX: usize = 400;

impl PackError {
    /// A fault at a byte of a file.
    pub(crate) fn at(
        file: &str,
        text: &str,
        offset: usize,
        what: impl AsRef<str>,
        help: impl AsRef<str>,
    ) -> Self {
        let (line, column) = line_and_column(text, offset);
        Self {
            file: one_line(file),
            line,
            column,
            what: one_line(what.as_ref()),
            help: one_line(help.as_ref()),
        }
    }
}

/// An invalid request.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RequestError {
    /// A count exceeds its limit.
    #[error("{count} {what}, more than {limit}")]
    TooMany {
        /// The items counted.
        what: &'static str,
        /// How many.
        count: usize,
        /// The limit.
        limit: usize,
    },
    /// A name is empty or too long.
    #[error("{0} is empty, or longer than {limit} bytes", limit = crate::model::NAME_BYTES_MAX)]
    Name(&'static str),
    /// Somebody who is not in the trust root.
    #[error("`{0}` is not in the trust root")]
    Unknown(String),
    /// The same name twice in the trust root.
    #[error("`{0}` is in the trust root twice")]
    Twice(String),
    /// A required fact is missing.
    #[error("the facts say nothing of the {0}")]
    Missing(&'static str),
    /// An emergency that ends before it starts.
    #[error("the emergency ends before it starts")]
    Emergency,
    /// More is patched than there is.
    #[error("`protection` has more patched than its `targets`, or than the `power` of a group")]
    Protection,
    /// Suture built a value that violates the schema, which is a bug.
    #[error("the facts do not fit the schema: {0}")]
    Schema(String),
}

/// Line and column, both from 1, of a byte.
pub(crate) fn line_and_column(text: &str, offset: usize) -> (usize, usize) {
    let before = text.get(..offset.min(text.len())).unwrap_or(text);
    let line_start = before.rfind('\n').map_or(0, |at| at + 1);
    let column = before.get(line_start..).map_or(0, |line| line.chars().count()) + 1;
    (before.matches('\n').count() + 1, column)
}

/// Reduces untrusted text to one short line without control or bidirectional characters.
pub(crate) fn one_line(text: &str) -> String {
    let is_hidden = |c: char| {
        c.is_control()
            || matches!(c, '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
    };
    let clean = text.chars().map(|c| if c.is_whitespace() || is_hidden(c) { ' ' } else { c });
    let mut line: String = clean.take(QUOTED_CHARS_MAX).collect();
    if text.chars().nth(QUOTED_CHARS_MAX).is_some() {
        line.push('…');
    }
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}
