//! The client's trusted state: the newest root, timestamp and snapshot, and the time. It prevents a
//! rollback to old but validly signed metadata.
//!
//! The state is one atomically replaced file, `trusted.json`. The TUF client works on a scratch
//! copy, and only fully verified metadata is copied back. A failed fetch keeps only a newer root
//! (TUF 5.3.8), since that revokes keys.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tough::Repository;
use tough::schema::{Root, Signed};

use crate::limits::{ROOT_LEN_MAX, SNAPSHOT_LEN_MAX, TIMESTAMP_LEN_MAX};
use crate::metadata::{self, Document};
use crate::{ChannelError, Rejection, channel_dir, identity};

/// An open datastore.
pub(super) struct Trusted {
    directory: PathBuf,
    state: TrustedState,
    /// The root that is pinned now.
    pinned: Document<Root>,
    /// The newest root that has been seen.
    newest: Option<Document<Root>>,
    /// One client at a time.
    _lock: File,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TrustedState {
    schema: u32,
    /// SHA-256 of the signed part of each root that was once pinned or newest, by version.
    roots: BTreeMap<u64, String>,
    /// The time of the last fetch that succeeded.
    seen_at: Option<Timestamp>,
    root: Option<String>,
    timestamp: Option<String>,
    snapshot: Option<String>,
}

const SCHEMA: u32 = 2;
/// How the names of scratch directories begin.
const SCRATCH: &str = ".fetch-";
/// The three documents, twice as long for being text in JSON.
const STATE_LEN_MAX: u64 = 2 * (ROOT_LEN_MAX + TIMESTAMP_LEN_MAX + SNAPSHOT_LEN_MAX) + (1 << 20);
/// Most roots that are remembered; of more, the oldest are forgotten and have to be looked up.
const ROOTS_MAX: usize = 1024;
/// The largest backward step that counts as a normal clock correction.
const STEP_BACK_MAX: SignedDuration = SignedDuration::from_mins(5);

impl Trusted {
    /// Locks and reads the datastore.
    pub(super) fn open(directory: &Path, pinned: &[u8], now: Timestamp) -> Result<Self, ChannelError> {
        let pinned = root(pinned).map_err(|why| {
            let help = "give a root.json of the channel, such as its 1.root.json";
            ChannelError::input("the pinned root", why, help)
        })?;
        fs::create_dir_all(directory).map_err(ChannelError::at(directory))?;
        let lock = directory.join(".lock");
        let lock_file = suture_os::lock::open(&lock).map_err(ChannelError::at(&lock))?;
        lock_file.lock().map_err(ChannelError::at(&lock))?;
        let state = read(directory)?;
        if let Some(seen) = state.seen_at
            && now < seen.saturating_sub(STEP_BACK_MAX).unwrap_or(seen)
        {
            return Err(Rejection::ClockBack { now, seen }.into());
        }
        let newest = state.root.as_ref().map(|text| root(text.as_bytes()));
        let newest = newest.transpose().map_err(|why| damaged(&file(directory), why))?;
        Ok(Self { directory: directory.to_owned(), state, pinned, newest, _lock: lock_file })
    }

    /// Returns the newest stored root, unless the pinned root is known to be in the same chain.
    pub(super) fn unlinked_root(&self) -> Result<Option<&Signed<Root>>, ChannelError> {
        let is_known = self.has(&self.pinned.signed.signed)?;
        Ok(self.newest.as_ref().filter(|_| !is_known).map(|newest| &newest.signed))
    }

    /// The root that is pinned.
    pub(super) fn pinned(&self) -> &Signed<Root> {
        &self.pinned.signed
    }

    /// The digest of the channel's first root, as far as it is known.
    pub(super) fn first(&self) -> Result<Option<String>, ChannelError> {
        match self.state.roots.get(&1) {
            Some(first) => Ok(Some(first.clone())),
            None => identity::of_root(&self.pinned.signed.signed),
        }
    }

    /// Records the digest of the channel's first root.
    pub(super) fn set_first(&mut self, first: String) {
        self.state.roots.insert(1, first);
    }

    /// Whether this is a root of the channel that was seen.
    fn has(&self, root: &Root) -> Result<bool, ChannelError> {
        Ok(self.has_digest(root.version.get(), &metadata::digest(root)?))
    }

    /// Whether a root with this version and digest was seen.
    pub(super) fn has_digest(&self, version: u64, digest: &str) -> bool {
        self.state.roots.get(&version).is_some_and(|known| known == digest)
    }

    /// The root to begin with: the newest that is known.
    pub(super) fn root(&self) -> &[u8] {
        let version = |root: &Document<Root>| root.signed.signed.version;
        let newest = self.newest.as_ref().filter(|newest| version(newest) >= version(&self.pinned));
        &newest.unwrap_or(&self.pinned).bytes
    }

