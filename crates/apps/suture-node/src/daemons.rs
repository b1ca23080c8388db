//! Finds the daemons of this machine, and tries the signals and groups that are guessed for them.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use suture_agent::{Account, Identity, Settings};
use suture_host::software::{self, Running};
use suture_os::sockets::{Protocol, listening};
use suture_proposal::consensus::Role;
use suture_proposal::daemons::{Daemon, Guess, Process, written};

use suture_signals::{Sampler, groups};
use toml::Table;

/// More processes with one name are workers that share their ports.
const INSTANCES_MAX: usize = 64;

/// The processes by their names, without those of the kernel.
pub fn by_name(pids: &[i32]) -> BTreeMap<String, Vec<i32>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for pid in pids.iter().copied().filter(|pid| crate::namespaces::is_of_node(*pid)) {
        all.entry(software::name(pid)).or_default().push(pid);
    }
    all
}

/// What the rules of an agent can tell about a process.
pub fn snapshot(pid: i32) -> suture_agent::Process {
    crate::observe::process(pid, Vec::new(), Vec::new())
}

/// The daemon that a process belongs to. A systemd unit of its own outlasts more changes than its user and its main code.
pub fn identity(pid: i32) -> Identity {
    let (name, leader) = (software::name(pid), crate::observe::leader(pid));
    if let Some(unit) = suture_host::engine::update::units(&[leader]).ok().and_then(|mut units| units.pop()) {
        return Identity { name, unit: Some(unit), ..Identity::default() };
    }
    let suture_agent::Process { user, main, .. } = snapshot(pid);
    Identity { name, unit: None, user: Some(user), main: Some(main).filter(|main| !main.is_empty()) }
}

/// Those that root or a system account runs, or else all. A check of an ordinary user's port would fail at that user's will.
pub fn to_check(pids: &[i32]) -> Vec<i32> {
    let is_of_system = |pid: &i32| Account::of(crate::observe::user(*pid)) == Account::System;
    let system: Vec<_> = pids.iter().copied().filter(is_of_system).collect();
    if system.is_empty() { pids.to_vec() } else { system }
}

/// Whether one of them waits for clients of the network.
pub fn serves(pids: &[i32]) -> bool {
    pids.chunks(1).any(|pid| {
        [Protocol::Tcp, Protocol::Udp].iter().any(|protocol| !listening(pid, *protocol).is_empty())
    })
}

/// The daemon with these processes. It has no addresses in other networks than that of this thread.
pub fn describe(name: &str, pids: &[i32]) -> Daemon {
    let network = |process: &str| fs::read_link(format!("/proc/{process}/ns/net")).ok();
    let reached: Vec<_> =
        pids.iter().copied().filter(|pid| network(&pid.to_string()) == network("thread-self")).collect();
    let addresses = listening(&reached, Protocol::Tcp);
    let process = |pid: &i32| {
        let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        Process {
            arguments: String::from_utf8_lossy(&line).split_terminator('\0').map(str::to_owned).collect(),
            directory: fs::read_link(format!("/proc/{pid}/cwd")).unwrap_or_default().display().to_string(),
            addresses: match reached.contains(pid) {
                true if reached.len() > INSTANCES_MAX => addresses.clone(),
                true => listening(&[*pid], Protocol::Tcp),
                false => Vec::new(),
            },
        }
    };
    Daemon {
        name: name.to_owned(),
        processes: pids.iter().map(process).collect(),
        addresses,
        ..Daemon::default()
    }
}

/// Whether one of them is in another network than this process, as in a container.
pub fn is_apart(pids: &[i32]) -> bool {
    let own = crate::namespaces::network(std::process::id().cast_signed());
    pids.iter().any(|pid| {
        crate::namespaces::network(*pid).is_some_and(|network| Some(network) != own)
            && !crate::namespaces::is_sandboxed(*pid)
    })
}

/// A consensus group that a daemon is in, or may be in.
pub struct Group {
    /// Its `[[group]]`.
    pub table: Table,
    /// Why its member can't be asked. A rollout then counts it as away.
    pub problem: Option<String>,
}

impl Group {
    /// Names the group by its identity. After an error it has the name of its preset.
    pub fn identify(&mut self, name: &dyn Fn(&str, &str) -> String) -> Result<(), String> {
        let member = settings("group", &self.table)?.groups.remove(0);
        let name = name(&member.name, &groups::identity(&member)?);
        self.table.insert("name".to_owned(), name.into());
        Ok(())
    }
}

