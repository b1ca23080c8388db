//! Collects the audit log entries of an operation in progress.
//!
//! ```text
//! begin ─► Act ◄── subjects, key, details: added by the command as it runs
//!           └────► end: the outcome
//! ```
//!
//! A command never opens the log. It adds its subjects to an [`Act`] as soon as it knows them.
//! `suture-audit-log/FORMAT.md` allows only digests, public names and fingerprints. Paths,
//! titles and other free text are never logged.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use suture_audit_log::{Draft, Outcome, Subject, Value};
use suture_bundle::Digest;

use super::interruptions::{EarlyEnd, Recording};
use super::record::{Record, actor};
use crate::{Failure, Note};

/// The outcome code of an interrupted operation.
pub const INTERRUPTED: &str = "interrupted";

/// Most subjects of one entry. An operation with more gets several entries.
const SUBJECTS_MAX: usize = 128;
/// Longest name of a subject, in bytes.
const NAME_BYTES_MAX: usize = 256;

/// An operation in progress. Without an audit log, its details are discarded.
pub struct Act {
    facts: Mutex<ActFacts>,
    pub(super) recording: Mutex<Recording>,
    pub(super) early_end: Mutex<EarlyEnd>,
    /// Whether the process ends with this operation, and may therefore keep its signal handlers.
    pub(super) ends_process: bool,
}

#[derive(Default)]
struct ActFacts {
    name: String,
    keys: Vec<String>,
    subjects: Vec<Subject>,
    detail: BTreeMap<String, Value>,
    code: Option<&'static str>,
    each: Vec<Draft>,
}

impl Act {
    /// Creates an operation that is not logged.
    pub fn unrecorded() -> Arc<Self> {
        Self::new("", true)
    }

    /// Writes a pending record for the operation `name`, if the environment names a log. If that
    /// fails, only a rollback may proceed. From here on, interruptions are logged too.
    pub fn begin(name: &str, is_rollback: bool, note: Note<'_>) -> Result<Arc<Self>, Failure> {
        let act = Self::new(name, true);
        let known = act.entries(&Outcome::failed(INTERRUPTED));
        let record =
            if is_rollback { Record::begin_rollback(&known, note) } else { Record::begin(&known, note)? };
        if let Some(record) = record {
            *act.recording() = Recording::Open(record);
            act.watch()?;
        }
        Ok(act)
    }

    /// Logs one operation of a process that keeps running, and leaves its signal handling as it is.
    pub fn within<T>(
        name: &str,
        note: Note<'_>,
        work: impl FnOnce(&Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let act = Self::new(name, false);
        if let Some(record) = Record::begin(&act.entries(&Outcome::failed(INTERRUPTED)), note)? {
            *act.recording() = Recording::Open(record);
        }
        let result = work(&act);
        let done = Outcome { code: act.code().map(str::to_owned), ..Outcome::done() };
        act.end(&result.as_ref().map_or_else(Failure::outcome, |_| done))?;
        result
    }

    fn new(name: &str, ends_process: bool) -> Arc<Self> {
        let facts = ActFacts { name: name.to_owned(), ..ActFacts::default() };
        Arc::new(Self {
            facts: Mutex::new(facts),
            recording: Mutex::new(Recording::Closed),
            early_end: Mutex::default(),
            ends_process,
        })
    }

    /// Renames the operation, once more is known than the arguments showed.
    pub fn is_called(&self, name: String) {
        self.facts().name = name;
        self.note();
    }

    /// Adds the fingerprint of a signing key.
    pub fn by(&self, key: &str) {
        let mut facts = self.facts();
        if facts.keys.iter().all(|known| known != key) {
            facts.keys.push(key.to_owned());
        }
        drop(facts);
        self.note();
    }

    /// Adds a subject. Call it before acting, so that the subject is recorded even if this process
    /// is killed.
    pub fn on(&self, subject: Subject) {
        self.on_each([subject]);
    }

    /// Adds several subjects.
    pub fn on_each(&self, subjects: impl IntoIterator<Item = Subject>) {
        let mut facts = self.facts();
        for subject in subjects {
            let subject = Subject { id: subject.id.as_deref().map(shown), ..subject };
            if !facts.subjects.contains(&subject) {
                facts.subjects.push(subject);
            }
        }
        drop(facts);
        self.note();
    }

    /// Replaces the subject of the same kind. A changed digest is kept as the detail `before`.
    pub fn became(&self, subject: Subject) {
        let mut facts = self.facts();
        let old = facts.subjects.iter().position(|known| known.kind == subject.kind);
        let old = old.map(|at| facts.subjects.remove(at));
        let before = old.and_then(|old| old.digest).filter(|digest| subject.digest.as_ref() != Some(digest));
        facts.detail.extend(before.map(|digest| ("before".to_owned(), Value::Text(digest))));
        drop(facts);
        self.on(subject);
    }

    /// Adds a numeric detail.
    pub fn count(&self, name: &str, number: usize) {
        // No count comes near the limit.
        self.set_detail(name, Value::Number(u32::try_from(number).unwrap_or(u32::MAX).into()));
    }

    /// Adds a boolean detail.
    pub fn flag(&self, name: &str, flag: bool) {
        self.set_detail(name, Value::Flag(flag));
    }

    /// Adds a detail whose value is a keyword.
    pub fn word(&self, name: &str, word: &str) {
        self.set_detail(name, Value::Text(word.to_owned()));
    }

    /// Sets the outcome code, for an operation that ends without a [`Failure`].
    pub fn ends(&self, code: &'static str) {
        self.facts().code = Some(code);
    }

    /// Logs `entries`, one per affected object, instead of the default entry.
    pub fn set_entries(&self, entries: Vec<Draft>) {
        self.facts().each = entries;
    }

    fn set_detail(&self, name: &str, value: Value) {
        self.facts().detail.insert(name.to_owned(), value);
        self.note();
    }

    fn facts(&self) -> MutexGuard<'_, ActFacts> {
        self.facts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The code set with [`Self::ends`].
    pub fn code(&self) -> Option<&'static str> {
        self.facts().code
    }

