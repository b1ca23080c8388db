//! A view of a signed publication, for the checks that must approve it before it is public.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use suture_trust::TrustRoot;

use crate::embargo_record::{self, EmbargoEntry, EmbargoRecord, EmbargoState};
use crate::name::{Kind, STATEMENTS};
use crate::published::Published;
use crate::{ChannelDir, ChannelError, metadata, refusals};

/// The files that a publication makes public, and the embargoes that it must respect.
#[derive(Debug)]
pub struct PendingPublication<'a> {
    dir: &'a ChannelDir,
    /// Names in the channel that are new or have new content.
    pub names: &'a [String],
    /// SHA-256 of the signed files, by name. The checks see no other content.
    signed: &'a BTreeMap<String, String>,
    /// Opaque names of the embargoes that were marked as over.
    over: RefCell<BTreeSet<String>>,
}

/// Embargoed bundles whose records are missing or damaged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unknown(Vec<(String, String)>);

impl Unknown {
    /// The error that lists them.
    pub fn error(&self) -> ChannelError {
        embargo_record::unknown(&self.0)
    }
}

/// A bundle and the statements about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bundle {
    /// Its name in the channel: an opaque one if it is under embargo.
    pub target: String,
    /// Its own name.
    pub name: String,
    /// Its bytes, in the clear.
    pub content: Vec<u8>,
    /// The statements about it, if there are any.
    pub statements: Option<Vec<u8>>,
    /// The disclosure time. `None` without an embargo, or after it was ended.
    pub embargo_until: Option<Timestamp>,
    /// For a bundle in the clear: the latest disclosure time of an embargo that still covers the
    /// same bytes.
    pub declared_until: Option<Timestamp>,
    /// Whether only statements are new: the bundle is already public, or all its recipients have
    /// it.
    pub is_public: bool,
}

impl<'a> PendingPublication<'a> {
    pub(crate) fn of(dir: &'a ChannelDir, names: &'a [String], signed: &'a BTreeMap<String, String>) -> Self {
        Self { dir, names, signed, over: RefCell::default() }
    }

    /// Returns the embargoes with damaged records, staged or not. Their bundles can't be approved,
    /// and other files can't be checked for leaking them.
    ///
    /// # Errors
    /// The directory can't be read.
    pub fn unknown(&self) -> Result<Option<Unknown>, ChannelError> {
        let unknown = embargo_record::all_unknown(self.dir)?;
        Ok((!unknown.is_empty()).then_some(Unknown(unknown)))
    }

    /// The trust root of the published policy. `None` if it is absent or can't be parsed.
    ///
    /// # Errors
    /// It can't be read from disk.
    pub fn public_root(&self) -> Result<Option<TrustRoot>, ChannelError> {
        refusals::public_root(self.dir, &Published::read(self.dir)?.files())
    }

    /// Marks a bundle as no longer secret. Its record is deleted once it has left the channel.
    pub fn is_over(&self, sealed: &Bundle) {
        if let Ok(Kind::Sealed(opaque)) = Kind::parse(&sealed.target) {
            self.over.borrow_mut().insert(opaque);
        }
    }

    pub(crate) fn over(&self) -> BTreeSet<String> {
        self.over.borrow().clone()
    }

    /// The bytes that everybody will see under one of [`PendingPublication::names`].
    ///
    /// # Errors
    /// They can't be read, or are not what is signed.
    pub fn content(&self, name: &str) -> Result<Vec<u8>, ChannelError> {
        Ok(self.read(name)?.unwrap_or_default())
    }

    /// A file that is listed; `None` if there is none of that name.
    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, ChannelError> {
        let content = self.dir.read_content(name)?;
        let found = content.as_ref().map(|content| metadata::sha256(&metadata::target(content)));
        if found.as_ref() != self.signed.get(name) {
            let why = "it has changed since it was signed";
            return Err(ChannelError::input(format!("`{}`", name.escape_debug()), why, "publish again"));
        }
        Ok(content)
    }

