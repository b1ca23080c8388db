//! Identifies a module without a build-id by its file, since patches change its memory.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Mutex, PoisonError};

use object::ReadCache;

const FILE_BYTES_MAX: u64 = 4 << 30;
const KNOWN_MAX: usize = 1000;

/// Device, inode and the time of the last change.
type FileKey = (u64, u64, i64, i64);
static KNOWN: Mutex<BTreeMap<FileKey, Option<String>>> = Mutex::new(BTreeMap::new());

/// Reads only the loaded sections, and each file once.
pub(crate) fn of(file: File) -> Option<String> {
    let found = file.metadata().ok().filter(|found| found.len() <= FILE_BYTES_MAX)?;
    let key = (found.dev(), found.ino(), found.ctime(), found.ctime_nsec());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if known.len() == KNOWN_MAX {
        known.clear();
    }
    known.entry(key).or_insert_with(|| suture_elf::notes::content_id(&ReadCache::new(file))).clone()
}
