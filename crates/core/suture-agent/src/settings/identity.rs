//! `[[patch.only]]`: tells a daemon from other processes with its name, also after a restart.

use serde::{Deserialize, Serialize};

use crate::catalog::Process;

/// One daemon. A process must have all that is given.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The name of its processes or of its program.
    pub name: String,
    /// Its systemd unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// See [`Process::user`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<u32>,
    /// See [`Process::main`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub main: Option<String>,
}

impl Identity {
    /// Whether a process belongs to this daemon.
    pub fn has(&self, process: &Process) -> bool {
        self.may_get(process) && self.user.is_none_or(|user| user == process.user)
    }

    /// Whether a process would belong to this daemon with another user.
    pub(crate) fn may_get(&self, process: &Process) -> bool {
        let is_in = |unit: &String| process.units.iter().any(|own| own == unit.trim_end_matches(".service"));
        self.has_name(process)
            && self.unit.as_ref().is_none_or(is_in)
            && self.main.as_ref().is_none_or(|main| *main == process.main)
    }

    fn has_name(&self, process: &Process) -> bool {
        process.is_among(std::slice::from_ref(&self.name), &[])
    }

    /// Whether a process belongs to one of the daemons with its name. True if none has that name.
    pub fn admit(only: &[Self], process: &Process) -> bool {
        !only.iter().any(|daemon| daemon.has_name(process)) || only.iter().any(|daemon| daemon.has(process))
    }
}
