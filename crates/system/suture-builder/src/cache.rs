//! Keeps a cache from growing without bounds.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use walkdir::os::unix::MetadataExt as _;

use crate::tree;

/// How long builds, downloads and findings stay without being used.
pub const UNUSED_MAX: Duration = Duration::from_hours(90 * 24);
/// A build may still be using a younger entry.
const IN_USE: Duration = Duration::from_hours(24);

/// Removes the entries of a cache that haven't been used for `unused_max`. It then removes the least recently used
/// ones, until the cache takes no more room than its file system has left.
///
/// An entry is a file or a directory `NAME`, with any `NAME.apt`. Its age is that of `NAME.lock`, or else its own.
pub fn prune(cache: &Path, unused_max: Duration) {
    let Ok(space) = nix::sys::statvfs::statvfs(cache) else { return };
    let [all, free] = [space.blocks(), space.blocks_available()].map(|blocks| blocks * space.fragment_size());
    // Measuring takes seconds, and no cache is larger than all files together.
    shrink(cache, unused_max, (all / 2 > free).then_some(free));
}

fn shrink(cache: &Path, unused_max: Duration, free: Option<u64>) {
    let mut entries = BTreeMap::<_, Vec<PathBuf>>::new();
    let is_entry = |entry: &fs::DirEntry| entry.path().extension().is_none_or(|end| end != "lock");
    for entry in cache.read_dir().into_iter().flatten().flatten().filter(is_entry) {
        let lock =
            cache.join(format!("{}.lock", entry.file_name().to_string_lossy().trim_end_matches(".apt")));
        let used = fs::metadata(&lock).or_else(|_| entry.metadata()).ok().and_then(|found| {
            found.modified().ok().max(found.accessed().ok().filter(|_| entry.path().is_file()))
        });
        entries.entry((used, lock)).or_default().push(entry.path());
    }
    let size = |paths: &Vec<PathBuf>| -> u64 {
        let files = paths.iter().filter(|_| free.is_some()).flat_map(walkdir::WalkDir::new).flatten();
        files.flat_map(|file| file.metadata()).map(|found| found.blocks() * 512).sum()
    };
    let sizes: Vec<_> = entries.values().map(size).collect();
    let mut excess = sizes.iter().sum::<u64>().saturating_sub(free.unwrap_or_default());
    for (((used, lock), paths), size) in entries.into_iter().zip(sizes) {
        let (age, lock) = (used.and_then(|used| used.elapsed().ok()).unwrap_or_default(), File::open(lock));
        if age > if excess > 0 { IN_USE } else { unused_max }
            && lock.iter().all(|lock| lock.try_lock().is_ok())
        {
            // What is removed also becomes free.
            excess = excess.saturating_sub(2 * size);
            for path in paths {
                // Half of an entry must not be taken for a whole one. The next call removes what is left.
                let doomed = path.with_extension("removed");
                let _ = fs::rename(&path, &doomed)
                    .and_then(|()| fs::remove_file(&doomed).or_else(|_| tree::remove(&doomed)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn a_file_stays_while_it_is_read() {
        let (cache, long_ago) = (tempfile::tempdir().unwrap(), SystemTime::now() - 2 * UNUSED_MAX);
        for (name, read) in [("a.deb", long_ago), ("b.deb", SystemTime::now()), ("c.lock", long_ago)] {
            let times = fs::FileTimes::new().set_modified(long_ago).set_accessed(read);
            File::create(cache.path().join(name)).unwrap().set_times(times).unwrap();
        }
        prune(cache.path(), UNUSED_MAX);
        let left = cache.path().read_dir().unwrap().flatten().map(|entry| entry.file_name());
        assert_eq!(left.collect::<std::collections::BTreeSet<_>>(), ["b.deb".into(), "c.lock".into()].into());
    }

    #[test]
    fn the_oldest_entries_go_unless_they_are_in_use() {
        let cache = tempfile::tempdir().unwrap();
        let entry = |name: &str, days: u32| {
            for directory in [name, &format!("{name}.apt")].map(|name| cache.path().join(name)) {
                fs::create_dir(&directory).unwrap();
                fs::write(directory.join("file"), name.repeat(1 << 16)).unwrap();
            }
            let lock = File::create(cache.path().join(format!("{name}.lock"))).unwrap();
            lock.set_modified(SystemTime::now() - IN_USE * days).unwrap();
            lock
        };
        let locks =
            [("a", 50), ("b", 40), ("c", 3), ("d", 2), ("e", 0)].map(|(name, days)| entry(name, days));
        locks[0].lock().unwrap();
        let left = |free| {
            shrink(cache.path(), IN_USE * 30, free);
            let directories =
                cache.path().read_dir().unwrap().flatten().filter(|entry| entry.path().is_dir());
            let mut names: Vec<_> =
                directories.map(|entry| entry.file_name().into_string().unwrap()).collect();
            names.sort();
            names.concat().replace(".apt", "")
        };
        assert_eq!([None, Some(6 << 16), Some(0)].map(left), ["aaccddee", "aaddee", "aaee"]);
    }
}
