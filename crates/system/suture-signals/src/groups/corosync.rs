//! The preset `corosync`: the configured nodes from `corosync-cmapctl`, and the ring and its votes from
//! `corosync-quorumtool`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use suture_rollout::{Membership, Peer, Quorum};

use crate::probes;

const STATE_DIRECTORY: &str = "/var/lib/corosync";
/// The quorum device has this id in the list of members.
const DEVICE_ID: u32 = 0;
const DEVICE: &str = "qdevice";

/// Runs a tool. Its exit code doesn't count: `corosync-quorumtool` fails without a quorum.
fn run(enter: &[String], tool: &[&str], timeout: Duration) -> Result<(bool, String), String> {
    let mut words = enter.iter().map(String::as_str).chain(tool.iter().copied());
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words).env("LC_ALL", "C");
    probes::output(command, timeout)
}

fn keys(enter: &[String], timeout: Duration) -> Result<String, String> {
    match run(enter, &["corosync-cmapctl"], timeout)? {
        (true, keys) => Ok(keys),
        (false, output) => {
            Err(format!("corosync-cmapctl failed or took too long: {}", probes::excerpt(&output)))
        }
    }
}

pub(super) fn discover(enter: &[String], timeout: Duration) -> Result<Membership, String> {
    membership(&keys(enter, timeout)?, &run(enter, &["corosync-quorumtool", "-s", "-i"], timeout)?.1)
}

pub(super) fn voting_state(enter: &[String], timeout: Duration) -> Result<Vec<PathBuf>, String> {
    let keys = keys(enter, timeout)?;
    Ok(vec![values(&keys).get("system.state_dir").unwrap_or(&STATE_DIRECTORY).into()])
}

/// Reads lines such as `totem.token (u32) = 1000`.
fn values(keys: &str) -> BTreeMap<&str, &str> {
    keys.lines().filter_map(|line| Some((line.split_once(" (")?.0, line.split_once(") = ")?.1))).collect()
}

/// Reads the output of `corosync-cmapctl` and of `corosync-quorumtool -s`.
pub fn membership(keys: &str, status: &str) -> Result<Membership, String> {
    let keys = values(keys);
    let number = |key: &str| keys.get(key).and_then(|value| value.parse::<u32>().ok());
    let word =
        |title: &str| status.lines().find_map(|line| line.strip_prefix(title)?.split_whitespace().next());
    let count = |title: &str| {
        let missing = || format!("corosync-quorumtool prints no `{title}` but: {}", probes::excerpt(status));
        word(title).and_then(|word| word.parse::<u32>().ok()).ok_or_else(missing)
    };
    let (own, expected, needed) = (count("Node ID:")?, count("Expected votes:")?, count("Quorum:")?);
    let down = |votes: u32| Peer { power: votes.into(), is_up: Some(false) };
    let mut peers = BTreeMap::new();
    for node in keys.keys().filter(|key| key.starts_with("nodelist.node.")) {
        if let (Some(prefix), Some(id)) = (node.strip_suffix("nodeid"), number(node)) {
            peers.insert(id.to_string(), down(number(&format!("{prefix}quorum_votes")).unwrap_or(1)));
        }
    }
    if keys.contains_key("quorum.device.model") {
        peers.insert(DEVICE.to_owned(), down(number("quorum.device.votes").unwrap_or(1)));
    }
    for line in status.lines().skip_while(|line| !line.starts_with("Membership information")) {
        let mut numbers = line.split_whitespace().map(str::parse::<u32>);
        let (Some(Ok(id)), Some(Ok(votes))) = (numbers.next(), numbers.next()) else { continue };
        // A device that doesn't vote for this partition is listed without votes.
        if id != DEVICE_ID || votes > 0 {
            let name = if id == DEVICE_ID { DEVICE.to_owned() } else { id.to_string() };
            peers.insert(name, Peer { power: votes.into(), is_up: Some(true) });
        }
    }
    let known: u64 = peers.values().map(|peer| peer.power).sum();
    if known < expected.into() {
        peers.insert("unlisted".to_owned(), down(expected - known as u32));
    }
    let mut seen = Membership {
        member: own.to_string(),
        quorum: Quorum::Majority,
        peers,
        caught_up: word("Quorate:") == Some("Yes"),
        timeout_ms: number("runtime.config.totem.token"),
        ..Membership::default()
    };
    super::require_votes(&mut seen, needed);
    super::checked(seen)
}

/// The cluster name, and the first node's address, because many clusters keep the packaged name.
pub(super) fn identity(enter: &[String], timeout: Duration) -> Result<String, String> {
    let keys = keys(enter, timeout)?;
    let keys = values(&keys);
    let addresses =
        keys.iter().filter(|(key, _)| key.starts_with("nodelist.node.") && key.ends_with(".ring0_addr"));
    let first = addresses.map(|(_, address)| *address).min().unwrap_or_default();
    Ok(format!("{} {first}", keys.get("totem.cluster_name").unwrap_or(&"")))
}
