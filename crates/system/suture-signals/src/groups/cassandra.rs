//! The preset `cassandra`: a node of Apache Cassandra 4.0 or later, through its system tables.
//!
//! Any two nodes may hold replicas of one row, so a ring can spare one node at most, whatever its size.

mod cql;

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_saphyr::DuplicateKeyPolicy;
use suture_agent::UserLogin;
use suture_rollout::{Membership, Peer, Quorum};

use super::java_settings;
use crate::{password, probes};

const CLIENT_PORT: u16 = 9042;
/// The default of `write_request_timeout`.
const WRITE_TIMEOUT_MS: u32 = 2000;
/// They are local, or the queries of clients don't depend on them.
const OWN_KEYSPACES: [&str; 4] = ["system", "system_schema", "system_distributed", "system_traces"];

/// What the preset needs of `cassandra.yaml`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Settings {
    cluster_name: Option<String>,
    rpc_address: Option<String>,
    #[serde(deserialize_with = "unquoted")]
    native_transport_port: Option<u16>,
    #[serde(deserialize_with = "unquoted")]
    native_transport_port_ssl: Option<u16>,
    client_encryption_options: Option<Encryption>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Encryption {
    #[serde(deserialize_with = "unquoted")]
    enabled: Option<bool>,
    #[serde(deserialize_with = "unquoted")]
    optional: Option<bool>,
}

/// Cassandra takes a number or a truth value in quotes too.
fn unquoted<'de, D: Deserializer<'de>, T: DeserializeOwned>(from: D) -> Result<Option<T>, D::Error> {
    let text = Option::<String>::deserialize(from)?;
    text.map(|text| serde_saphyr::from_str(&text).map_err(|_| D::Error::custom("a wrong type"))).transpose()
}

impl Settings {
    /// Reads the content of the file. It holds passwords, so the error doesn't quote it.
    pub fn parse(content: &[u8]) -> Result<Self, String> {
        let options = serde_saphyr::options! {
            duplicate_keys: DuplicateKeyPolicy::LastWins,
            emit_comments: false,
        };
        serde_saphyr::from_slice_with_options(content, options).map_err(|error| {
            let place = error.location().map(|place| format!(" in line {}", place.line()));
            format!("its settings have a mistake{}", place.unwrap_or_default())
        })
    }

    fn of(file: &Path) -> Result<Self, String> {
        Self::parse(&java_settings::read(file)?)
    }

    /// Where the node takes clients without TLS.
    fn address(&self, given: Option<&str>) -> Result<String, &'static str> {
        let port = self.native_transport_port.unwrap_or(CLIENT_PORT);
        let is_required = |tls: &Encryption| tls.enabled == Some(true) && tls.optional != Some(true);
        if self.client_encryption_options.as_ref().is_some_and(is_required)
            && self.native_transport_port_ssl.is_none_or(|own| own == port)
        {
            return Err("the node takes only clients with TLS; declare the members in the plan");
        }
        let named = || Some(java_settings::own_address(self.rpc_address.as_deref()?, &port.to_string()));
        given.map(str::to_owned).or_else(named).ok_or("its settings have no `rpc_address`; give an `address`")
    }
}

/// A node refuses peers with another cluster name. Seeds and host ids differ between nodes, or over time.
pub(super) fn identity(file: &Path) -> Result<String, String> {
    Ok(Settings::of(file)?.cluster_name.unwrap_or_else(|| "Test Cluster".to_owned()))
}

pub(super) fn discover(
    file: &Path,
    address: Option<&str>,
    login: Option<&UserLogin>,
    timeout: Duration,
) -> Result<Membership, String> {
    let address = Settings::of(file)?.address(address)?;
    let password = login.map(|login| password::read(&login.password_file)).transpose()?;
    let login = login.zip(password.as_ref()).map(|(login, password)| [login.user.as_str(), password]);
    let stream = probes::connect(&address, timeout)
        .and_then(|stream| stream.set_write_timeout(Some(timeout)).map(|()| stream))
        .map_err(|error| format!("the node doesn't answer: {error}"))?;
    membership(cql::Until(&stream, Instant::now() + timeout), &stream, login)
}

/// A row about a node. Each table has some of the columns.
#[derive(Deserialize)]
struct Node {
    address: IpAddr,
    port: u16,
    host_id: Option<String>,
    data_center: Option<String>,
    active_connections: Option<u64>,
    status_with_port: Option<String>,
}

impl Node {
    fn has_status(&self, prefix: &str) -> bool {
        self.status_with_port.as_ref().is_some_and(|status| status.starts_with(prefix))
    }
}

#[derive(Deserialize)]
struct Keyspace {
    keyspace_name: String,
    replication: BTreeMap<String, String>,
}

/// The number of nodes in each data center.
type Sizes<'n> = BTreeMap<&'n str, u64>;

