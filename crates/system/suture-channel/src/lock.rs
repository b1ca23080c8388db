//! Exclusive access to a channel, for commands that change it.

use crate::channel_dir::{self, Lock};
use crate::{ChannelDir, ChannelError, cleanup};

/// Waits for the channel's lock, then cleans up after interrupted commands.
pub(crate) fn acquire(dir: &ChannelDir) -> Result<Lock, ChannelError> {
    dir.settings()?;
    let lock = dir.lock_file()?;
    channel_dir::restore_directories(dir)?;
    cleanup::clear(dir)?;
    Ok(lock)
}
