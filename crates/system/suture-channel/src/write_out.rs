//! Writes the files of a publication in order. Writing `timestamp.json` commits it.
//!
//! A failure before the commit leaves the old channel, and no new file is served. A failure after
//! it is reported as a warning, and the publication stays public.

use std::path::Path;

use crate::planned_write::Write;
use crate::{ChannelDir, ChannelError, channel_dir, cleanup};

/// Writes all files, then calls `sweep` to delete obsolete embargo records. Returns warnings for
/// the steps that failed after the commit.
pub(crate) fn carry_out(
    dir: &ChannelDir,
    writes: &[Write],
    sweep: impl FnOnce() -> Result<(), ChannelError>,
) -> Result<Vec<String>, ChannelError> {
    cleanup::write_journal(dir, writes)?;
    let public = writes.iter().take_while(|write| !write.is_timestamp()).count();
    let (before, after) = writes.split_at(public);
    for (at, write) in before.iter().enumerate() {
        write.carry_out().map_err(|error| roll_back(dir, &before[..at], error))?;
    }
    let mut left = Vec::new();
    for write in after {
        match write.carry_out() {
            Ok(()) => {}
            Err(error) if write.is_there() => left.push(format!("{error}: look at the disk")),
            Err(error) if write.is_timestamp() => return Err(roll_back(dir, before, error)),
            // The new root stays pending, and the next publication writes it.
            Err(error) => left.push(format!("{error}: the new root is not public yet; publish again")),
        }
    }
    let mut clean = |done: Result<(), ChannelError>, path: &Path| {
        if let Err(error) = done {
            left.push(format!("{error}: look into `{}`", path.display()));
        }
    };
    if after.iter().all(|write| !write.is_root() || write.is_there()) {
        clean(channel_dir::remove(&dir.pending_root()), &dir.pending_root());
    }
    clean(sweep(), &dir.embargo());
    clean(cleanup::forget(dir), &cleanup::file(dir));
    Ok(left)
}

/// Rolls back a failed publication. If that fails too, the next command cleans up.
fn roll_back(dir: &ChannelDir, written: &[Write], error: ChannelError) -> ChannelError {
    let _ = cleanup::clear(dir);
    match written.iter().find(|write| write.is_root()) {
        // Clients follow it already, so it stays.
        Some(root) => ChannelError::HalfPublished { root: root.path.clone(), why: error.to_string() },
        None => error,
    }
}