impl Keyspace {
    /// Whether the replicas in one data center, or in all, keep their quorum without a node.
    /// It is false for a strategy or a factor that can't be read, such as one with transient replicas.
    fn spares_one(&self, sizes: &Sizes<'_>, center: Option<&str>) -> bool {
        let (mut wanted, mut placed) = (0, 0);
        for (key, factor) in self.replication.iter().filter(|(key, _)| *key != "class") {
            let nodes = match key.as_str() {
                "replication_factor" => sizes.values().sum(),
                name if center.is_some_and(|center| center != name) => continue,
                name => sizes.get(name).copied().unwrap_or(0),
            };
            let Ok(factor) = factor.parse::<u32>().map(u64::from) else { return false };
            (wanted, placed) = (wanted + factor, placed + factor.min(nodes));
        }
        placed > wanted / 2 + 1 || center.is_some() && wanted == 0
    }
}

/// Asks a node over a connection, with a user and a password if it needs them.
pub fn membership(
    answers: impl Read,
    requests: impl Write,
    login: Option<[&str; 2]>,
) -> Result<Membership, String> {
    const UNREAD: &str = "the node is older than 4.0, or refuses to list its peers and keyspaces";
    let mut session = cql::Session::start(answers, requests, login)?;
    let mut nodes = |columns, table| session.rows::<Node>(columns, table);
    let own =
        nodes("broadcast_address AS address, broadcast_port AS port, host_id, data_center", "system.local")?;
    let own = own.and_then(|mut rows| rows.pop()).ok_or(UNREAD)?;
    let peers = nodes("peer AS address, peer_port AS port, host_id, data_center", "system.peers_v2")?;
    let peers = peers.ok_or(UNREAD)?;
    // Only JMX has the failure detector's verdict. But a node closes its connections to a peer that it finds down.
    let links = nodes("address, port, active_connections", "system_views.internode_outbound")?;
    let gossip = nodes("address, port, host_id, status_with_port", "system_views.gossip_info")?;
    let keyspaces = session.rows::<Keyspace>("keyspace_name, replication", "system_schema.keyspaces")?;
    let mut keyspaces = keyspaces.ok_or(UNREAD)?;
    keyspaces.retain(|Keyspace { keyspace_name: name, .. }| {
        !OWN_KEYSPACES.contains(&name.as_str()) && (name != "system_auth" || session.needs_login)
    });

    let by_place = |rows: Vec<Node>| -> BTreeMap<_, _> {
        rows.into_iter().map(|node| ((node.address, node.port), node)).collect()
    };
    let (links, gossip) = (links.map(by_place), by_place(gossip.unwrap_or_default()));
    let has_stopped =
        |node: &Node| gossip.get(&(node.address, node.port)).is_some_and(|told| told.has_status("shutdown"));
    let is_up = |node: &Node| {
        let link = links.as_ref().map(|links| links.get(&(node.address, node.port)));
        if has_stopped(node) {
            Some(false)
        } else {
            link.map(|link| link.is_some_and(|link| link.active_connections > Some(0)))
        }
    };
    // Writes also wait for a node that is joining, which is no peer yet.
    let others = peers.iter().chain(gossip.values().filter(|node| node.has_status("BOOT")));
    let mut seen = Membership {
        member: own.host_id.clone().ok_or("the node has no host id yet")?,
        quorum: Quorum::Majority,
        peers: others
            .filter_map(|node| Some((node.host_id.clone()?, Peer { power: 1, is_up: is_up(node) })))
            .collect(),
        timeout_ms: Some(WRITE_TIMEOUT_MS),
        ..Membership::default()
    };
    let is_cut_off = !seen.peers.is_empty() && seen.peers.values().all(|peer| peer.is_up == Some(false));
    seen.caught_up = !is_cut_off && !has_stopped(&own);
    seen.peers.insert(seen.member.clone(), Peer { power: 1, is_up: Some(true) });

    let mut sizes = Sizes::new();
    for center in peers.iter().chain([&own]).filter_map(|node| node.data_center.as_deref()) {
        *sizes.entry(center).or_default() += 1;
    }
    let tight = |center, level| {
        let name = &keyspaces.iter().find(|keyspace| !keyspace.spares_one(&sizes, center))?.keyspace_name;
        Some(format!(
            "the keyspace `{:.48}` may have too few replicas for {level} while a node is away",
            name.escape_debug().to_string()
        ))
    };
    let (count, warning) = (seen.peers.len() as u32, tight(None, "QUORUM"));
    super::require_votes(&mut seen, count - u32::from(count > 2 && warning.is_none()));
    seen.warning = warning.or_else(|| tight(own.data_center.as_deref(), "LOCAL_QUORUM"));
    super::checked(seen)
}
