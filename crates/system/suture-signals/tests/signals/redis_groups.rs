//! A real Redis cluster, and real sentinels.

use std::io::Read as _;
use std::net::TcpStream;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use suture_fleet_api::signal::Reading;
use suture_signals::groups::{discover, hand_over, redis_cluster, voting_state};

use crate::rig::{Daemon, common_identity, member, next, ports, sampler, sees, until, votes};

fn cli(host: &str, port: u16, words: &str) -> String {
    let output =
        Command::new("redis-cli").args(["-h", host, "-p", &port.to_string()]).args(words.split(' ')).output();
    String::from_utf8(output.unwrap().stdout).unwrap().trim().to_owned()
}

fn server(host: &str, port: u16, command: &str, settings: &str) -> Daemon {
    let daemon =
        Daemon::start(command, &format!("bind {host}\nport {port}\n{}", settings.replace(';', "\n")));
    until(|| (cli(host, port, "ping") == "PONG").then_some(()));
    daemon
}

/// A server that has handed over sends a writer away, and that is no error of the service.
fn assert_no_error(host: &str, port: u16, answer: &str) {
    let mut sampler = sampler(&format!("preset = 'redis'\naddress = '{host}:{port}'"));
    next(&mut sampler);
    assert!(cli(host, port, "incr b").starts_with(answer));
    let readings = next(&mut sampler);
    for name in ["errors", "rejections"] {
        assert!(matches!(readings[name], Reading::Counts { bad: 0, .. }), "{readings:?}");
    }
    assert!(cli(host, port, "incr").starts_with("ERR"));
    assert!(matches!(next(&mut sampler)["errors"], Reading::Counts { bad: 1, .. }));
}

#[test]
fn a_node_that_leaves_a_ping_open_is_down_before_the_cluster_says_so() {
    let nodes = "a h:1 myself,master - 0 0 1 connected 0\nb h:2 master - 9500 0 2 connected 1\n\
                 c h:3 master - 7000 0 3 connected 2";
    let seen = redis_cluster::membership(nodes, "server_time_usec:10000000").unwrap();
    assert_eq!([seen.peers["b"].is_up, seen.peers["c"].is_up], [Some(true), Some(false)]);
}

#[test]
fn servers_are_known_under_other_names_and_one_that_hangs_is_down_soon() {
    let (host, first) = ports();
    let alias = host.replacen("127.1", "127.", 1);
    let settings = format!("bind {host} {alias}; replica-announce-ip {host}; repl-diskless-sync-delay 0");
    let _masters = [first, first + 2].map(|port| server(&host, port, "redis-server conf", &settings));
    let replica =
        server(&host, first + 1, "redis-server conf", &format!("{settings}; replicaof {alias} {first}"));
    until(|| cli(&host, first, "info replication").contains("state=online").then_some(()));
    let settings =
        format!("sentinel monitor main {host} {first} 1; sentinel down-after-milliseconds main 600000");
    let _sentinel = server(&host, first + 10, "redis-server conf --sentinel", &settings);
    let at = |host_name: &str, port: u16| {
        member(&format!(
            "preset = 'redis-sentinel'; address = '{host}:{}'; master = 'main'; server = '{host_name}:{port}'",
            first + 10
        ))
    };
    for (name, port) in [(&host, first + 1), (&alias, first + 1), (&alias, first)] {
        let seen = sees(&at(name, port), |seen| seen.caught_up);
        assert_eq!((seen.member, seen.leads), (format!("{host}:{port}"), port == first));
    }
    assert!(discover(&at(&host, first + 2)).unwrap_err().contains("knows no server"));

    assert_eq!(cli(&host, first + 1, &format!("replicaof {alias} {}", first + 2)), "OK");
    until(|| cli(&host, first + 1, "info replication").contains("link_status:up").then_some(()));
    assert!(!discover(&at(&host, first + 1)).unwrap().caught_up, "it follows another master");

    kill(Pid::from_raw(replica.pid()), Signal::SIGSTOP).unwrap();
    sees(&at(&host, first), |seen| seen.peers[&format!("{host}:{}", first + 1)].is_up == Some(false));
}

