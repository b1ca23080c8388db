//! One run of the probe, which may wait with its connections open while the patch comes and goes.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Instant;

use tempfile::TempDir;

use super::child::Child;
use super::service::Service;

/// The command in `$HOLD`. It waits for the lock on its directory.
const HOLD: &str = "#!/bin/sh\n: > \"$0.called\"\nexec flock --shared \"${0%/*}\" true\n";

pub(super) struct Probe {
    child: Child,
    directory: TempDir,
    lock: File,
}

impl Probe {
    /// Runs the probe until it calls `$HOLD`, or else to its end.
    pub(super) fn start(service: &mut Service<'_>) -> Result<Self, String> {
        // A service that was dead before proves nothing.
        service.await_ready()?;
        let (directory, lock) = barrier().map_err(|error| format!("`$HOLD` can't be made: {error}"))?;
        let probe = service.settings.probe.as_deref().unwrap_or_default();
        let line = format!("export HOLD={}/hold; {probe}", directory.path().display());
        let mut child = Child::shell("probe", &line, service.settings)?;
        service.clients.push(child.run.group());
        child.run.wait_while(|| !is_called(&directory));
        Ok(Self { child, directory, lock })
    }

    pub(super) fn holds(&self) -> bool {
        is_called(&self.directory)
    }

    /// Lets it go on. Returns how it showed the hole, if it did.
    pub(super) fn finish(mut self, service: &mut Service<'_>) -> Result<Option<String>, String> {
        if self.holds() {
            self.child.run.begun = Instant::now();
        }
        drop(self.lock);
        let status = self.child.wait();
        let says_hole = status.as_ref().is_ok_and(|status| status.code() == Some(1));
        if let Err(why) = if says_hole { service.alive() } else { service.await_ready() } {
            return Ok(Some(format!("after `probe` {why}")));
        }
        match status? {
            status if status.success() => Ok(None),
            status if says_hole => Ok(Some(self.child.ended(status))),
            status => {
                Err(format!("{}; it must exit with 0 (safe) or 1 (vulnerable)", self.child.ended(status)))
            }
        }
    }
}

fn barrier() -> io::Result<(TempDir, File)> {
    let directory = tempfile::tempdir_in("/run/rehearsal")?;
    let (script, lock) = (directory.path().join("hold"), File::open(&directory)?);
    fs::write(&script, HOLD)?;
    fs::set_permissions(script, Permissions::from_mode(0o755))?;
    lock.lock().map(|()| (directory, lock))
}

fn is_called(directory: &TempDir) -> bool {
    directory.path().join("hold.called").exists()
}
