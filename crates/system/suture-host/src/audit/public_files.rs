//! Reads what auditors and witnesses are given: public keys, policies and checkpoints.

use std::path::Path;

use suture_audit_log::{KeyKind, NOTE_BYTES_MAX, Policy, SignedCheckpoint, VerifierKey};

use crate::{Failure, files};

/// Parses a log's public key, given literally or as a file name.
pub fn log_key(text: &str) -> Result<VerifierKey, Failure> {
    let is_file = !text.contains('+') || Path::new(text).is_file();
    let content = if is_file { files::read_text(Path::new(text), "the key")? } else { text.to_owned() };
    let failure = || {
        let help = "a public key of a log has the form NAME+ID+BASE64, as `suture audit init` prints it";
        Failure::usage(format!("`{text}` is not a public key of a log")).help(help)
    };
    let key: VerifierKey = content.trim().parse().map_err(|error| failure().why(&error))?;
    match key.kind() {
        KeyKind::Note => Ok(key),
        KeyKind::Cosignature => Err(failure().why("it is a witness's")),
    }
}

/// A policy file.
pub fn policy(path: &Path) -> Result<Policy, Failure> {
    let content = files::read_text(path, "the policy")?;
    Policy::parse(content.as_bytes()).map_err(|error| {
        Failure::usage(format!("the policy `{}` can't be used", path.display()))
            .why(&error)
            .help(error.help())
    })
}

/// A checkpoint in a file.
pub fn checkpoint(path: &Path) -> Result<SignedCheckpoint, Failure> {
    let content = files::read_text(path, "the checkpoint")?;
    let content = content.get(..=NOTE_BYTES_MAX).unwrap_or(&content);
    SignedCheckpoint::parse(content.as_bytes()).map_err(|error| {
        Failure::usage(format!("the checkpoint `{}` can't be used", path.display()))
            .why(&error)
            .help(error.help())
    })
}
