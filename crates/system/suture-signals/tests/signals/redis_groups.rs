//! A real Redis cluster, and real sentinels.

use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use suture_signals::groups::{discover, hand_over, voting_state};

use crate::rig::{Daemon, member, ports, sees, until, votes};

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
    assert_eq!((master.leads, master.timeout_ms), (true, Some(5000)));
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
    assert!(
        discover(&member(&format!("{keys}; server = 'other:1'"))).unwrap_err().contains("knows no server")
    );
    assert!(discover(&member(&keys.replace("main", "other"))).unwrap_err().contains("No such master"));
    assert!(voting_state(&sentinel).unwrap()[0].ends_with("conf"));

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

    sentinels.pop();
    sees(&sentinel, |seen| seen.caught_up && votes(seen) == (2, 3));
    assert_eq!(cli(&host, first + 10, "sentinel set main quorum 3"), "OK");
    sees(&sentinel, |seen| !seen.caught_up && votes(seen) == (2, 5));
}
