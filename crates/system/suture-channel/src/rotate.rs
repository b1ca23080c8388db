//! Key rotation. A new root must meet the old and the new threshold (TUF 6.1). Several people can
//! sign it in turn, on a machine other than the publisher's. The next publication releases it and
//! signs with the new keys.

use std::collections::BTreeMap;

use jiff::Timestamp;
use tough::schema::{Root, Signature, Signed};

use crate::limits::ROOT_LEN_MAX;
use crate::metadata::{self, Document, keys_of};
use crate::published::Published;
use crate::{ChannelDir, ChannelError, Keys, PublicKey, Role, RoleSigner, channel_dir, identity, lock};

/// The requested key changes.
#[derive(Debug, Clone, Default)]
pub struct Rotation {
    /// New keys, by role; roles that are not named keep theirs.
    pub keys: BTreeMap<Role, Keys>,
    /// Make a new root even if no key changes: its expiry is renewed.
    pub renew: bool,
}

/// The signing progress of a pending root.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RootState {
    /// Its version; 0 if no root is waiting, since only the patch team's keys were changed.
    pub version: u64,
    /// The number of missing signatures and the fingerprints of possible signers: first for this
    /// root's keys, then for the previous root's.
    pub missing: Vec<(u64, Vec<String>)>,
}

impl RootState {
    /// Whether it has all its signatures.
    pub fn is_complete(&self) -> bool {
        self.missing.iter().all(|(missing, _)| *missing == 0)
    }
}

/// Makes a new root with other keys, or adds signatures to the one that waits.
///
/// Keys of the patch team are not in root: they change in the settings, and targets delegates to
/// them with the next publication.
///
/// # Errors
/// There is nothing to change and nothing to sign, or the directory can't be read or written.
pub fn rotate(
    dir: &ChannelDir,
    rotation: &Rotation,
    signers: &[&dyn RoleSigner],
    now: Timestamp,
) -> Result<RootState, ChannelError> {
    let _lock = lock::acquire(dir)?;
    let settings = dir.settings()?;
    if let Some(patches) = rotation.keys.get(&Role::Patches) {
        dir.write_settings(settings.expires, patches.clone())?;
    }
    let published = Published::read(dir)?.root;
    let pending = read_pending(dir, published.as_ref())?;
    let old = published.as_ref().map(|document| &document.signed.signed);
    let changes = rotation.renew || rotation.keys.keys().any(|role| *role != Role::Patches);
    match pending {
        Some(pending) if !changes => {
            let Signed { signed, signatures } = pending.signed;
            put_pending(dir, signed, signatures, old, signers)
        }
        None if !changes && rotation.keys.contains_key(&Role::Patches) => {
            Ok(RootState { version: 0, missing: Vec::new() })
        }
        None if !changes => {
            let why = "no key is to be changed, and no root waits for signatures";
            Err(ChannelError::input("the rotation", why, "name new keys, or say --renew"))
        }
        pending => {
            let base = pending.as_ref().map(|document| &document.signed.signed).or(old);
            let base = base.ok_or_else(|| no_root(dir))?;
            let channel = old.map(|old| identity::of_dir(dir, old)).transpose()?;
            let root = changed(base, old, rotation, settings.expires.root.after(now)?, channel.as_deref())?;
            put_pending(dir, root, Vec::new(), old, signers)
        }
    }
}

/// Reads the pending root. Ignores an already published one that an interrupted publication left.
pub(crate) fn read_pending(
    dir: &ChannelDir,
    published: Option<&Document<Root>>,
) -> Result<Option<Document<Root>>, ChannelError> {
    let pending: Option<Document<Root>> = Document::read(&dir.pending_root(), ROOT_LEN_MAX)?;
    let newest = published.map_or(0, |root| root.signed.signed.version.get());
    Ok(pending.filter(|root| root.signed.signed.version.get() > newest))
}

/// Writes the pending root with its existing signatures and those of `signers`.
pub(crate) fn put_pending(
    dir: &ChannelDir,
    root: Root,
    mut signatures: Vec<Signature>,
    old: Option<&Root>,
    signers: &[&dyn RoleSigner],
) -> Result<RootState, ChannelError> {
    let mut sets = vec![keys_of(&root, Role::Root)?];
    sets.extend(old.map(|old| keys_of(old, Role::Root)).transpose()?);
    let may: Vec<&PublicKey> = sets.iter().flat_map(|keys| &keys.keys).collect();
    let made = metadata::signatures(&root, &may, signers)?;
    signatures.retain(|old| made.iter().all(|new| new.keyid != old.keyid));
    signatures.extend(made);
    let document = Document::new(Signed { signed: root, signatures })?;
    channel_dir::replace(&dir.pending_root(), &document.bytes)?;
    Ok(state(&document.signed, &sets))
}

/// Counts the signatures that `root` lacks for each key set.
pub(crate) fn state(root: &Signed<Root>, sets: &[Keys]) -> RootState {
    let has = |key: &PublicKey| root.signatures.iter().any(|signature| signature.keyid == key.id());
    let missing = |keys: &Keys| {
        let (with, without): (Vec<_>, Vec<_>) = keys.keys.iter().partition(|key| has(key));
        let missing = keys.threshold.saturating_sub(with.len() as u64);
        (missing, without.into_iter().map(PublicKey::fingerprint).collect())
    };
    RootState { version: root.signed.version.get(), missing: sets.iter().map(missing).collect() }
}

fn changed(
    base: &Root,
    old: Option<&Root>,
    rotation: &Rotation,
    expires: Timestamp,
    channel: Option<&str>,
) -> Result<Root, ChannelError> {
    let keys = |role: Role| match rotation.keys.get(&role) {
        Some(keys) => Keys::new(role, keys.keys.clone(), keys.threshold),
        None => keys_of(base, role),
    };
    let all = Role::TOP.map(|role| Ok((role, keys(role)?)));
    let all = all.into_iter().collect::<Result<Vec<_>, ChannelError>>()?;
    let named: Vec<(Role, &Keys)> = all.iter().map(|(role, keys)| (*role, keys)).collect();
    let version = old.map_or(base.version, |old| old.version.saturating_add(1));
    metadata::root(version, expires, &named, channel)
}

fn no_root(dir: &ChannelDir) -> ChannelError {
    let what = format!("`{}`", dir.pending_root().display());
    ChannelError::input(what, "there is no root, neither published nor waiting", "restore it from a copy")
}
