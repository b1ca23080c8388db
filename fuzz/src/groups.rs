//! What members of consensus groups tell the agent.

use serde_json::Value;
use suture_agent::GroupMetrics;
use suture_signals::groups::{
    JavaSettings, MEMBERS_MAX, cassandra, cometbft, corosync, etcd, kraft, metrics, nats, redis_cluster,
    redis_sentinel, zookeeper,
};
use suture_signals::resp::Reply;

/// Reads the bytes as the answers of each preset. A line `%` separates them.
///
/// # Panics
/// If a group is too large, or lacks the member that describes it.
pub fn texts(mut bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes).into_owned();
    let mut parts = text.split("\n%\n");
    let [first, second, third] = [(); 3].map(|()| parts.next().unwrap_or_default());
    let settings = JavaSettings::parse(first.as_bytes());
    let _ = cassandra::Settings::parse(bytes);
    let ring = cassandra::membership(bytes, std::io::sink(), Some(["user", "password"]));
    let quorum =
        kraft::description(bytes.rsplit(|byte| *byte == b'%').next().unwrap_or_default()).ok().flatten();
    let json = |text| serde_json::from_str::<Value>(text).ok();
    let [id, master, sentinels, replicas, info] =
        [(); 5].map(|()| Reply::read(&mut bytes).unwrap_or(Reply::List(Vec::new())));
    let [one, two, three] = [first, second, third].map(|text| json(text).unwrap_or_default());
    let chain = cometbft::Answers {
        status: one.clone(),
        state: two.clone(),
        validators: vec![three.clone()],
        commits: vec![three.clone()],
    };
    let groups = [
        ring,
        cometbft::membership(&chain, std::time::Duration::MAX, jiff::Timestamp::MAX),
        nats::membership(&nats::Pages { server: one, jetstream: two, routes: three, is_healthy: true }),
        kraft::membership(&settings, quorum.as_ref()),
        zookeeper::membership(&settings, 1, second),
        corosync::membership(first, second),
        etcd::Metrics::read(second)
            .and_then(|before| etcd::membership(json(first).as_ref(), &before, &etcd::Metrics::read(third)?)),
        metrics::membership(first, &GroupMetrics::default()),
        redis_cluster::membership(first, second),
        redis_sentinel::membership(&redis_sentinel::Answers { id, master, sentinels, replicas, info }),
    ];
    for seen in groups.into_iter().flatten() {
        assert!(seen.peers.len() <= MEMBERS_MAX && seen.peers.contains_key(&seen.member));
    }
}
