//! The id of a channel: the digest of its first root.
//!
//! Two channels may share keys, and metadata signed for one must not pass for the other. Targets
//! and every root after the first therefore carry the id in their signed part. Metadata from other
//! tools or older versions of Suture lacks it and has no such protection.

use tough::schema::Root;

use crate::limits::ROOT_LEN_MAX;
use crate::metadata::{self, Document};
use crate::{ChannelDir, ChannelError};

/// Returns the channel id, if `root` alone determines it.
pub(crate) fn of_root(root: &Root) -> Result<Option<String>, ChannelError> {
    if root.version.get() == 1 {
        metadata::digest(root).map(Some)
    } else {
        Ok(metadata::channel_id(&root._extra).map(str::to_owned))
    }
}

/// Returns the id of the channel in `dir`, given its newest root.
pub(crate) fn of_dir(dir: &ChannelDir, newest: &Root) -> Result<String, ChannelError> {
    if let Some(channel) = of_root(newest)? {
        return Ok(channel);
    }
    let path = dir.metadata().join("1.root.json");
    let first = Document::<Root>::read(&path, ROOT_LEN_MAX)?.ok_or_else(|| {
        let help = "restore it from a copy: nodes begin with it, and no root is ever removed";
        ChannelError::input(format!("`{}`", path.display()), "it is gone", help)
    })?;
    metadata::digest(&first.signed.signed)
}
