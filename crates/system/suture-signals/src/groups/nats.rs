//! The preset `nats`: the Raft group of all servers with JetStream, through the monitoring port of one.
//!
//! Only the leader lists the members. A follower knows their number, the leader, and its own routes.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;
use suture_agent::Website;
use suture_rollout::{Membership, Peer, Quorum};

use crate::http::Resource;

/// `minElectionTimeoutDefault` in `server/raft.go`.
const ELECTION_MS: u32 = 4000;
/// The leader sends a heartbeat each second, and each follower answers it.
const SILENCE_NS: u64 = 2_500_000_000;
/// In the view of a server that can't name them, this stands for the members that it has routes to.
const OTHERS: &str = "others";
/// The rest, in a single cluster. They are down.
const UNREACHED: &str = "unreached";
/// The rest, with gateways. A follower can't see them. The leader vouches for this name, because its own
/// list has each of them, and a move must be safe under that list too.
const REMOTE: &str = "remote";

/// The longest `INFO` line that is read. A cluster's lists the URLs of its servers.
const GREETING_BYTES_MAX: u64 = 1 << 16;

/// The pages of a server.
#[derive(Debug)]
pub struct Pages {
    /// `/varz`.
    pub server: Value,
    /// `/jsz`.
    pub jetstream: Value,
    /// `/routez`.
    pub routes: Value,
    /// Whether `/healthz` says that all its streams and consumers are current.
    pub is_healthy: bool,
}

pub(super) const ALONE: &str = "the server is in no cluster with JetStream";

pub(super) fn discover(site: &Website, timeout: Duration) -> Result<Membership, String> {
    let own = Resource::of(site, timeout)?;
    let page = |name| own.json(name).map(|(_, json)| json);
    let is_healthy = own.json("healthz")?.0.is_success();
    membership(&Pages { server: page("varz")?, jetstream: page("jsz")?, routes: page("routez")?, is_healthy })
}

/// Whether the URL has the client port of a server without a cluster, which may have no monitoring port to ask.
pub(super) fn greets_alone(site: &Website, timeout: Duration) -> bool {
    let greeting = || {
        let stream = crate::probes::connect(site.url.strip_prefix("http://")?, timeout).ok()?;
        stream.set_read_timeout(Some(timeout)).ok()?;
        BufReader::new(stream.take(GREETING_BYTES_MAX)).lines().next()?.ok()
    };
    greeting().is_some_and(|line| is_alone(&line))
}

/// Since 2.2, which added `headers`, a server names its cluster to each client, also if it only has gateways or leaf remotes.
fn is_alone(greeting: &str) -> bool {
    let info = greeting.strip_prefix("INFO ").and_then(|json| serde_json::from_str::<Value>(json).ok());
    // Only the port for clients tells them their own address.
    info.is_some_and(|info| {
        info["headers"].is_boolean() && info["client_ip"].is_string() && info["cluster"].is_null()
    })
}

/// Reads the pages.
pub fn membership(Pages { server, jetstream, routes, is_healthy }: &Pages) -> Result<Membership, String> {
    let member = server["server_name"].as_str().ok_or("the server has no name; check the URL")?.to_owned();
    let group = &jetstream["meta_cluster"];
    let size = group["cluster_size"].as_u64().ok_or(ALONE)?;
    let leader = group["leader"].as_str().filter(|name| !name.is_empty());
    let leads = leader == Some(&member);
    let mut seen = Membership {
        quorum: Quorum::Majority,
        leads,
        timeout_ms: Some(ELECTION_MS),
        ..Membership::default()
    };
    let voter = |is_up| Peer { power: 1, is_up: Some(is_up) };
    seen.peers.extend(leader.into_iter().chain([member.as_str()]).map(|name| (name.to_owned(), voter(true))));
    for replica in group["replicas"].as_array().into_iter().flatten().filter(|_| leads) {
        let is_heard = replica["active"].as_u64().is_some_and(|ago| (1..SILENCE_NS).contains(&ago));
        let name = replica["name"].as_str().unwrap_or_default().to_owned();
        seen.peers.insert(name, voter(is_heard && replica["current"] != false && replica["offline"] != true));
    }
    let routes = routes["routes"].as_array().into_iter().flatten();
    let linked: BTreeSet<_> = routes.filter_map(|route| route["remote_id"].as_str()).collect();
    let (named, unnamed) = (seen.peers.len() as u64, size.saturating_sub(seen.peers.len() as u64));
    let reached = if leads { 0 } else { (linked.len() as u64 + 1).saturating_sub(named).min(unnamed) };
    let has_gateways = server["gateway"]["name"].is_string();
    let rest = if has_gateways && !leads { (REMOTE, None) } else { (UNREACHED, Some(false)) };
    for ((name, is_up), power) in [((OTHERS, Some(true)), reached), (rest, unnamed - reached)] {
        seen.peers.extend((power > 0).then(|| (name.to_owned(), Peer { power, is_up })));
    }
    if has_gateways && leads {
        seen.peers.entry(REMOTE.to_owned()).or_insert(Peer { power: 0, is_up: Some(true) });
    }
    super::checked(Membership { member, caught_up: *is_healthy && leader.is_some(), ..seen })
}

/// The logs and votes of all Raft groups lie under the system account.
pub(super) fn voting_state(site: &Website, timeout: Duration) -> Result<Vec<PathBuf>, String> {
    let (_, server) = Resource::of(site, timeout)?.json("varz")?;
    let store = server["jetstream"]["config"]["store_dir"]
        .as_str()
        .map(Path::new)
        .filter(|store| store.is_absolute());
    let account = server["system_account"].as_str().unwrap_or("$SYS");
    Ok(vec![store.ok_or("its `store_dir` is not absolute")?.join(account).join("_js_")])
}

/// The JetStream domain, and the first name among the clusters that gateways connect.
pub(super) fn identity(site: &Website, timeout: Duration) -> Result<Option<String>, String> {
    let monitor = Resource::of(site, timeout)?;
    let (server, gateways) = (monitor.json("varz")?.1, monitor.json("gatewayz")?.1);
    let configured =
        server["gateway"]["gateways"].as_array().into_iter().flatten().chain([&server["cluster"]]);
    let connected =
        gateways["outbound_gateways"].as_object().into_iter().flatten().map(|(name, _)| name.as_str());
    let first = configured.filter_map(|cluster| cluster["name"].as_str()).chain(connected).min();
    let domain = server["jetstream"]["config"]["domain"].as_str().unwrap_or_default();
    Ok(first.map(|cluster| format!("{domain} {cluster}")))
}
