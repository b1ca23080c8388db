//! Reads the state of a node whose agent may be stopped, and tells its server that it leaves.

use std::fs::File;
use std::path::PathBuf;

use suture_agent::ServerSettings;
use suture_agent::member::{Assignments, Obligation};
use suture_fleet_api::{ApiError, ErrorKind};
use suture_host::{Failure, files};
use suture_transport::{Endpoint, NodeClient};

use crate::link::stored_certificate;
use crate::{StateDirectory, assignments};

/// All that an agent writes into its state directory.
pub const STATE_ENTRIES: &[&str] = &[
    "fleet",
    "channel",
    "channel-state",
    "memory.json",
    "memory.damaged",
    "unloaded.json",
    "socket",
    "lock",
];

impl StateDirectory {
    /// Whether an agent runs with this directory.
    pub fn is_in_use(&self) -> bool {
        File::open(self.lock()).is_ok_and(|lock| lock.try_lock_shared().is_err())
    }

    /// Whether its agent runs another program than this one, as after an upgrade. The size tells builds apart.
    pub fn has_other_program(&self) -> bool {
        let size =
            |process: &str| std::fs::metadata(format!("/proc/{process}/exe")).ok().map(|file| file.len());
        let agent = suture_os::lock::holders(&self.lock()).into_iter().find_map(|pid| size(&pid.to_string()));
        agent.is_some() && agent != size("self")
    }

    /// Whether its agent has been in a fleet.
    pub fn has_fleet(&self) -> bool {
        files::may_exist(&self.fleet())
    }
}

/// What a node has stored about its fleet.
#[derive(Debug)]
pub struct DepartingNode {
    /// Its name, if it has a certificate that can be read.
    pub name: Option<String>,
    /// Its part in each rollout.
    pub obligations: Vec<Obligation>,
    /// The directory of its bundles.
    pub bundles: PathBuf,
    /// The directory that is locked while a full update is installed.
    pub updates: PathBuf,
    state: StateDirectory,
}

impl DepartingNode {
    /// Changes no file.
    pub fn read(state: &StateDirectory) -> Result<Self, Failure> {
        let (path, mut obligations) = (assignments::file(state), Vec::new());
        if files::may_exist(&path) {
            let text = files::read_text(&path, "the agent's orders")?;
            // The orders count whichever fleet has given them.
            let stored: Assignments = serde_json::from_str(&text).map_err(|why| {
                Failure::usage(format!("the agent's orders in `{}` can't be read", path.display()))
                    .why(&why)
                    .help(
                        "check that no patch of this node has changed a consensus rule, and remove the file",
                    )
            })?;
            obligations = stored.obligations();
        }
        let name = stored_certificate(state).ok().flatten().map(|(issued, _)| issued.node);
        Ok(Self {
            name,
            obligations,
            bundles: state.assigned(),
            updates: state.updates(),
            state: state.clone(),
        })
    }

    /// Asks the server to retire the node. Returns `false` if the node has no certificate, so that nothing was asked.
    pub fn retire(&self, server: Option<&ServerSettings>) -> Result<bool, ApiError> {
        let unusable = |failure: Failure| ErrorKind::BadInput.because(failure.in_one_line());
        let Some((issued, key)) = stored_certificate(&self.state).map_err(unusable)? else {
            return Ok(false);
        };
        let server =
            server.ok_or_else(|| ErrorKind::BadInput.because("the agent's settings name no server"))?;
        let ca = files::read_text(&server.ca, "the server's certificate").map_err(unusable)?;
        NodeClient::new(&Endpoint { urls: server.urls.clone(), ca }, &issued.certificate, &key)?.leave()?;
        Ok(true)
    }
}
