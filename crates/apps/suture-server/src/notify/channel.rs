//! What webhooks and mail have in common.

use std::fmt::Display;
use std::fs;
use std::path::Path;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use suture_fleet_api::view::LogLine;
use suture_text::page::clean;

/// How long a receiver may take for an answer.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);
/// Longer text is cut. A receiver might refuse it each time, which would hold up all later messages.
const TEXT_CHARS_MAX: usize = 2000;
const FILE_BYTES_MAX: u64 = 1 << 20;

/// A way to deliver messages. Files are read for each one, so a secret can change without a restart.
pub(crate) trait Channel {
    fn check(&self) -> Result<(), String>;
    fn host(&self) -> String;
    /// The whole address. It may contain a secret.
    fn destination(&self) -> String;
    fn send(&self, message: &Message) -> Result<(), String>;
}

pub(crate) struct Message<'a> {
    pub(crate) fleet: &'a str,
    pub(crate) line: &'a LogLine,
}

impl Message<'_> {
    /// The index alone isn't enough: it is used again if the database has lost entries.
    pub(crate) fn id(&self) -> String {
        let LogLine { index, at, kind, .. } = self.line;
        format!(
            "msg_{:.32}",
            hex::encode(Sha256::digest(format!("{} {index} {} {kind}", self.fleet, at.as_second())))
        )
    }

    /// One line without control characters.
    pub(crate) fn text(&self) -> String {
        shortened(&clean(&self.line.text), TEXT_CHARS_MAX)
    }
}

pub(crate) fn shortened(text: &str, chars_max: usize) -> String {
    text.char_indices()
        .nth(chars_max)
        .map_or_else(|| text.to_owned(), |(end, _)| format!("{}...", &text[..end]))
}

/// Reads and parses the text file that the setting `key` names.
pub(crate) fn read<T, E: Display>(
    key: &str,
    path: &Path,
    parse: impl Fn(&str) -> Result<T, E>,
) -> Result<T, String> {
    let failed = |why: &dyn Display| format!("`{key}` `{}`: {why}", path.display());
    if path.metadata().is_ok_and(|file| !file.is_file() || file.len() > FILE_BYTES_MAX) {
        return Err(failed(&"it is not a file of at most 1 MiB"));
    }
    let bytes = fs::read(path).map_err(|error| failed(&error))?;
    parse(&suture_text::decoded(&bytes).map_err(|error| failed(&error))?).map_err(|error| failed(&error))
}

/// Reads `ca_file`. The parsers alone would accept a file without any certificate.
pub(crate) fn read_roots<T, E>(path: &Path, parse: impl Fn(&[u8]) -> Result<T, E>) -> Result<T, String> {
    read("ca_file", path, |pem| {
        let roots = parse(pem.as_bytes()).ok().filter(|_| pem.contains("-----BEGIN CERTIFICATE-----"));
        roots.ok_or("it has no certificate in PEM format")
    })
}
