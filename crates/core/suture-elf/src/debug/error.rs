//! Errors in debug information.

use thiserror::Error;

/// Why the debug information of a build can't be used.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DebugError {
    /// It can't be decoded.
    #[error("debug information is damaged: {0}")]
    Malformed(#[from] gimli::Error),
    /// It is not in the build but in files of its own.
    #[error("the debug information of {unit} is split off into {file}")]
    Split {
        /// The unit: its source file if that is known.
        unit: String,
        /// The file in which its debug information is.
        file: String,
    },
    /// Parts of it are in a file that several builds share (`dwz -m`).
    #[error("parts of the debug information are in {file}, which several builds share")]
    Shared {
        /// The file, as the build names it.
        file: String,
    },
    /// More units than any real build has.
    #[error("debug information has more than the {limit} units that are accepted")]
    TooManyUnits {
        /// How many are accepted.
        limit: usize,
    },
    /// An entry refers to one that is not there.
    #[error("debug information refers to {what} at offset {offset:#x}, where there is none")]
    Dangling {
        /// The kind of the missing item.
        what: &'static str,
        /// Offset in its section, or type signature.
        offset: u64,
    },
    /// Entries that refer to each other in a circle, or nest without end.
    #[error("debug information nests more than {limit} levels deep")]
    TooDeep {
        /// How deep is accepted.
        limit: usize,
    },
}

impl DebugError {
    /// Advice for the user.
    pub fn help(&self) -> &'static str {
        match self {
            Self::Split { .. } => {
                "compile without -gsplit-dwarf (rustc: -C split-debuginfo=off), so that the builds hold all of it"
            }
            Self::Shared { .. } => {
                "compare the builds as the linker wrote them: without `dwz -m`, which packages run on theirs"
            }
            Self::Malformed(_) | Self::TooManyUnits { .. } | Self::Dangling { .. } | Self::TooDeep { .. } => {
                "compile with -g (rustc: -C debuginfo=2), and compare the builds as the linker wrote them"
            }
        }
    }
}
