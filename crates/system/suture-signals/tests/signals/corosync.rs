//! Real corosync rings. Each member has a network and mounts of its own.

use std::process::Command;

use suture_agent::GroupSettings;
use suture_rollout::Quorum;
use suture_signals::groups::{corosync, discover, voting_state};

use crate::rig::{Daemon, common_identity, member, sees, until, votes};

/// A bridge in a network of its own.
struct Ring(Daemon);

/// Runs a script in new namespaces, and waits until it has made the file `ready`.
fn isolated(script: &str) -> Daemon {
    let daemon = Daemon::start("unshare --net --mount sh -e conf", script);
    until(|| daemon.folder.path().join("ready").exists().then_some(()));
    daemon
}

impl Ring {
    fn new() -> Self {
        assert!(nix::unistd::geteuid().is_root(), "this test needs root");
        Self(isolated("ip link add br0 up type bridge; touch ready; exec sleep 600"))
    }

    /// Starts the member `id` of those with these `votes`. In `quorum`, `;` separates lines.
    fn join(&self, id: usize, votes: &[u32], quorum: &str) -> (Daemon, GroupSettings) {
        let node =
            |(id, votes)| format!("node {{;nodeid: {id};ring0_addr: 10.77.0.{id};quorum_votes: {votes};}};");
        let nodes: Vec<_> = (1..).zip(votes).map(node).collect();
        let settings = format!(
            "system {{;state_dir: $PWD;sched_rr: no;move_to_root_cgroup: no;}};\
             totem {{;version: 2;cluster_name: test;transport: udpu;crypto_cipher: none;crypto_hash: none;token: 1000;}};\
             nodelist {{;{}}};quorum {{;provider: corosync_votequorum;{quorum};}};\
             logging {{;to_stderr: no;to_syslog: no;}}",
            nodes.concat()
        );
        let daemon = isolated(&format!(
            "mount -t tmpfs none /run; mount -t tmpfs none /dev/shm
             ip link add eth0 type veth peer name member{id} netns {bridge}
             nsenter --net -t {bridge} ip link set member{id} master br0 up
             ip link set lo up; ip address add 10.77.0.{id}/24 dev eth0; ip link set eth0 up
             echo \"{settings}\" | tr ';' '\\n' > corosync.conf; touch ready
             exec corosync -f -c $PWD/corosync.conf",
            bridge = self.0.pid()
        ));
        let keys =
            format!("preset = 'corosync'; enter = ['nsenter', '--net', '--mount', '-t', '{}']", daemon.pid());
        (daemon, member(&keys))
    }
}

#[test]
fn a_ring_with_unequal_votes_loses_one_member_and_then_its_quorum() {
    let ring = Ring::new();
    let (mut daemons, members): (Vec<_>, Vec<_>) = (1..=3).map(|id| ring.join(id, &[2, 2, 1], "")).unzip();
    for (id, one) in (1..).zip(&members) {
        let seen = sees(one, |seen| seen.caught_up && votes(seen) == (5, 5));
        assert_eq!((seen.member, seen.quorum, seen.leads), (id.to_string(), Quorum::Majority, false));
        // Each member beyond the second adds 650 ms to the token.
        assert_eq!(seen.timeout_ms, Some(1650));
    }
    assert_eq!(common_identity(&members), "test 10.77.0.1");
    assert_eq!(voting_state(&members[0]), Ok(vec![daemons[0].folder.path().canonicalize().unwrap()]));
    let stopped = Command::new("kill").args(["-STOP", &daemons[2].pid().to_string()]).status();
    assert!(stopped.unwrap().success());
    let seen = sees(&members[0], |seen| seen.caught_up && votes(seen) == (4, 5));
    assert_eq!(seen.peers["3"].is_up, Some(false));
    daemons.remove(1);
    sees(&members[0], |seen| !seen.caught_up && votes(seen) == (2, 5));
    assert!(discover(&members[1]).unwrap_err().contains("corosync-cmapctl failed"));
}

#[test]
fn one_of_two_nodes_may_be_away_with_two_node() {
    let ring = Ring::new();
    let (_daemon, first) = ring.join(1, &[1, 1], "two_node: 1");
    // It waits for the other one at first.
    assert!(!sees(&first, |seen| votes(seen) == (2, 3)).caught_up);
    let second = ring.join(2, &[1, 1], "two_node: 1");
    sees(&first, |seen| seen.caught_up && votes(seen) == (3, 3));
    drop(second);
    sees(&first, |seen| seen.caught_up && votes(seen) == (2, 3));
}

#[test]
fn a_quorum_device_counts_while_it_votes() {
    let ring = Ring::new();
    let [(_one, first), _two] = [1, 2].map(|id| ring.join(id, &[1, 1], "device {;model: net;votes: 1;}"));
    let seen = sees(&first, |seen| seen.caught_up);
    assert_eq!((votes(&seen), seen.peers["qdevice"].is_up), ((2, 3), Some(false)));
}

#[test]
fn votes_of_a_device_and_of_nodes_without_an_id_are_read() {
    let keys = "nodelist.node.0.nodeid (u32) = 1\nquorum.device.model (str) = net\n";
    let status = |device: &str| {
        format!(
            "Node ID: 1\nQuorate: Yes\nExpected votes: 3\nQuorum: 2\n\nMembership information\n---\n\
             Nodeid Votes Qdevice Name\n 1 1 A,V,NMW 10.0.0.1 (local)\n 0 {device}\n"
        )
    };
    assert_eq!(votes(&corosync::membership(keys, &status("1 Qdevice")).unwrap()), (2, 3));
    assert_eq!(votes(&corosync::membership(keys, &status("0 Qdevice (votes 1)")).unwrap()), (1, 3));
}