    /// Builds the log entries.
    pub(super) fn entries(&self, outcome: &Outcome) -> Vec<Draft> {
        let facts = self.facts();
        if !facts.each.is_empty() {
            return facts.each.clone();
        }
        let mut subjects = facts.subjects.clone();
        if facts.keys.len() > 1 {
            subjects.extend(facts.keys.iter().map(|key| Subject::id("key", key)));
        }
        let mut actor = actor();
        actor.key = facts.keys.first().cloned();
        let entry = |subjects: &[Subject]| Draft {
            act: facts.name.clone(),
            actor: actor.clone(),
            subjects: subjects.to_vec(),
            outcome: outcome.clone(),
            detail: facts.detail.clone(),
        };
        if subjects.is_empty() {
            vec![entry(&[])]
        } else {
            subjects.chunks(SUBJECTS_MAX).map(entry).collect()
        }
    }
}

/// A subject that is identified by the digest of its content.
pub fn content(kind: &str, bytes: &[u8]) -> Subject {
    Subject::digest(kind, &Digest::of(bytes).to_string())
}

/// Removes control characters from a name and truncates it to fit an entry.
fn shown(name: &str) -> String {
    let shown: String = name.chars().filter(|c| !c.is_control()).collect();
    let end = (0..=NAME_BYTES_MAX.min(shown.len())).rev().find(|end| shown.is_char_boundary(*end));
    match &shown[..end.unwrap_or(0)] {
        "" => "?".to_owned(),
        shown => shown.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn act() -> Arc<Act> {
        Act::new("test.act", true)
    }

    #[test]
    fn many_subjects_are_split_over_entries() {
        let act = act();
        for number in 0..300 {
            act.on(Subject::id("target", format!("{number}-{}\n", "é".repeat(400))));
        }
        act.by("SHA256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa");
        let entries = act.entries(&Outcome::done());
        assert_eq!(entries.iter().map(|entry| entry.subjects.len()).collect::<Vec<_>>(), [128, 128, 44]);
        for entry in entries {
            let when = suture_audit_log::Time::from_unix_ms(0).unwrap();
            assert!(entry.at(when).encode().is_ok());
        }
    }

    #[test]
    fn a_changed_subject_keeps_its_old_digest() {
        let act = act();
        act.on(content("case", b"old"));
        act.became(content("case", b"new"));
        let entry = act.entries(&Outcome::done()).remove(0);
        assert_eq!(entry.subjects, [content("case", b"new")]);
        assert_eq!(entry.detail["before"], Value::Text(content("case", b"old").digest.unwrap()));
    }

    #[test]
    fn all_signing_keys_are_logged() {
        let act = act();
        act.by("SHA256:one");
        act.by("SHA256:two");
        act.by("SHA256:one");
        let entry = act.entries(&Outcome::done()).remove(0);
        assert_eq!(entry.actor.key.as_deref(), Some("SHA256:one"));
        assert_eq!(entry.subjects, [Subject::id("key", "SHA256:one"), Subject::id("key", "SHA256:two")]);
    }
}
