//! Translates the errors of the TUF client into this crate's errors.

use std::error::Error as _;
use std::io;
use std::path::Path;

use tough::TransportError;
use tough::error::Error;
use tough::schema::{self, RoleType};

use crate::{ChannelError, Rejection};

/// Translates an error from loading metadata. `tough` reports delegated roles as `targets`, so the
/// files in `scratch` tell them apart.
pub(super) fn load(error: Error, scratch: &Path) -> ChannelError {
    let name = |role: RoleType| match role {
        RoleType::Targets if scratch.join("targets.json").exists() => "delegated targets".to_owned(),
        role => role.to_string(),
    };
    let refusal = match error {
        Error::OlderMetadata { role, current_version, new_version, .. } => {
            Rejection::Rollback { role: name(role), offered: new_version, known: current_version }
        }
        Error::OlderSnapshotInTimestamp { snapshot_new, snapshot_old, .. } => {
            Rejection::Rollback { role: "snapshot".to_owned(), offered: snapshot_new, known: snapshot_old }
        }
        Error::SnapshotRoleRollback { role, old_role_version, new_role_version, .. } => {
            Rejection::Rollback { role: stem(&role), offered: new_role_version, known: old_role_version }
        }
        Error::SnapshotRoleMissing { role, .. } => Rejection::RoleDropped { role: stem(&role) },
        Error::VersionMismatch { role, fetched, expected, .. } => {
            Rejection::Mixed { role: name(role), offered: fetched, expected }
        }
        Error::VerifyMetadata { role, source, .. } => signature(name(role), &source),
        Error::VerifyTrustedMetadata { source, .. } => Rejection::PinnedRoot(source.to_string()),
        Error::ParseTrustedMetadata { source, .. } => Rejection::PinnedRoot(source.to_string()),
        Error::ParseMetadata { role, source, .. } => {
            Rejection::Malformed { role: name(role), why: source.to_string() }
        }
        Error::InvalidPath { source: schema::Error::TargetNotFound { name }, .. } => {
            Rejection::OutsidePaths { name: name.raw().to_owned() }
        }
        Error::MaxUpdatesExceeded { max_root_updates, .. } => Rejection::LimitExceeded {
            what: "versions of root",
            found: max_root_updates,
            limit: max_root_updates,
        },
        Error::Transport { source, .. } => return transport(&source, true),
        Error::DatastoreCreate { path, source, .. }
        | Error::DatastoreOpen { path, source, .. }
        | Error::DatastoreRemove { path, source, .. } => return ChannelError::at(&path)(source),
        other => Rejection::other(other),
    };
    refusal.into()
}

/// Why a file was not loaded.
pub(super) fn target(error: Error) -> ChannelError {
    match error {
        Error::Transport { source, .. } => transport(&source, false),
        other => Rejection::other(other).into(),
    }
}

fn signature(role: String, error: &schema::Error) -> Rejection {
    match error {
        schema::Error::SignatureThreshold { threshold, valid, .. } => {
            Rejection::Threshold { role, valid: *valid, threshold: *threshold }
        }
        other => Rejection::Malformed { role, why: other.to_string() },
    }
}

/// Translates a download error: either the server failed, or the client rejected the data.
pub(super) fn transport(error: &TransportError, is_metadata: bool) -> ChannelError {
    let file = error.url().to_owned();
    let cause = error.source();
    match cause.and_then(|cause| cause.downcast_ref::<Error>()) {
        Some(Error::HashMismatch { calculated, expected, .. }) => {
            let (found, expected) = (calculated.clone(), expected.clone());
            if is_metadata {
                Rejection::MixedFile { file, found, expected }.into()
            } else {
                Rejection::Tampered { file, found, expected }.into()
            }
        }
        Some(Error::MaxSizeExceeded { max_size, .. }) => Rejection::Endless { file, limit: *max_size }.into(),
        _ => ChannelError::Unreachable { url: file, why: innermost(error) },
    }
}

/// The last cause says what happened; those before it say where.
fn innermost(error: &TransportError) -> String {
    let mut cause = error.source();
    let mut text = error.kind().to_string();
    while let Some(error) = cause {
        text = match error.downcast_ref::<io::Error>() {
            Some(error) => error.to_string(),
            None => error.to_string(),
        };
        cause = error.source();
    }
    text
}

fn stem(file: &str) -> String {
    file.trim_end_matches(".json").to_owned()
}
