//! Sends a file without holding it in memory, with a digest that its receiver checks.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use digest_io::IoWrapper;
use sha2::{Digest as _, Sha256};

/// The header of RFC 9530 with the SHA-256 of a body.
pub const CONTENT_DIGEST: &str = "content-digest";

/// The value of [`CONTENT_DIGEST`].
pub(crate) fn content_digest(mut content: impl Read) -> io::Result<String> {
    let mut hash = IoWrapper(Sha256::new());
    io::copy(&mut content, &mut hash)?;
    Ok(format!("sha-256=:{}:", STANDARD.encode(hash.0.finalize())))
}

/// Reads a file from its start. Each copy has a position of its own, so a request can be repeated.
#[derive(Clone)]
pub(crate) struct FromStart(Arc<File>, u64);

impl FromStart {
    pub(crate) fn new(file: File) -> Self {
        Self(Arc::new(file), 0)
    }
}

impl Read for FromStart {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(buffer, self.1).inspect(|len| self.1 += *len as u64)
    }
}
