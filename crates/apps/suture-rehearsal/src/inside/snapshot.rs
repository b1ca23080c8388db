//! Takes a snapshot of a copy's state, or loads that of another copy.

use std::fs;

use super::service::Service;
use crate::messages::{Fingerprint, Phase, SNAPSHOT, Saved};
use crate::settings::Snapshot;

/// How much of a fingerprint a message quotes, in bytes.
const QUOTED_MAX: u64 = 100;

/// Runs the load, so that the state differs from that of a new copy, and saves it.
pub(super) fn save(service: &mut Service<'_>, commands: &Snapshot) -> Result<Saved, String> {
    service.load(&mut Phase::default(), |_, _| ())?;
    let state = fingerprint(service, commands)?;
    service.run("snapshot.save", &commands.save)?;
    let file = fs::metadata(SNAPSHOT).ok().filter(fs::Metadata::is_file);
    let file = file.ok_or("`snapshot.save` has written no file to $SNAPSHOT")?;
    Ok(Saved { state, len: file.len(), content: Vec::new() })
}

/// Loads the snapshot, and checks that the service has the state `saved`.
pub(super) fn restore(
    service: &mut Service<'_>,
    commands: &Snapshot,
    saved: &Fingerprint,
) -> Result<(), String> {
    if fingerprint(service, commands)? == *saved {
        return Err("a new copy has the fingerprint of the snapshot before it loads it; \
                    `load` must change the state, and `snapshot.fingerprint` must show that"
            .to_owned());
    }
    service.run("snapshot.load", &commands.load)?;
    service.await_ready()?;
    let loaded = fingerprint(service, commands)?;
    if loaded == *saved {
        return Ok(());
    }
    let quoted = if loaded.beginning == saved.beginning {
        String::new()
    } else {
        format!(": `{}` was saved, and `{}` was loaded", saved.beginning, loaded.beginning)
    };
    Err(format!("the snapshot loads, but the fingerprint of the state differs{quoted}"))
}

fn fingerprint(service: &mut Service<'_>, commands: &Snapshot) -> Result<Fingerprint, String> {
    let command = service.run("snapshot.fingerprint", &commands.fingerprint)?;
    Ok(Fingerprint {
        digest: command.digest(&[]),
        beginning: command.run.stdout.beginning(QUOTED_MAX).trim().to_owned(),
    })
}
