//! The semantic version number of a revision.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A semantic version without pre-release and build parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Version {
    /// Grows when products or their status change.
    pub major: u32,
    /// Grows when other content changes.
    pub minor: u32,
    /// Grows with corrections.
    pub patch: u32,
}

impl Version {
    pub(crate) const FIRST_DRAFT: Self = Self { major: 0, minor: 1, patch: 0 };
    pub(crate) const FIRST: Self = Self { major: 1, minor: 0, patch: 0 };

    pub(crate) fn next(self, change: Change) -> Self {
        match change {
            Change::Products if self.major > 0 => Self { major: self.major + 1, minor: 0, patch: 0 },
            Change::Products | Change::Content => Self { minor: self.minor + 1, patch: 0, ..self },
            Change::Editorial => Self { patch: self.patch + 1, ..self },
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

impl FromStr for Version {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong =
            || format!("{:?} is not a version; write it as 1.0.0", text.chars().take(30).collect::<String>());
        let mut parts = text.split('.').map(|part| {
            let is_plain =
                part == "0" || (!part.starts_with('0') && part.bytes().all(|b| b.is_ascii_digit()));
            // Far below what overflows, so that it can always grow.
            part.parse::<u32>().ok().filter(|number| is_plain && *number < 1_000_000_000)
        });
        let mut part = || parts.next().flatten().ok_or_else(wrong);
        let version = Self { major: part()?, minor: part()?, patch: part()? };
        if parts.next().is_some() { Err(wrong()) } else { Ok(version) }
    }
}

impl TryFrom<String> for Version {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Version> for String {
    fn from(version: Version) -> Self {
        version.to_string()
    }
}

/// How far a change goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Products,
    Content,
    Editorial,
}
