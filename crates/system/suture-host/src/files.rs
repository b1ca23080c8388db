//! Reads input files with size limits, and writes files atomically.

use std::borrow::Cow;
use std::fs::File;
use std::io::{ErrorKind, Read as _, Write as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use suture_delta::Delta;
use suture_delta::format::{self, DeltaId};
use suture_elf::skippable;
use suture_os::files::{directory_of, replace};

use crate::Failure;

/// Longest file that is read into memory, in bytes: a linked build with debug information.
pub const FILE_BYTES_MAX: u64 = 8 << 30;
/// Longest small file that people write, in bytes.
pub const TEXT_BYTES_MAX: u64 = 16 << 20;

/// The directory in which builds are kept: the one that is `named`, or else the user's.
pub fn cache(named: Option<&Path>) -> Result<std::path::PathBuf, Failure> {
    let of_user = || {
        let under = |name: &str, more: &str| std::env::var_os(name).map(|path| Path::new(&path).join(more));
        under("XDG_CACHE_HOME", "suture").or_else(|| under("HOME", ".cache/suture"))
    };
    let directory = named.map(Path::to_owned).or_else(of_user);
    directory.ok_or_else(|| {
        Failure::usage("there is no directory for the build cache").help("name a directory with --cache")
    })
}

/// Whether an optional file has to be read. Unlike [`Path::exists`], this is true for a dangling
/// link and inside a directory that can't be searched, so that reading reports the problem.
pub fn may_exist(path: &Path) -> bool {
    let is_absent = |kind| matches!(kind, ErrorKind::NotFound | ErrorKind::NotADirectory);
    !path.symlink_metadata().is_err_and(|error| is_absent(error.kind()))
}

/// The content of the file that the user calls `role`, such as "the old build".
pub fn read(path: &Path, role: &str) -> Result<Vec<u8>, Failure> {
    read_up_to(path, role, FILE_BYTES_MAX)
}

/// Reads a linked build. Unused parts ([`skippable`]) stay zero and take no memory.
pub fn read_build(path: &Path, role: &str) -> Result<Vec<u8>, Failure> {
    match File::open(path).and_then(|file| read_needed(&file)) {
        Ok(Some(content)) => Ok(content),
        // A full read reports any problem properly.
        Ok(None) | Err(_) => read(path, role),
    }
}

/// Reads only the needed parts. Returns `None` unless it is a regular ELF file within the limit.
fn read_needed(file: &File) -> std::io::Result<Option<Vec<u8>>> {
    let metadata = file.metadata()?;
    let len = metadata.len();
    if !metadata.is_file() || len > FILE_BYTES_MAX {
        return Ok(None);
    }
    let mut header = [0; skippable::HEADER_LEN];
    file.read_exact_at(&mut header, 0)?;
    let Some(tables) =
        skippable::tables(&header).filter(|tables| tables.iter().all(|table| table.end <= len))
    else {
        return Ok(None);
    };
    let mut content = vec![0; len as usize];
    let mut read_part = |part: Range<u64>| {
        file.read_exact_at(&mut content[part.start as usize..part.end as usize], part.start)
    };
    read_part(0..skippable::HEADER_LEN as u64)?;
    tables.into_iter().try_for_each(&mut read_part)?;
    let skipped = skippable::parts(&content);
    let mut from = 0;
    for part in skipped.iter().cloned().chain(std::iter::once(len..len)) {
        let needed = from..part.start.max(from);
        file.read_exact_at(&mut content[needed.start as usize..needed.end as usize], needed.start)?;
        from = part.end.max(from);
    }
    Ok(Some(content))
}

/// The text of a small file that people write.
pub fn read_text(path: &Path, role: &str) -> Result<String, Failure> {
    read_text_up_to(path, role, TEXT_BYTES_MAX)
}

/// Reads a text file of at most `limit` bytes.
pub fn read_text_up_to(path: &Path, role: &str, limit: u64) -> Result<String, Failure> {
    text(path, role, &read_up_to(path, role, limit)?)
}

/// Decodes a text file, in any encoding that editors and shells commonly write.
pub fn text(path: &Path, role: &str, bytes: &[u8]) -> Result<String, Failure> {
    suture_text::decoded(bytes).map_err(|error| {
        Failure::usage(format!("{role} `{}` can't be used", path.display())).why(&error).help(error.help())
    })
}

/// The content of a file of lines that are read one by one, so that a damaged one does not hide the
/// others.
pub fn read_lines_up_to(path: &Path, role: &str, limit: u64) -> Result<Vec<u8>, Failure> {
    let bytes = read_up_to(path, role, limit)?;
    let converted = match suture_text::unmarked(&bytes) {
        Cow::Owned(lines) => Some(lines),
        Cow::Borrowed(lines) => (lines.len() < bytes.len()).then(|| lines.to_vec()),
    };
    Ok(converted.unwrap_or(bytes))
}

/// Reads a file of at most `limit` bytes.
pub fn read_bytes_up_to(path: &Path, role: &str, limit: u64) -> Result<Vec<u8>, Failure> {
    read_up_to(path, role, limit)
}

/// Like [`read_bytes_up_to`], but refuses pipes and devices, which might never end.
pub fn read_regular_up_to(path: &Path, role: &str, limit: u64) -> Result<Vec<u8>, Failure> {
    // If `stat` fails, the read fails too and reports why.
    if path.metadata().is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir()) {
        return Err(Failure::usage(format!("{role} `{}` can't be read", path.display()))
            .why("it is not a file")
            .help("name a file, not a pipe or a device"));
    }
    read_up_to(path, role, limit)
}