    /// Iterates over the bundles with new content or new statements.
    ///
    /// # Errors
    /// An item is an error if its files can't be read.
    pub fn bundles(&self) -> Result<impl Iterator<Item = Result<Bundle, ChannelError>>, ChannelError> {
        let mut kinds: Vec<Kind> = self.names.iter().filter_map(|name| bundle_of(name)).collect();
        kinds.sort();
        kinds.dedup();
        let known = embargo_record::records(self.dir)?;
        Ok(kinds.into_iter().filter_map(move |kind| match kind {
            Kind::Bundle(name) => Some(self.clear(name, &known)),
            Kind::Sealed(opaque) => Some(match known.iter().find(|(entry, _)| entry.opaque == opaque) {
                Some((_, record)) => self.sealed(&opaque, record),
                None => {
                    Err(embargo_record::unknown(&[(opaque, "its record is not in `embargo`".to_owned())]))
                }
            }),
            Kind::Policy(_) => None,
        }))
    }

    /// Iterates over the embargoed bundles, staged or not, until [`PendingPublication::is_over`] retires them.
    /// Damaged ones are left out: see [`PendingPublication::unknown`].
    ///
    /// # Errors
    /// An item is an error if its files can't be read.
    pub fn embargoes(&self) -> Result<impl Iterator<Item = Result<Bundle, ChannelError>>, ChannelError> {
        let mut known = embargo_record::records(self.dir)?;
        known.retain(|(entry, record)| {
            record.state != EmbargoState::Replaced && record.files(self.dir, &entry.opaque).is_ok()
        });
        Ok(known.into_iter().map(|(entry, record)| self.sealed(&entry.opaque, &record)))
    }

    fn clear(&self, name: String, known: &[(EmbargoEntry, EmbargoRecord)]) -> Result<Bundle, ChannelError> {
        let target = Kind::Bundle(name.clone()).target();
        let content = self.content(&target)?;
        let statements = self.read(&format!("{target}{STATEMENTS}"))?;
        let is_public = !self.names.contains(&target);
        let digest = embargo_record::sha256(&content);
        let same = known.iter().map(|(_, record)| record);
        let same = same.filter(|record| record.holds() && record.bundle_sha256() == digest);
        let declared_until = same.map(|record| record.until).max();
        Ok(Bundle { target, name, content, statements, embargo_until: None, declared_until, is_public })
    }

    fn sealed(&self, opaque: &str, record: &EmbargoRecord) -> Result<Bundle, ChannelError> {
        let (content, statements) = record.read(self.dir, opaque)?;
        let is_public = self.has_been_given(record)?;
        Ok(Bundle {
            target: Kind::Sealed(opaque.to_owned()).target(),
            name: record.name.clone(),
            content,
            statements,
            embargo_until: record.holds().then_some(record.until),
            declared_until: None,
            is_public,
        })
    }

    /// Whether all recipients of an embargoed bundle can already decrypt a published copy.
    fn has_been_given(&self, record: &EmbargoRecord) -> Result<bool, ChannelError> {
        let public = Published::read(self.dir)?.files();
        let known = embargo_record::entries(self.dir)?.into_iter();
        let known = known.filter_map(|entry| Some((entry.opaque, entry.record.ok()?)));
        let mut given =
            known.filter(|(opaque, _)| public.contains_key(&Kind::Sealed(opaque.clone()).target()));
        Ok(given.any(|(_, known)| {
            record.recipients.iter().all(|recipient| known.recipients.contains(recipient))
                && known.bundle_sha256() == record.bundle_sha256()
        }))
    }
}

/// The bundle that a file of the channel is about.
fn bundle_of(name: &str) -> Option<Kind> {
    match Kind::parse(name).ok()? {
        Kind::Bundle(name) => Some(Kind::Bundle(name.strip_suffix(STATEMENTS).unwrap_or(&name).to_owned())),
        Kind::Sealed(opaque) => Some(Kind::Sealed(opaque)),
        Kind::Policy(_) => None,
    }
}
