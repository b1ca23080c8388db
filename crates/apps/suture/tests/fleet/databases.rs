//! Leaders that die, and databases that lose entries.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;
use suture_fleet_api::act::{self, Steering};
use suture_fleet_api::record::Record;
use suture_fleet_api::view::RolloutState::{Completed, Paused, RolledBack};
use suture_transport::OperatorClient;

use crate::cluster::Cluster;
use crate::harness::{APPROVED, Fleet, Node, answered, running, until};

fn on_postgres(name: &str, clusters: &[&Cluster]) -> Fleet {
    Fleet::start(name, &format!("database = \"{}\"\n", Cluster::url_of(clusters)))
}

/// Three nodes, of which the canary waits for its approval.
fn with_canary(fleet: &Fleet) -> [Node; 3] {
    let nodes = fleet.nodes(["a", "b", "c"], "");
    fleet.roll_out("fix", APPROVED);
    fleet.await_blocker("fix", "approval");
    nodes
}

fn complete_and_nothing_twice(fleet: &Fleet, nodes: &mut [Node]) {
    fleet.await_state("fix", Completed);
    assert_eq!(running(nodes, "fixed"), 3);
    assert_eq!(
        ["rollout.order", "rollout.operated", "rollout.stage"].map(|kind| fleet.count(kind)),
        [3, 3, 2]
    );
}

fn promote(fleet: &Fleet) {
    until("the promotion", || fleet.steer("fix", Steering::Promote(1)), Result::is_ok).unwrap();
}

#[test]
fn a_server_that_is_killed_within_a_stage_goes_on() {
    let mut fleet = Fleet::start("restart", "");
    let mut nodes = with_canary(&fleet);
    promote(&fleet);
    fleet.await_view("fix", |view| view.nodes.iter().any(|node| node.stage == Some(2)));
    fleet.start_server();
    complete_and_nothing_twice(&fleet, &mut nodes);
}

/// All clients talk to the replica that doesn't lead at first.
fn hand_over(name: &str, signal: Signal) {
    let database = Cluster::start();
    let mut fleet = on_postgres(name, &[&database]);
    let (_replica, url) = fleet.replica();
    fleet.endpoint.urls = vec![url.clone()];
    let first = std::mem::replace(&mut fleet.client, OperatorClient::new(&fleet.endpoint).unwrap());
    let mut nodes = with_canary(&fleet);
    promote(&fleet);
    fleet.server.as_ref().unwrap().signal(signal);
    let leader = |client: &OperatorClient| answered(|| client.fleet(&fleet.credentials())).unwrap().leader;
    until("the next leader", || leader(&fleet.client), |leader| url.ends_with(leader));
    if signal == Signal::SIGSTOP {
        fleet.server.as_ref().unwrap().signal(Signal::SIGCONT);
        assert!(url.ends_with(&leader(&first)), "the old leader answered by itself");
    }
    complete_and_nothing_twice(&fleet, &mut nodes);
}

#[test]
fn a_replica_takes_over_from_a_killed_leader() {
    hand_over("killed-leader", Signal::SIGKILL);
}

#[test]
fn a_leader_that_stood_still_follows_the_next_one() {
    hand_over("frozen-leader", Signal::SIGSTOP);
}

#[test]
fn a_replica_takes_over_from_a_leader_that_is_stopped_for_an_upgrade() {
    hand_over("upgraded-leader", Signal::SIGTERM);
}

/// A rollback is stored on the primary alone, which then dies.
fn lose_a_rollback(name: &str, server_dies_too: bool) -> (Cluster, Fleet, [Node; 3]) {
    let mut primary = Cluster::start();
    let mut standby = primary.standby();
    let mut fleet = on_postgres(name, &[&primary, &standby]);
    let nodes = with_canary(&fleet);
    standby.catch_up(&primary);
    standby.cut_replication();
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolledBack);
    primary.kill();
    if server_dies_too {
        fleet.server = None;
    }
    standby.promote();
    if server_dies_too {
        fleet.start_server();
    }
    let timeline = || answered(|| fleet.client.fleet(&fleet.credentials())).unwrap().position.term.timeline;
    until("the next timeline", timeline, |timeline| *timeline == 2);
    (standby, fleet, nodes)
}

#[test]
fn the_leader_gives_a_lagging_standby_what_it_lacks() {
    let (_database, mut fleet, mut nodes) = lose_a_rollback("lagging", false);
    fleet.start_server();
    fleet.await_state("fix", RolledBack);
    assert_eq!((fleet.count("operator.roll-back"), fleet.count("server.entries-lost")), (1, 0));
    assert_eq!(running(&mut nodes, "old"), 3);
}

#[test]
fn a_rollback_that_only_the_nodes_remember_pauses_the_rollout() {
    let (_database, fleet, mut nodes) = lose_a_rollback("forgotten", true);
    assert_eq!(fleet.await_blocker("fix", "lost entries").summary.state, Paused);
    assert_eq!((fleet.count("operator.roll-back"), running(&mut nodes, "old")), (0, 3));
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolledBack);
}

fn back_up(fleet: &Fleet) {
    let backup =
        "import sqlite3; sqlite3.connect('server/fleet.db').backup(sqlite3.connect('server/old.db'))";
    assert!(
        Command::new("python3").args(["-c", backup]).current_dir(&fleet.here).status().unwrap().success()
    );
}

/// Returns when the server has noticed the loss.
fn restore(fleet: &mut Fleet) {
    let settings = fleet.here.join("server/server.toml");
    fs::write(&settings, fs::read_to_string(&settings).unwrap().replace("fleet.db", "old.db")).unwrap();
    fleet.start_server();
    until("the loss", || fleet.count("server.entries-lost"), |count| *count > 0);
}

#[test]
fn after_a_restore_from_a_backup_a_rollback_reaches_nodes_that_the_log_calls_unpatched() {
    let mut fleet = Fleet::start("backup", "");
    let mut nodes = with_canary(&fleet);
    back_up(&fleet);
    promote(&fleet);
    fleet.await_state("fix", Completed);
    restore(&mut fleet);
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolledBack);
    assert_eq!(running(&mut nodes, "old"), 3);
}

#[test]
fn a_standing_rule_goes_on_after_a_restore_from_a_later_backup() {
    let mut fleet = Fleet::start("later-backup", "");
    let mut nodes = with_canary(&fleet);
    promote(&fleet);
    fleet.await_state("fix", Completed);
    back_up(&fleet);
    // The nodes learn of entries that the backup lacks, and that leave the rule as it is.
    fleet.act(act::Command::Audit).unwrap();
    let audits = || fleet.records().iter().filter(|own| matches!(own, Record::Audited { .. })).count();
    until("the audits", audits, |count| *count == 3);
    restore(&mut fleet);
    until("the rule's return", || fleet.count("server.recovered"), |count| *count > 0);
    fleet.await_state("fix", Completed);
    nodes[0].start_target();
    until("the patch of a new process", || running(&mut nodes, "fixed"), |count| *count == 3);
}

#[test]
fn a_log_that_was_changed_in_the_database_is_refused() {
    let database = Cluster::start();
    let mut fleet = on_postgres("tampered", &[&database]);
    fleet.server = None;
    database.sql("update suture_log set entry = convert_to(replace(convert_from(entry, 'UTF8'), 'cora', 'ann'), 'UTF8')");
    let answer = crate::patch::json(&fleet.here, 5, &["server", "--settings", "server/server.toml"]);
    assert!(answer.to_string().contains("damaged-log"), "{answer}");
}
