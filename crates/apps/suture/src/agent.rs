//! `suture agent`: keeps the patches of this machine as its settings say.
//!
//! ```text
//!  kernel, files, socket ─► driver: one thread that feeds the step machine of `suture-agent`
//!                             │  ▲
//!                 orders ─────┘  └───── outcomes
//!                   ▼
//!                 worker: a short-lived process for each operation, started ahead so that it waits ready
//! ```
//!
//! The agent itself only looks at processes. Whatever touches one, or reads what strangers may have written, is done by a worker:
//! one that crashes harms nothing.

mod catalog;
mod checks;
mod child;
mod control;
mod driver;
mod inputs;
mod messages;
mod metrics;
mod observe;
mod problems;
mod run;
mod settings;
mod worker;
mod workers;

pub(crate) use control::{retry, status};
pub(crate) use run::run;
pub(crate) use worker::run as work;

use std::path::{Path, PathBuf};
use std::time::Duration;

/// Where an agent keeps what it must not forget, its socket and what it has fetched.
#[derive(Debug, Clone)]
pub(crate) struct StateDirectory(pub(crate) PathBuf);

impl StateDirectory {
    /// Held by the one agent that works here.
    fn lock(&self) -> PathBuf {
        self.0.join("lock")
    }

    /// What bundles have proven themselves.
    fn memory(&self) -> PathBuf {
        self.0.join("memory.json")
    }

    /// Where the agent answers.
    fn socket(&self) -> PathBuf {
        self.0.join("socket")
    }

    /// What was fetched from the channel.
    fn fetched(&self) -> PathBuf {
        self.0.join("channel")
    }

    /// What the channel's client remembers.
    fn datastore(&self) -> PathBuf {
        self.0.join("channel-state")
    }
}

/// A file that only its owner may change, as root or as whoever runs the agent: others could have any code run.
fn others_may_write(path: &Path) -> Option<String> {
    use std::os::unix::fs::MetadataExt as _;
    const OTHERS_WRITE: u32 = 0o022;
    const STICKY: u32 = 0o1000;
    let metadata = path.metadata().ok()?;
    let (owner, mode) = (metadata.uid(), metadata.mode());
    if owner != 0 && owner != suture_process::effective_uid() {
        return Some(format!("`{}` belongs to the user with the id {owner}", path.display()));
    }
    let is_open = mode & OTHERS_WRITE != 0 && !(metadata.is_dir() && mode & STICKY != 0);
    is_open.then(|| format!("others may write to `{}` (mode {:04o})", path.display(), mode & 0o7777))
}

/// How long a process is tried before the agent sees to others; the machine tries again later.
const PATIENCE: Duration = Duration::from_secs(5);
