//! Recognises the daemons of a machine, and writes the tables of `agent.toml` for them.
//!
//! Signals and groups are guesses. The caller tries each, and keeps the first of a list that answers.

use core::net::SocketAddr;
use std::collections::BTreeSet;

use suture_fleet_api::proposal::plain;
use toml::{Table, Value};

/// How the name of a signal ends that only connects to a port.
pub(crate) const PROBE: &str = "_port";
/// They log each connection that says nothing, or ban its sender.
const UNPROBED: [&str; 5] = ["sshd", "mariadbd", "mysqld", "exim4", "master"];

/// The processes of a machine that have one name.
#[derive(Debug, Clone, Default)]
pub struct Daemon {
    /// That name.
    pub name: String,
    /// The words of their command lines.
    pub arguments: Vec<String>,
    /// The addresses at which this machine reaches them by TCP, the lowest port first.
    pub addresses: Vec<SocketAddr>,
}

fn table<const N: usize>(keys: [(&str, &str); N]) -> Table {
    keys.into_iter().map(|(key, value)| (key.to_owned(), value.into())).collect()
}

impl Daemon {
    /// The address whose check shows that it is up.
    pub fn probed(&self) -> Option<String> {
        self.addresses.first().filter(|_| !UNPROBED.contains(&self.name.as_str())).map(ToString::to_string)
    }

    /// Lists of `[[signal]]`.
    pub fn signals(&self) -> Vec<Vec<Table>> {
        let name = format!("{:.24}", plain(&self.name));
        let each = |key, form| self.at_each_address(&name, form, key);
        let own = match self.name.as_str() {
            "redis-server" | "valkey-server" => each(("address", ""), "redis"),
            "cometbft" => each(("url", "/metrics"), "cometbft"),
            "nginx" => {
                vec![table([("name", &name), ("preset", "nginx"), ("log", "/var/log/nginx/access.log")])]
            }
            _ => Vec::new(),
        };
        let probe =
            self.probed().map(|address| table([("name", &format!("{name}{PROBE}")), ("tcp", &address)]));
        vec![Vec::from_iter(probe), own]
    }

    /// Lists of `[[group]]`, one for each kind of group that it may be in.
    pub fn groups(&self) -> Vec<Vec<Table>> {
        let has = |text: &str| self.arguments.iter().any(|word| word.contains(text));
        let by_url = |preset| self.at_each_address(preset, preset, ("url", ""));
        let by_file = |preset, ending: &str| -> Vec<Table> {
            let files = self.arguments.iter().filter(|word| word.starts_with('/') && word.ends_with(ending));
            files.map(|file| table([("name", preset), ("preset", preset), ("file", file)])).collect()
        };
        match self.name.as_str() {
            "etcd" => vec![by_url("etcd")],
            "cometbft" => vec![by_url("cometbft")],
            // A server in a cluster has a second port, for its routes.
            "nats-server" if self.addresses.len() > 1 => vec![by_url("nats")],
            "corosync" => vec![vec![table([("name", "corosync"), ("preset", "corosync")])]],
            "redis-server" | "valkey-server" if has("[cluster]") => {
                vec![self.at_each_address("redis-cluster", "redis-cluster", ("address", ""))]
            }
            "java" => {
                let kinds =
                    [("QuorumPeerMain", "zookeeper", ".cfg"), ("kafka.Kafka", "kraft", ".properties")];
                kinds
                    .into_iter()
                    .filter(|(class, ..)| has(class))
                    .map(|(_, preset, ending)| by_file(preset, ending))
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    fn at_each_address(&self, name: &str, preset: &str, (key, path): (&str, &str)) -> Vec<Table> {
        let scheme = if key == "url" { "http://" } else { "" };
        self.addresses
            .iter()
            .map(|address| {
                table([("name", name), ("preset", preset), (key, &format!("{scheme}{address}{path}"))])
            })
            .collect()
    }
}

/// The `[[patch]]` that lets the bundles with this name into some daemons, with a check for each.
pub fn rule(bundle: &str, daemons: &[Daemon]) -> Table {
    let mut rule = table([("bundle", bundle)]);
    let names: BTreeSet<_> = daemons.iter().map(|own| own.name.as_str()).collect();
    rule.insert("names".to_owned(), Vec::from_iter(names).into());
    let checks: Vec<Value> =
        daemons.iter().filter_map(Daemon::probed).map(|address| table([("tcp", &address)]).into()).collect();
    rule.extend((!checks.is_empty()).then(|| ("check".to_owned(), checks.into())));
    rule
}

/// Tables as `[[KEY]]`, after an empty line.
pub fn written(key: &str, tables: &[Table]) -> String {
    if tables.is_empty() {
        String::new()
    } else {
        format!("\n{}", Table::from_iter([(key.to_owned(), tables.to_vec().into())]))
    }
}
