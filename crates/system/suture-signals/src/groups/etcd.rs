//! The preset `etcd`, through the JSON gateway of etcd 3.4 and later.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};
use suture_agent::Website;
use suture_rollout::{Membership, Peer, Quorum};

use super::Own;
use crate::exposition::Selector;
use crate::http::{self, Resource};

/// The default of `--election-timeout`. The API doesn't tell the real one.
const ELECTION_MS: u32 = 1000;
/// The gRPC codes of refused logins. Etcd checks the login after the quorum has confirmed a read.
const REFUSED_LOGIN: [u64; 2] = [7, 16];

fn post(etcd: &Resource, path: &str, body: &Value) -> Result<Result<Value, Value>, String> {
    let (status, text) = http::send(etcd.below(Method::POST, path).body(body.to_string()))?;
    let answer = serde_json::from_str(&text)
        .map_err(|_| format!("the answer to {path} is {status} without JSON; check the URL"))?;
    Ok(if status.is_success() { Ok(answer) } else { Err(answer) })
}

fn require(etcd: &Resource, path: &str, body: &Value) -> Result<Value, String> {
    post(etcd, path, body)?
        .map_err(|refusal| format!("{path}: {}", refusal["message"].as_str().unwrap_or("refused")))
}

/// The gateway writes 64-bit numbers as strings, and leaves out zeros.
fn number(value: &Value) -> u64 {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// An id as `etcdctl` and the metrics write it.
fn name(id: &Value) -> String {
    format!("{:x}", number(id))
}

pub(super) fn discover(site: &Website, timeout: Duration) -> Result<Membership, String> {
    let etcd = Resource::of(site, timeout)?;
    let status = require(&etcd, "v3/maintenance/status", &json!({}))?;
    let is_learner = status["isLearner"] == true;
    let list = if is_learner { Value::Null } else { require(&etcd, "v3/cluster/member/list", &json!({}))? };
    let page = http::fetch(etcd.below(Method::GET, "metrics"))?;
    let mut seen = membership(&status, &list, &page)?;
    seen.caught_up = seen.caught_up && (is_learner || can_read(&etcd));
    Ok(seen)
}

/// A linearizable read returns when a quorum has confirmed the leader, and this member has applied all
/// that was committed by then.
fn can_read(etcd: &Resource) -> bool {
    match post(etcd, "v3/kv/range", &json!({ "key": "AA==", "count_only": true })) {
        Ok(Ok(_)) => true,
        Ok(Err(refusal)) => {
            refusal["code"].as_u64().is_some_and(|code| REFUSED_LOGIN.contains(&code))
                || refusal["message"] == "etcdserver: user name is empty"
        }
        Err(_) => false,
    }
}

/// Reads a member's status, its list of members and its metrics. A voter that is caught up by these
/// still has to pass a linearizable read.
pub fn membership(status: &Value, list: &Value, page: &str) -> Result<Membership, String> {
    if number(&status["header"]["member_id"]) == 0 {
        return Err("the status names no member; check the URL".to_owned());
    }
    let (member, leader) = (name(&status["header"]["member_id"]), name(&status["leader"]));
    let series = Selector::parse("etcd_network_active_peers")?.select(page)?;
    let links: BTreeMap<_, _> = series
        .into_iter()
        .filter_map(|(mut labels, value)| Some((labels.remove("Remote")?, value >= 1.0)))
        .collect();
    // A peer has no series until it has connected once.
    let is_up = |name: &String| *name == member || links.get(name) == Some(&true);
    let peer =
        |name: String, votes: bool| (name.clone(), Peer { power: votes.into(), is_up: Some(is_up(&name)) });
    let is_learner = status["isLearner"] == true;
    let peers = if is_learner {
        // A learner refuses to list the members. By default a cluster has no second learner.
        links.keys().map(|name| peer(name.clone(), true)).chain([peer(member.clone(), false)]).collect()
    } else {
        let members = list["members"].as_array().into_iter().flatten();
        members.map(|one| peer(name(&one["ID"]), one["isLearner"] != true)).collect()
    };
    let has_applied = number(&status["raftAppliedIndex"]) >= number(&status["raftIndex"]);
    super::checked(Membership {
        quorum: Quorum::Majority,
        peers,
        leads: leader == member,
        caught_up: is_up(&leader) && (!is_learner || has_applied),
        timeout_ms: Some(ELECTION_MS),
        member,
        ..Membership::default()
    })
}

fn variables(etcd: &Resource) -> Result<Value, String> {
    serde_json::from_str(&http::fetch(etcd.below(Method::GET, "debug/vars"))?)
        .map_err(|_| "debug/vars is not JSON".to_owned())
}

/// Chooses the voter that has the most of the log. Raft makes it leader only when it has all.
pub(super) fn hand_over(
    site: &Website,
    seen: &Membership,
    own: &Own,
    timeout: Duration,
) -> Result<Option<String>, String> {
    let Some(voters) = super::voters(seen, own)? else { return Ok(None) };
    let etcd = Resource::of(site, timeout)?;
    let variables = variables(&etcd).unwrap_or_default();
    let progress = |name: &String| &variables["raft.status"]["progress"][name];
    let streaming = voters
        .into_iter()
        .filter(|name| progress(name).is_null() || progress(name)["state"] == "StateReplicate");
    let successor =
        streaming.max_by_key(|name| progress(name)["match"].as_u64()).ok_or("no other voter is caught up")?;
    let id = u64::from_str_radix(successor, 16).map_err(|error| error.to_string())?;
    require(&etcd, "v3/maintenance/transfer-leadership", &json!({ "targetID": id.to_string() }))?;
    Ok(Some(successor.clone()))
}

/// The write-ahead log has the term and the vote. Only a command line tells where it is.
pub(super) fn voting_state(site: &Website, timeout: Duration) -> Result<Vec<PathBuf>, String> {
    let variables = variables(&Resource::of(site, timeout)?)?;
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
