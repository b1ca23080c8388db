//! Lists directories that may be missing. Git, object stores and many archives drop empty
//! directories from a copy.

use std::fs::{self, DirEntry};
use std::io::ErrorKind;
use std::path::Path;

use crate::ChannelError;

/// Lists a directory. A missing directory counts as empty.
pub(crate) fn entries(directory: &Path) -> Result<Vec<DirEntry>, ChannelError> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(ChannelError::at(directory))?,
    };
    entries.collect::<Result<_, _>>().map_err(ChannelError::at(directory))
}
