//! The publication stages of an advisory and the errors of moving between them.
//!
//! ```text
//! draft ──► embargoed ──► published
//!   └───────────────────────►┘
//! ```
//!
//! Stages never go backwards, because recipients already have copies.

use std::fmt;

use serde::{Deserialize, Serialize};
use suture_case::model::Tlp;
use suture_case::values::Moment;
use thiserror::Error;

use crate::revision_number::Version;

/// The publication stage of an advisory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// Visible only to its authors.
    Draft,
    /// Shared with named recipients, who keep it confidential until disclosure.
    Embargoed,
    /// For everyone.
    Published,
}

impl Stage {
    /// The name used in files and output.
    pub fn name(self) -> &'static str {
        match self {
            Self::Draft => "draft",
            Self::Embargoed => "embargoed",
            Self::Published => "published",
        }
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Why a revision can't be created.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum StageError {
    /// The content equals that of the last revision.
    #[error("nothing has changed since version {0}")]
    NothingChanged(Version),
    /// The update is declared editorial, but products have changed.
    #[error("products have changed since version {0}, and that is not an editorial change")]
    NotEditorial(Version),
    /// A stage before the one that it has.
    #[error("it is {from}, and can't become {to} again: others have copies")]
    Backwards {
        /// The stage that it has.
        from: Stage,
        /// The stage that was asked for.
        to: Stage,
    },
    /// The embargo has not ended.
    #[error("it is not to be public before {0}")]
    TooEarly(Moment),
    /// The policy forbids disclosure, for this reason.
    #[error("{0}")]
    Forbidden(String),
    /// Nobody has agreed on a time.
    #[error("an embargo needs an end, and it has none")]
    NoDisclosureTime,
    /// An embargo is to end sooner than recipients were told.
    #[error("recipients were told that it is under embargo until {told}, and it says {says} now")]
    Shortened {
        /// The announced end.
        told: Moment,
        /// The new, earlier end.
        says: Moment,
    },
    /// The TLP label is too permissive for the stage.
    #[error("TLP:{} is too open for an advisory under embargo", .0.name().to_uppercase())]
    TooOpen(Tlp),
    /// Information required for publication is missing.
    #[error("it does not say {0}")]
    Incomplete(&'static str),
    /// The update is forced although no rule forbids it.
    #[error("nothing blocks this change, so --force is not needed")]
    NothingToForce,
    /// The limit on revisions is reached.
    #[error("it has the most revisions that one advisory has; begin another and refer to this one")]
    Full,
}

impl StageError {
    /// Advice for the user.
    pub fn help(&self) -> &'static str {
        match self {
            Self::NothingChanged(_) => "edit advisory.toml first, or give options that change it",
            Self::NotEditorial(_) => {
                "leave --editorial out: readers must check again whether they are affected"
            }
            Self::Backwards { .. } => "leave --stage out; a later version can correct what is wrong",
            Self::TooEarly(_) => {
                "wait, or say with --force REASON why it can't wait; the reason stays on record"
            }
            Self::Forbidden(_) => {
                "run `suture advisory publish CASE --rollout NAME` when the rules are met, or say with --force REASON \
                 why it can't wait; the reason stays on record"
            }
            Self::NoDisclosureTime => "set disclose_at in advisory.toml, or give --disclose-at TIME",
            Self::Shortened { .. } => "say with --force REASON why; the reason stays on record",
            Self::TooOpen(_) => "use amber, amber+strict or red",
            Self::Incomplete(_) => "say it in advisory.toml",
            Self::NothingToForce => "leave --force out",
            Self::Full => "begin another advisory",
        }
    }

    /// Whether a disclosure rule refused the update, as opposed to a usage or content error.
    pub fn is_rule(&self) -> bool {
        matches!(
            self,
            Self::TooEarly(_)
                | Self::Forbidden(_)
                | Self::Shortened { .. }
                | Self::Backwards { .. }
                | Self::TooOpen(_)
        )
    }
}
