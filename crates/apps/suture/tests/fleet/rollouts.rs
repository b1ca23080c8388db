//! Rollouts without faults of the infrastructure.

use std::fs;

use suture_fleet_api::ErrorKind;
use suture_fleet_api::act::Steering;
use suture_fleet_api::view::NodeState;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};

use crate::fixture::sign;
use crate::harness::{APPROVED, Fleet, QUICK, TARGET, running, until};

#[test]
fn a_fix_goes_out_in_stages_reaches_a_late_node_and_is_rolled_back() {
    let fleet = Fleet::start("stages", "");
    let mut nodes = fleet.nodes(["a", "b", "c"], "");
    fleet.roll_out("fix", APPROVED);
    fleet.await_blocker("fix", "approval");
    assert_eq!(running(&mut nodes, "fixed"), 1);
    fleet.steer("fix", Steering::Promote(1)).unwrap();
    let view = fleet.await_state("fix", Completed);
    assert_eq!(view.stages[0].promoted_by.as_deref(), Some("cora"));
    assert_eq!(running(&mut nodes, "fixed"), 3);

    let [mut late] = fleet.nodes(["d"], "");
    fleet.await_view("fix", |view| view.summary.patched == 4);
    assert_eq!(late.runs(), "fixed");
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolledBack);
    assert_eq!((running(&mut nodes, "old"), late.runs().as_str()), (3, "old"));
    assert_eq!(fleet.count("rollout.operated"), 4 * 3);
}

#[test]
fn a_patch_that_crashes_the_canary_is_taken_back_and_the_earlier_fix_stays() {
    let fleet = Fleet::start("crash", "");
    let mut nodes = fleet.nodes(["a", "b"], "");
    fleet.roll_out("fix", QUICK);
    fleet.await_state("fix", Completed);
    fleet.bundle_of("bad", &TARGET.replace("\"old\"", "(char *)8"), &["--base", "fix.delta"], str::to_owned);
    fleet.roll_out("bad", APPROVED);
    let view = fleet.await_blocker("bad", "approval");
    let canary = view.nodes.iter().position(|node| node.stage.is_some()).unwrap();
    assert_eq!(nodes[canary].runs(), "");
    let view = fleet.await_state("bad", RolledBack);
    assert!(view.alarms[0].starts_with(&format!("{} reports", view.nodes[canary].name)), "{view:?}");
    nodes[canary].start_target();
    until("the earlier fix", || running(&mut nodes, "fixed"), |count| *count == 2);
}

#[test]
fn a_refusal_keeps_a_rollout_from_starting_and_no_upload_takes_it_away() {
    let fleet = Fleet::start("refusal", "");
    let path = fleet.here.join("fix.bundle.intoto.jsonl");
    let approving = fs::read(&path).unwrap();
    sign(&fleet.here, "fix.bundle", "ray", "reviewer", &["--refuse", "--reason", "it leaks"]);
    fleet.create("first", "fix", QUICK).unwrap();
    fs::write(&path, approving).unwrap();
    fleet.create("second", "fix", QUICK).unwrap();
    let error = fleet.steer("second", Steering::Start).unwrap_err();
    assert!(error.code == ErrorKind::Forbidden && error.message.contains("it leaks"), "{error}");
}

#[test]
fn a_patch_that_changes_messages_needs_two_approvals_and_a_replicated_one_an_activation() {
    let fleet = Fleet::start("wire", "");
    fleet.bundle("wire", "\"new\"", |dossier| {
        dossier.replace("consensus_class = \"local\"", "consensus_class = \"wire\"")
    });
    fleet.create("wire", "wire", QUICK).unwrap();
    let warnings = fleet.await_view("wire", |_| true).warnings.concat();
    assert!(warnings.contains("from answer to protocol_before to answer to protocol_after"), "{warnings}");
    fleet.bundle("alone", "\"alone\"", |dossier| {
        dossier.replace("mixed_versions = \"yes", "mixed_versions = \"no")
    });
    let error = fleet.create("alone", "alone", QUICK).unwrap_err();
    assert!(error.message.contains("can't run side by side"), "{error}");
    let error = fleet.steer("wire", Steering::Start).unwrap_err();
    assert!(error.message.contains("approvals by two people of different teams"), "{error}");
    fleet.bundle("rule", "\"rule\"", |dossier| {
        dossier.replace("consensus_class = \"local\"", "consensus_class = \"replicated\"")
    });
    let error = fleet.create("rule", "rule", QUICK).unwrap_err();
    assert!(error.message.contains("give dark stages and an [activation]"), "{error}");
}

#[test]
fn instances_of_one_machine_are_patched_one_by_one() {
    let fleet = Fleet::start("instances", "");
    // Only the first of these gets an agent.
    let mut services = ["a", "b", "c"].map(|name| fleet.prepare_node(name, ""));
    let names = format!("names = {:?}", services.each_ref().map(|service| &service.program));
    let settings =
        format!("version = 1\ntrust = '../trust'\n[[patch]]\nbundle = '*'\n{names}\n[[instance]]\n{names}\n");
    fs::write(services[0].here.join("agent.toml"), settings).unwrap();
    services[0].start_agent();
    let nodes = || fleet.client.fleet(&fleet.credentials()).unwrap().nodes;
    until("the instances", nodes, |nodes| {
        nodes.iter().filter(|view| view.state == NodeState::Online).count() == 4
    });
    fleet.roll_out("fix", APPROVED);
    fleet.await_blocker("fix", "approval");
    assert_eq!(running(&mut services, "fixed"), 1);
    services[0].start_agent();
    fleet.steer("fix", Steering::Promote(1)).unwrap();
    assert_eq!(fleet.await_state("fix", Completed).summary.targets, 3);
    services[1].start_target();
    until("the restarted service", || running(&mut services, "fixed"), |count| *count == 3);
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolledBack);
    assert_eq!(running(&mut services, "old"), 3);
}
