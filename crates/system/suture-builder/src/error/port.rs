//! Why a fix can't be ported to the running version.

use std::path::Path;

use thiserror::Error;

/// An obstacle that concerns one fix.
#[derive(Debug, Error)]
#[expect(missing_docs, reason = "each message says it")]
pub enum PortError {
    #[error("the change that {origin} makes to {file} conflicts with the running version")]
    Conflict { file: String, origin: String },
    #[error("its recipe can't be used: {0}")]
    Recipe(String),
    #[error("{commit} can't be fetched: {said:.200}")]
    NoCommit { commit: String, said: String },
    #[error("version {version} doesn't contain {origin} in that form")]
    Unreleased { origin: String, version: String },
    #[error("its advisory names version {version}, which still has the code that {origin} fixes")]
    Misplaced { origin: String, version: String },
    #[error("a part of the fix may be in {}, which a patch of this component can't contain", file.escape_debug())]
    Outside { file: String },
    #[error("the ported fix doesn't compile: {said}")]
    Uncompilable { file: String, said: String },
    #[error("the published source of {file} doesn't give the running code with this JDK: {why}")]
    NoTwin { file: String, why: String },
}

impl PortError {
    /// A conflict in a file with a change from `origin`.
    pub fn conflict(file: &Path, origin: &str) -> Self {
        Self::Conflict { file: file.display().to_string(), origin: origin.to_owned() }
    }

    pub(super) fn help(&self) -> &'static str {
        match self {
            Self::NoCommit { .. } => {
                "let `git` reach the repository over HTTPS, with credential.URL.helper for a login, or name a mirror with url.BASE.insteadOf"
            }
            Self::NoTwin { .. } => {
                "set JAVA_HOME to the major version of the JDK that the jar's manifest names"
            }
            Self::Recipe(_) => "correct the recipe",
            _ => "write or correct a recipe or a patch for this version",
        }
    }
}
