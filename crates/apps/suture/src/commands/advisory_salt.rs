//! The salt of a commitment to an advisory. It is stored beside the advisory as 64 hex digits, and
//! stays secret until both are published.

use std::path::{Path, PathBuf};

use suture_host::Failure;
use suture_host::files;
use suture_host::trust::statement_file;
use suture_trust::Digest;

/// The path of the salt file for `advisory`.
pub(crate) fn beside(advisory: &Path) -> PathBuf {
    statement_file::with_suffix(advisory, ".salt")
}

/// The content of the file.
pub(crate) fn to_text(salt: &[u8; 32]) -> String {
    // A salt has the same length and encoding as a digest.
    format!("{}\n", Digest::from(*salt))
}

/// The salt in a file.
pub(crate) fn read(path: &Path) -> Result<[u8; 32], Failure> {
    let text = files::read_text(path, "the salt")?;
    let salt = text.trim().parse::<Digest>().map(|salt| *salt.as_bytes());
    salt.map_err(|_| {
        Failure::usage(format!("the salt `{}` can't be used", path.display()))
            .why("64 lower-case hex digits are expected")
            .help("`suture sign --statement committed` wrote it beside the advisory")
    })
}
