//! Tells whether and when the files of a process have changed since its start.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;

use jiff::Timestamp;
use suture_identify::packages::Replaced;
use suture_os::process;

pub(super) const RESTART: &str = "restart the process";

/// When the program of a process was started. A forked worker has the files of its parent.
pub(super) fn started(pid: i32) -> Timestamp {
    let program = process::program(pid).ok();
    let parent =
        |pid: &i32| process::forked_from(*pid).filter(|parent| process::program(*parent).ok() == program);
    let age = std::iter::successors(Some(pid), parent).filter_map(process::age).max();
    age.and_then(|age| Timestamp::now().checked_sub(age).ok()).unwrap_or(Timestamp::UNIX_EPOCH)
}

/// Whether a file has changed since a process was started. That time is known to two ticks.
pub(super) fn has_changed(file: &Metadata, started: Timestamp) -> bool {
    file.ctime().saturating_mul(1000).saturating_add(file.ctime_nsec() / 1_000_000)
        > started.as_millisecond() + 20
}

/// When a file of a process was removed from its path.
pub(super) fn replaced(file: &Metadata, pid: i32) -> Replaced {
    if file.nlink() == 0 {
        Replaced::At { at: file.ctime(), modified: file.mtime() }
    } else {
        // It has another link, or is in a lower layer of an overlay.
        Replaced::After(file.ctime().min(started(pid).as_second()))
    }
}
