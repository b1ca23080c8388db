//! Finds the daemons of this machine, and tries the signals and groups that are guessed for them.

use std::collections::BTreeMap;
use std::fs;

use suture_agent::Settings;
use suture_host::software;
use suture_os::sockets::{Protocol, listening};
use suture_proposal::daemons::{Daemon, written};
use suture_proposal::invitation::Invitation;
use suture_signals::{Sampler, groups};
use toml::Table;

/// The processes by their names, without those of Suture and of the kernel.
pub(crate) fn by_name(pids: &[i32]) -> BTreeMap<String, Vec<i32>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for pid in pids.iter().copied().filter(|pid| suture_os::process::runs_a_program(*pid)) {
        all.entry(software::name(pid)).or_default().push(pid);
    }
    all.remove("suture");
    all
}

/// Whether one of them waits for clients of the network.
pub(crate) fn serves(pids: &[i32]) -> bool {
    pids.chunks(1).any(|pid| {
        [Protocol::Tcp, Protocol::Udp].iter().any(|protocol| !listening(pid, *protocol).is_empty())
    })
}

pub(crate) fn describe(name: &str, pids: &[i32]) -> Daemon {
    let network = |process: &str| fs::read_link(format!("/proc/{process}/ns/net")).ok();
    let reached: Vec<_> =
        pids.iter().copied().filter(|pid| network(&pid.to_string()) == network("self")).collect();
    let lines: String =
        pids.iter().flat_map(|pid| fs::read_to_string(format!("/proc/{pid}/cmdline"))).collect();
    Daemon {
        name: name.to_owned(),
        arguments: lines.split('\0').map(str::to_owned).collect(),
        addresses: listening(&reached, Protocol::Tcp),
    }
}

/// A consensus group that a daemon is in, or may be in.
pub(crate) struct Group {
    pub(crate) table: Table,
    /// Why its member can't be asked. A rollout then counts it as away.
    pub(crate) problem: Option<String>,
}

impl Group {
    /// Names the group by its identity. After an error it has the name of its preset.
    pub(crate) fn identify(&mut self, invitation: &Invitation) -> Result<(), String> {
        let member = settings("group", &self.table)?.groups.remove(0);
        let name = invitation.group_name(&member.name, &groups::identity(&member)?);
        self.table.insert("name".to_owned(), name.into());
        Ok(())
    }
}

pub(crate) fn groups(daemon: &Daemon) -> Vec<Group> {
    let of_kind = |guesses: Vec<Table>| {
        let mut first = None;
        for table in guesses {
            match settings("group", &table).and_then(|own| groups::has_peers(&own.groups[0])) {
                Ok(has_peers) => return has_peers.then_some(Group { table, problem: None }),
                Err(why) => _ = first.get_or_insert(Group { table, problem: Some(why) }),
            }
        }
        let table = Table::from_iter([("name".to_owned(), daemon.name.as_str().into())]);
        first.or(Some(Group {
            table,
            problem: Some("it is not reached from this machine's network".to_owned()),
        }))
    };
    daemon.groups().into_iter().filter_map(of_kind).collect()
}

/// The signals that can be measured now.
pub(crate) fn signals(daemon: &Daemon) -> Vec<Table> {
    let works = |table: &Table| {
        let sampler = settings("signal", table).ok().and_then(|own| Sampler::new(&own.signals).ok());
        sampler.is_some_and(|mut sampler| sampler.sample(&[]).1.is_empty())
    };
    daemon.signals().into_iter().filter_map(|guesses| guesses.into_iter().find(works)).collect()
}

/// Whether an agent takes all of these signals together.
pub(crate) fn fit(signals: &[Table]) -> bool {
    parsed(&written("signal", signals)).is_ok_and(|own| Sampler::new(&own.signals).is_ok())
}

fn settings(key: &str, table: &Table) -> Result<Settings, String> {
    parsed(&written(key, std::slice::from_ref(table)))
}

fn parsed(tables: &str) -> Result<Settings, String> {
    Settings::parse(&format!("version = 1\n[server]\nurls = [\"https://localhost\"]\nca = \"/\"\n{tables}"))
        .map_err(|error| error.what)
}
