//! Asks a member of a consensus group about its group, and has it hand over the lead.

pub mod cassandra;
pub mod cometbft;
pub mod corosync;
pub mod etcd;
mod java_settings;
pub mod kraft;
pub mod metrics;
pub mod nats;
pub mod redis_cluster;
pub mod redis_sentinel;
pub mod zookeeper;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use suture_agent::{GroupPreset, GroupSettings, HandOver};
use suture_rollout::{Membership, Peer, Unit};

use crate::{Error, probes, redis_client};
pub use java_settings::Settings as JavaSettings;

/// The most members of a group. Redis advises against larger clusters.
pub const MEMBERS_MAX: usize = 1000;
const MEMBER_BYTES_MAX: usize = 128;
/// A Redis that leaves a ping open for longer counts as down, long before its group gives it up.
const SILENCE_MS: u64 = 2000;
const POLL: Duration = Duration::from_millis(50);

/// The members that run on this node. They are patched together, so none of them takes over.
type Own = BTreeSet<String>;

/// Finds the mistakes in a member's settings that show without asking it.
pub fn check(group: &GroupSettings) -> Result<(), Error> {
    let checked = match &group.preset {
        None | Some(GroupPreset::Corosync(_) | GroupPreset::Kraft(_)) => Ok(()),
        Some(GroupPreset::ZooKeeper(_, address) | GroupPreset::Cassandra(_, address, _)) => {
            address.iter().try_for_each(|own| probes::host_and_port(own).map(drop))
        }
        Some(GroupPreset::Etcd(site, _) | GroupPreset::CometBft(site) | GroupPreset::Nats(site)) => {
            crate::http::url(&site.url).map(drop)
        }
        Some(GroupPreset::Metrics(site, _, selectors)) => {
            crate::http::url(&site.url).and_then(|_| metrics::check(selectors))
        }
        Some(GroupPreset::RedisCluster(login)) => redis_client::check(login),
        Some(GroupPreset::RedisSentinel { login, server, .. }) => redis_client::check(login)
            .and_then(|()| server.iter().try_for_each(|server| probes::host_and_port(server).map(drop))),
    };
    checked.map_err(|what| Error { place: format!("group `{}`", group.name), what })
}

/// Whether a server has other members beside it. The error says why it can't be asked.
pub fn has_peers(group: &GroupSettings) -> Result<bool, String> {
    match discover(group) {
        Err(why) if [zookeeper::ALONE, nats::ALONE, kraft::ALONE].contains(&why.as_str()) => Ok(false),
        Err(_) if matches!(&group.preset, Some(GroupPreset::Nats(site)) if nats::greets_alone(site, group.timeout)) => {
            Ok(false)
        }
        answer => answer.map(|own| own.peers.len() > 1),
    }
}

/// A text that all members of a group have in common, and that tells it from other groups with its preset.
pub fn identity(group: &GroupSettings) -> Result<String, String> {
    let timeout = group.timeout;
    // Redis has no id for a group, but those of its nodes and sentinels are random.
    let lowest_id = || {
        let is_id = |name: &String| name.bytes().all(|byte| byte.is_ascii_hexdigit());
        discover(group).map(|seen| seen.peers.into_keys().find(is_id))
    };
    let found = match &group.preset {
        Some(GroupPreset::Etcd(site, login)) => etcd::identity(site, login.as_ref(), timeout)?,
        Some(GroupPreset::CometBft(site)) => cometbft::identity(site, timeout)?,
        Some(GroupPreset::Nats(site)) => nats::identity(site, timeout)?,
        Some(GroupPreset::ZooKeeper(file, _)) => Some(zookeeper::identity(file)?),
        Some(GroupPreset::Kraft(file)) => kraft::identity(file)?,
        Some(GroupPreset::Cassandra(file, ..)) => Some(cassandra::identity(file)?),
        Some(GroupPreset::Corosync(enter)) => Some(corosync::identity(enter, timeout)?),
        Some(GroupPreset::RedisCluster(_)) => lowest_id()?,
        Some(GroupPreset::RedisSentinel { master, .. }) => lowest_id()?.map(|id| format!("{master} {id}")),
        Some(GroupPreset::Metrics(..)) | None => None,
    };
    found.filter(|text| !text.trim().is_empty()).ok_or_else(|| "the member doesn't name its group".to_owned())
}

