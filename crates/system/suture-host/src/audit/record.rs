//! Writes operations to the audit log that the environment names, if any.
//!
//! [`Record::begin`] runs *before* the operation, which doesn't start if the log is unusable. It
//! writes a pending record, which survives if this process is killed. [`Record::end`] logs the
//! outcome. Only a rollback proceeds despite a broken log ([`Record::begin_rollback`]). An
//! [`Act`](super::Act) makes these calls.

use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_audit_log::{Actor, Draft, Outcome, OutcomeResult, Time};
use suture_audit_store::{Log, Pending, Settings, Unusable};

use super::log_key::LogKey;
use crate::{Failure, Note};

/// Names the directory of the log.
const DIRECTORY_VARIABLE: &str = "SUTURE_AUDIT_DIR";
/// Names the log's private key, where it is not the one in `log.toml`: its file, or `agent:` and
/// the name of an agent's key.
const KEY_VARIABLE: &str = "SUTURE_AUDIT_KEY";
/// The longest wait for the log's lock after a rollback or an interruption. On a timeout the
/// pending record stays.
const SHORT_WAIT_MAX: Duration = Duration::from_secs(5);
/// The help text for a file in `pending/` that is not a valid record.
pub const UNUSABLE_HELP: &str =
    "it may be the only trace of an operation; `suture help audit-log` says what to do";

/// The record of an operation in progress.
pub struct Record {
    directory: PathBuf,
    /// `None` for a rollback, which loads the log and its key only when it ends.
    key: Option<LogKey>,
    /// `None` if a rollback proceeds without a pending record.
    pending: Option<Pending>,
}

impl Record {
    /// Writes `acts` as a pending record, if the environment names a log. A bad log or clock fails
    /// here, before the operation starts. Pending records of dead processes are logged first.
    pub fn begin(acts: &[Draft], note: Note<'_>) -> Result<Option<Self>, Failure> {
        let Some(directory) = directory_of_environment() else { return Ok(None) };
        let key = signing_key(&directory)?;
        let begun = Log::open(&directory, &key).and_then(|mut log| {
            let now = now()?;
            warn(&log.settle(now, &key)?.unusable, note);
            log.begin(now, acts)
        });
        let pending = begun.map_err(|error| unusable(&directory, &error))?;
        Ok(Some(Self { directory, key: Some(key), pending: Some(pending) }))
    }

    /// Like [`Self::begin`], for a rollback. It doesn't check the log, and only warns on failure.
    pub fn begin_rollback(acts: &[Draft], note: Note<'_>) -> Option<Self> {
        let directory = directory_of_environment()?;
        let noted = now().and_then(|now| Pending::begin(&directory, now, acts));
        let pending = noted.map_err(|error| go_on_without(&unusable(&directory, &error), note)).ok();
        Some(Self { directory, key: None, pending })
    }

    /// Updates the pending record, which is logged later if this process dies.
    pub fn note(&self, acts: &[Draft]) {
        if let Some(Err(error)) = self.pending.as_ref().map(|pending| pending.note(acts)) {
            // The earlier pending record remains, and the full entry is logged at the end.
            tracing::debug!("{error}");
        }
    }

    /// Logs the outcome as one batch, which is on disk on return. After an interruption it waits
    /// less for the lock.
    pub fn end(&self, acts: &[Draft], outcome: &Outcome, was_interrupted: bool) -> Result<(), Failure> {
        // If appending fails, the pending record still has the outcome.
        if let (Some(pending), Ok(now)) = (&self.pending, now()) {
            let _ = pending.end(now, acts);
        }
        let recorded = match &self.key {
            Some(key) => {
                let wait_max =
                    if was_interrupted { SHORT_WAIT_MAX } else { suture_audit_store::LOCK_WAIT_MAX };
                let log = Log::open_within(&self.directory, key, wait_max);
                log.and_then(|log| self.append(log, acts, key))
                    .map_err(|error| (error.to_string(), error.help()))
            }
            None => self.catch_up(acts),
        };
        recorded.map_err(|(why, help)| {
            let ended = match outcome.result {
                OutcomeResult::Done => "the operation was carried out",
                OutcomeResult::Refused => "the act was refused",
                OutcomeResult::Failed => "the act has failed",
            };
            let what = format!("{ended}, and is not in the audit log `{}`", self.directory.display());
            let (what, then) = match &self.pending {
                Some(_) => {
                    (format!("{what} yet"), "it is saved as a pending record, and the next act adds it")
                }
                None => (what, "there is no other record of it: keep this answer for whoever audits"),
            };
            Failure::unexpected(what).why(&why).help(format!("{help}; {then}"))
        })
    }

