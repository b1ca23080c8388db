//! Lets a validator play a faulty one: it sends its peers the files that appear in a directory.

use std::fs;
use std::path::Path;

/// Reads and deletes the files, in the order of their names.
pub(crate) fn take(directory: &Path) -> Vec<Vec<u8>> {
    let mut files: Vec<_> =
        fs::read_dir(directory).into_iter().flatten().flatten().map(|file| file.path()).collect();
    files.sort();
    files.iter().filter_map(|file| fs::read(file).ok().filter(|_| fs::remove_file(file).is_ok())).collect()
}
