//! Removes the journals of exited processes, as part of every operation.
//!
//! A container and its host may share the directory, so one PID can mean two processes. Each
//! journal therefore records its PID namespace and boot id. It is kept if these are missing or
//! differ from ours.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::JournalEntry;
use crate::{proc, sys};

/// Most journals that one operation looks at.
const LOOKED_AT_MAX: usize = 256;
const JOURNAL: &str = "journal";
const LOCK: &str = "lock";

/// The current PID namespace and boot id, or `None` if the kernel does not report them.
pub(super) fn here() -> Option<JournalEntry> {
    let namespace = std::fs::metadata("/proc/self/ns/pid").ok()?.ino();
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?.trim().to_owned();
    Some(JournalEntry::Process { namespace, boot })
}

/// Removes journals of exited processes. Failures are left for the next operation.
pub(super) fn remove(directory: &Path) {
    let Some(here) = here() else { return };
    let mut journals: Vec<(i32, u64)> = std::fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|file| process(&file.path()))
        .collect();
    journals.sort_unstable();
    // Vary the starting point, in case there are more journals than one operation checks.
    let begin = (std::process::id() as usize).wrapping_mul(LOOKED_AT_MAX) % journals.len().max(1);
    journals.rotate_left(begin);
    for (pid, start) in journals.into_iter().take(LOOKED_AT_MAX) {
        let file = |kind: &str| directory.join(format!("{pid}-{start}.{kind}"));
        if has_ended(pid, start) && begins_with(&file(JOURNAL), &here) {
            remove_unlocked(&file(LOCK), &file(JOURNAL));
        }
    }
}

/// Removes both files, unless somebody holds the lock.
fn remove_unlocked(lock: &Path, journal: &Path) {
    let held = File::open(lock);
    if held.as_ref().is_ok_and(|held| !matches!(sys::try_lock(held), Ok(true))) {
        return;
    }
    for path in [journal, lock] {
        if let Err(error) = sys::call(|| std::fs::remove_file(path)) {
            tracing::debug!(path = %path.display(), %error, "a journal of a process that has ended stays");
        }
    }
}

/// Parses the PID and start time from a journal's file name.
fn process(path: &Path) -> Option<(i32, u64)> {
    let (pid, start) = path.file_name()?.to_str()?.strip_suffix(".journal")?.split_once('-')?;
    Some((pid.parse().ok()?, start.parse().ok()?))
}

/// Whether no process has this PID and start time. A process that `/proc` hides counts as alive.
fn has_ended(pid: i32, start: u64) -> bool {
    match proc::state_and_start(pid) {
        Ok((_, other)) => other != start,
        Err(_) => sys::is_free(pid),
    }
}

fn begins_with(journal: &Path, entry: &JournalEntry) -> bool {
    /// Longer than the entry.
    const FIRST_LEN_MAX: u64 = 1024;
    let mut line = String::new();
    let read = File::open(journal)
        .and_then(|file| BufReader::new(std::io::Read::take(file, FIRST_LEN_MAX)).read_line(&mut line));
    read.is_ok() && serde_json::from_str(&line).is_ok_and(|first: JournalEntry| first == *entry)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_journals_of_ended_processes_of_this_namespace_are_removed() {
        let directory = std::env::temp_dir().join(format!("suture-ended-{}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        let own = std::process::id() as i32;
        let (_, start) = proc::state_and_start(own).unwrap();
        let here = here().unwrap();
        let JournalEntry::Process { namespace, boot } = &here else { panic!() };
        let elsewhere = JournalEntry::Process { namespace: namespace + 1, boot: boot.clone() };
        let write = |pid: i32, start: u64, entry: Option<&JournalEntry>| {
            let text = entry.map_or_default(|entry| serde_json::to_string(entry).unwrap() + "\n");
            for kind in [JOURNAL, LOCK] {
                std::fs::write(directory.join(format!("{pid}-{start}.{kind}")), &text).unwrap();
            }
        };
        write(own, start, Some(&here));
        write(own, start + 1, Some(&here));
        write(own, start + 2, Some(&elsewhere));
        write(own, start + 3, None);
        write(own, start + 4, Some(&here));
        let held = File::open(directory.join(format!("{own}-{}.{LOCK}", start + 4))).unwrap();
        assert!(sys::try_lock(&held).unwrap());
        remove(&directory);
        let mut left: Vec<_> = std::fs::read_dir(&directory)
            .unwrap()
            .filter_map(|file| process(&file.unwrap().path()))
            .collect();
        left.sort_unstable();
        assert_eq!(left, [0, 2, 3, 4].map(|later| (own, start + later)));
        drop(held);
        std::fs::remove_dir_all(&directory).unwrap();
    }
}
