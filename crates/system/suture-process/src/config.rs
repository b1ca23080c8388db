//! The settings that a caller returns to each operation.

use std::path::PathBuf;

/// The settings of operations.
#[derive(Debug, Clone)]
pub struct Config {
    /// The directory of the journals. It is created when it is first needed.
    pub state_directory: PathBuf,
}
