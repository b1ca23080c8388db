//! Why a build of Go can't be read.

use thiserror::Error;

/// Why a build of Go, or one of its packages, can't be read.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum GoError {
    /// It was stripped.
    #[error("it has no symbol {0}")]
    NoSymbol(&'static str),
    /// It was linked with `-w`, or its runtime is not as expected.
    #[error("its debug information doesn't describe {0}")]
    NoLayout(String),
    /// A table contradicts itself, or ends early.
    #[error("{0} is damaged")]
    Damaged(String),
    /// The packages are not those that it was linked from.
    #[error("{from} refers to something at {address:#x} that no package defines")]
    Untraced {
        /// The symbol with the reference.
        from: String,
        /// Where it leads.
        address: u64,
    },
}

impl GoError {
    pub(crate) fn damaged(what: &str) -> Self {
        Self::Damaged(what.to_owned())
    }
}
