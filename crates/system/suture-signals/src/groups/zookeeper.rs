//! The preset `zookeeper`. The members are in the server's files, because a stock server answers only `srvr`.
//!
//! No server names the members that are down. A leader that answers `mntr` tells when none is.

use std::io::{Read as _, Write as _};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use suture_rollout::{Membership, Peer, Quorum};

use super::java_settings::{self, Settings};
use crate::probes;

const ANSWER_BYTES_MAX: u64 = 1 << 20;
/// `ZooKeeperServer.DEFAULT_TICK_TIME`.
const TICK_MS: u32 = 3000;
pub(super) const ALONE: &str = "the server is in no ensemble";

fn ensemble_settings(file: &Path) -> Result<Settings, String> {
    let mut settings = Settings::of(file)?;
    if let Some(members) = settings.get("dynamicConfigFile").map(PathBuf::from) {
        settings.0.extend(Settings::of(&members)?.0);
    }
    if !settings.0.keys().any(|key| key.starts_with("server.")) {
        return Err(ALONE.to_owned());
    }
    Ok(settings)
}

/// The id and quorum address of the first server, which stay when the ensemble grows. Where each server
/// writes a wildcard in place of its own host, the hosts differ from file to file, and only the port counts.
pub(super) fn identity(file: &Path) -> Result<String, String> {
    let settings = ensemble_settings(file)?;
    let servers = settings.0.iter().filter_map(|(key, line)| {
        let line = line.trim();
        let (host, ports) =
            line.strip_prefix('[').map_or_else(|| line.split_once(':'), |rest| rest.split_once("]:"))?;
        Some((key.strip_prefix("server.")?.parse::<u64>().ok()?, host, ports.split(':').next()?))
    });
    let has_wildcard =
        servers.clone().any(|(_, host, _)| host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()));
    let (id, host, port) = servers.min().ok_or("its settings have no `server.ID=HOST:PORT:PORT`")?;
    Ok(format!("{id} {} {port}", if has_wildcard { "" } else { host }).to_lowercase())
}

pub(super) fn discover(file: &Path, address: Option<&str>, timeout: Duration) -> Result<Membership, String> {
    let settings = ensemble_settings(file)?;
    let id = java_settings::read(&settings.directory(&["dataDir"])?.join("myid"))?;
    let id: u64 = String::from_utf8_lossy(&id).trim().parse().map_err(|_| "its file `myid` has no number")?;
    let address = address.map(str::to_owned).or_else(|| client_address(&settings, id));
    let address = address.ok_or("its settings have no client port without TLS; give an `address`")?;
    let ask = |word: &str| {
        let mut answer = Vec::new();
        let asked = probes::connect(&address, timeout).and_then(|mut stream| {
            stream.set_read_timeout(Some(timeout))?;
            stream.write_all(word.as_bytes())?;
            stream.take(ANSWER_BYTES_MAX).read_to_end(&mut answer)
        });
        asked
            .map(|_| String::from_utf8_lossy(&answer).into_owned())
            .map_err(|error| format!("the server doesn't answer `{word}`: {error}"))
    };
    let mut answers = ask("srvr")?;
    if answers.contains("Mode: leader")
        && settings.list("4lw.commands.whitelist").any(|word| ["mntr", "*"].contains(&word))
    {
        answers += &ask("mntr")?;
    }
    membership(&settings, id, &answers)
}

/// From `clientPort`, or from the end of the member's own line.
fn client_address(settings: &Settings, id: u64) -> Option<String> {
    let in_line = settings
        .get(&format!("server.{id}"))
        .and_then(|line| line.split_once(';'))
        .map(|(_, own)| own.trim());
    let in_line = in_line.map(|own| own.rsplit_once(':').unwrap_or(("", own)));
    let (host, port) = in_line
        .or_else(|| Some((settings.get("clientPortAddress").unwrap_or(""), settings.get("clientPort")?)))?;
    Some(java_settings::own_address(host, port))
}

/// Reads the answers to `srvr` and `mntr`.
pub fn membership(settings: &Settings, id: u64, answers: &str) -> Result<Membership, String> {
    if settings.0.keys().any(|key| key.starts_with("group.")) {
        return Err("its quorum is hierarchical, which no plan can follow".to_owned());
    }
    let value = |key: &str| answers.lines().find_map(|line| line.strip_prefix(key)).map(str::trim);
    let mode = value("Mode:");
    if mode.is_none() && !answers.contains("not currently serving") {
        return Err("the server refuses `srvr`; add that to `4lw.commands.whitelist`".to_owned());
    }
    let servers = settings
        .0
        .iter()
        .filter_map(|(key, line)| Some((key.strip_prefix("server.")?.parse::<u64>().ok()?, line)));
    let powers: Vec<_> =
        servers.map(|(id, line)| (id, u64::from(!line.to_ascii_lowercase().contains(":observer")))).collect();
    if powers.is_empty() || mode == Some("standalone") {
        return Err(ALONE.to_owned());
    }
    let count = |key| value(key).and_then(|own| own.parse::<u64>().ok());
    let synced = count("zk_synced_followers\t")
        .map(|all| all.saturating_sub(count("zk_synced_non_voting_followers\t").unwrap_or(0)));
    let is_whole = synced
        .is_some_and(|synced| synced.saturating_add(1) == powers.iter().map(|(_, power)| power).sum::<u64>());
    let peer = |(own, power): &(u64, u64)| {
        (
            own.to_string(),
            Peer { power: *power, is_up: (*own == id || is_whole && *power > 0).then_some(true) },
        )
    };
    let tick = settings.number("tickTime")?.unwrap_or(TICK_MS);
    super::checked(Membership {
        member: id.to_string(),
        quorum: Quorum::Majority,
        leads: mode == Some("leader"),
        caught_up: matches!(mode, Some("leader" | "follower" | "observer")),
        timeout_ms: settings.number("syncLimit")?.map(|ticks| ticks.saturating_mul(tick)),
        peers: powers.iter().map(peer).collect(),
        ..Membership::default()
    })
}

/// The epochs lie with the snapshots, and the log may lie elsewhere.
pub(super) fn voting_state(file: &Path) -> Result<Vec<PathBuf>, String> {
    let settings = Settings::of(file)?;
    let mut all = vec![settings.directory(&["dataDir"])?, settings.directory(&["dataLogDir", "dataDir"])?];
    all.dedup();
    Ok(all.into_iter().map(|directory| directory.join("version-2")).collect())
}
