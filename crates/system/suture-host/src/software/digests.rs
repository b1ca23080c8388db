//! The digests of files, as package managers record them. They are cached on disk, because each scan is a new process.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File, Metadata};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use md5::Md5;
use sha1::Sha1;
use suture_identify::packages::Algorithm;

use crate::files;

const ENTRIES_MAX: usize = 10_000;
/// A file that changes twice within this many seconds may keep its timestamp.
const TIMESTAMP_STEP: i64 = 2;

pub(super) struct Digests {
    file: PathBuf,
    known: BTreeMap<String, String>,
    has_grown: bool,
}

impl Digests {
    pub(super) fn load(directory: &Path) -> Self {
        let file = directory.join("file-digests");
        let is_trusted = [directory, &file]
            .iter()
            .all(|path| path.symlink_metadata().is_ok_and(|found| is_protected(&found)));
        let stored =
            is_trusted.then(|| files::read_regular_up_to(&file, "the cache", files::TEXT_BYTES_MAX).ok());
        let known = stored.flatten().and_then(|bytes| serde_json::from_slice::<BTreeMap<_, _>>(&bytes).ok());
        Self {
            file,
            known: known.filter(|known| known.len() < ENTRIES_MAX).unwrap_or_default(),
            has_grown: false,
        }
    }

    pub(super) fn of(&mut self, file: &File, algorithm: Algorithm) -> Option<String> {
        let metadata = file.metadata().ok()?;
        let key = match algorithm {
            Algorithm::Md5 => stamp(&metadata),
            _ => format!("{} {algorithm:?}", stamp(&metadata)),
        };
        if let Some(digest) = self.known.get(&key) {
            return Some(digest.clone());
        }
        let is_settled =
            (TIMESTAMP_STEP..Timestamp::now().as_second() - TIMESTAMP_STEP).contains(&metadata.ctime());
        let digest = match algorithm {
            Algorithm::Md5 => hashed::<Md5>(file),
            Algorithm::Sha1 => hashed::<Sha1>(file),
            Algorithm::Sha256 => sha256(file),
        };
        let digest = digest.ok()?;
        if is_settled {
            self.known.insert(key, digest.clone());
            self.has_grown = true;
        }
        Some(digest)
    }

    pub(super) fn save(&self) -> io::Result<()> {
        if self.has_grown {
            let directory = suture_os::files::directory_of(&self.file);
            DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
            let mut file = tempfile::NamedTempFile::new_in(directory)?;
            file.write_all(&serde_json::to_vec(&self.known)?)?;
            file.persist(&self.file)?;
        }
        Ok(())
    }
}

fn hashed<D: md5::Digest>(file: &File) -> io::Result<String> {
    let mut digest = D::new();
    stream(file, |bytes| digest.update(bytes)).map(|()| hex::encode(digest.finalize()))
}

/// The digest by which the operator names a file without a build-id.
pub(super) fn sha256(file: &File) -> io::Result<String> {
    use sha2::Digest as _;
    let mut digest = sha2::Sha256::new();
    stream(file, |bytes| digest.update(bytes)).map(|()| hex::encode(digest.finalize()))
}

/// Changes whenever the content of a file does.
pub(super) fn stamp(file: &Metadata) -> String {
    format!("{} {} {} {} {}", file.dev(), file.ino(), file.len(), file.ctime(), file.ctime_nsec())
}

/// Whether only root and this user can write to a file.
pub(super) fn is_protected(file: &Metadata) -> bool {
    [0, suture_os::process::effective_uid()].contains(&file.uid()) && file.mode() & 0o022 == 0
}

/// Reads a file piece by piece.
pub(super) fn stream(file: &File, mut consume: impl FnMut(&[u8])) -> io::Result<()> {
    let (mut buffer, len) = (vec![0; 1 << 16], file.metadata()?.len());
    if len > files::FILE_BYTES_MAX {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    for offset in (0..len).step_by(buffer.len()) {
        buffer.truncate((len - offset) as usize);
        file.read_exact_at(&mut buffer, offset)?;
        consume(&buffer);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_cached_digest_counts_only_for_the_same_file_and_from_a_protected_cache() {
        let (parent, mut file) = (tempfile::tempdir().unwrap(), tempfile::tempfile().unwrap());
        let directory = parent.path().join("state");
        let known = [(stamp(&file.metadata().unwrap()), "cached".to_owned())].into();
        Digests { known, has_grown: true, ..Digests::load(&directory) }.save().unwrap();
        let mut digests = Digests::load(&directory);
        assert_eq!(digests.of(&file, Algorithm::Md5).unwrap(), "cached");
        assert_eq!(digests.of(&file, Algorithm::Sha1).unwrap(), "da39a3ee5e6b4b0d3255bfef95601890afd80709");
        fs::set_permissions(&directory, fs::Permissions::from_mode(0o777)).unwrap();
        assert_eq!(
            Digests::load(&directory).of(&file, Algorithm::Md5).unwrap(),
            "d41d8cd98f00b204e9800998ecf8427e"
        );
        file.write_all(b"abc").unwrap();
        assert_eq!(digests.of(&file, Algorithm::Md5).unwrap(), "900150983cd24fb0d6963f7d28e17f72");
    }
}
