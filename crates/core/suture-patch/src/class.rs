//! The consensus class of a patch.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The effect of a patch on consensus, from least to most strict.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "kebab-case", try_from = "String")]
pub enum Class {
    /// Output-neutral on one node: ordinary stages.
    #[default]
    Local,
    /// Messages or their timing change, compatibly: negotiated, leaders last.
    Wire,
    /// Validity, replicated output or the format of the log changes: installed dark, activated at
    /// one agreed point.
    Replicated,
}

impl Class {
    /// All, from least to most strict.
    pub const ALL: &[Self] = &[Self::Local, Self::Wire, Self::Replicated];
    /// The words, from least to most strict.
    pub const NAMES: [&'static str; 3] = ["local", "wire", "replicated"];

    /// The name used in files and output.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

impl TryFrom<String> for Class {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl std::str::FromStr for Class {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.iter().copied().find(|class| class.name() == text);
        found
            .ok_or_else(|| format!("{text:?} is not a consensus class; these are {}", Self::NAMES.join(", ")))
    }
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
