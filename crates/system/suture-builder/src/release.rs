//! The request for a full update to fixed releases, and its answer.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use suture_fleet_api::software::{Component, LoadedFile};

use crate::BuildError;

/// The request for a full update. All of its components are of one ecosystem.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Order {
    /// The files that get new versions.
    pub files: Vec<Replacement>,
    /// All files of the service, which must fit the new ones. Without any, that is not checked.
    pub beside: Vec<LoadedFile>,
    /// Whether the update is only for this machine, whose installed files are then the way back.
    pub is_local: bool,
    /// A directory with packages that the archives lack.
    pub sources: Option<PathBuf>,
    /// Where downloads are kept.
    pub cache: PathBuf,
    /// Why nothing of the program is critical.
    pub none_critical: Option<String>,
    /// The file to write.
    pub output: PathBuf,
}

/// One running file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Replacement {
    /// Its path in the service.
    pub path: String,
    /// Its build-id.
    pub build: String,
    /// Where this machine has it, if it is a program.
    pub copy: Option<PathBuf>,
    /// Its components that change, each with the new version.
    pub changes: Vec<(Component, String)>,
}

/// The answer to an [`Order`].
#[derive(Debug, Serialize, Deserialize)]
pub enum Packed {
    /// The update is written. These are its new programs and jars, unless they are in packages.
    Written(Vec<LoadedFile>),
    /// These changes can't be made, each for its reason.
    Rejected(Vec<((Component, String), String)>),
    /// The others need this change too.
    Needs(Component, String),
}

pub(crate) fn failed<E: Into<Box<dyn std::error::Error + Send + Sync>>>(why: E) -> BuildError {
    BuildError::doing("making the full update")(std::io::Error::other(why))
}

impl Order {
    pub(crate) fn changes(&self) -> impl Iterator<Item = &(Component, String)> + Clone {
        self.files.iter().flat_map(|file| &file.changes)
    }
}
