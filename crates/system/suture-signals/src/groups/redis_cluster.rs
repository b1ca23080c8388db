//! The preset `redis-cluster`. The masters that serve slots vote, and each of them leads its replicas.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use suture_agent::RedisLogin;
use suture_rollout::{Membership, Peer, Quorum};

use super::{Own, SILENCE_MS};
use crate::redis_client::{Connection, field, replicated};

const NO_REPLICA: &str = "the master has no replica that could take over; if it fails, its slots are lost, \
                          and with the default `cluster-require-full-coverage` the whole cluster stops";

/// One line of `CLUSTER NODES`.
struct Node<'a> {
    id: &'a str,
    address: &'a str,
    flags: Vec<&'a str>,
    master: &'a str,
    /// Since when a ping waits for its answer, in milliseconds of the server's clock.
    pinged: Option<u64>,
    is_connected: bool,
    has_slots: bool,
}

impl Node<'_> {
    fn has(&self, flag: &str) -> bool {
        self.flags.contains(&flag)
    }

    fn votes(&self) -> bool {
        self.has("master") && self.has_slots
    }

    /// `fail?` is only this member's suspicion, but a rollout must not wait for the others to agree.
    fn is_up(&self) -> bool {
        self.has("myself")
            || self.is_connected && !["fail", "fail?", "noaddr"].iter().any(|flag| self.has(flag))
    }
}

fn nodes(text: &str) -> Result<Vec<Node<'_>>, String> {
    let mut nodes = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty()) {
        let words: Vec<_> = line.split(' ').collect();
        let [id, address, flags, master, pinged, _, _, link, ref slots @ ..] = words[..] else {
            return Err("a line of CLUSTER NODES has fewer than 8 fields".to_owned());
        };
        nodes.push(Node {
            id,
            address: address.split('@').next().unwrap_or_default(),
            flags: flags.split(',').collect(),
            master,
            pinged: pinged.parse().ok().filter(|time| *time > 0),
            is_connected: link == "connected",
            // Slots in brackets are on their way from or to the node.
            has_slots: slots.iter().any(|slot| slot.starts_with(|first: char| first.is_ascii_digit())),
        });
    }
    nodes.retain(|node| !node.has("handshake"));
    Ok(nodes)
}

fn myself<'a, 'b>(nodes: &'a [Node<'b>]) -> Result<&'a Node<'b>, String> {
    nodes
        .iter()
        .find(|node| node.has("myself"))
        .ok_or_else(|| "CLUSTER NODES lacks the server itself".to_owned())
}

fn with<T>(
    login: &RedisLogin,
    timeout: Duration,
    work: impl FnOnce(&mut Connection) -> io::Result<T>,
) -> Result<T, String> {
    let done = Connection::open(login, timeout).and_then(|mut connection| work(&mut connection));
    done.map_err(|error| format!("{}: {error}", login.address))
}

pub(super) fn discover(
    login: &RedisLogin,
    timeout: Duration,
    asks_timeout: bool,
) -> Result<Membership, String> {
    let (nodes, info, timeout_ms) = with(login, timeout, |redis| {
        let nodes = redis.require(&["CLUSTER", "NODES"])?;
        let info = format!("{}\n{}", redis.require(&["CLUSTER", "INFO"])?.text(), redis.info()?);
        let timeout = asks_timeout.then(|| redis.setting("cluster-node-timeout").ok()?.parse().ok());
        Ok((nodes, info, timeout.flatten()))
    })?;
    Ok(Membership { timeout_ms, ..membership(nodes.text(), &info)? })
}

/// Reads the answer to `CLUSTER NODES`, and those to `CLUSTER INFO` and `INFO` as one text.
pub fn membership(text: &str, info: &str) -> Result<Membership, String> {
    let nodes = nodes(text)?;
    let own = myself(&nodes)?;
    let has_data = if own.has("master") { field(info, "loading") == "0" } else { replicated(info).is_some() };
    let now = field(info, "server_time_usec").parse::<u64>().unwrap_or(0) / 1000;
    let peer = |node: &Node<'_>| {
        let is_silent = node.pinged.is_some_and(|since| now.saturating_sub(since) > SILENCE_MS);
        (node.id.to_owned(), Peer { power: node.votes().into(), is_up: Some(node.is_up() && !is_silent) })
    };
    let has_replica = nodes.iter().any(|node| node.master == own.id && !node.has("nofailover"));
    super::checked(Membership {
        member: own.id.to_owned(),
        quorum: Quorum::Majority,
        peers: nodes.iter().map(peer).collect(),
        leads: own.votes(),
        caught_up: field(info, "cluster_state") == "ok" && has_data,
        warning: (own.votes() && !has_replica).then(|| NO_REPLICA.to_owned()),
        ..Membership::default()
    })
}

/// `CLUSTER FAILOVER` holds the master's clients until the replica has all writes, so none is lost.
pub(super) fn hand_over(login: &RedisLogin, own: &Own, timeout: Duration) -> Result<Option<String>, String> {
    let text = with(login, timeout, |redis| redis.require(&["CLUSTER", "NODES"]))?;
    let nodes = nodes(text.text())?;
    let master = myself(&nodes)?.id;
    let replicas = nodes
        .iter()
        .filter(|node| node.master == master && !node.has("nofailover") && !own.contains(node.id));
    if replicas.clone().next().is_none() {
        return Ok(None);
    }
    let at = |node: &Node<'_>| RedisLogin { address: node.address.to_owned(), ..login.clone() };
    let offsets = replicas
        .filter(|node| node.is_up())
        .filter_map(|node| Some((replicated(&with(&at(node), timeout, Connection::info).ok()?)?, node)));
    let (_, successor) =
        offsets.max_by_key(|(offset, _)| *offset).ok_or("none of its replicas is caught up")?;
    with(&at(successor), timeout, |redis| redis.require(&["CLUSTER", "FAILOVER"]))?;
    Ok(Some(successor.id.to_owned()))
}

/// The cluster's own file has the epochs, and the last vote.
pub(super) fn voting_state(login: &RedisLogin, timeout: Duration) -> Result<Vec<PathBuf>, String> {
    with(login, timeout, |redis| {
        Ok(vec![PathBuf::from(redis.setting("dir")?).join(redis.setting("cluster-config-file")?)])
    })
}
