//! Lets install scripts be root in one directory, while they are an unused user on the host.
//!
//! They run in a user namespace whose ids are mapped to a range that no account has.

use std::fs;
use std::io;
use std::os::unix::fs::lchown;
use std::path::Path;

use walkdir::WalkDir;
use walkdir::os::unix::MetadataExt as _;

/// The first id inside, the first id on the host, and their number.
type IdRange = [u32; 3];

/// Debian and systemd assign none of these.
const ALL_IDS: &[IdRange] = &[[0, 0x7ffd_0000, 65_536]];
/// A container has only 65,536 ids. This unassigned gap has room for the system accounts and `nobody`.
const SYSTEM_IDS: &[IdRange] = &[[0, 60_706, 300], [900, 61_006, 100], [65_534, 61_106, 1]];

/// Makes a user namespace with the map `$0`, and runs the arguments as its root, with mounts of their own.
///
/// The process that makes the namespace is the host's root, and a script could trace it. So it ends first.
pub(super) const ENTER: &str = r#"set -e
coproc unshare --user sh -c 'echo; read -r line'
maker=$COPROC_PID
read -r <&"${COPROC[0]}"
for kind in uid gid; do cat <<< "$0" > "/proc/$maker/${kind}_map"; done
exec 3< "/proc/$maker/ns/user"
echo >&"${COPROC[1]}"
wait
exec nsenter --user=/proc/self/fd/3 unshare --mount "$@""#;

fn ranges() -> &'static [IdRange] {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let count = map.split_whitespace().nth(2).and_then(|count| count.parse::<u32>().ok());
    if count == Some(u32::MAX) { ALL_IDS } else { SYSTEM_IDS }
}

/// The content of the namespace's `uid_map` and `gid_map`.
pub(super) fn id_map() -> String {
    let lines = ranges().iter().map(|[inside, host, count]| format!("{inside} {host} {count}"));
    lines.collect::<Vec<_>>().join("\n")
}

/// The host's id for the owner of a file. An id that has no place in the map becomes the namespace's root.
fn on_host(ranges: &[IdRange], id: u32) -> u32 {
    let mapped = |&[inside, host, count]: &IdRange| {
        let offset = |first: u32| id.checked_sub(first).filter(|offset| *offset < count);
        Some(host + offset(host).or(offset(inside))?)
    };
    ranges.iter().find_map(mapped).unwrap_or(ranges[0][1])
}

/// Gives the files of a system to the users of the namespace, apart from the directory `kept`.
pub(crate) fn hand_over(system: &Path, kept: &Path) -> io::Result<()> {
    let ranges = ranges();
    for entry in WalkDir::new(system).into_iter().filter_entry(|entry| entry.path() != kept) {
        let entry = entry?;
        let found = entry.metadata()?;
        let [user, group] = [found.uid(), found.gid()].map(|id| on_host(ranges, id));
        if [user, group] != [found.uid(), found.gid()] {
            lchown(entry.path(), Some(user), Some(group))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_file_stays_with_an_account_of_the_host_and_none_is_moved_twice() {
        for ranges in [ALL_IDS, SYSTEM_IDS] {
            for id in [0, 42, 999, 1000, 65_534, 100_000] {
                let mapped = on_host(ranges, id);
                assert!(
                    ranges.iter().any(|[_, host, count]| (*host..host + count).contains(&mapped)),
                    "{id}"
                );
                assert_eq!(on_host(ranges, mapped), mapped);
            }
            assert_eq!(on_host(ranges, 42), on_host(ranges, 0) + 42);
        }
    }
}