#[test]
fn a_cluster_with_a_replica_a_hand_over_and_a_master_that_stands_still() {
    let (host, first) = ports();
    let settings = format!(
        "cluster-enabled yes; cluster-announce-ip {host}; cluster-node-timeout 5000; repl-diskless-sync-delay 0"
    );
    let daemons: Vec<_> =
        (first..first + 4).map(|port| server(&host, port, "redis-server conf", &settings)).collect();
    let members: Vec<_> = (first..first + 4)
        .map(|port| member(&format!("preset = 'redis-cluster'; address = '{host}:{port}'")))
        .collect();
    for (epoch, (port, slots)) in (1..).zip((first..).zip(["0 5000", "5001 10000", "10001 16383"])) {
        assert_eq!(cli(&host, port, &format!("cluster set-config-epoch {epoch}")), "OK");
        assert_eq!(cli(&host, port, &format!("cluster addslotsrange {slots}")), "OK");
    }
    assert!(!discover(&members[0]).unwrap().caught_up);
    for (from, to) in (first..first + 4).flat_map(|from| (first..from).map(move |to| (from, to))) {
        assert_eq!(cli(&host, from, &format!("cluster meet {host} {to}")), "OK");
    }
    let whole = |number: usize| {
        sees(&members[number], |seen| seen.caught_up && seen.peers.len() == 4 && votes(seen) == (3, 3))
    };
    let (master, empty) = (whole(0), whole(3));
    assert!(master.peers.contains_key(&common_identity(&[0, 3].map(|number| members[number].clone()))));
    assert_eq!((master.leads, master.timeout_ms), (true, Some(5000)));
    assert!(master.warning.as_ref().unwrap().contains("no replica") && empty.warning.is_none());
    assert_eq!((empty.leads, empty.peers[&empty.member].power), (false, 0));
    assert!(hand_over(&members[..1]).unwrap()[0].contains("no member on another node"));
    assert_eq!(
        voting_state(&members[0]),
        Ok(vec![daemons[0].folder.path().canonicalize().unwrap().join("nodes.conf")])
    );

    assert_eq!(cli(&host, first + 3, &format!("cluster replicate {}", master.member)), "OK");
    whole(3);
    for port in first..first + 3 {
        until(|| cli(&host, port, "cluster nodes").contains("slave").then_some(()));
    }
    assert!(hand_over(&members[..1]).unwrap()[0].ends_with(&format!("over to {}", empty.member)));
    assert!(whole(3).leads && !whole(0).leads);
    sees(&members[3], |seen| seen.warning.is_none());
    assert_no_error(&host, first, "MOVED");
    sees(&members[1], |seen| seen.peers[&master.member].power == 0 && seen.peers[&empty.member].power == 1);

    let still = whole(2).member;
    kill(Pid::from_raw(daemons[2].pid()), Signal::SIGSTOP).unwrap();
    let seen = sees(&members[1], |seen| votes(seen) == (2, 3) && !seen.caught_up);
    assert_eq!(seen.peers[&still].is_up, Some(false));
    let impatient =
        suture_agent::GroupSettings { timeout: std::time::Duration::from_millis(50), ..members[2].clone() };
    assert!(discover(&impatient).unwrap_err().contains("doesn't answer in time"));
    kill(Pid::from_raw(daemons[2].pid()), Signal::SIGCONT).unwrap();
    whole(1);

    kill(Pid::from_raw(daemons[0].pid()), Signal::SIGKILL).unwrap();
    assert!(hand_over(&members[3..]).unwrap_err().contains("none of its replicas is caught up"));
}

#[test]
fn sentinels_with_a_hand_over_that_loses_no_write() {
    let (host, first) = ports();
    let announce = format!("replica-announce-ip {host}; repl-diskless-sync-delay 0");
    let _master = server(&host, first, "redis-server conf", &announce);
    let _replica =
        server(&host, first + 1, "redis-server conf", &format!("{announce}; replicaof {host} {first}"));
    until(|| cli(&host, first, "info replication").contains("state=online").then_some(()));
    let settings = format!(
        "sentinel announce-ip {host}; sentinel monitor main {host} {first} 2; sentinel down-after-milliseconds main 10000"
    );
    let mut sentinels: Vec<_> = (10..13)
        .map(|number| server(&host, first + number, "redis-server conf --sentinel", &settings))
        .collect();
    let keys = format!("preset = 'redis-sentinel'; address = '{host}:{}'; master = 'main'", first + 10);
    let sentinel = member(&keys);
    let [master, replica] =
        [first, first + 1].map(|port| member(&format!("{keys}; server = '{host}:{port}'")));
    let seen = sees(&sentinel, |seen| {
        seen.caught_up && seen.peers.values().filter(|peer| peer.is_up == Some(true)).count() == 5
    });
    assert_eq!((votes(&seen), seen.leads, seen.timeout_ms), ((3, 3), false, Some(10_000)));
    assert!(sees(&master, |seen| seen.caught_up).leads && !sees(&replica, |seen| seen.caught_up).leads);
    assert!(common_identity(&[sentinel.clone(), replica.clone()]).starts_with("main "));
    assert!(discover(&member(&keys.replace("main", "other"))).unwrap_err().contains("No such master"));
    assert!(voting_state(&sentinel).unwrap()[0].ends_with("conf"));

    let mut idle_client = TcpStream::connect((host.as_str(), first)).unwrap();
    idle_client.set_read_timeout(Some(std::time::Duration::from_mins(1))).unwrap();
    let is_over = AtomicBool::new(false);
    let (notes, acknowledged) = std::thread::scope(|scope| {
        let counts = std::iter::from_fn(|| cli(&host, first, "incr count").parse::<u64>().ok());
        let writer = scope.spawn(|| counts.take_while(|_| !is_over.load(Ordering::Relaxed)).last());
        until(|| cli(&host, first, "get count").parse::<u64>().ok());
        let notes = hand_over(std::slice::from_ref(&master));
        is_over.store(notes.is_err(), Ordering::Relaxed);
        (notes, writer.join().unwrap())
    });
    assert!(notes.unwrap()[0].ends_with(&format!("over to {host}:{}", first + 1)));
    assert_eq!(cli(&host, first + 1, "get count").parse().ok(), acknowledged);
    assert!(sees(&replica, |seen| seen.caught_up).leads && !sees(&master, |seen| seen.caught_up).leads);
    assert_eq!(idle_client.read(&mut [0]).unwrap(), 0, "clients must ask for the new master");
    assert_no_error(&host, first, "READONLY");

    sentinels.pop();
    sees(&sentinel, |seen| seen.caught_up && votes(seen) == (2, 3));
    assert_eq!(cli(&host, first + 10, "sentinel set main quorum 3"), "OK");
    sees(&sentinel, |seen| !seen.caught_up && votes(seen) == (2, 5));
}
