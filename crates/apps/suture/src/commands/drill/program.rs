//! Runs a command of a target file.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use suture_drill::SiteError;
use suture_os::command::{self, Error, Leftovers};

/// A command that ends in time may leave processes behind, as one that restarts a server does.
pub(super) fn run(words: &[String], directory: &Path, timeout: Duration) -> Result<String, SiteError> {
    let name = &words[0];
    let mut command = Command::new(if name.contains('/') { directory.join(name) } else { name.into() });
    command.args(&words[1..]).current_dir(directory);
    // These may name a fleet that isn't for drills.
    command.env_remove("SUTURE_SERVER").env_remove("SUTURE_SERVER_CA").env_remove("SUTURE_TOKEN");
    command::succeed(&mut command, timeout, Leftovers::Keep).map(|run| run.stdout.text()).map_err(|error| {
        let why = format!("`{name}` {error}");
        match error {
            Error::Failed(status, _) if status.code() == Some(1) => SiteError::Refused(why),
            _ => SiteError::Other(why),
        }
    })
}
