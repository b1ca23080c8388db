//! The preset `etcd`, through the metrics and the JSON gateway of etcd 3.4 and later.
//!
//! From 3.5 on, the connection to a frozen peer stays active. So a peer is up only if it answers now.
//! The leader hears all peers and each member hears the leader. A follower asks the other followers.

mod gateway;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use suture_agent::{UserLogin, Website};
use suture_rollout::{Membership, Peer, Quorum};

use super::Own;
use crate::exposition::Selector;
use gateway::Gateway;

/// The default of `--election-timeout`. The API doesn't tell the real one.
const ELECTION_MS: u32 = 1000;
/// The pause between two looks at the metrics doubles from this.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
/// A follower asks no more peers. Etcd advises against more than seven members.
const ASKED_MAX: usize = 16;
const LIST: &str = "v3/cluster/member/list";
/// A learner can't list the members. In its view, this one stands for all that vote.
const VOTERS: &str = "voters";

/// An id as `etcdctl` and the metrics write it. The gateway writes 64-bit numbers as strings.
fn name(id: &Value) -> String {
    format!("{:x}", id.as_str().and_then(|text| text.parse::<u64>().ok()).unwrap_or(0))
}

/// What a member says in its metrics. Unlike its status, they need no login, which a learner can't give.
#[derive(Debug, Clone)]
pub struct Metrics {
    member: String,
    leads: bool,
    has_leader: bool,
    is_learner: bool,
    committed: f64,
    applied: f64,
    /// A peer has no series until it has connected once, and keeps it after its removal.
    links: BTreeMap<String, f64>,
    /// The bytes of Raft's messages from each peer.
    received: BTreeMap<String, f64>,
}

impl Metrics {
    /// Reads the page `/metrics`.
    pub fn read(page: &str) -> Result<Self, String> {
        let select = |metric: &str| Selector::parse(metric)?.select(page);
        let value = |metric| select(metric).map(|series| series.values().sum::<f64>());
        let by = |metric, label: &str| -> Result<BTreeMap<_, _>, String> {
            let series = select(metric)?.into_iter();
            Ok(series.filter_map(|(mut labels, value)| Some((labels.remove(label)?, value))).collect())
        };
        let member = by("etcd_server_id", "server_id")?.into_keys().next();
        let mut received = by("etcd_network_peer_received_bytes_total", "From")?;
        // The heartbeats of the connections have no sender.
        received.remove("0");
        Ok(Self {
            member: member.ok_or("the metrics have no `etcd_server_id`; check the URL")?,
            leads: value("etcd_server_is_leader")? >= 1.0,
            has_leader: value("etcd_server_has_leader")? >= 1.0,
            is_learner: value("etcd_server_is_learner")? >= 1.0,
            committed: value("etcd_server_proposals_committed_total")?,
            applied: value("etcd_server_proposals_applied_total")?,
            links: by("etcd_network_active_peers", "Remote")?,
            received,
        })
    }

    fn is_linked(&self, peer: &str) -> bool {
        self.links.get(peer).is_some_and(|value| *value >= 1.0)
    }

    fn has_heard(&self, peer: &str, before: &Self) -> bool {
        self.received.get(peer) > before.received.get(peer)
    }
}

fn members(list: &Value) -> impl Iterator<Item = &Value> {
    list["members"].as_array().into_iter().flatten()
}

pub(super) fn discover(
    site: &Website,
    login: Option<&UserLogin>,
    timeout: Duration,
) -> Result<Membership, String> {
    let etcd = Gateway::new(site, login, timeout)?;
    let look = || Metrics::read(&etcd.page("metrics")?);
    let before = look()?;
    // A refused call counts as a failure in etcd's metrics. But a learner that has restarted may not say
    // what it is.
    let list = match (!before.is_learner).then(|| etcd.call(LIST, &json!({}))).transpose()? {
        Some(Ok(list)) => Some(list),
        Some(Err(refusal)) if !refusal.is_from_a_learner() => return Err(refusal.explained(LIST)),
        _ => None,
    };
    // The read has the leader send a heartbeat to all, so one more look is usually enough.
    let has_quorum = list.is_none() || can_read(&etcd);
    let (deadline, mut pause) = (Instant::now() + timeout / 2, FIRST_PAUSE);
    let (mut seen, now) = loop {
        let now = look()?;
        let seen = membership(list.as_ref(), &before, &now)?;
        let is_silent = |(name, peer): (&String, &Peer)| peer.is_up == Some(false) && now.is_linked(name);
        let is_open = !seen.caught_up || seen.peers.iter().any(is_silent);
        if !is_open || !has_quorum || Instant::now() >= deadline {
            break (seen, now);
        }
        std::thread::sleep(pause.min(deadline.saturating_duration_since(Instant::now())));
        pause *= 2;
    };
    seen.caught_up &= has_quorum;
    if let Some(list) = list.filter(|_| seen.caught_up && !now.leads) {
        ask_followers(&etcd, &list, &mut seen, timeout / 2);
    }
    Ok(seen)
}

/// A linearizable read returns when a quorum has confirmed the leader, and this member has applied all
/// that was committed by then. Etcd checks the user only after that.
fn can_read(etcd: &Gateway<'_>) -> bool {
    let answer = etcd.try_call("v3/kv/range", &json!({ "key": "AA==", "count_only": true }));
    answer.is_ok_and(|answer| answer.err().is_none_or(|refusal| refusal.is_about_the_user()))
}

