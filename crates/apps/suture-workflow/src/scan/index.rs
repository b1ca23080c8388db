//! Remembers which entries of an archive name which package, so that later scans unpack only those that they need.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use suture_builder::cache;
use suture_trust::Digest;

use crate::machine::write;

/// A file that changes twice within this many seconds may keep its timestamp.
const TIMESTAMP_STEP: i64 = 2;

/// What the headers of some advisories say.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Index {
    /// The positions of the advisories in their archive, by the key of each package that they name, and by their ids of CVE.
    pub(super) entries: BTreeMap<String, Vec<u64>>,
    /// For each ecosystem, the number of its advisories and the date of the newest.
    pub(super) ecosystems: BTreeMap<String, (u64, Option<Timestamp>)>,
    /// The ecosystems with their releases, such as `Alpine:v3.20`.
    pub(super) releases: BTreeSet<String>,
}

impl Index {
    pub(super) fn positions(&self, keys: &BTreeSet<String>) -> BTreeSet<u64> {
        keys.iter().filter_map(|key| self.entries.get(key)).flatten().copied().collect()
    }
}

/// The cached index of one state of one archive.
pub(super) struct IndexFile {
    path: PathBuf,
    /// It changes with the content of the archive, and with the release that reads it.
    stamp: String,
}

impl IndexFile {
    /// `None` without a cache, and for an archive that could still change unnoticed.
    pub(super) fn of(archive: &Path, found: &Metadata, cache: &Path) -> Option<Self> {
        let is_settled =
            (TIMESTAMP_STEP..=Timestamp::now().as_second() - TIMESTAMP_STEP).contains(&found.ctime());
        let name = Digest::of(archive.as_os_str().as_encoded_bytes()).to_string();
        let state = (found.dev(), found.ino(), found.len(), found.ctime(), found.ctime_nsec());
        (is_settled && cache.is_absolute()).then(|| Self {
            path: cache.join(format!("indexes/{name:.12}")),
            stamp: format!("{} with releases {state:?}", env!("CARGO_PKG_VERSION")),
        })
    }

    /// `None` if it is missing, damaged, or of another state of the archive.
    pub(super) fn read(&self) -> Option<Index> {
        let text = fs::read_to_string(&self.path).ok()?;
        let (_, json) = text.split_once('\n').filter(|(digest, json)| *digest == self.digest(json))?;
        serde_json::from_str(json).ok()
    }

    /// After a failure, the next scan reads the whole archive again.
    pub(super) fn write(&self, index: &Index) {
        cache::prune(suture_os::files::directory_of(&self.path), cache::UNUSED_MAX);
        if let Ok(json) = serde_json::to_string(index) {
            let _ = write(&self.path, 0o644, format!("{}\n{json}", self.digest(&json)));
        }
    }

    fn digest(&self, json: &str) -> String {
        Digest::of(format!("{}\n{json}", self.stamp).as_bytes()).to_string()
    }
}
