//! Detects changes in the files that the agent's decisions depend on.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use suture_host::trust::{statement_file, trust_dir};

/// A snapshot of the metadata of some files.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Fingerprint(Vec<(PathBuf, u64, i64, i64, u64)>);

impl Fingerprint {
    /// Fingerprints files, directories and their direct entries. A missing path is skipped, so the
    /// fingerprint changes when it appears.
    pub(crate) fn of<'p>(paths: impl IntoIterator<Item = &'p Path>) -> Self {
        let mut files = Vec::new();
        for path in paths {
            let Ok(metadata) = path.metadata() else { continue };
            files.push(stamp(path, &metadata));
            if metadata.is_dir() {
                let entries = path.read_dir().into_iter().flatten().flatten();
                files.extend(entries.filter_map(|entry| {
                    let path = entry.path();
                    Some(stamp(&path, &path.metadata().ok()?))
                }));
            }
        }
        files.sort_unstable();
        Self(files)
    }
}

/// Uses ctime because, unlike mtime, it can't be set.
fn stamp(path: &Path, metadata: &Metadata) -> (PathBuf, u64, i64, i64, u64) {
    (path.to_owned(), metadata.ino(), metadata.ctime(), metadata.ctime_nsec(), metadata.len())
}

/// Fingerprints all files that the authorization of a patch depends on.
pub(crate) fn of_patch(file: &Path, trust: Option<&Path>) -> Fingerprint {
    let beside = statement_file::beside(file);
    let paths = [file.to_owned(), beside].into_iter().chain(of_trust(trust));
    Fingerprint::of(paths.collect::<Vec<_>>().iter().map(PathBuf::as_path))
}

/// Lists the files and directories that make up the policy of this machine.
pub(crate) fn of_trust(trust: Option<&Path>) -> Vec<PathBuf> {
    let Some(directory) = trust_dir::find(trust) else { return Vec::new() };
    // A fetched trust directory has its expiry time in `channel.json` beside it.
    let channel = directory.parent().map(|parent| parent.join("channel.json"));
    let policy = directory.join("policy");
    let node = PathBuf::from(trust_dir::SYSTEM_NODE);
    [Some(directory), Some(policy), channel, Some(node)].into_iter().flatten().collect()
}
