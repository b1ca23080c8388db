//! Reads the currently published metadata from a channel directory.
//!
//! The timestamp names a snapshot, which names the rest. Other files, such as those of an
//! interrupted publication, only serve to pick an unused next version.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use tough::schema::{Root, Snapshot, Targets, Timestamp};

use crate::limits::{ROOT_LEN_MAX, SNAPSHOT_LEN_MAX, TARGETS_LEN_MAX, TIMESTAMP_LEN_MAX};
use crate::metadata::{Document, sha256};
use crate::{ChannelDir, ChannelError, Role, directories};

/// The newest root and the current metadata.
pub(crate) struct Published {
    pub(crate) root: Option<Document<Root>>,
    pub(crate) current: Option<Current>,
    /// Versions of metadata files that are there, whether in use or not.
    versions: Vec<(Role, u64)>,
}

/// The metadata that is reachable from the timestamp.
pub(crate) struct Current {
    pub(crate) timestamp: Document<Timestamp>,
    pub(crate) snapshot: Document<Snapshot>,
    pub(crate) targets: Document<Targets>,
    pub(crate) patches: Document<Targets>,
}

impl Published {
    pub(crate) fn read(dir: &ChannelDir) -> Result<Self, ChannelError> {
        let directory = dir.metadata();
        let versions = versions(dir)?;
        let newest =
            versions.iter().filter(|(role, _)| *role == Role::Root).map(|(_, version)| *version).max();
        let root = match newest {
            Some(version) => Document::read(&directory.join(format!("{version}.root.json")), ROOT_LEN_MAX)?,
            None => None,
        };
        let mut published = Self { root, current: None, versions };
        let timestamp: Option<Document<Timestamp>> =
            Document::read(&directory.join("timestamp.json"), TIMESTAMP_LEN_MAX)?;
        if let Some(timestamp) = timestamp {
            published.current = Some(Current::read(dir, timestamp)?);
        }
        Ok(published)
    }

    /// The published files by name, with their SHA-256 in hex.
    pub(crate) fn files(&self) -> BTreeMap<String, String> {
        let lists = self.current.iter().flat_map(|current| [&current.targets, &current.patches]);
        let files = lists.flat_map(|list| &list.signed.signed.targets);
        files.map(|(name, target)| (name.raw().to_owned(), sha256(target))).collect()
    }

    /// The published version of a role's metadata.
    pub(crate) fn version(&self, role: Role) -> Option<u64> {
        let current = self.current.as_ref();
        let version = match role {
            Role::Root => self.root.as_ref().map(|root| root.signed.signed.version),
            Role::Targets => current.map(|current| current.targets.signed.signed.version),
            Role::Snapshot => current.map(|current| current.snapshot.signed.signed.version),
            Role::Timestamp => current.map(|current| current.timestamp.signed.signed.version),
            Role::Patches => current.map(|current| current.patches.signed.signed.version),
        };
        version.map(NonZeroU64::get)
    }

    /// A version that no file has had yet.
    pub(crate) fn next(&self, role: Role) -> NonZeroU64 {
        let used = self.versions.iter().filter(|(other, _)| *other == role).map(|(_, version)| *version);
        let current =
            self.current.as_ref().map_or(0, |current| current.timestamp.signed.signed.version.get());
        let current = if role == Role::Timestamp { current } else { 0 };
        NonZeroU64::MIN.saturating_add(used.chain([current]).max().unwrap_or(0))
    }
}

impl Current {
    fn read(dir: &ChannelDir, timestamp: Document<Timestamp>) -> Result<Self, ChannelError> {
        let damaged = |what: String| {
            let help = "restore the channel's directory from a copy";
            ChannelError::input(format!("`{}`", dir.metadata().display()), what, help)
        };
        let version = timestamp.signed.signed.meta.get("snapshot.json").map(|meta| meta.version);
        let version = version.ok_or_else(|| damaged("its timestamp names no snapshot".to_owned()))?;
        let path = |name: String| dir.metadata().join(name);
        let snapshot: Document<Snapshot> =
            Document::read(&path(format!("{version}.snapshot.json")), SNAPSHOT_LEN_MAX)?
                .ok_or_else(|| damaged(format!("{version}.snapshot.json is missing")))?;
        let listed = |role: Role| -> Result<Document<Targets>, ChannelError> {
            let version = snapshot.signed.signed.meta.get(&format!("{role}.json")).map(|meta| meta.version);
            let version =
                version.ok_or_else(|| damaged(format!("its snapshot does not list {role}.json")))?;
            Document::read(&path(format!("{version}.{role}.json")), TARGETS_LEN_MAX)?
                .ok_or_else(|| damaged(format!("{version}.{role}.json is missing")))
        };
        let (targets, patches) = (listed(Role::Targets)?, listed(Role::Patches)?);
        Ok(Self { timestamp, snapshot, targets, patches })
    }
}

fn versions(dir: &ChannelDir) -> Result<Vec<(Role, u64)>, ChannelError> {
    let entries = directories::entries(&dir.metadata())?;
    let version = |name: &str| {
        let (version, file) = name.split_once('.')?;
        let role = Role::ALL.into_iter().find(|role| file == format!("{role}.json"))?;
        Some((role, version.parse().ok()?))
    };
    Ok(entries.iter().filter_map(|entry| version(entry.file_name().to_str()?)).collect())
}
