//! The stored entries of an advisory's revision history.

use serde::{Deserialize, Serialize};
use suture_case::values::{Digest, Line, Moment};

use crate::revision_number::Version;
use crate::stage::Stage;

/// One entry in the revision history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Revision {
    /// Its number.
    pub number: Version,
    /// When it was made.
    pub at: Moment,
    /// The stage that it had.
    pub stage: Stage,
    /// A summary of the changes, for readers.
    pub summary: Line,
    /// Its author; never rendered.
    pub by: Line,
    /// Why it was made against a rule; never rendered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<Line>,
    /// The end of the embargo as announced to recipients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_until: Option<Moment>,
    /// Digest of its products.
    pub products: Digest,
    /// Digest of its whole content.
    pub content: Digest,
}
