//! Recognises the daemons of one instance from inside. A worker does this, because it reads their files.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use suture_agent::InstanceRule;
use suture_host::software;
use suture_proposal::consensus::Role;
use suture_proposal::daemons::{Guess, written};
use suture_proposal::invitation::group_name;

use crate::daemons;

/// A member that is younger may not have opened all of its ports, or met its group.
const START: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Recognised {
    /// Its `[[group]]` and `[[signal]]` tables.
    tables: String,
    consensus: Option<bool>,
    /// The address that must take connections.
    pub(crate) address: Option<String>,
    /// Whether all of its groups have answered. It then stays their member, whatever it answers later.
    pub(crate) is_member: bool,
    /// Why it may be in a group that is unknown.
    pub(crate) doubt: Option<String>,
    pub(crate) may_change: bool,
}

impl Recognised {
    pub(crate) fn of(pids: &[i32], probed_ports: &[(u16, bool)]) -> Self {
        let recognise = || {
            let (mut found, mut roles) = (Self::default(), Vec::new());
            for (name, pids) in daemons::by_name(pids) {
                roles.push(found.add(&name, &pids, probed_ports));
            }
            found.consensus = roles
                .contains(&Role::Member)
                .then_some(true)
                .or((!roles.contains(&Role::Unknown)).then_some(false));
            found.is_member &= found.doubt.is_none();
            daemons::parsed(&found.tables).map(|_| found)
        };
        suture_signals::inside(pids.first().copied().unwrap_or_default(), recognise)
            .flatten()
            .unwrap_or_else(Self::doubtful)
    }

    pub(crate) fn doubtful(why: String) -> Self {
        Self { doubt: Some(why), may_change: true, ..Self::default() }
    }

    fn add(&mut self, name: &str, pids: &[i32], probed_ports: &[(u16, bool)]) -> Role {
        let mut daemon = daemons::describe(name, pids)
            .linking(software::services(pids).iter().map(|running| &running.service));
        daemon.probed_ports.extend(probed_ports.iter().copied());
        let (groups, is_young) =
            (daemons::groups(&daemon), pids.iter().all(|pid| suture_os::process::age(*pid) < Some(START)));
        let has_preset = daemon.processes.iter().any(|process| daemon.group(process) != Guess::NoPreset);
        if has_preset && groups.found.is_empty() && (is_young || groups.role == Role::Member) {
            self.doubt = Some(format!("{name} has not shown yet whether it is in a group"));
        }
        for mut group in groups.found {
            if let Some(why) = group.problem.clone().or_else(|| group.identify(&group_name).err()) {
                self.doubt = Some(format!(
                    "{name} can't be asked about its group ({why}); describe it in an [[instance]]"
                ));
            } else {
                self.tables += &written("group", &[group.table]);
                self.is_member = true;
            }
        }
        // The instance's check connects to the port already.
        self.tables += &written("signal", &daemons::signals(&daemon, false));
        self.address = self.address.take().or(daemon.probed());
        self.may_change |= has_preset || is_young && daemon.addresses.is_empty();
        groups.role
    }

    pub(crate) fn rule(&self) -> InstanceRule {
        let (groups, signals) = daemons::parsed(&self.tables).map_or_default(|own| (own.groups, own.signals));
        InstanceRule { groups, signals, consensus: self.consensus, ..InstanceRule::default() }
    }
}
