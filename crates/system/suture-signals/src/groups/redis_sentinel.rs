//! The preset `redis-sentinel`. The sentinels vote. The servers that they monitor are members without
//! a vote, and their master leads.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use suture_agent::RedisLogin;
use suture_rollout::{Membership, Peer, Quorum};

use super::{Own, SILENCE_MS, wait};
use crate::redis_client::{Connection, field, replicated};
use crate::resp::Reply;

/// How long a hand-over holds the writes of clients at most.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The answers of a sentinel about one master.
#[derive(Debug)]
pub struct Answers {
    /// To `SENTINEL MYID`.
    pub id: Reply,
    /// To `SENTINEL MASTER`.
    pub master: Reply,
    /// To `SENTINEL SENTINELS`.
    pub sentinels: Reply,
    /// To `SENTINEL REPLICAS`.
    pub replicas: Reply,
    /// To `INFO`.
    pub info: Reply,
}

fn has(instance: &Reply, wanted: &str) -> bool {
    instance.field("flags").split(',').any(|flag| flag == wanted)
}

fn is_up(instance: &Reply) -> bool {
    !["s_down", "o_down", "disconnected"].iter().any(|flag| has(instance, flag))
}

fn answers_now(instance: &Reply) -> bool {
    is_up(instance) && !instance.field("last-ping-sent").parse().is_ok_and(|ms: u64| ms > SILENCE_MS)
}

fn address(instance: &Reply) -> String {
    joined(instance.field("ip"), instance.field("port"))
}

fn joined(host: &str, port: &str) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn open(login: &RedisLogin, address: &str, timeout: Duration) -> io::Result<Connection> {
    Connection::open(&RedisLogin { address: address.to_owned(), ..login.clone() }, timeout)
}

fn info_of(login: &RedisLogin, server: &str, timeout: Duration) -> Result<String, String> {
    let info = open(login, server, timeout).and_then(|mut redis| redis.info());
    info.map_err(|error| format!("{server}: {error}"))
}

fn ask(login: &RedisLogin, master: &str, timeout: Duration) -> Result<Answers, String> {
    let answers = Connection::open(login, timeout).and_then(|mut sentinel| {
        Ok(Answers {
            id: sentinel.require(&["SENTINEL", "MYID"])?,
            master: sentinel.require(&["SENTINEL", "MASTER", master])?,
            sentinels: sentinel.require(&["SENTINEL", "SENTINELS", master])?,
            replicas: sentinel.require(&["SENTINEL", "REPLICAS", master])?,
            info: sentinel.require(&["INFO"])?,
        })
    });
    answers.map_err(|error| format!("{}: {error}", login.address))
}

pub(super) fn discover(
    login: &RedisLogin,
    master: &str,
    server: Option<&str>,
    timeout: Duration,
) -> Result<Membership, String> {
    let answers = ask(login, master, timeout)?;
    let seen = membership(&answers)?;
    let Some(server) = server else { return Ok(seen) };
    // What the sentinel knows about a server can be ten seconds old.
    let info = info_of(login, server, timeout)?;
    let known = || [&answers.master].into_iter().chain(answers.replicas.items());
    let is_same_run =
        |one: &&Reply| !one.field("runid").is_empty() && one.field("runid") == field(&info, "run_id");
    let own = known().find(|one| address(one) == server).or_else(|| known().find(is_same_run));
    let member = own.map(address).ok_or_else(|| {
        format!("the sentinel knows no server {server}; write `server` as SENTINEL REPLICAS does")
    })?;
    let (master, leads) = (address(&answers.master), field(&info, "role") == "master");
    // A replica may know its master by another name or address. Then the history of their data tells.
    let follows = || {
        joined(field(&info, "master_host"), field(&info, "master_port")) == master
            || info_of(login, &master, timeout)
                .is_ok_and(|other| field(&other, "master_replid") == field(&info, "master_replid"))
    };
    let has_data = if master == member {
        leads && field(&info, "loading") == "0"
    } else {
        replicated(&info).is_some() && follows()
    };
    Ok(Membership { member, leads, caught_up: seen.caught_up && has_data, ..seen })
}

