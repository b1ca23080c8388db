//! Gives a loaded file the version of the Debian package that has its content.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;

use jiff::Timestamp;
use suture_builder::{Contents, Ownership, Replaced};
use suture_fleet_api::software::{Gap, LoadedFile};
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

/// Adds the package of a file, or the gap if the package doesn't have that content.
pub(super) fn attribute(file: &mut LoadedFile, ownership: Ownership, is_replaced: bool) {
    let (reason, remedy) = match ownership {
        Ownership::Packaged { package, source_version, replaced_by } => {
            // The package is all that there is to know about a file without other components.
            file.gaps.retain(|gap| gap.reason != Contents::UNIDENTIFIED);
            file.components.insert(0, package);
            (file.source_version, file.replaced_by) = (source_version, replaced_by);
            return;
        }
        Ownership::Unpackaged if is_replaced && file.components.is_empty() => (
            "the file was deleted or replaced, and no installed package lists it".to_owned(),
            RESTART.to_owned(),
        ),
        Ownership::Unpackaged => return,
        Ownership::Unverified(package) if is_replaced => (
            format!(
                "the file was replaced, and dpkg's log doesn't show which version of {package} still runs"
            ),
            RESTART.to_owned(),
        ),
        Ownership::Unverified(package) => (
            format!("its content doesn't match dpkg's digest for the installed {package}"),
            format!("remove any diversion, run `apt-get reinstall {package}`, and {RESTART}"),
        ),
    };
    file.gaps.retain(|gap| gap.reason != Contents::UNIDENTIFIED);
    file.gaps.push(Gap::new(&file.path, reason, remedy));
}
