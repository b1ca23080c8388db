//! Real NATS servers with JetStream: 2.9 of the machine, and a later version built from its Go module.

use nix::sys::signal::Signal;
use suture_signals::groups::{discover, has_peers, voting_state};

use crate::rig::{Daemon, common_identity, go_program, member, ports, sees, until, votes};

fn freeze_and_loss(program: &str) {
    let ((host, port), folder) = (ports(), tempfile::tempdir().unwrap());
    let routes = [0, 1, 2].map(|number| format!("nats://{host}:{}", port + 20 + number)).join(",");
    let start = |number: u16| {
        let (store, own) = (folder.path().join(number.to_string()), port + number);
        let cluster = format!("--cluster_name c --cluster nats://{host}:{} --routes {routes}", own + 20);
        Daemon::start(
            &format!(
                "{program} -js -sd {} -n n{number} -a {host} -p {own} -m {} {cluster}",
                store.display(),
                own + 10
            ),
            "",
        )
    };
    let mut servers = [0, 1, 2].map(|number| Some(start(number)));
    let groups = [0, 1, 2]
        .map(|number| member(&format!("preset = 'nats'; url = 'http://{host}:{}'", port + 10 + number)));
    let whole = |number: usize| sees(&groups[number], |seen| seen.caught_up && votes(seen) == (3, 3));
    let leader = until(|| (0..3).position(|number| whole(number).leads));
    let (first, second) = ((leader + 1) % 3, (leader + 2) % 3);
    assert_eq!(whole(leader).peers.keys().collect::<Vec<_>>(), ["n0", "n1", "n2"]);
    assert_eq!((whole(first).member, whole(first).peers["others"].power), (format!("n{first}"), 1));
    assert_eq!(common_identity(&groups), " c");
    assert!(has_peers(&member(&format!("preset = 'nats'; url = 'http://{host}:{port}'"))).is_err());
    assert!(voting_state(&groups[first]).unwrap()[0].join("_meta_").is_dir());

    servers[first].as_ref().unwrap().signal(Signal::SIGSTOP);
    sees(&groups[leader], |seen| {
        seen.peers[&format!("n{first}")].is_up == Some(false) && votes(seen) == (2, 3)
    });
    servers[first] = None;
    sees(&groups[second], |seen| seen.caught_up && votes(seen) == (2, 3));
    servers[second] = None;
    sees(&groups[leader], |seen| !seen.caught_up && votes(seen) == (1, 3));
    assert!(discover(&groups[first]).is_err());
}

#[test]
fn nats_2_9() {
    freeze_and_loss("/usr/sbin/nats-server");
}

#[test]
fn nats_2_9_without_a_cluster_needs_no_monitoring_port() {
    let (host, port) = ports();
    let _server = Daemon::start(&format!("/usr/sbin/nats-server -a {host} -p {port}"), "");
    let clients = member(&format!("preset = 'nats'; url = 'http://{host}:{port}'"));
    assert!(!until(|| has_peers(&clients).ok()));
}

#[test]
fn deep_nats_2_12() {
    freeze_and_loss(&go_program("github.com/nats-io/nats-server/v2@v2.12.4"));
}
