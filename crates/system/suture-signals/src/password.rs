//! Reads a password from its file, anew for each login.

use std::io::{self, Read as _};
use std::path::Path;

const BYTES_MAX: u64 = 4096;

pub(crate) fn read(path: &Path) -> Result<String, String> {
    let text = || -> io::Result<String> {
        let mut bytes = Vec::new();
        crate::inside::open(path)?.take(BYTES_MAX).read_to_end(&mut bytes)?;
        Ok(suture_text::decoded(&bytes).map_err(io::Error::other)?.trim_end_matches(['\r', '\n']).to_owned())
    };
    text().map_err(|error| format!("{}: {error}", path.display()))
}
