//! The preset `cometbft`, through the RPC of a node.
//!
//! A validator is up if it has signed one of the last blocks. A node that is cut off keeps its last blocks, and goes on
//! saying that it isn't catching up. Only the age of its round shows that.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use suture_agent::Website;
use suture_rollout::{Membership, Peer, Quorum, Unit};

use super::MEMBERS_MAX;
use crate::http::Resource;
use crate::probes::excerpt;

/// The default of `timeout_propose`. The RPC doesn't tell the real one.
const PROPOSE: Duration = Duration::from_secs(3);
/// A commit needs only two thirds, so it often lacks a slow validator.
const COMMITS: u64 = 3;
/// `BlockIDFlagCommit`. A vote for nil has its validator's address too.
const FOR_THE_BLOCK: u64 = 2;
const PAGE_LEN: usize = 100;
/// `RoundStepPropose`. Before it, a chain without empty blocks waits for transactions.
const FIRST_TIMED_STEP: u64 = 3;
/// The steps of a round that each wait for a timeout.
const TIMED_STEPS: u32 = 3;

/// The results of a node's methods.
#[derive(Debug)]
pub struct Answers {
    /// Of `status`.
    pub status: Value,
    /// Of `consensus_state`.
    pub state: Value,
    /// Of `validators`, page by page.
    pub validators: Vec<Value>,
    /// Of `commit`, for its last heights.
    pub commits: Vec<Value>,
}

fn call(node: &Resource, method: &str) -> Result<Value, String> {
    let (_, mut answer) = node.json(method)?;
    let result = answer.get_mut("result").map(Value::take);
    result.ok_or_else(|| match answer["error"]["data"].as_str() {
        Some(why) => format!("{method}: {}", excerpt(why)),
        None => format!("the answer to {method} has no result; check the URL"),
    })
}

/// The RPC writes numbers of 64 bits as strings.
fn number(value: &Value) -> Result<u64, String> {
    value
        .as_str()
        .and_then(|text| text.parse().ok())
        .ok_or_else(|| "the node's answer lacks a number".to_owned())
}

fn time(value: &Value) -> Result<Timestamp, String> {
    value
        .as_str()
        .and_then(|text| text.parse().ok())
        .ok_or_else(|| "the node's answer lacks a time".to_owned())
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The height or the time of the last block. `status` answers even while the application stands still.
pub(super) fn decided(site: &Website, unit: Unit, timeout: Duration) -> Result<u64, String> {
    let last = &call(&Resource::of(site, timeout)?, "status")?["sync_info"];
    if unit == Unit::Time {
        return Ok(time(&last["latest_block_time"])?.as_second().try_into().unwrap_or(0));
    }
    number(&last["latest_block_height"])
}

pub(super) fn discover(
    site: &Website,
    timeout: Duration,
    round: Option<Duration>,
) -> Result<Membership, String> {
    let node = Resource::of(site, timeout)?;
    let (status, state) = (call(&node, "status")?, call(&node, "consensus_state")?);
    let mut validators = vec![call(&node, &format!("validators?per_page={PAGE_LEN}"))?];
    let (height, total) = (number(&validators[0]["block_height"])?, number(&validators[0]["total"])?);
    for page in 2..=(total as usize).min(MEMBERS_MAX + 1).div_ceil(PAGE_LEN) {
        validators.push(call(&node, &format!("validators?per_page={PAGE_LEN}&height={height}&page={page}"))?);
    }
    let (first, last) = (
        number(&status["sync_info"]["earliest_block_height"])?,
        number(&status["sync_info"]["latest_block_height"])?,
    );
    let heights = (first.max(1)..=last).rev().take(COMMITS as usize);
    let commits =
        heights.map(|height| call(&node, &format!("commit?height={height}"))).collect::<Result<_, _>>()?;
    membership(&Answers { status, state, validators, commits }, round.unwrap_or(PROPOSE), Timestamp::now())
}

/// Reads the answers. `round` is how long a step of a round may take.
pub fn membership(answers: &Answers, round: Duration, now: Timestamp) -> Result<Membership, String> {
    let Answers { status, state, validators, commits } = answers;
    let signatures = commits.iter().flat_map(|commit| list(&commit["signed_header"]["commit"]["signatures"]));
    let signers: BTreeSet<_> = signatures
        .filter(|vote| vote["block_id_flag"] == FOR_THE_BLOCK)
        .filter_map(|one| one["validator_address"].as_str())
        .collect();
    let address = |one: &Value| one["address"].as_str().unwrap_or_default().to_owned();
    let peer = |one: &Value| {
        let is_up = (!commits.is_empty()).then(|| signers.contains(address(one).as_str()));
        Ok((address(one), Peer { power: number(&one["voting_power"])?, is_up }))
    };
    let peers = validators
        .iter()
        .flat_map(|page| list(&page["validators"]))
        .map(peer)
        .collect::<Result<_, String>>()?;
    let (member, state) = (address(&status["validator_info"]), &state["round_state"]);
    let mut seen = Membership { quorum: Quorum::Bft, peers, member: member.clone(), ..Membership::default() };
    if seen.peers.is_empty() {
        return Err("the node names no validator".to_owned());
    }
    // A node that follows the chain without a vote is not among the validators.
    let signs =
        seen.peers.entry(member.clone()).or_insert(Peer { power: 0, is_up: Some(true) }).is_up == Some(true);
    let step =
        state["height/round/step"].as_str().and_then(|text| text.rsplit('/').next()?.parse::<u64>().ok());
    let waited = Duration::try_from(now.duration_since(time(&state["start_time"])?)).unwrap_or_default();
    let is_stuck =
        step.is_none_or(|step| step >= FIRST_TIMED_STEP) && waited > round.saturating_mul(TIMED_STEPS);
    seen.caught_up = status["sync_info"]["catching_up"] == false && signs && !is_stuck;
    seen.leads = address(&state["proposer"]) == member;
    seen.timeout_ms = Some(PROPOSE.as_millis() as u32);
    super::checked(seen)
}

/// The chain id.
pub(super) fn identity(site: &Website, timeout: Duration) -> Result<Option<String>, String> {
    Ok(call(&Resource::of(site, timeout)?, "status")?["node_info"]["network"].as_str().map(str::to_owned))
}
