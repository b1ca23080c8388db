//! The directories of a channel. Git, object stores and many archives keep no empty ones, so a copy may lack them.

use std::fs::{self, DirBuilder, DirEntry};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use crate::{ChannelDir, ChannelError};

pub(crate) fn create(place: &ChannelDir) -> Result<(), ChannelError> {
    for directory in [place.metadata(), place.targets(), place.content(), place.directory().join("pending")] {
        fs::create_dir_all(&directory).map_err(ChannelError::at(&directory))?;
    }
    let embargo = place.embargo();
    DirBuilder::new().recursive(true).mode(0o700).create(&embargo).map_err(ChannelError::at(&embargo))
}

/// Makes those again that a copy lacks because they were empty. `content` was not if files are public: without it the next
/// publication would take every patch away from the nodes.
pub(crate) fn complete(place: &ChannelDir) -> Result<(), ChannelError> {
    let content = place.content();
    if !content.exists() && !entries(&place.targets())?.is_empty() {
        return Err(ChannelError::input(
            format!("`{}`", content.display()),
            "it is missing, though files of it have been published",
            "bring it back from a copy of the channel",
        ));
    }
    create(place)
}

/// What is in a directory; nothing if it is not there.
pub(crate) fn entries(directory: &Path) -> Result<Vec<DirEntry>, ChannelError> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(ChannelError::at(directory))?,
    };
    entries.collect::<Result<_, _>>().map_err(ChannelError::at(directory))
}