    /// Creates a working directory for the TUF client with the stored metadata.
    pub(super) fn scratch(&self) -> Result<TempDir, ChannelError> {
        self.sweep();
        let scratch = tempfile::Builder::new().prefix(SCRATCH).tempdir_in(&self.directory);
        let scratch = scratch.map_err(ChannelError::at(&self.directory))?;
        let known = [("timestamp.json", &self.state.timestamp), ("snapshot.json", &self.state.snapshot)];
        for (name, text) in known {
            if let Some(text) = text {
                let path = scratch.path().join(name);
                fs::write(&path, text).map_err(ChannelError::at(&path))?;
            }
        }
        Ok(scratch)
    }

    /// Removes the scratch directories of killed clients. The lock ensures that none is in use.
    fn sweep(&self) {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        for entry in entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(SCRATCH)) {
            // A leftover directory is harmless.
            let _ = fs::remove_dir_all(entry.path());
        }
    }

    /// Root must not be older than what was seen, whichever root is pinned.
    pub(super) fn check_root(&self, repository: &Repository) -> Result<(), Rejection> {
        let offered = repository.root().signed.version.get();
        let known = self.newest_version();
        if offered < known {
            return Err(Rejection::Rollback { role: "root".to_owned(), offered, known });
        }
        Ok(())
    }

    fn newest_version(&self) -> u64 {
        self.newest.as_ref().map_or(0, |root| root.signed.signed.version.get())
    }

    /// Remembers all that was verified.
    pub(super) fn keep(&mut self, scratch: &Path, now: Timestamp) -> Result<(), ChannelError> {
        self.state.root = text(scratch, "root.json", ROOT_LEN_MAX)?;
        self.state.timestamp = text(scratch, "timestamp.json", TIMESTAMP_LEN_MAX)?;
        self.state.snapshot = text(scratch, "snapshot.json", SNAPSHOT_LEN_MAX)?;
        self.state.seen_at = Some(self.state.seen_at.map_or(now, |seen| seen.max(now)));
        self.write()
    }

    /// Stores only a newer root, unless it belongs to another channel with the same keys. After a
    /// rotation of timestamp or snapshot keys, `tough` deletes that metadata (TUF 5.3.11). It is
    /// then dropped here too.
    pub(super) fn keep_root(&mut self, scratch: &Path) -> Result<(), ChannelError> {
        let Some(text) = text(scratch, "root.json", ROOT_LEN_MAX)? else { return Ok(()) };
        let least = self.newest_version().max(self.pinned.signed.signed.version.get());
        if let Ok(Document { signed, .. }) = root(text.as_bytes()) {
            let first = self.first()?;
            let named = metadata::channel_id(&signed.signed._extra);
            let is_foreign = named.is_some_and(|named| first.is_some_and(|first| named != first));
            if signed.signed.version.get() < least || is_foreign {
                return Ok(());
            }
        }
        self.state.root = Some(text);
        for (name, known) in
            [("timestamp.json", &mut self.state.timestamp), ("snapshot.json", &mut self.state.snapshot)]
        {
            if !scratch.join(name).exists() {
                *known = None;
            }
        }
        self.write()
    }

    fn write(&mut self) -> Result<(), ChannelError> {
        self.state.schema = SCHEMA;
        let newest = self.state.root.as_ref().and_then(|text| root(text.as_bytes()).ok());
        for root in newest.iter().chain([&self.pinned]) {
            let root = &root.signed.signed;
            self.state.roots.insert(root.version.get(), metadata::digest(root)?);
        }
        while self.state.roots.len() > ROOTS_MAX {
            // Keep the first root, which identifies the channel.
            let oldest = self.state.roots.keys().copied().find(|version| *version != 1);
            oldest.map(|oldest| self.state.roots.remove(&oldest));
        }
        let path = file(&self.directory);
        let text = serde_json::to_vec(&self.state)
            .map_err(|error| ChannelError::input(format!("`{}`", path.display()), error, ""))?;
        channel_dir::replace(&path, &text)
    }
}

fn file(directory: &Path) -> PathBuf {
    directory.join("trusted.json")
}

fn read(directory: &Path) -> Result<TrustedState, ChannelError> {
    let path = file(directory);
    let Some(text) = channel_dir::read(&path, STATE_LEN_MAX)? else { return Ok(TrustedState::default()) };
    let state: TrustedState =
        serde_json::from_slice(&text).map_err(|error| damaged(&path, error.to_string()))?;
    if state.schema == SCHEMA {
        Ok(state)
    } else {
        Err(damaged(&path, format!("schema {} is unknown", state.schema)))
    }
}

fn damaged(path: &Path, why: String) -> ChannelError {
    let help = "restore it; without it, an old channel can't be distinguished from the newest";
    ChannelError::input(format!("`{}`", path.display()), why, help)
}

fn text(scratch: &Path, name: &str, limit: u64) -> Result<Option<String>, ChannelError> {
    let bytes = channel_dir::read(&scratch.join(name), limit)?;
    Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

fn root(bytes: &[u8]) -> Result<Document<Root>, String> {
    if bytes.len() as u64 > ROOT_LEN_MAX {
        return Err(format!("it is longer than {ROOT_LEN_MAX} bytes"));
    }
    let signed = serde_json::from_slice(bytes).map_err(|error| format!("it is not a TUF root: {error}"))?;
    Ok(Document { signed, bytes: bytes.to_vec() })
}