/// A voter that gives no answer stays unknown, because its client URL may be closed to this node.
fn ask_followers(etcd: &Gateway<'_>, list: &Value, seen: &mut Membership, timeout: Duration) {
    let answers = |id: &Value, url: &str| {
        // Etcd 3.4 ignores this option, but it closes the connections of a peer that is cut off.
        let answer = etcd.call_peer(url, LIST, &json!({ "linearizable": true }), timeout);
        answer.is_some_and(|answer| answer["header"]["member_id"] == *id)
    };
    let is_unknown =
        |one: &&Value| seen.peers.get(&name(&one["ID"])) == Some(&Peer { power: 1, is_up: None });
    let places = members(list).filter(is_unknown).flat_map(|one| {
        let urls = one["clientURLs"].as_array().into_iter().flatten();
        urls.filter_map(move |url| Some((&one["ID"], url.as_str()?)))
    });
    let up: Vec<_> = std::thread::scope(|scope| {
        let ask = |(id, url)| scope.spawn(move || answers(id, url).then(|| name(id)));
        let threads: Vec<_> = places.take(ASKED_MAX).map(ask).collect();
        threads.into_iter().filter_map(|thread| thread.join().ok()?).collect()
    });
    for name in up {
        seen.peers.entry(name).and_modify(|peer| peer.is_up = Some(true));
    }
}

/// Reads a member's list of members, which a learner doesn't have, and two looks at its metrics. A voter
/// that is caught up by these still has to pass a linearizable read.
pub fn membership(list: Option<&Value>, before: &Metrics, now: &Metrics) -> Result<Membership, String> {
    let member = now.member.clone();
    let is_up = |peer: &str| {
        if peer == member || now.is_linked(peer) && now.has_heard(peer, before) {
            Some(true)
        } else {
            (now.leads || !now.is_linked(peer)).then_some(false)
        }
    };
    let (peers, caught_up) = if let Some(list) = list {
        let peer = |one: &Value| {
            let name = name(&one["ID"]);
            let peer = Peer { power: (one["isLearner"] != true).into(), is_up: is_up(&name) };
            (name, peer)
        };
        (members(list).map(peer).collect(), now.has_leader)
    } else {
        let follows = now.has_leader && now.received.keys().any(|peer| now.has_heard(peer, before));
        let (own, voters) = (Peer { power: 0, is_up: Some(true) }, Peer { power: 1, is_up: Some(follows) });
        (
            [(member.clone(), own), (VOTERS.to_owned(), voters)].into(),
            follows && now.applied >= before.committed,
        )
    };
    super::checked(Membership {
        quorum: Quorum::Majority,
        peers,
        leads: now.leads,
        caught_up,
        timeout_ms: Some(ELECTION_MS),
        member,
        ..Membership::default()
    })
}

/// The index of the last entry of the log that the member has applied.
pub(super) fn applied(site: &Website, timeout: Duration) -> Result<u64, String> {
    Ok(Metrics::read(&Gateway::new(site, None, timeout)?.page("metrics")?)?.applied as u64)
}

fn variables(etcd: &Gateway<'_>) -> Result<Value, String> {
    serde_json::from_str(&etcd.page("debug/vars")?).map_err(|_| "debug/vars is not JSON".to_owned())
}

/// Chooses the voter that has the most of the log. Raft makes it leader only when it has all.
pub(super) fn hand_over(
    site: &Website,
    login: Option<&UserLogin>,
    seen: &Membership,
    own: &Own,
    timeout: Duration,
) -> Result<Option<String>, String> {
    const TRANSFER: &str = "v3/maintenance/transfer-leadership";
    let Some(voters) = super::voters(seen, own)? else { return Ok(None) };
    let etcd = Gateway::new(site, login, timeout)?;
    let variables = variables(&etcd).unwrap_or_default();
    let progress = |name: &String| &variables["raft.status"]["progress"][name];
    let streaming = voters
        .into_iter()
        .filter(|name| progress(name).is_null() || progress(name)["state"] == "StateReplicate");
    let successor =
        streaming.max_by_key(|name| progress(name)["match"].as_u64()).ok_or("no other voter is caught up")?;
    let id = u64::from_str_radix(successor, 16).map_err(|error| error.to_string())?;
    etcd.call(TRANSFER, &json!({ "targetID": id.to_string() }))?
        .map_err(|refusal| refusal.explained(TRANSFER))?;
    Ok(Some(successor.clone()))
}

/// The write-ahead log has the term and the vote. Only a command line tells where it is.
pub(super) fn voting_state(site: &Website, timeout: Duration) -> Result<Vec<PathBuf>, String> {
    let variables = variables(&Gateway::new(site, None, timeout)?)?;
    let words = variables["cmdline"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let words: Vec<_> = words.flat_map(|word| word.splitn(2, '=')).collect();
    let option = |name: &str| {
        let pair = words
            .windows(2)
            .rfind(|pair| pair[0].starts_with('-') && pair[0].trim_start_matches('-') == name);
        pair.map(|pair| PathBuf::from(pair[1]))
    };
    let log = option("wal-dir").or_else(|| Some(option("data-dir")?.join("member/wal")));
    Ok(vec![log.filter(|log| log.is_absolute()).ok_or("its command line has no absolute --data-dir")?])
}

/// The cluster id. A learner answers only the second call, which needs a login where the first doesn't.
pub(super) fn identity(
    site: &Website,
    login: Option<&UserLogin>,
    timeout: Duration,
) -> Result<Option<String>, String> {
    const STATUS: &str = "v3/maintenance/status";
    let etcd = Gateway::new(site, login, timeout)?;
    let answer = match etcd.call(LIST, &json!({}))? {
        Ok(answer) => answer,
        Err(_) => etcd.call(STATUS, &json!({}))?.map_err(|refusal| refusal.explained(STATUS))?,
    };
    Ok(answer["header"]["cluster_id"].as_str().map(str::to_owned))
}
