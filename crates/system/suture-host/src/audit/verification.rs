//! Verifies a log, an export or a proof, with public keys alone.

use std::fs::File;
use std::io::{BufReader, Read as _};
use std::path::Path;

use suture_audit_log::{
    Acceptance, Auditor, ConsistencyFile, Entry, ExportReader, ExportRecord, Finding, Policy, ProofFile,
    SignedCheckpoint, Time, Verdict,
};
use suture_audit_store::{AuditError, Error, Reader};

use super::record::unusable;
use crate::Failure;

/// What holds, and on whose signatures.
pub struct Verified {
    /// The newest checkpoint of the file.
    pub checkpoint: SignedCheckpoint,
    /// Its witnesses.
    pub acceptance: Acceptance,
    /// What the file proves.
    pub what: What,
}

/// What a file proves.
pub enum What {
    /// All entries are as they were signed. The last one has this time.
    Log(Option<Time>),
    /// The log has this entry at this index.
    Entry(u64, Box<Entry>),
    /// The log has only grown since a known checkpoint.
    Consistency,
}

impl Verified {
    fn of_log(Verdict { checkpoint, acceptance, last_time, .. }: Verdict) -> Self {
        Self { checkpoint, acceptance, what: What::Log(last_time) }
    }
}

/// Why nothing was verified.
pub enum NotVerified {
    /// The log is not as it was signed.
    Found(Finding),
    /// It could not be checked, or a proof is wrong.
    Failure(Failure),
}

impl From<Finding> for NotVerified {
    fn from(finding: Finding) -> Self {
        Self::Found(finding)
    }
}

impl From<Failure> for NotVerified {
    fn from(failure: Failure) -> Self {
        Self::Failure(failure)
    }
}

/// Refuses an export unless all of its entries are as they were signed.
pub fn require_signed(path: &Path, bytes: &[u8], policy: &Policy) -> Result<(), Failure> {
    export(path, bytes, policy, Vec::new()).map(drop).map_err(|error| match error {
        NotVerified::Found(finding) => mismatch(&finding, path),
        NotVerified::Failure(failure) => failure,
    })
}

/// The refusal of a file with this finding.
pub fn mismatch(finding: &Finding, path: &Path) -> Failure {
    Failure::refused(format!("`{}` does not match its signatures", path.display()))
        .why(finding)
        .help(finding.help())
}

/// Verifies a log, an export or a proof. `since` has checkpoints that were seen before.
pub fn verify(path: &Path, policy: &Policy, since: Vec<SignedCheckpoint>) -> Result<Verified, NotVerified> {
    if path.is_dir() {
        let reader = Reader::open(path).map_err(|error| unusable(path, &error))?;
        return match suture_audit_store::audit(&reader, policy, since) {
            Ok(verdict) => Ok(Verified::of_log(verdict)),
            Err(AuditError::Found(finding)) => Err(finding.into()),
            Err(AuditError::Unreadable(error @ (Error::Damaged { .. } | Error::Text { .. }))) => {
                let what = format!("`{}` does not match its signatures", path.display());
                Err(Failure::refused(what).why(&error).help(error.help()).into())
            }
            Err(AuditError::Unreadable(error)) => Err(unusable(path, &error).into()),
        };
    }
    let unreadable = |error: &dyn std::fmt::Display| {
        Failure::usage(format!("`{}` can't be read", path.display())).why(&error)
    };
    let mut file = File::open(path).map_err(|error| unreadable(&error))?;
    let mut begin = Vec::new();
    let limit = suture_audit_log::PROOF_BYTES_MAX as u64 + 1;
    file.by_ref().take(limit).read_to_end(&mut begin).map_err(|error| unreadable(&error))?;
    if ProofFile::is_one(&begin) {
        return inclusion(path, &begin, policy);
    }
    if ConsistencyFile::is_one(&begin) {
        return consistency(path, &begin, policy, &since);
    }
    export(path, BufReader::new(begin.as_slice().chain(file)), policy, since)
}

/// Verifies an export in one pass, with one entry in memory at a time.
fn export(
    path: &Path,
    source: impl std::io::BufRead,
    policy: &Policy,
    since: Vec<SignedCheckpoint>,
) -> Result<Verified, NotVerified> {
    let unreadable = |error: suture_audit_log::ExportError| {
        let failure =
            Failure::usage(format!("`{}` is not an export that can be read", path.display())).why(&error);
        match &error {
            suture_audit_log::ExportError::Text(text) => failure.help(text.help()),
            suture_audit_log::ExportError::Io(_) => failure,
        }
    };
    let mut reader = ExportReader::new(source).map_err(unreadable)?;
    let mut auditor = Auditor::new(policy, since)?;
    while let Some(record) = reader.next_record().map_err(unreadable)? {
        match record {
            ExportRecord::Entry { index, leaf, entry } => drop(auditor.numbered_entry(index, &entry, leaf)?),
            ExportRecord::Checkpoint(signed) => auditor.checkpoint(*signed)?,
        }
    }
    Ok(Verified::of_log(auditor.finish()?))
}

/// Verifies an inclusion proof, which carries its entry as extra data.
fn inclusion(path: &Path, bytes: &[u8], policy: &Policy) -> Result<Verified, NotVerified> {
    let wrong = || Failure::refused(format!("`{}` proves nothing", path.display()));
    let proof = ProofFile::parse(bytes).map_err(|error| unparsed(path, &error))?;
    let acceptance = policy.judge(&proof.checkpoint).map_err(Finding::from)?;
    let bytes = proof.extra.as_deref().ok_or_else(|| wrong().why("the entry is not in it"))?;
    proof.verify(bytes).map_err(|error| wrong().why(&format!("entry {}: {error}", proof.index)))?;
    let entry = Entry::parse(bytes).map_err(|why| Finding::Malformed { index: proof.index, why })?;
    Ok(Verified { checkpoint: proof.checkpoint, acceptance, what: What::Entry(proof.index, entry.into()) })
}

fn consistency(
    path: &Path,
    bytes: &[u8],
    policy: &Policy,
    since: &[SignedCheckpoint],
) -> Result<Verified, NotVerified> {
    let proof = ConsistencyFile::parse(bytes).map_err(|error| unparsed(path, &error))?;
    let acceptance = policy.judge(&proof.checkpoint).map_err(Finding::from)?;
    let old = since.iter().find(|kept| kept.checkpoint().size == proof.old_size).ok_or_else(|| {
        Failure::usage(format!(
            "`{}` continues from {} entries, which is not known",
            path.display(),
            proof.old_size
        ))
        .help("name the checkpoint of that size with --since")
    })?;
    policy.judge_signatures(old).map_err(Finding::from)?;
    proof
        .verify(old.checkpoint().root)
        .map_err(|error| Failure::refused(format!("`{}` proves nothing", path.display())).why(&error))?;
    Ok(Verified { checkpoint: proof.checkpoint, acceptance, what: What::Consistency })
}

fn unparsed(path: &Path, error: &suture_audit_log::TextError) -> Failure {
    Failure::usage(format!("`{}` can't be used", path.display())).why(error).help(error.help())
}
