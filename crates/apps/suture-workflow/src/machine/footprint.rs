//! Lists what `fix` and `join` install. They show this list beforehand, and `leave` removes by it.

use std::fs::File;
use std::path::{Path, PathBuf};

use serde::Serialize;
use suture_host::Failure;
use suture_node::{DEFAULT_SETTINGS, DEFAULT_STATE, STATE_ENTRIES};

use super::locks;
use super::units::{self, Unit};
use crate::Progress;
use crate::sources::Sources;

/// The agent's unit can't write to `/etc`, so the trust directory lies with its state.
pub(crate) const TRUST: &str = "/var/lib/suture/trust";
pub(crate) const TRUST_LINK: &str = "/etc/suture/trust";
pub(crate) const CA: &str = "/etc/suture/ca.pem";
pub(crate) const TOKEN: &str = "/etc/suture/token";
pub(crate) const FIX_STATE: &str = "/var/lib/suture/fix";
/// The directories that also hold the operator's files.
pub(crate) const SHARED: [&str; 2] = ["/etc/suture", "/var/lib/suture"];
const LOCK: &str = "/run/suture-setup.lock";

/// One thing that is installed.
#[derive(Clone, Copy)]
pub(crate) enum Part {
    Unit(&'static Unit),
    File(&'static str),
    /// A directory, and the names of Suture's entries in it.
    Directory(&'static str, &'static [&'static str]),
    TrustLink,
    Trust,
    Settings,
    Program,
}

/// Parts with their purposes, in the order of their removal. The last ones prove who wrote the others.
pub(crate) type Parts = &'static [(Part, &'static str)];

pub(crate) const JOIN: Parts = &[
    (Part::Unit(&units::AGENT), "the agent, which applies the fleet's patches"),
    (Part::Directory(DEFAULT_STATE, STATE_ENTRIES), "the node's key, patches and checkpoints"),
    (Part::File(TOKEN), "the join token"),
    (Part::File(CA), "the certificate of the fleet's server"),
    (Part::TrustLink, "the link that makes this machine accept only reviewed patches"),
    (Part::Trust, "the fleet's people and rules"),
    (Part::Settings, "the agent's settings"),
];
pub(crate) const FIX: Parts = &[
    (Part::Unit(&units::FIX), "the agent, which reapplies patches after a restart"),
    (
        Part::Directory(
            FIX_STATE,
            &["agent.toml", "bundles", "updates", "state", "records", "unaffected.json", "refused.json"],
        ),
        "the patches and full updates of `suture fix`",
    ),
];
pub(crate) const CACHE: Parts = &[(
    Part::Directory(
        Sources::CACHE,
        &[
            "advisories",
            "images",
            "indexes",
            "packages",
            "records",
            "refusals",
            "review",
            "roots",
            "versions",
        ],
    ),
    "builds and downloads, about 1 GB for each package",
)];
pub(crate) const PROGRAM: Parts = &[(Part::Program, "the copy of this program that the services run")];

impl Part {
    pub(crate) fn path(self) -> PathBuf {
        match self {
            Self::Unit(unit) => unit.file(),
            Self::File(path) | Self::Directory(path, _) => path.into(),
            Self::TrustLink => TRUST_LINK.into(),
            Self::Trust => TRUST.into(),
            Self::Settings => DEFAULT_SETTINGS.into(),
            Self::Program => units::INSTALLED.into(),
        }
    }
}

/// A file, a directory or a unit that a command installs on this machine.
#[derive(Debug, Serialize)]
pub struct Installed {
    /// Where it is.
    pub path: PathBuf,
    /// What it is for.
    pub purpose: String,
}

/// What `suture join` installs on a node.
pub fn of_join() -> Vec<Installed> {
    list(&[JOIN, PROGRAM], Path::new(Sources::CACHE))
}

/// What `suture fix` installs, with this directory for its builds.
pub fn of_fix(cache: &Path) -> Vec<Installed> {
    list(&[FIX, CACHE, PROGRAM], cache)
}

/// What a full update of `suture fix` needs. It has no agent.
pub fn of_restart(cache: &Path) -> Vec<Installed> {
    list(&[&FIX[1..], CACHE], cache)
}

fn list(parts: &[Parts], cache: &Path) -> Vec<Installed> {
    let program = units::present_program();
    let installed = |(part, purpose): (Part, &str)| {
        let (path, purpose) = match part {
            Part::Unit(unit) if units::has_systemd() => {
                (unit.file_for(program), format!("the enabled unit of {purpose}"))
            }
            Part::Unit(unit) => (unit.log().into(), format!("the log of {purpose}")),
            Part::Directory(Sources::CACHE, _) => (cache.to_owned(), purpose.to_owned()),
            Part::Program if program.is_some() => return None,
            _ => (part.path(), purpose.to_owned()),
        };
        Some(Installed { path, purpose })
    };
    parts.concat().into_iter().filter_map(installed).collect()
}

/// Keeps `suture leave` from removing what a command is installing. It waits for a removal that has begun.
pub(crate) fn lock_to_install(progress: &dyn Progress) -> Result<File, Failure> {
    locks::shared(Path::new(LOCK), progress)
}

/// The counterpart, which doesn't wait for a long build.
pub(crate) fn lock_to_remove() -> Result<File, Failure> {
    let lock = locks::open(Path::new(LOCK))?;
    lock.try_lock().map_err(|_| {
        Failure::by_target("another `suture fix`, `join` or `leave` is running, so nothing was changed")
            .with_code("busy")
            .why(&format!("{} holds `{LOCK}`", suture_os::lock::holder(Path::new(LOCK))))
            .help("run this again when it has finished")
    })?;
    Ok(lock)
}
