//! Identifies a Go program without a build-id by its file, since patches change its memory.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{Mutex, PoisonError};

const FILE_BYTES_MAX: u64 = 512 << 20;
const KNOWN_MAX: usize = 1000;

/// Device, inode and the time of the last change.
type FileKey = (u64, u64, i64, i64);
static KNOWN: Mutex<BTreeMap<FileKey, Option<String>>> = Mutex::new(BTreeMap::new());

/// The kernel lets nobody write to that file while the process runs.
pub(crate) fn of_program(pid: i32) -> Option<String> {
    let mut file = File::open(format!("/proc/{pid}/exe")).ok()?;
    let found = file.metadata().ok().filter(|found| found.len() <= FILE_BYTES_MAX)?;
    let key = (found.dev(), found.ino(), found.ctime(), found.ctime_nsec());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if !known.contains_key(&key) {
        let mut content = Vec::new();
        file.read_to_end(&mut content).ok()?;
        if known.len() == KNOWN_MAX {
            known.clear();
        }
        known.insert(key, suture_elf::notes::content_id(&content));
    }
    known[&key].clone()
}
