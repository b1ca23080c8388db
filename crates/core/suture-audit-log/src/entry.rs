//! A log entry: one operation with its actor, subjects, time and outcome.
//!
//! An entry is canonical JSON (RFC 8785): sorted keys, no spaces, no floats, no empty fields.
//! Struct fields are declared in sorted order because they are serialized in that order. Parsing
//! re-encodes and compares, so an entry has exactly the bytes that the tree hashes.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use thiserror::Error;

use crate::lines::shown;
use crate::time::Time;

/// Longest entry, in bytes: what fits into an entry bundle of C2SP tlog-tiles.
pub const ENTRY_BYTES_MAX: usize = 65_535;
/// Maximum number of subjects of an operation.
const SUBJECTS_MAX: usize = 256;
/// Maximum number of details.
const DETAILS_MAX: usize = 64;
/// Longest word, in bytes: an operation, a kind, a code, the name of a detail.
const WORD_BYTES_MAX: usize = 64;
/// Longest name or id, in bytes.
const NAME_BYTES_MAX: usize = 1024;
/// Largest magnitude that every JSON parser represents exactly (RFC 7493).
const NUMBER_MAX: i64 = (1 << 53) - 1;

/// One operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    /// The operation name: dot-separated words, such as `bundle.create` or `process.apply`.
    pub act: String,
    /// The person or program that performed the operation.
    pub actor: Actor,
    /// Additional named values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub detail: BTreeMap<String, Value>,
    /// How it ended.
    pub outcome: Outcome,
    /// The objects of the operation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subjects: Vec<Subject>,
    /// Version of this format.
    pub v: Version,
    /// When it was done.
    pub when: Time,
}

/// The person or program that performed the operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Actor {
    /// Fingerprint of the key that they acted with, as OpenSSH shows it: `SHA256:…`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Their name.
    pub name: String,
}

/// How an operation ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Outcome {
    /// A code for the cause, such as `busy` or `policy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// Whether it was done.
    pub result: OutcomeResult,
}

/// Whether an operation was done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum OutcomeResult {
    /// It was done.
    Done,
    /// It failed.
    Failed,
    /// A rule, a policy or the target refused it.
    Refused,
}

/// An object of an operation. It has a digest, an id or both.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Subject {
    /// `sha256:` and 64 hexadecimal digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// Its name among its kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The kind of object, such as `bundle`, `case` or `process`.
    pub kind: String,
}

/// A detail value. Floats are excluded because they have too many encodings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Value {
    /// Yes or no.
    Flag(bool),
    /// A whole number between -(2^53 - 1) and 2^53 - 1.
    Number(i64),
    /// A text.
    Text(String),
}

/// Version 1 of the format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Version;

/// Why bytes are not a valid entry, or a value can't be one.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum EntryError {
    /// Longer than a bundle can hold.
    #[error("it has {0} bytes, more than {ENTRY_BYTES_MAX}")]
    TooLong(usize),
    /// Invalid JSON, or JSON that is not an entry.
    #[error("column {column}: {what}")]
    Json {
        /// Column, from 1, in bytes.
        column: usize,
        /// Description of the problem.
        what: String,
    },
    /// A version that is not known here.
    #[error("it is of version {0}, and this program knows version 1")]
    Version(u64),
    /// The encoding is not canonical.
    #[error("it is not in canonical form from byte {0} on")]
    NotCanonical(usize),
    /// A field has a value that it can't have.
    #[error("`{field}`: {what}")]
    Field {
        /// The field name.
        field: &'static str,
        /// Description of the problem.
        what: String,
    },
}

impl Entry {
    /// Reads an entry.
    ///
    /// # Errors
    /// The bytes are not a valid, canonical entry.
    pub fn parse(bytes: &[u8]) -> Result<Self, EntryError> {
        if bytes.len() > ENTRY_BYTES_MAX {
            return Err(EntryError::TooLong(bytes.len()));
        }
        let entry: Self = serde_json::from_slice(bytes).map_err(|error| explain(bytes, &error))?;
        let written = entry.encode()?;
        if written != bytes {
            let same = written.iter().zip(bytes).take_while(|(a, b)| a == b).count();
            return Err(EntryError::NotCanonical(same));
        }
        Ok(entry)
    }

    /// The bytes whose hash goes into the tree.
    ///
    /// # Errors
    /// A field has a value that it can't have.
    pub fn encode(&self) -> Result<Vec<u8>, EntryError> {
        self.validate()?;
        let unwritable = |error: serde_json::Error| EntryError::Json { column: 1, what: error.to_string() };
        let bytes = serde_json::to_vec(self).map_err(unwritable)?;
        if bytes.len() > ENTRY_BYTES_MAX { Err(EntryError::TooLong(bytes.len())) } else { Ok(bytes) }
    }