/// Asks a member how it sees its group.
pub fn discover(group: &GroupSettings) -> Result<Membership, String> {
    let timeout = group.timeout;
    let mut seen = match group.preset.as_ref().ok_or("the group has no `preset`")? {
        GroupPreset::Etcd(site, login) => etcd::discover(site, login.as_ref(), timeout),
        GroupPreset::CometBft(site) => cometbft::discover(site, timeout, group.round_timeout),
        GroupPreset::Nats(site) => nats::discover(site, timeout),
        GroupPreset::ZooKeeper(file, address) => zookeeper::discover(file, address.as_deref(), timeout),
        GroupPreset::Kraft(file) => kraft::discover(file, timeout),
        GroupPreset::Cassandra(file, address, login) => {
            cassandra::discover(file, address.as_deref(), login.as_ref(), timeout)
        }
        GroupPreset::Corosync(enter) => corosync::discover(enter, timeout),
        GroupPreset::RedisCluster(login) => {
            redis_cluster::discover(login, timeout, group.round_timeout.is_none())
        }
        GroupPreset::RedisSentinel { login, master, server } => {
            redis_sentinel::discover(login, master, server.as_deref(), timeout)
        }
        GroupPreset::Metrics(site, quorum, selectors) => {
            metrics::discover(site, selectors, timeout).map(|seen| Membership { quorum: *quorum, ..seen })
        }
    }?;
    seen.group.clone_from(&group.name);
    seen.timeout_ms =
        group.round_timeout.map(|time| time.as_millis().try_into().unwrap_or(u32::MAX)).or(seen.timeout_ms);
    Ok(seen)
}

/// Asks a member where it is: the height that it decides next, or the term or time of its last decision.
pub fn position(group: &GroupSettings, unit: Unit) -> Result<u64, String> {
    let decided =
        match (&group.preset, unit) {
            (Some(GroupPreset::CometBft(site)), Unit::Height | Unit::Time) => {
                cometbft::decided(site, unit, group.timeout)
            }
            (Some(GroupPreset::Etcd(site, _)), Unit::Height) => etcd::applied(site, group.timeout),
            (Some(GroupPreset::Metrics(site, _, selectors)), _) => {
                metrics::decided(site, selectors, group.timeout)
            }
            _ => Err("its preset doesn't tell where it is in that unit; use `prometheus` with a `position`"
                .to_owned()),
        };
    Ok(decided?.saturating_add((unit == Unit::Height).into()))
}

/// The files and directories in which a member keeps its votes. It is empty if they can't be known.
pub fn voting_state(group: &GroupSettings) -> Result<Vec<PathBuf>, String> {
    let timeout = group.timeout;
    let found = match (&group.voting_state, &group.preset) {
        (Some(named), _) => return Ok(named.clone()),
        (
            None,
            None | Some(GroupPreset::Metrics(..) | GroupPreset::CometBft(_) | GroupPreset::Cassandra(..)),
        ) => Ok(Vec::new()),
        (None, Some(GroupPreset::Nats(site))) => nats::voting_state(site, timeout),
        (None, Some(GroupPreset::ZooKeeper(file, _))) => zookeeper::voting_state(file),
        (None, Some(GroupPreset::Kraft(file))) => kraft::voting_state(file),
        (None, Some(GroupPreset::Etcd(site, _))) => etcd::voting_state(site, timeout),
        (None, Some(GroupPreset::Corosync(enter))) => corosync::voting_state(enter, timeout),
        (None, Some(GroupPreset::RedisCluster(login))) => redis_cluster::voting_state(login, timeout),
        (None, Some(GroupPreset::RedisSentinel { login, .. })) => {
            redis_sentinel::voting_state(login, timeout)
        }
    };
    let mut paths = found.map_err(|why| {
        format!(
            "the voting state of the group `{}` can't be found ({why}); name it with `voting_state`",
            group.name
        )
    })?;
    paths.retain(|path| path.is_absolute() && path.file_name().is_some());
    Ok(paths)
}

/// Has each member that leads hand over, and waits until it no longer leads. Returns a note on each.
pub fn hand_over(groups: &[GroupSettings]) -> Result<Vec<String>, String> {
    let mut notes = Vec::new();
    for group in groups.iter().filter(|group| group.hand_over != HandOver::Never) {
        let note =
            hand_over_one(group, groups).map_err(|why| format!("in the group `{}`, {why}", group.name))?;
        notes.extend(note.map(|note| format!("in the group `{}`, {note}", group.name)));
    }
    Ok(notes)
}

