//! Adds channel subjects to the audit log: digests, signing keys, and names that are public.
//!
//! An unpublished file is logged without its name, unless that is the random name of an encrypted
//! file. The leak check may still refuse the real name.

use std::fs;
use std::path::Path;

use suture_audit_log::Subject;
use suture_channel::name::Kind;
use suture_channel::{ChannelDir, Removed};
use suture_host::audit::act::{Act, content};

use super::keys::Signers;

/// Identifies the channel by its first root.
pub(super) fn channel(act: &Act, channel_dir: &ChannelDir) {
    metadata(act, channel_dir, "channel", "1.root.json");
}

/// Records the newest timestamp metadata.
pub(super) fn newest(act: &Act, channel_dir: &ChannelDir) {
    metadata(act, channel_dir, "timestamp", "timestamp.json");
}

/// Records the pending root, if there is one.
pub(super) fn pending_root(act: &Act, channel_dir: &ChannelDir) {
    root(act, &channel_dir.pending_root());
}

/// Records the root file at `path`.
pub(super) fn root(act: &Act, path: &Path) {
    if let Ok(bytes) = fs::read(path) {
        act.on(content("root", &bytes));
    }
}

/// Records the files that the next publication will add and remove.
pub(super) fn waiting(act: &Act, channel_dir: &ChannelDir, added: &[String], removed: &[String]) {
    let added = added.iter().map(|name| {
        let target = target(channel_dir, name);
        if is_sealed(name) { target } else { Subject { id: None, ..target } }
    });
    act.on_each(added.filter(|target| target.id.is_some() || target.digest.is_some()));
    act.on_each(removed.iter().filter(|name| is_sealed(name)).map(|name| Subject::id("removed", name)));
}

/// Records removed files, with their names only if those are public.
pub(super) fn taken_out(act: &Act, files: &[Removed]) {
    for Removed { name, sha256, is_public, is_served } in files {
        let id = (*is_public || *is_served || is_sealed(name)).then(|| name.clone());
        let digest = sha256.as_ref().map(|hex| format!("sha256:{hex}"));
        if id.is_some() || digest.is_some() {
            act.on(Subject { id, digest, ..Subject::id("removed", name) });
        }
    }
}

/// Records ended embargoes by their random public names.
pub(super) fn ended(act: &Act, opaque: &[String]) {
    act.on_each(opaque.iter().map(|opaque| Subject::id("ended", Kind::Sealed(opaque.clone()).target())));
}

/// Records the files that a publication added and removed.
pub(super) fn published(act: &Act, channel_dir: &ChannelDir, added: &[String], removed: &[String]) {
    act.on_each(added.iter().map(|name| target(channel_dir, name)));
    act.on_each(removed.iter().map(|name| Subject::id("removed", name)));
}

/// The keys that have signed.
pub(super) fn keys(act: &Act, signers: &Signers) {
    signers.that_signed().for_each(|key| act.by(&key));
}

/// A target as a subject. An unreadable file gets no digest, and is not an error because the operation
/// is already done.
fn target(channel_dir: &ChannelDir, name: &str) -> Subject {
    let digest = channel_dir.content_sha256(name).ok().flatten();
    Subject { digest: digest.map(|hex| format!("sha256:{hex}")), ..Subject::id("target", name) }
}

fn is_sealed(name: &str) -> bool {
    matches!(Kind::parse(name), Ok(Kind::Sealed(_)))
}

fn metadata(act: &Act, channel_dir: &ChannelDir, kind: &str, file: &str) {
    if let Ok(bytes) = fs::read(channel_dir.public().join("metadata").join(file)) {
        act.on(content(kind, &bytes));
    }
}
