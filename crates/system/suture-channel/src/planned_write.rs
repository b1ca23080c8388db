//! One file that a publication writes.

use std::path::PathBuf;

use crate::limits::FILE_LEN_MAX;
use crate::{ChannelError, channel_dir, metadata};

/// One file to write atomically.
#[derive(Debug, Clone)]
pub struct Write {
    /// The destination.
    pub path: PathBuf,
    pub(crate) content: Content,
}

#[derive(Debug, Clone)]
pub(crate) enum Content {
    Bytes(Vec<u8>),
    /// A copy of a file, which must have this digest still.
    File {
        from: PathBuf,
        sha256: String,
    },
}

/// The file that makes a publication public.
pub(crate) const TIMESTAMP: &str = "timestamp.json";

impl Write {
    /// Writes the file atomically.
    ///
    /// # Errors
    /// The file can't be written, or its source has changed since it was signed.
    pub fn carry_out(&self) -> Result<(), ChannelError> {
        match &self.content {
            Content::Bytes(bytes) => channel_dir::replace(&self.path, bytes),
            Content::File { from, sha256 } => {
                let bytes = channel_dir::read(from, FILE_LEN_MAX)?.unwrap_or_default();
                if metadata::sha256(&metadata::target(&bytes)) != *sha256 {
                    let what = format!("`{}`", from.display());
                    return Err(ChannelError::input(
                        what,
                        "it has changed since it was signed",
                        "publish again",
                    ));
                }
                channel_dir::replace(&self.path, &bytes)
            }
        }
    }

    pub(crate) fn is_timestamp(&self) -> bool {
        self.path.ends_with(TIMESTAMP)
    }

    pub(crate) fn is_root(&self) -> bool {
        self.path.to_string_lossy().ends_with(".root.json")
    }

    /// Whether the file has the planned content. After a failed write, that means only the sync
    /// failed.
    pub(crate) fn is_there(&self) -> bool {
        let Content::Bytes(bytes) = &self.content else { return false };
        channel_dir::read(&self.path, FILE_LEN_MAX).is_ok_and(|found| found.as_ref() == Some(bytes))
    }
}
