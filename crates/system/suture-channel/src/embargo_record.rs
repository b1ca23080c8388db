//! The publisher's private records of embargoed bundles.
//!
//! ```text
//! embargo/HEX/record.json   name, disclosure time, recipients, digests
//! embargo/HEX/NAME          the bundle in the clear, and the statements about it beside it
//! ```
//!
//! An embargo holds until its disclosure time, so a record outlives the removal of its bundle.
//! `reveal` and `remove --early` end it. A publication deletes the record once neither the bundle
//! nor its case is secret. If a record is unreadable, the subject and the end of its embargo are
//! unknown.
//!
//! The policy is checked against the plaintext here, while `content/sealed.HEX` is published. The
//! record ties them together with digests.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::limits::FILE_LEN_MAX;
use crate::name::{self, Kind, STATEMENTS};
use crate::padded_archive::Packed;
use crate::{ChannelDir, ChannelError, Rejection, channel_dir, directories, metadata};

/// The record of an embargoed bundle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EmbargoRecord {
    schema: u32,
    /// Name of the bundle.
    pub(crate) name: String,
    /// The disclosure time.
    pub(crate) until: Timestamp,
    /// The recipients who may read the bundle before then.
    pub(crate) recipients: Vec<String>,
    /// The bundle, and the statements about it.
    pub(crate) files: Vec<SealedFile>,
    /// SHA-256 of the ciphertext.
    encrypted_sha256: String,
    /// The state of an embargo.
    pub(crate) state: EmbargoState,
}

/// The state of an embargo.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum EmbargoState {
    /// It holds until its time.
    Holds,
    /// It was revealed, or ended early. The next publication checks whether its case is still
    /// embargoed.
    Ended,
    /// Another record covers the same bytes. This one is kept only for its list of recipients.
    Replaced,
}

/// A plaintext file of an embargoed bundle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SealedFile {
    pub(crate) name: String,
    sha256: String,
}

/// A bundle that is in the channel under embargo, or was.
#[derive(Debug, Clone)]
pub(crate) struct EmbargoEntry {
    /// The opaque public name.
    pub(crate) opaque: String,
    /// Whether the next publication contains it.
    pub(crate) in_content: bool,
    /// The record, or why it can't be read.
    pub(crate) record: Result<EmbargoRecord, String>,
}

const SCHEMA: u32 = 2;
const RECORD: &str = "record.json";
/// Longest record, in bytes: the recipients are in it.
const RECORD_LEN_MAX: u64 = 1 << 20;
/// Prefix of a record's directory while it is being written.
const UNFINISHED: &str = ".new-";

impl EmbargoRecord {
    /// Creates the record of `files` (the bundle first) and their ciphertext.
    pub(crate) fn of(files: &[Packed], sealed: &[u8], until: Timestamp, recipients: Vec<String>) -> Self {
        let named =
            files.iter().map(|file| SealedFile { name: file.name.clone(), sha256: sha256(&file.content) });
        Self {
            schema: SCHEMA,
            name: files.first().map_or_default(|bundle| bundle.name.clone()),
            until,
            recipients,
            files: named.collect(),
            encrypted_sha256: sha256(sealed),
            state: EmbargoState::Holds,
        }
    }

    /// Whether it must not become public before its time.
    pub(crate) fn holds(&self) -> bool {
        self.state == EmbargoState::Holds
    }

    /// SHA-256 of the bundle, in hexadecimal digits.
    pub(crate) fn bundle_sha256(&self) -> &str {
        let bundle = self.files.iter().find(|file| file.name == self.name);
        bundle.map_or("", |file| &file.sha256)
    }

    /// The bundle and the statements about it.
    pub(crate) fn read(
        &self,
        dir: &ChannelDir,
        opaque: &str,
    ) -> Result<(Vec<u8>, Option<Vec<u8>>), ChannelError> {
        let mut files = self.files(dir, opaque).map_err(|why| unknown(&[(opaque.to_owned(), why)]))?;
        let statements = format!("{}{STATEMENTS}", self.name);
        let mut take = |name: &str| {
            let at = files.iter().position(|file| file.name == name);
            at.map(|at| files.swap_remove(at).content)
        };
        Ok((take(&self.name).unwrap_or_default(), take(&statements)))
    }

