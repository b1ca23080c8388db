//! Digests of files and directory trees. Names, contents and the targets of links count; times and
//! permissions don't.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use digest_io::IoWrapper;
use sha2::{Digest as _, Sha256};
use walkdir::WalkDir;

pub(super) fn of_each<'a>(
    paths: impl IntoIterator<Item = &'a String>,
) -> Result<BTreeMap<String, String>, String> {
    paths.into_iter().map(|path| Ok((path.clone(), of(Path::new(path))?))).collect()
}

/// For a file, this is its SHA-256. A missing path has a value of its own.
pub(super) fn of(path: &Path) -> Result<String, String> {
    match if path.is_file() { of_file(path) } else { of_tree(path) } {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok("absent".to_owned()),
        digest => digest.map_err(|error| format!("`{}` can't be read: {error}", path.display())),
    }
}

fn of_file(path: &Path) -> io::Result<String> {
    let (file, mut hash) = (File::open(path)?, IoWrapper(Sha256::new()));
    // A file that grows is read to an end too.
    io::copy(&mut (&file).take(file.metadata()?.len()), &mut hash)?;
    Ok(hex::encode(hash.0.finalize()))
}

fn of_tree(root: &Path) -> io::Result<String> {
    let mut hash = Sha256::new();
    for entry in WalkDir::new(root).sort_by_file_name() {
        let entry = entry?;
        let (kind, content) = match entry.file_type() {
            kind if kind.is_file() => ("file", of_file(entry.path())?.into()),
            kind if kind.is_symlink() => ("link", entry.path().read_link()?),
            kind if kind.is_dir() => ("directory", "".into()),
            _ => ("other", "".into()),
        };
        for part in [entry.path().strip_prefix(root).unwrap_or(root), Path::new(kind), &content] {
            hash.update(part.as_os_str().as_bytes());
            hash.update([0]);
        }
    }
    Ok(hex::encode(hash.finalize()))
}