/// The group, with the sentinel as its member.
pub fn membership(answers: &Answers) -> Result<Membership, String> {
    let Answers { id, master, sentinels, replicas, info } = answers;
    let peer = |power, instance| Peer { power, is_up: Some(answers_now(instance)) };
    let mut peers: BTreeMap<_, _> =
        replicas.items().iter().chain([master]).map(|server| (address(server), peer(0, server))).collect();
    peers.extend(sentinels.items().iter().map(|other| (other.field("runid").to_owned(), peer(1, other))));
    peers.insert(id.text().to_owned(), Peer { power: 1, is_up: Some(true) });
    let voters = || peers.values().filter(|peer| peer.power > 0);
    let quorum: u32 = master.field("quorum").parse().map_err(|_| "SENTINEL MASTER names no quorum")?;
    // A fail-over needs the quorum to see the failure, and a majority to elect who carries it out.
    let needed = quorum.max(voters().count() as u32 / 2 + 1);
    let caught_up = sentinels.items().iter().filter(|other| is_up(other)).count() + 1 >= needed as usize
        && is_up(master)
        && !has(master, "failover_in_progress")
        && field(info.text(), "sentinel_tilt") == "0";
    let mut seen = Membership {
        member: id.text().to_owned(),
        quorum: Quorum::Majority,
        peers,
        caught_up,
        timeout_ms: master.field("down-after-milliseconds").parse().ok(),
        ..Membership::default()
    };
    super::require_votes(&mut seen, needed);
    super::checked(seen)
}

/// `SENTINEL FAILOVER` alone loses writes: the old master takes them for some seconds more. So they are
/// held from before the fail-over until that server is a replica.
pub(super) fn hand_over(
    login: &RedisLogin,
    name: &str,
    own: &Own,
    timeout: Duration,
    deadline: Instant,
) -> Result<Option<String>, String> {
    let Answers { master, replicas, .. } = ask(login, name, timeout)?;
    let old = address(&master);
    let eligible = replicas.items().iter().filter(|replica| replica.field("slave-priority") != "0");
    if !own.contains(&old) {
        return Err(format!("the sentinel says that {old} is the master"));
    } else if eligible.clone().all(|replica| own.contains(&address(replica))) {
        return Ok(None);
    }
    let candidates: Vec<_> = eligible.filter(|replica| is_up(replica)).map(address).collect();
    if candidates.is_empty() {
        return Err("none of its replicas is up".to_owned());
    }
    // Writes would be held in vain for a replica that hangs.
    for replica in &candidates {
        info_of(login, replica, timeout)?;
    }
    let failed = |error: io::Error| format!("{old}: {error}");
    let mut redis = open(login, &old, timeout).map_err(failed)?;
    let deadline = deadline.min(Instant::now() + PAUSE_MAX);
    let pause = (PAUSE_MAX + timeout).as_millis().to_string();
    redis.require(&["CLIENT", "PAUSE", &pause, "WRITE"]).map_err(failed)?;
    let mut fail_over = || {
        let written: u64 = field(&redis.info()?, "master_repl_offset").parse().map_err(io::Error::other)?;
        // The sentinel chooses among them.
        let has_all = |replica: &String| {
            info_of(login, replica, timeout).is_ok_and(|info| replicated(&info) >= Some(written))
        };
        wait(deadline, || candidates.iter().all(has_all).then_some(()))
            .ok_or_else(|| io::Error::other("its replicas don't catch up"))?;
        let mut sentinel = Connection::open(login, timeout)?;
        sentinel.require(&["SENTINEL", "FAILOVER", name])?;
        let promoted = wait(deadline, || {
            let reply = sentinel.require(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name]).ok()?;
            let [host, port] = reply.items() else { return None };
            (joined(host.text(), port.text()) != old)
                .then(|| (host.text().to_owned(), port.text().to_owned()))
        });
        let (host, port) =
            promoted.ok_or_else(|| io::Error::other("the sentinel promotes no replica in time"))?;
        redis.require(&["REPLICAOF", &host, &port])?;
        // A sentinel does this too when it gives a server a new role. Only then do clients ask it for the
        // new master.
        for kind in ["normal", "pubsub"] {
            redis.call(&["CLIENT", "KILL", "TYPE", kind])?;
        }
        Ok(joined(&host, &port))
    };
    let new = fail_over().map_err(failed);
    // The pause also ends by itself.
    let _ = redis.call(&["CLIENT", "UNPAUSE"]);
    match new? {
        new if own.contains(&new) => {
            Err(format!("the sentinel has promoted {new}, which is on this node too"))
        }
        new => Ok(Some(new)),
    }
}

/// A sentinel writes its epoch and its vote into its settings.
pub(super) fn voting_state(login: &RedisLogin, timeout: Duration) -> Result<Vec<PathBuf>, String> {
    let info = Connection::open(login, timeout).and_then(|mut sentinel| sentinel.info());
    Ok(vec![field(&info.map_err(|error| error.to_string())?, "config_file").into()])
}

/// The names under which the sentinel at an address monitors its masters.
pub fn masters(address: &str, timeout: Duration) -> io::Result<Vec<String>> {
    let all = open(&RedisLogin::default(), address, timeout)?.require(&["SENTINEL", "MASTERS"])?;
    Ok(all.items().iter().map(|master| master.field("name").to_owned()).collect())
}
