//! Identifies a file of a binary package, for provenance and errors.

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// A file of a binary package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackageFile {
    /// Name of the package.
    pub package: String,
    /// Where the package installs it.
    pub file: PathBuf,
}

impl PackageFile {
    /// Whether its name is that of a shared library.
    pub fn is_library(&self) -> bool {
        self.file.file_name().is_some_and(|name| name.to_string_lossy().contains(".so"))
    }
}

impl fmt::Display for PackageFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.file.display(), self.package)
    }
}
