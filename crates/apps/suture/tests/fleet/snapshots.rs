//! A server starts from a snapshot, which is only a cache, and its log stays whole.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;
use suture_fleet_api::act;
use suture_fleet_api::view::LogLine;
use suture_fleet_api::view::RolloutState::Completed;
use suture_transport::OperatorClient;

use crate::cluster::Cluster;
use crate::harness::{Fleet, QUICK, Running, answered, running, until};

const FROM_SNAPSHOT: &str = "starts from a snapshot";

fn said(fleet: &Fleet, text: &str) -> usize {
    fs::read_to_string(fleet.here.join("server.log")).unwrap().matches(text).count()
}

/// Adds more than one block of entries, and waits for the snapshot.
fn lengthen(fleet: &Fleet) {
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                (0..70).for_each(|_| fleet.act(act::Command::RevokeTokens("ann".to_owned())).unwrap());
            });
        }
    });
    until("the snapshot", || said(fleet, "a snapshot is stored"), |count| *count > 0);
}

/// The first page, one from the middle, and the lines of the rollout from either end.
fn pages(fleet: &Fleet) -> [Vec<LogLine>; 4] {
    [(None, Some(0)), (None, Some(20)), (Some("fix"), None), (Some("fix"), Some(12))]
        .map(|(rollout, from)| answered(|| fleet.client.log(&fleet.credentials(), rollout, from)).unwrap())
}

fn sqlite(fleet: &Fleet, statement: &str) {
    let script =
        "import sqlite3, sys; sqlite3.connect('server/fleet.db', isolation_level=None).execute(sys.argv[1])";
    assert!(
        Command::new("python3")
            .args(["-c", script, statement])
            .current_dir(&fleet.here)
            .status()
            .unwrap()
            .success()
    );
}

#[test]
fn a_start_from_a_snapshot_has_the_same_fleet_and_log_and_a_bad_snapshot_is_passed_over() {
    let mut fleet = Fleet::start("snapshot", "");
    let mut nodes = fleet.nodes(["a"], "");
    fleet.roll_out("fix", QUICK);
    fleet.await_state("fix", Completed);
    lengthen(&fleet);
    let (before, records) = (pages(&fleet), fleet.records());
    fleet.start_server();
    assert_eq!((pages(&fleet), said(&fleet, FROM_SNAPSHOT)), (before.clone(), 1));
    assert!(fleet.records().starts_with(&records));
    let last = fleet.client.log(&fleet.credentials(), None, None).unwrap();
    assert!(last.len() == 500 && last.windows(2).all(|pair| pair[0].index < pair[1].index));
    assert!(last.iter().any(|line| line.kind == "server.lead"));
    let mut late = fleet.nodes(["b"], "");
    until("the patch", || running(&mut nodes, "fixed") + running(&mut late, "fixed"), |count| *count == 2);

    for value in ["cast(replace(value, 'cora', 'carl') as blob)", "substr(value, 100)", "x'00'"] {
        fleet.server = None;
        sqlite(&fleet, &format!("update item set value = {value} where key = cast('snapshot' as blob)"));
        fleet.start_server();
        assert_eq!((&pages(&fleet)[0], said(&fleet, FROM_SNAPSHOT)), (&before[0], 1), "{value}");
    }
    fleet.start_server();
    fleet.await_state("fix", Completed);
    assert_eq!(said(&fleet, FROM_SNAPSHOT), 2);

    // The same program with another build-id.
    let (mut program, path) = (fs::read(env!("CARGO_BIN_EXE_suture")).unwrap(), fleet.here.join("other"));
    let note = program.windows(8).position(|bytes| bytes == b"\x03\0\0\0GNU\0").unwrap();
    program[note + 8] ^= 1;
    fs::write(&path, program).unwrap();
    fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o700)).unwrap();
    let mut command = Command::new(&path);
    command.args(["server", "--settings", "server/server.toml"]).current_dir(&fleet.here);
    fleet.server = None;
    fleet.server = Some(Running::start(&mut command, &fleet.here.join("server.log")));
    fleet.await_state("fix", Completed);
    assert_eq!(said(&fleet, FROM_SNAPSHOT), 2);
    fs::remove_file(path).unwrap();
}

#[test]
fn a_replica_takes_over_with_what_it_has_followed_and_a_change_below_the_snapshot_ends_the_server() {
    let database = Cluster::start();
    let mut fleet = Fleet::start("snapshot-tampered", &format!("database = \"{}\"\n", database.url()));
    let (replica, url) = fleet.replica();
    let path = fleet.here.join("replica.log");
    let log = || fs::read_to_string(&path).unwrap();
    until("the replica", log, |log| log.contains("ready to take over"));
    lengthen(&fleet);
    let before = pages(&fleet);
    fleet.server.as_ref().unwrap().signal(Signal::SIGTERM);
    assert!(until("the check", log, |log| log.contains("as they were signed")).contains("has followed"));
    fleet.endpoint.urls = vec![url];
    fleet.client = OperatorClient::new(&fleet.endpoint).unwrap();
    assert_eq!(pages(&fleet)[0], before[0]);
    drop(replica);
    fleet.server = None;

    database.sql(
        "update suture_log set entry = convert_to(replace(convert_from(entry, 'UTF8'), 'cora', 'carl'), 'UTF8') \
         where number = 100",
    );
    for _ in 0..2 {
        let answer = crate::patch::json(&fleet.here, 5, &["server", "--settings", "server/server.toml"]);
        assert!(answer.to_string().contains("damaged-log"), "{answer}");
    }
}
