//! `case.toml` to [`Case`].
//!
//! Unknown keys are errors: a mistyped `embargo_untill` must not publish anything. User-defined
//! keys go under `[x]`.

use crate::error::CaseError;
use crate::model::Case;

/// Longest `case.toml` that is read, in bytes.
pub const CASE_BYTES_MAX: usize = 1 << 20;
const HELP: &str = "`suture help case-format` lists the keys of a case";

impl Case {
    /// Reads the text of a `case.toml`.
    ///
    /// # Errors
    /// The text is too long, is not TOML, or has an unknown key or invalid value. The error has
    /// line and column.
    pub fn parse(text: &str) -> Result<Self, CaseError> {
        if text.len() > CASE_BYTES_MAX {
            let what = format!("{} bytes where at most {CASE_BYTES_MAX} may be", text.len());
            return Err(CaseError::in_line(1, what, "keep long texts in files of their own beside it"));
        }
        toml::from_str(text).map_err(|error| CaseError::of_toml(text, &error, HELP))
    }
}
