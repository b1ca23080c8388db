//! The kind of code that a delta patches.

use serde::{Deserialize, Serialize};

use super::Target;
use crate::go::GoModule;
use crate::jvm::Classes;

/// Selects the engine, and has what only that engine needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Stored", into = "Stored")]
pub enum Kind {
    /// Machine code from C, C++ or Rust.
    Native,
    /// Machine code from Go, with the tables for its runtime.
    Go(Box<GoModule<Target>>),
    /// The classes of a jar.
    Jar(Box<Classes>),
}

impl Kind {
    /// The tables for Go's runtime.
    pub fn go(&self) -> Option<&GoModule<Target>> {
        if let Self::Go(module) = self { Some(module) } else { None }
    }

    /// The classes of a jar.
    pub fn classes(&self) -> Option<&Classes> {
        if let Self::Jar(classes) = self { Some(classes) } else { None }
    }

    /// Whether the build is a Go program.
    pub fn is_go(&self) -> bool {
        matches!(self, Self::Go(_))
    }

    /// Whether the build is a jar.
    pub fn is_jar(&self) -> bool {
        matches!(self, Self::Jar(_))
    }
}

/// The keys in the file.
#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(skip_serializing_if = "Option::is_none")]
    go: Option<Box<GoModule<Target>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    jvm: Option<Box<Classes>>,
}

impl From<Kind> for Stored {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Native => Self { go: None, jvm: None },
            Kind::Go(module) => Self { go: Some(module), jvm: None },
            Kind::Jar(classes) => Self { go: None, jvm: Some(classes) },
        }
    }
}

impl TryFrom<Stored> for Kind {
    type Error = &'static str;

    fn try_from(Stored { go, jvm }: Stored) -> Result<Self, Self::Error> {
        match (go, jvm) {
            (None, None) => Ok(Self::Native),
            (Some(module), None) => Ok(Self::Go(module)),
            (None, Some(classes)) => Ok(Self::Jar(classes)),
            (Some(_), Some(_)) => Err("a delta has either `go` or `jvm`"),
        }
    }
}