    /// Appends the entries. The time is read under the lock, since others may have appended during
    /// the wait.
    fn append(&self, mut log: Log, acts: &[Draft], key: &LogKey) -> Result<(), suture_audit_store::Error> {
        let now = now()?;
        match &self.pending {
            Some(pending) => log.finish(now, acts, key, pending).map(drop),
            None => log.append(now, acts, key).map(drop),
        }
    }

    /// Loads the key and the log, which a rollback skipped, and appends. An error holds the cause
    /// and the remedy.
    fn catch_up(&self, acts: &[Draft]) -> Result<(), (String, &'static str)> {
        let key = signing_key(&self.directory);
        let key = key.map_err(|failure| (failure.in_one_line(), "check the log and its key"))?;
        let recorded = Log::open_within(&self.directory, &key, SHORT_WAIT_MAX).and_then(|mut log| {
            for unusable in log.settle(now()?, &key)?.unusable {
                tracing::warn!("{unusable}; {UNUSABLE_HELP}");
            }
            self.append(log, acts, &key)
        });
        recorded.map_err(|error| (error.to_string(), error.help()))
    }
}

/// Warns that a rollback proceeds although the log is unusable.
fn go_on_without(failure: &Failure, note: Note<'_>) {
    note(&format!("{}; the patch is switched off or removed all the same", failure.in_one_line()));
}

/// Warns about pending records that can't be added to the log.
pub fn warn(unusable: &[Unusable], note: Note<'_>) {
    for unusable in unusable {
        note(&format!("{unusable}; {UNUSABLE_HELP}"));
    }
}

/// The log that the environment names.
pub fn directory_of_environment() -> Option<PathBuf> {
    std::env::var_os(DIRECTORY_VARIABLE).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// The private key of the log in `directory`.
pub fn signing_key(directory: &Path) -> Result<LogKey, Failure> {
    let settings = Settings::read(directory).map_err(|error| unusable(directory, &error))?;
    let named = std::env::var_os(KEY_VARIABLE).filter(|value| !value.is_empty()).map(PathBuf::from);
    let path = named.or(settings.key_file).ok_or_else(|| {
        Failure::usage(format!("the audit log `{}` has no key to sign with", directory.display()))
            .help(format!("name its private key with {KEY_VARIABLE}: a file, or `agent:NAME`"))
    })?;
    LogKey::of_log(&path, settings.vkey.name())
}

/// The user who runs this process.
pub fn actor() -> Actor {
    let uid = suture_os::process::effective_uid();
    let name = suture_process::user_name(uid);
    Actor { key: None, name: name.unwrap_or_else(|| format!("uid {uid}")) }
}

/// The current time.
pub fn now() -> Result<Time, suture_audit_store::Error> {
    Ok(Time::from_unix_ms(jiff::Timestamp::now().as_millisecond())?)
}

/// The failure for an unusable log. It counts as bad input, except for I/O errors and lock
/// timeouts.
pub fn unusable(directory: &Path, error: &suture_audit_store::Error) -> Failure {
    let what = format!("the audit log `{}` can't be used", directory.display());
    let failure = match error {
        suture_audit_store::Error::Io { .. } | suture_audit_store::Error::Busy { .. } => {
            Failure::unexpected(what)
        }
        _ => Failure::usage(what),
    };
    failure.why(error).help(error.help())
}