    /// Reads the plaintext files and checks their digests.
    pub(crate) fn files(&self, dir: &ChannelDir, opaque: &str) -> Result<Vec<Packed>, String> {
        let directory = dir.embargo().join(opaque);
        let read = |file: &SealedFile| {
            let content = channel_dir::read(&directory.join(&file.name), FILE_LEN_MAX)
                .map_err(|error| error.to_string())?;
            let content = content.ok_or_else(|| format!("`{}` is gone", file.name))?;
            let is_same = sha256(&content) == file.sha256;
            let packed = Packed { name: file.name.clone(), content };
            is_same.then_some(packed).ok_or_else(|| format!("`{}` is not what was put in", file.name))
        };
        self.files.iter().map(read).collect()
    }

    /// Checks the plaintext and the staged ciphertext against the recorded digests.
    fn check(&self, dir: &ChannelDir, entry: &EmbargoEntry) -> Result<(), String> {
        self.files(dir, &entry.opaque)?;
        let target = Kind::Sealed(entry.opaque.clone()).target();
        let is_there = || dir.content_sha256(&target).map_err(|error| error.to_string());
        if entry.in_content && is_there()?.as_deref() != Some(self.encrypted_sha256.as_str()) {
            return Err("what would be published is not what was encrypted".to_owned());
        }
        Ok(())
    }
}

/// Lists all current and former embargoed bundles, by opaque name.
pub(crate) fn entries(dir: &ChannelDir) -> Result<Vec<EmbargoEntry>, ChannelError> {
    let listed = |directory: PathBuf| -> Result<Vec<String>, ChannelError> {
        let entries = directories::entries(&directory)?;
        Ok(entries.iter().map(|entry| entry.file_name().to_string_lossy().into_owned()).collect())
    };
    let target = |opaque: &str| Kind::Sealed(opaque.to_owned()).target();
    let in_content: BTreeSet<String> = listed(dir.content())?.into_iter().collect();
    let sealed = in_content.iter().filter_map(|name| name.strip_prefix("sealed.").map(str::to_owned));
    let mut names: BTreeSet<String> = listed(dir.embargo())?.into_iter().chain(sealed).collect();
    names.retain(|opaque| Kind::parse(&target(opaque)).is_ok());
    let entry = |opaque: String| EmbargoEntry {
        in_content: in_content.contains(&target(&opaque)),
        record: read_record(&dir.embargo().join(&opaque).join(RECORD)),
        opaque,
    };
    Ok(names.into_iter().map(entry).collect())
}

/// Lists the readable records, except replaced ones that are no longer staged.
pub(crate) fn records(dir: &ChannelDir) -> Result<Vec<(EmbargoEntry, EmbargoRecord)>, ChannelError> {
    let known = entries(dir)?.into_iter().filter_map(|entry| {
        let record = entry.record.clone().ok()?;
        (entry.in_content || record.state != EmbargoState::Replaced).then_some((entry, record))
    });
    Ok(known.collect())
}

/// The opaque names of embargoes with a missing or damaged record, each with the reason.
pub(crate) fn all_unknown(dir: &ChannelDir) -> Result<Vec<(String, String)>, ChannelError> {
    let unknown = entries(dir)?.into_iter().filter_map(|entry| {
        let why = match &entry.record {
            Ok(record) if record.state == EmbargoState::Replaced && !entry.in_content => None,
            Ok(record) => record.check(dir, &entry).err(),
            Err(why) => Some(why.clone()),
        };
        Some((entry.opaque, why?))
    });
    Ok(unknown.collect())
}

/// The error for damaged records, whose bundles can be neither published nor revealed.
pub(crate) fn unknown(unknown: &[(String, String)]) -> ChannelError {
    let lines =
        unknown.iter().map(|(opaque, why)| format!("{}: {why}", Kind::Sealed(opaque.clone()).target()));
    Rejection::EmbargoUnknown { lines: lines.collect::<Vec<_>>().join("\n") }.into()
}

fn read_record(path: &Path) -> Result<EmbargoRecord, String> {
    let text = channel_dir::read(path, RECORD_LEN_MAX).map_err(|error| error.to_string())?;
    let text = text.ok_or("its record is not in `embargo`")?;
    let record: EmbargoRecord =
        serde_json::from_slice(&text).map_err(|error| format!("its record can't be read: {error}"))?;
    let is_ours = record.schema == SCHEMA
        && record.files.iter().all(|file| name::check(&file.name).is_ok())
        && !record.bundle_sha256().is_empty();
    is_ours.then_some(record).ok_or_else(|| "its record is not what this program writes".to_owned())
}