    fn validate(&self) -> Result<(), EntryError> {
        words("act", &self.act, true)?;
        name("actor.name", &self.actor.name)?;
        self.actor.key.as_deref().map_or(Ok(()), fingerprint)?;
        self.outcome.code.as_deref().map_or(Ok(()), |code| words("outcome.code", code, false))?;
        at_most("subjects", self.subjects.len(), SUBJECTS_MAX)?;
        self.subjects.iter().try_for_each(Subject::validate)?;
        at_most("detail", self.detail.len(), DETAILS_MAX)?;
        self.detail.iter().try_for_each(|(key, value)| {
            words("detail", key, false)?;
            match value {
                Value::Number(number) if number.unsigned_abs() > NUMBER_MAX.unsigned_abs() => {
                    wrong("detail", format!("`{key}` is beyond 2^53, which not every reader can hold"))
                }
                _ => Ok(()),
            }
        })
    }
}

impl Subject {
    fn validate(&self) -> Result<(), EntryError> {
        words("subjects.kind", &self.kind, false)?;
        self.id.as_deref().map_or(Ok(()), |id| name("subjects.id", id))?;
        let Some(digest) = &self.digest else {
            let has_id = self.id.is_some();
            return if has_id { Ok(()) } else { wrong("subjects", "one has neither digest nor id") };
        };
        let hex = digest.strip_prefix("sha256:").unwrap_or_default();
        let is_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        if hex.len() == 64 && hex.bytes().all(is_digit) {
            return Ok(());
        }
        wrong("subjects.digest", format!("`{}` is not `sha256:` and 64 hexadecimal digits", shown(digest)))
    }
}

/// Validates a lower-case word, or dot-separated words if `joined`.
fn words(field: &'static str, text: &str, joined: bool) -> Result<(), EntryError> {
    let is_word = |word: &str| {
        word.starts_with(|c: char| c.is_ascii_lowercase())
            && word
                .bytes()
                .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte))
    };
    let fits = text.len() <= WORD_BYTES_MAX;
    if fits && if joined { text.split('.').all(is_word) } else { is_word(text) } {
        return Ok(());
    }
    let what = format!(
        "`{}` is not a word of at most {WORD_BYTES_MAX} small letters, digits and hyphens",
        shown(text)
    );
    wrong(field, what)
}

fn name(field: &'static str, text: &str) -> Result<(), EntryError> {
    if text.is_empty() || text.len() > NAME_BYTES_MAX || text.contains(char::is_control) {
        let what = format!(
            "`{}` is empty, longer than {NAME_BYTES_MAX} bytes, or has control characters",
            shown(text)
        );
        return wrong(field, what);
    }
    Ok(())
}

fn fingerprint(text: &str) -> Result<(), EntryError> {
    /// Characters of the base64 of a SHA-256 without its padding.
    const LEN: usize = 43;
    let encoded = text.strip_prefix("SHA256:").unwrap_or_default();
    let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/".contains(&byte);
    if encoded.len() == LEN && encoded.bytes().all(is_base64) {
        return Ok(());
    }
    wrong("actor.key", format!("`{}` is not a fingerprint such as `ssh-keygen -l` shows", shown(text)))
}

fn at_most(field: &'static str, count: usize, limit: usize) -> Result<(), EntryError> {
    if count <= limit { Ok(()) } else { wrong(field, format!("there are {count}, more than {limit}")) }
}

fn wrong<T>(field: &'static str, what: impl Into<String>) -> Result<T, EntryError> {
    Err(EntryError::Field { field, what: what.into() })
}

/// Reports an unknown version as such, and any other error with its column.
fn explain(bytes: &[u8], error: &serde_json::Error) -> EntryError {
    #[derive(Deserialize)]
    struct OnlyVersion {
        v: u64,
    }
    match serde_json::from_slice(bytes) {
        Ok(OnlyVersion { v }) if v != 1 => EntryError::Version(v),
        _ => {
            let text = error.to_string();
            let what = text.rsplit_once(" at line ").map_or(text.as_str(), |(what, _)| what);
            EntryError::Json { column: error.column(), what: shown(what) }
        }
    }
}

impl Serialize for Version {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(1)
    }
}

impl<'de> Deserialize<'de> for Version {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match u64::deserialize(deserializer)? {
            1 => Ok(Self),
            other => Err(de::Error::custom(format_args!("version {other}"))),
        }
    }
}
