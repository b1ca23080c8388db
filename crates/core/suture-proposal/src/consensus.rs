//! Tells from a program's name and libraries whether it takes part in a consensus protocol.

use std::collections::{BTreeMap, BTreeSet};

use suture_fleet_api::software::{Component, Ecosystem, LoadedFile, Service, ServiceView};
use suture_fleet_api::view::Sources;

/// Programs that are members, and whose packages or builds may not list their libraries.
const MEMBERS: &str = "agave-validator beacon-chain besu bitcoind ceph-mon clickhouse-keeper cockroach cometbft \
    consul corosync erigon etcd garbd geth lighthouse litecoind nethermind nomad patroni polkadot \
    redis-sentinel redpanda reth rnacos tendermint tikv-server valkey-sentinel";
/// Programs that have no consensus protocol.
const LOCAL: &str = "apache2 avahi-daemon caddy chronyd containerd cron cupsd dbus-daemon dhclient dnsmasq \
    dovecot envoy exim4 haproxy httpd lighttpd memcached named nginx ntpd openvpn pgbouncer prometheus \
    prometheus-node-exporter rpcbind rsyslogd squid sshd systemd systemd-networkd systemd-resolved \
    systemd-timesyncd unbound varnishd vsftpd";
/// They always link Raft, and often run without it.
const OPTIONAL: &str = "dockerd";
/// The last parts of module paths, which forks keep.
const MODULES: &str = "avalanchego celestia-core cometbft dragonboat etcd go-dqlite go-ethereum op-geth prysm raft \
    sei-tendermint tendermint";
const COMETBFT: &str = "celestia-core cometbft sei-tendermint tendermint";
/// Some modules also serve clients. A client links one of these packages, and none of the next.
const CLIENT_PACKAGES: &str = "client clientv3 common ethclient rpc/client rpc/client/http";
const MEMBER_PACKAGES: &str = "app beacon-chain/node etcdserver eth internal/consensus node raft";
const CRATES: &str = "async-raft commonware-consensus hotstuff-rs informalsystems-malachitebft-core-consensus \
    informalsystems-malachitebft-engine async-raft-ext malachitebft-core-consensus malachitebft-engine omnipaxos openraft raft \
    sc-consensus-grandpa tendermint-abci tower-abci";
/// The jars of `ZooKeeper` and Kafka are not among them, because their clients and tools load the same.
const ARTIFACTS: &str = "aeron-cluster atomix-raft bft-smart copycat-server dledger jgroups-raft jraft-core \
    microraft ratis-server zeebe-atomix-cluster";
const SHARED_LIBRARIES: &str = "libbraft libcowsql libdqlite libgalera_smm libnuraft libraft";

/// Whether other nodes depend on the results of a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// They don't.
    Local,
    /// It is a member of a consensus group.
    Member,
    /// Suture doesn't recognise it, and no operator has answered.
    Unknown,
}

fn has(list: &str, name: &str) -> bool {
    list.split(' ').any(|entry| entry == name)
}

impl Role {
    /// The role of a program with this name, and with or without a consensus library.
    pub fn of_program(name: &str, has_library: bool) -> Self {
        if has(MEMBERS, name) || has_library && !has(OPTIONAL, name) {
            Self::Member
        } else if has(LOCAL, name) {
            Self::Local
        } else {
            Self::Unknown
        }
    }

    /// The role of a service on a node. The `consensus` keys of the node's settings come first.
    pub fn of(service: &Service, stated: &BTreeMap<String, bool>) -> Self {
        let (program, unit) = (service.files.first().map(LoadedFile::name), service.unit.as_ref());
        let names = [Some(service.name.as_str()), program, unit.map(|unit| unit.name.as_str()), Some("*")];
        match names.into_iter().find_map(|name| stated.get(name?)) {
            Some(true) => Self::Member,
            Some(false) => Self::Local,
            None => Self::of_program(&service.name, libraries(service).next().is_some()),
        }
    }
}

/// The name of a service, with its role under each of the settings of its nodes.
pub(crate) fn roles<'a>(view: &'a ServiceView, sources: &[Sources]) -> Vec<(&'a str, Role)> {
    let (mut left, mut stated, nothing) =
        (view.nodes.iter().collect::<BTreeSet<_>>(), BTreeSet::new(), BTreeMap::new());
    for alike in sources {
        stated.extend(alike.nodes.iter().filter(|node| left.remove(node)).map(|_| &alike.consensus));
    }
    stated.extend(left.first().map(|_| &nothing));
    stated.into_iter().map(|stated| (view.service.name.as_str(), Role::of(&view.service, stated))).collect()
}

/// The consensus libraries that a service links.
pub fn libraries(service: &Service) -> impl Iterator<Item = &str> {
    service.files.iter().flat_map(|file| {
        let name = file.name();
        // A jar that Debian has packaged, or that has no record, is known only by its file name.
        let is_jar_of = |artifact| {
            let version = name.strip_suffix(".jar").and_then(|stem| stem.strip_prefix(artifact));
            version.is_some_and(|version| {
                version.trim_start_matches('-').bytes().next().is_none_or(|first| first.is_ascii_digit())
            })
        };
        let is_named = ARTIFACTS.split(' ').any(is_jar_of)
            || name.split_once(".so").is_some_and(|(stem, _)| has(SHARED_LIBRARIES, stem));
        let components = file.components.iter().filter(|component| is_library(component, file));
        components.map(|component| component.name.as_str()).chain(is_named.then_some(name))
    })
}

pub(crate) fn is_library(Component { ecosystem, name, .. }: &Component, file: &LoadedFile) -> bool {
    let links = |packages: &str| {
        let mut paths = packages.split(' ').map(|package| format!("{name}/{package}"));
        file.linked.as_ref().is_some_and(|linked| paths.any(|path| linked.has_package(&path)))
    };
    match ecosystem {
        Ecosystem::Go if project(name) == "dragonboat" => true,
        Ecosystem::Go => has(MODULES, project(name)) && (links(MEMBER_PACKAGES) || !links(CLIENT_PACKAGES)),
        Ecosystem::Cargo => has(CRATES, &name.replace('_', "-")),
        Ecosystem::Maven => name.split(':').nth(1).is_some_and(|artifact| has(ARTIFACTS, artifact)),
        _ => false,
    }
}

/// The last part of a module path, without its major version.
fn project(module: &str) -> &str {
    let is_version = |part: &str| part.strip_prefix('v').is_some_and(|major| major.parse::<u32>().is_ok());
    module.rsplit('/').find(|part| !is_version(part)).unwrap_or_default()
}

/// Whether a program or a module has the RPC of CometBFT.
pub(crate) fn is_cometbft(name: &str) -> bool {
    has(COMETBFT, project(name))
}