/// Writes a record and its files atomically.
pub(crate) fn write(
    dir: &ChannelDir,
    opaque: &str,
    record: &EmbargoRecord,
    files: &[Packed],
) -> Result<(), ChannelError> {
    let unfinished = dir.embargo().join(format!("{UNFINISHED}{opaque}"));
    let fill = || {
        DirBuilder::new().mode(0o700).create(&unfinished).map_err(ChannelError::at(&unfinished))?;
        for file in files {
            channel_dir::replace(&unfinished.join(&file.name), &file.content)?;
        }
        write_record(&unfinished, record)?;
        let directory = dir.embargo().join(opaque);
        fs::rename(&unfinished, &directory).map_err(ChannelError::at(&directory))
    };
    fill().inspect_err(|_| drop(remove_directory(&unfinished)))
}

fn write_record(directory: &Path, record: &EmbargoRecord) -> Result<(), ChannelError> {
    let path = directory.join(RECORD);
    let text = serde_json::to_vec_pretty(record)
        .map_err(|error| ChannelError::input(format!("`{}`", path.display()), error, ""))?;
    channel_dir::replace(&path, &text)
}

/// Unstages a superseded ciphertext. Its recipients stay on record as long as it is public.
pub(crate) fn replace(
    dir: &ChannelDir,
    public: &BTreeMap<String, String>,
    opaque: &str,
    record: &EmbargoRecord,
) -> Result<(), ChannelError> {
    let target = Kind::Sealed(opaque.to_owned()).target();
    channel_dir::remove(&dir.content().join(&target))?;
    if public.contains_key(&target) {
        let record = EmbargoRecord { state: EmbargoState::Replaced, ..record.clone() };
        return write_record(&dir.embargo().join(opaque), &record);
    }
    forget(dir, opaque)
}

/// Ends an embargo and unstages the ciphertext. The record stays until a publication has checked
/// whether its case is still secret.
pub(crate) fn end(dir: &ChannelDir, opaque: &str, record: &EmbargoRecord) -> Result<(), ChannelError> {
    channel_dir::remove(&dir.content().join(Kind::Sealed(opaque.to_owned()).target()))?;
    if record.files(dir, opaque).is_err() {
        return forget(dir, opaque);
    }
    write_record(&dir.embargo().join(opaque), &EmbargoRecord { state: EmbargoState::Ended, ..record.clone() })
}

/// Deletes a record and its files.
pub(crate) fn forget(dir: &ChannelDir, opaque: &str) -> Result<(), ChannelError> {
    remove_directory(&dir.embargo().join(opaque))
}

/// Deletes half-written records, and those of unstaged bundles that were replaced or are in `over`.
pub(crate) fn sweep(dir: &ChannelDir, over: &BTreeSet<String>) -> Result<(), ChannelError> {
    for entry in entries(dir)? {
        let is_over = entry
            .record
            .is_ok_and(|record| record.state == EmbargoState::Replaced || over.contains(&entry.opaque));
        if is_over && !entry.in_content {
            forget(dir, &entry.opaque)?;
        }
    }
    for entry in directories::entries(&dir.embargo())? {
        if entry.file_name().to_string_lossy().starts_with(UNFINISHED) {
            remove_directory(&entry.path())?;
        }
    }
    Ok(())
}

fn remove_directory(directory: &Path) -> Result<(), ChannelError> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(ChannelError::at(directory)(error)),
        _ => Ok(()),
    }
}

/// Checks that no encrypted bundle is staged a second time, in either form. Nodes refuse
/// duplicates.
pub(crate) fn check_twice(dir: &ChannelDir) -> Result<(), ChannelError> {
    let mut seen = BTreeSet::new();
    for (_, record) in records(dir)?.into_iter().filter(|(entry, _)| entry.in_content) {
        let clear = dir.content().join(Kind::Bundle(record.name.clone()).target());
        if clear.exists() || !seen.insert(record.name.clone()) {
            return Err(Rejection::Twice { name: record.name }.into());
        }
    }
    Ok(())
}

pub(crate) fn sha256(content: &[u8]) -> String {
    metadata::sha256(&metadata::target(content))
}
