//! Removes temporary files and the files of failed publications. No metadata lists them, but a web
//! server would serve them forever.
//!
//! A publication first writes a journal of its files, so that exactly those are removed. Files that
//! were ever public stay, because clients may be fetching them.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::limits::TARGETS_LEN_MAX;
use crate::planned_write::Write;
use crate::published::Published;
use crate::{ChannelDir, ChannelError, Role, channel_dir};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Journal {
    schema: u32,
    /// Names in `public/metadata`.
    metadata: BTreeSet<String>,
    /// Names in `public/targets`.
    targets: BTreeSet<String>,
}

const SCHEMA: u32 = 1;
/// Longest journal, in bytes: enough for the maximum number of files.
const JOURNAL_LEN_MAX: u64 = 2 * TARGETS_LEN_MAX;

/// Journals the files about to be written. Timestamp and root are left out: once they exist, the
/// publication is public or about to be.
pub(crate) fn write_journal(dir: &ChannelDir, writes: &[Write]) -> Result<(), ChannelError> {
    let writes = writes.iter().filter(|write| !write.is_timestamp() && !write.is_root());
    let (targets, metadata): (Vec<&Write>, Vec<_>) =
        writes.partition(|write| write.path.starts_with(dir.targets()));
    let journal = Journal { schema: SCHEMA, metadata: names(&metadata), targets: names(&targets) };
    let path = file(dir);
    let text = serde_json::to_vec(&journal)
        .map_err(|error| ChannelError::input(format!("`{}`", path.display()), error, ""))?;
    channel_dir::replace(&path, &text)
}

fn names(writes: &[&Write]) -> BTreeSet<String> {
    let names = writes.iter().filter_map(|write| write.path.file_name());
    names.map(|name| name.to_string_lossy().into_owned()).collect()
}

/// Removes the journal.
pub(crate) fn forget(dir: &ChannelDir) -> Result<(), ChannelError> {
    channel_dir::remove(&file(dir))
}

/// Removes leftover files. The caller holds the lock, so nobody is writing them.
pub(crate) fn clear(dir: &ChannelDir) -> Result<(), ChannelError> {
    let own = dir.directory();
    let pending = own.join("pending");
    for directory in [own.to_owned(), pending, dir.content(), dir.metadata(), dir.targets()] {
        let entries = fs::read_dir(&directory).into_iter().flatten().flatten();
        for entry in
            entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(channel_dir::UNFINISHED))
        {
            channel_dir::remove(&entry.path())?;
        }
    }
    let path = file(dir);
    let Some(text) = channel_dir::read(&path, JOURNAL_LEN_MAX)? else { return Ok(()) };
    let journal: Journal = serde_json::from_slice(&text).map_err(|error| {
        let help = "remove it, and look into `public` for what `suture channel show` does not list";
        ChannelError::input(format!("`{}`", path.display()), error, help)
    })?;
    roll_back(dir, &journal)?;
    forget(dir)
}

/// Discards the journaled files that the published metadata doesn't list.
fn roll_back(dir: &ChannelDir, journal: &Journal) -> Result<(), ChannelError> {
    let published = Published::read(dir)?;
    let shown: BTreeSet<String> =
        published.files().into_iter().map(|(name, sha256)| format!("{sha256}.{name}")).collect();
    for name in journal.targets.iter().filter(|name| !shown.contains(*name)) {
        channel_dir::remove(&inside(&dir.targets(), name))?;
    }
    let shown: BTreeSet<String> = [Role::Targets, Role::Snapshot, Role::Patches]
        .into_iter()
        .filter_map(|role| Some(format!("{}.{role}.json", published.version(role)?)))
        .collect();
    for name in journal.metadata.iter().filter(|name| !shown.contains(*name)) {
        empty(&inside(&dir.metadata(), name))?;
    }
    Ok(())
}

/// Truncates a metadata file. It stays so that its version isn't reused, which would confuse
/// caches.
fn empty(path: &Path) -> Result<(), ChannelError> {
    if !path.is_file() {
        return Ok(());
    }
    let emptied = File::options().write(true).truncate(true).open(path).and_then(|file| file.sync_all());
    emptied.map_err(ChannelError::at(path))
}

/// Joins `name` to `directory` so that even a forged journal can't escape it.
fn inside(directory: &Path, name: &str) -> PathBuf {
    directory.join(Path::new(name).file_name().unwrap_or_default())
}

pub(crate) fn file(dir: &ChannelDir) -> PathBuf {
    dir.directory().join("pending/publication.json")
}