fn hand_over_one(group: &GroupSettings, all: &[GroupSettings]) -> Result<Option<String>, String> {
    let ask = |group| discover(group).map_err(|why| format!("a member can't be asked: {why}"));
    let seen = ask(group)?;
    if !seen.leads {
        return Ok(None);
    }
    let others =
        all.iter().filter(|other| other.name == group.name && other.preset.is_some() && *other != group);
    let mut own: Own = others.map(|other| Ok(ask(other)?.member)).collect::<Result<_, String>>()?;
    own.insert(seen.member.clone());
    let (timeout, deadline) = (group.timeout, Instant::now() + group.hand_over_timeout);
    let successor = match (&group.hand_over, &group.preset) {
        (HandOver::Command(words), _) => by_command(words, &seen, &own, group.hand_over_timeout),
        (_, Some(GroupPreset::Etcd(site, login))) => {
            etcd::hand_over(site, login.as_ref(), &seen, &own, group.hand_over_timeout)
        }
        (_, Some(GroupPreset::RedisCluster(login))) => redis_cluster::hand_over(login, &own, timeout),
        (_, Some(GroupPreset::RedisSentinel { login, master, .. })) => {
            redis_sentinel::hand_over(login, master, &own, timeout, deadline)
        }
        _ => Ok(None),
    };
    let member = &seen.member;
    let Some(successor) = successor.map_err(|why| format!("{member} can't hand over: {why}"))? else {
        return Ok(Some(format!("{member} leads, and no member on another node could take over")));
    };
    wait(deadline, || discover(group).ok().filter(|now| !now.leads))
        .ok_or_else(|| format!("{member} still leads after `hand_over_timeout`"))?;
    Ok(Some(format!("{member} has handed the lead over to {successor}")))
}

fn by_command(
    words: &[String],
    seen: &Membership,
    own: &Own,
    timeout: Duration,
) -> Result<Option<String>, String> {
    let Some(candidates) = voters(seen, own)? else { return Ok(None) };
    let (program, arguments) = words.split_first().ok_or("the command is empty")?;
    let mut command = Command::new(program);
    command.args(arguments).env("SUTURE_MEMBER", &seen.member).env("SUTURE_SUCCESSOR", candidates[0]);
    match probes::output(command, timeout)? {
        (true, _) => Ok(Some("another member".to_owned())),
        (false, output) => Err(format!("`{program}` failed or took too long: {}", probes::excerpt(&output))),
    }
}

/// The voters on other nodes that are not known to be down, at least one. `None` if there are no others.
fn voters<'a>(seen: &'a Membership, own: &Own) -> Result<Option<Vec<&'a String>>, String> {
    let others = || seen.peers.iter().filter(|(name, peer)| peer.power > 0 && !own.contains(*name));
    let up: Vec<_> = others().filter(|(_, peer)| peer.is_up != Some(false)).map(|(name, _)| name).collect();
    match others().next() {
        None => Ok(None),
        Some(_) if up.is_empty() => Err("all other voters are down".to_owned()),
        Some(_) => Ok(Some(up)),
    }
}

fn wait<T>(deadline: Instant, mut attempt: impl FnMut() -> Option<T>) -> Option<T> {
    loop {
        let result = attempt();
        if result.is_some() || Instant::now() >= deadline {
            return result;
        }
        std::thread::sleep(POLL);
    }
}

/// Refuses a group that no report could carry, or that lacks the member itself.
fn checked(seen: Membership) -> Result<Membership, String> {
    let is_name =
        |name: &String| (1..=MEMBER_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control);
    if seen.peers.len() > MEMBERS_MAX {
        Err(format!("the group has more than {MEMBERS_MAX} members"))
    } else if !seen.peers.keys().all(is_name) {
        Err(format!("the name of a member is empty, unprintable or longer than {MEMBER_BYTES_MAX} bytes"))
    } else if !seen.peers.contains_key(&seen.member) {
        Err(format!("the member `{:.128}` is not in its own group", seen.member.escape_debug().to_string()))
    } else {
        Ok(seen)
    }
}

/// Adds the member `quorum` if the group needs other than a majority. A majority of all members is then
/// up exactly when `needed` votes of the real ones are.
fn require_votes(seen: &mut Membership, needed: u32) {
    let total: i128 = seen.peers.values().map(|peer| i128::from(peer.power)).sum();
    let needed = i128::from(needed);
    if needed != total / 2 + 1 {
        let surplus = 2 * needed - total - 1;
        let power = surplus.unsigned_abs().try_into().unwrap_or(u64::MAX);
        seen.peers.insert("quorum".to_owned(), Peer { power, is_up: Some(surplus < 0) });
    }
}

#[cfg(test)]
mod tests {
    use suture_rollout::Quorum;

    use super::*;

    #[test]
    fn any_quorum_becomes_a_majority() {
        for (total, needed) in (1..10).flat_map(|total| (1..12).map(move |needed| (total, needed))) {
            let peers = [("all".to_owned(), Peer { power: total, is_up: None })].into();
            let mut seen = Membership { peers, ..Membership::default() };
            require_votes(&mut seen, needed);
            let added = seen.peers.get("quorum").copied().unwrap_or_default();
            let down = if added.is_up == Some(false) { added.power } else { 0 };
            for away in 0..=total {
                let tolerates =
                    Quorum::Majority.tolerates((away + down).into(), (total + added.power).into());
                assert_eq!(tolerates, total - away >= needed.into(), "{away} of {total}, {needed} needed");
            }
        }
    }
}
