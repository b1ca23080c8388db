//! Cosigns a log that has only grown, and takes the cosignatures of others into one.

use std::path::Path;

use suture_audit_log::{Acceptance, Cosigned, Policy, SignedCheckpoint, VerifierKey, tree, verify};
use suture_audit_store::Reader;
use suture_text::page::grouped;

use super::log_key::LogKey;
use super::public_files::checkpoint;
use super::record::unusable;
use crate::{Failure, files};

/// Cosigns the newest checkpoint, and keeps it in the witness's `state`. Also returns the size of the one before.
pub fn cosign(
    reader: &Reader,
    policy: &Policy,
    (key, vkey): (&LogKey, &VerifierKey),
    state: &Path,
) -> Result<(SignedCheckpoint, u64), Failure> {
    let mut newest = reader.checkpoint().clone();
    policy.judge_signatures(&newest).map_err(|error| {
        Failure::refused("the newest checkpoint can't be witnessed")
            .why(&error)
            .help("give the key of this log")
    })?;
    let since = check_consistency(state, vkey, &newest, reader)?;
    let now_s = u64::try_from(jiff::Timestamp::now().as_second()).unwrap_or(0);
    newest.cosign(key, now_s).map_err(|error| Failure::unexpected("nothing was signed").why(&error))?;
    // Save the state before the cosignature is released.
    files::write(state, newest.to_string().as_bytes())?;
    Ok((newest, since))
}

/// Checks that `newest` is consistent with the last checkpoint that this witness cosigned. Returns
/// the size of that checkpoint.
fn check_consistency(
    file: &Path,
    vkey: &VerifierKey,
    newest: &SignedCheckpoint,
    reader: &Reader,
) -> Result<u64, Failure> {
    if !files::may_exist(file) {
        return Ok(0);
    }
    let state = checkpoint(file)?;
    let (old, new) = (state.checkpoint(), newest.checkpoint());
    if !matches!(state.cosignature_of(vkey), Cosigned::At(_)) || old.origin != new.origin {
        return Err(Failure::usage(format!(
            "`{}` is not the state of this witness for this log",
            file.display()
        ))
        .why("it has no cosignature of its key, or is of another log")
        .help("each witness keeps a state of its own for each log"));
    }
    let refused = |why: &dyn std::fmt::Display| {
        let what =
            format!("the log is not consistent with the {} entries that were witnessed", grouped(old.size));
        Failure::refused(what)
            .why(&why)
            .help("keep the state file and a copy of the log: together they prove it")
    };
    if old.size > new.size {
        return Err(refused(&format!("it has {} entries now", grouped(new.size))));
    }
    let hashes = tree::consistency(old.size, new.size, &mut reader.nodes())
        .map_err(|error| Failure::usage("the log can't be read").why(&error).help(error.help()))?;
    verify::consistency((old.size, old.root), (new.size, new.root), &hashes)
        .map_err(|error| refused(&error))?;
    Ok(old.size)
}

/// Adds the cosignatures in a file to the log. Returns its newest checkpoint with all witnesses.
pub fn take_cosignatures(
    directory: &Path,
    policy: &Policy,
    file: &Path,
) -> Result<(SignedCheckpoint, Acceptance), Failure> {
    let signed = checkpoint(file)?;
    let refused = || Failure::refused(format!("`{}` is not taken into the log", file.display()));
    // A forged signature under a known witness's name would invalidate the checkpoint.
    let acceptance = policy.judge_signatures(&signed).map_err(|error| refused().why(&error))?;
    if acceptance.witnesses.is_empty() {
        return Err(refused().why("it has no cosignature of a witness in the policy"));
    }
    let newest = suture_audit_store::add_signatures(directory, &signed)
        .map_err(|error| unusable(directory, &error))?;
    let acceptance = policy.judge_signatures(&newest).map_err(|error| refused().why(&error))?;
    Ok((newest, acceptance))
}
