//! The rules for member names, as errors.

use thiserror::Error;

use crate::NAME_BYTES_MAX;

/// The rule that a name breaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum NameRule {
    /// The name is empty.
    #[error("it is empty")]
    Empty,
    /// Longer than [`NAME_BYTES_MAX`].
    #[error("it is longer than {NAME_BYTES_MAX} bytes")]
    TooLong,
    /// `/etc/passwd`
    #[error("it begins with `/`")]
    Absolute,
    /// `a/../../b`, `./a`, `.profile`
    #[error("a part of it begins with `.`")]
    Dot,
    /// `-rf`: a word that tools take for an option.
    #[error("a part of it begins with `-`")]
    Dash,
    /// `a//b`, `a/`
    #[error("a part of it is empty")]
    EmptyPart,
    /// Anything but letters, digits, and `.`, `_`, `+`, `-`.
    #[error("it has a character other than the letters and digits of ASCII and `._+-/`")]
    Character,
    /// A name outside the known folders.
    #[error("it is none of `deltas/NAME.delta`, `dossier.toml` and `documents/NAME`")]
    Place,
}