/// The groups of a daemon.
pub struct Groups {
    /// Whether it is a member.
    pub role: Role,
    /// A member has none if no preset reaches it.
    pub found: Vec<Group>,
}

impl Groups {
    /// Whether nothing shows that the daemon is a member, with or without a preset.
    pub fn is_empty(&self) -> bool {
        self.role != Role::Member
    }
}

/// Asks each process of a daemon about its groups.
pub fn groups(daemon: &Daemon) -> Groups {
    let (mut roles, mut found) = (Vec::new(), Vec::<Group>::new());
    for process in &daemon.processes {
        roles.push(match daemon.group(process) {
            Guess::NoPreset => Role::of_program(&daemon.name, !daemon.libraries.is_empty()),
            Guess::Standalone => Role::Local,
            Guess::Tables(tables) => {
                let lists = for_each_master(tables);
                let is_unreached = lists.iter().all(Vec::is_empty);
                let mut groups: Vec<_> = lists.into_iter().filter_map(first_answer).collect();
                let role = if is_unreached || !groups.is_empty() { Role::Member } else { Role::Local };
                groups.retain(|group| found.iter().all(|known| known.table != group.table));
                found.extend(groups);
                role
            }
        });
    }
    let role =
        [Role::Member, Role::Unknown].into_iter().find(|role| roles.contains(role)).unwrap_or(Role::Local);
    Groups { role, found }
}

/// Whether one of these processes may be a member of a consensus group, with or without a preset.
///
/// Each is asked in its own network. If that can't be entered, a server with a preset counts as a member.
pub fn is_member(name: &str, pids: &[i32], running: &[Running]) -> bool {
    let mut networks = BTreeMap::<_, Vec<_>>::new();
    for pid in pids {
        networks.entry(crate::namespaces::network(*pid)).or_default().push(*pid);
    }
    networks.values().any(|pids| {
        let ask = || {
            !groups(&describe(name, pids).linking(running.iter().map(|running| &running.service))).is_empty()
        };
        if is_apart(pids) { suture_signals::inside(pids[0], ask).unwrap_or_else(|_| ask()) } else { ask() }
    })
}

/// One list of guesses for each group. Only a sentinel is in several.
fn for_each_master(guesses: Vec<Table>) -> Vec<Vec<Table>> {
    if guesses.first().is_none_or(|table| table["preset"].as_str() != Some("redis-sentinel")) {
        return vec![guesses];
    }
    let lists = guesses.iter().find_map(|table| {
        let masters = groups::redis_sentinel::masters(table["address"].as_str()?, Duration::from_secs(2));
        let with = |master: String| {
            vec![table.clone().into_iter().chain([("master".to_owned(), master.into())]).collect()]
        };
        Some(masters.ok()?.into_iter().map(with).collect())
    });
    lists.unwrap_or_default()
}

/// The first guess that answers, or else the first of all. `None` if the server says that it is alone.
fn first_answer(guesses: Vec<Table>) -> Option<Group> {
    let mut first = None;
    for table in guesses {
        match settings("group", &table).and_then(|settings| groups::has_peers(&settings.groups[0])) {
            Ok(has_peers) => return has_peers.then_some(Group { table, problem: None }),
            Err(why) => _ = first.get_or_insert(Group { table, problem: Some(why) }),
        }
    }
    first
}

/// The signals that can be measured now, with or without the one that only connects.
pub fn signals(daemon: &Daemon, connects: bool) -> Vec<Table> {
    let works = |table: &Table| {
        let sampler = settings("signal", table).ok().and_then(|own| Sampler::new(&own.signals).ok());
        sampler.is_some_and(|mut sampler| sampler.sample(&[]).1.is_empty())
    };
    daemon
        .signals()
        .into_iter()
        .skip((!connects).into())
        .filter_map(|guesses| guesses.into_iter().find(works))
        .collect()
}

/// Whether an agent takes all of these signals together.
pub fn fit(signals: &[Table]) -> bool {
    parsed(&written("signal", signals)).is_ok_and(|own| Sampler::new(&own.signals).is_ok())
}

fn settings(key: &str, table: &Table) -> Result<Settings, String> {
    parsed(&written(key, std::slice::from_ref(table)))
}

/// Reads tables of the settings by themselves.
pub fn parsed(tables: &str) -> Result<Settings, String> {
    Settings::parse(&format!("version = 1\n[server]\nurls = [\"https://localhost\"]\nca = \"/\"\n{tables}"))
        .map_err(|error| error.what)
}