/// A delta and its id.
pub fn read_delta(path: &Path) -> Result<(Delta, DeltaId, Vec<u8>), Failure> {
    let bytes = read_delta_bytes(path)?;
    let (delta, id) = parse_delta(path, &bytes)?;
    Ok((delta, id, bytes))
}

/// The delta whose file has the content `bytes`, and its id.
pub fn parse_delta(path: &Path, bytes: &[u8]) -> Result<(Delta, DeltaId), Failure> {
    let delta = format::read(bytes).map_err(|error| {
        Failure::usage(format!("`{}` is not a delta that can be used", path.display()))
            .why(&error)
            .help(error.help())
    })?;
    Ok((delta, format::id(bytes)))
}

/// The content of a delta's file.
pub fn read_delta_bytes(path: &Path) -> Result<Vec<u8>, Failure> {
    read_up_to(path, "the delta", format::FILE_BYTES_MAX as u64)
}

/// The content of a bundle's file.
pub fn read_bundle(path: &Path) -> Result<Vec<u8>, Failure> {
    read_up_to(path, "the bundle", suture_bundle::FILE_BYTES_MAX)
}

/// Whether a file begins like a bundle.
pub fn is_bundle(path: &Path) -> Result<bool, Failure> {
    const HEADER: u64 = 512;
    let mut header = Vec::new();
    let read = File::open(path).and_then(|file| file.take(HEADER).read_to_end(&mut header));
    let failure = |error| Failure::usage(format!("`{}` can't be read", path.display())).why(&error);
    read.map_err(failure)?;
    Ok(suture_bundle::begins_like_a_bundle(&header))
}

/// The content of a document that goes into a bundle.
pub fn read_document(path: &Path) -> Result<Vec<u8>, Failure> {
    read_up_to(path, "the document", suture_bundle::DOCUMENT_BYTES_MAX as u64)
}

/// The content of a file that may be a bundle or something smaller, read once: it may be a pipe.
pub fn read_perhaps_bundle(path: &Path, role: &str) -> Result<Vec<u8>, Failure> {
    read_up_to(path, role, suture_bundle::FILE_BYTES_MAX)
}

/// Writes `content` to `path` atomically, following links. A device or pipe, such as `/dev/stdout`,
/// is written to and not replaced.
pub fn write(path: &Path, content: &[u8]) -> Result<(), Failure> {
    write_with(path, |file| file.write_all(content)).map_err(|error| unwritable(path, &error))
}

