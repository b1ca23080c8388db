//! Stores witness cosignatures, without needing the log's private key.

use std::path::Path;

use suture_audit_log::SignedCheckpoint;

use crate::error::Error;
use crate::layout::Layout;
use crate::log::{LOCK_WAIT_MAX, lock, publish};
use crate::reader::read_checkpoint;
use crate::settings::Settings;

/// Merges the signatures of `signed` into the identical newest checkpoint in `directory`, and
/// returns the result. Verify them with [`suture_audit_log::Policy::judge_signatures`].
///
/// # Errors
/// The log has a different checkpoint by now, is busy, or cannot be written.
pub fn add_signatures(directory: &Path, signed: &SignedCheckpoint) -> Result<SignedCheckpoint, Error> {
    let layout = Layout::new(directory);
    let key = Settings::read_from(&layout)?.vkey;
    let _lock = lock(&layout, LOCK_WAIT_MAX)?;
    let missing = || Error::NotALog { directory: directory.to_owned(), missing: "public/checkpoint" };
    let mut newest = read_checkpoint(&layout)?.ok_or_else(missing)?;
    let size = newest.checkpoint().size;
    if !newest.add_signatures_of(signed) {
        return Err(Error::GoneOn { signed: signed.checkpoint().size, size });
    }
    // Check that the result still parses, because a note limits its number of signatures.
    let is_readable = SignedCheckpoint::parse(newest.to_string().as_bytes()).is_ok_and(|read| read == newest);
    if !is_readable || !newest.is_signed_by(&key) {
        let what = "would not be a checkpoint of the log any more".to_owned();
        return Err(Error::Damaged { path: layout.checkpoint(), what });
    }
    publish(&layout, &newest)?;
    Ok(newest)
}