/// Like [`write()`], but streams the content from a callback.
pub fn write_with<E: From<std::io::Error>>(
    path: &Path,
    write: impl FnOnce(&mut File) -> Result<(), E>,
) -> Result<(), E> {
    let target = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let is_device = target.metadata().is_ok_and(|metadata| !metadata.is_file());
    if is_device { write(&mut File::options().write(true).open(&target)?) } else { replace(&target, write) }
}

/// Refuses a file whose directory does not exist or can't be written to.
pub fn check_directory_of(path: &Path) -> Result<(), Failure> {
    let directory = directory_of(path);
    // Creating an unnamed file leaves no trace and is more reliable than checking permissions.
    match tempfile::tempfile_in(directory) {
        Ok(_) => Ok(()),
        Err(error) => Err(unwritable(path, &error)),
    }
}

/// Why a file could not be written.
pub fn unwritable(path: &Path, error: &std::io::Error) -> Failure {
    let (why, help) = obstacle(path, error);
    Failure::unexpected(format!("`{}` can't be written", path.display())).why(&why).help(help)
}

/// Returns the cause of a write error at `path`, and the remedy.
pub fn obstacle(path: &Path, error: &std::io::Error) -> (String, &'static str) {
    let directory = directory_of(path);
    let shown = directory.display();
    match error.kind() {
        // `/proc` and the like exist, and take no files.
        ErrorKind::NotFound if directory.is_dir() => {
            (format!("the directory `{shown}` takes no files"), "name another directory")
        }
        ErrorKind::NotFound => {
            (format!("the directory `{shown}` does not exist"), "create the directory, or name another one")
        }
        ErrorKind::NotADirectory => (format!("`{shown}` is not a directory"), "name another directory"),
        ErrorKind::PermissionDenied => (
            format!("you may not write to the directory `{shown}`"),
            "name a directory that you may write to",
        ),
        ErrorKind::ReadOnlyFilesystem => {
            (format!("the file system of `{shown}` is read-only"), "name a directory that you may write to")
        }
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
            (format!("the disk of `{shown}` is full: {error}"), "free disk space, or name another directory")
        }
        _ => (error.to_string(), "remove the cause, or name another file"),
    }
}

/// Makes a file executable for everyone who may read it.
pub fn make_executable(path: &Path) -> Result<(), Failure> {
    use std::os::unix::fs::PermissionsExt as _;
    let made = path.metadata().and_then(|metadata| {
        let mode = metadata.permissions().mode();
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode | (mode & 0o444) >> 2))
    });
    made.map_err(|error| {
        Failure::unexpected(format!("`{}` can't be made executable", path.display())).why(&error)
    })
}

fn read_up_to(path: &Path, role: &str, limit: u64) -> Result<Vec<u8>, Failure> {
    let failure = || Failure::usage(format!("{role} `{}` can't be read", path.display()));
    let mut content = Vec::new();
    let file = File::open(path).map_err(|error| failure().why(&error))?;
    let metadata = file.metadata().map_err(|error| failure().why(&error))?;
    if metadata.is_dir() {
        return Err(failure().why("it is a directory").help("name the file itself"));
    }
    let most = if limit < 1 << 20 { format!("{} KiB", limit >> 10) } else { format!("{} MiB", limit >> 20) };
    let too_long = || failure().why(&format!("it is longer than {most}"));
    if metadata.len() > limit {
        return Err(too_long());
    }
    file.take(limit + 1).read_to_end(&mut content).map_err(|error| failure().why(&error))?;
    if content.len() as u64 > limit {
        return Err(too_long());
    }
    Ok(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_cannot_be_looked_up_is_not_taken_as_absent() {
        let directory = tempfile::tempdir().unwrap();
        let link = directory.path().join("link");
        assert!(!may_exist(&link.join("trust")));
        // Unlike a missing permission, a loop of links stops root too.
        std::os::unix::fs::symlink(&link, &link).unwrap();
        assert!(may_exist(&link) && may_exist(&link.join("trust")));
    }
}
