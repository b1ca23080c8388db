//! Real agents on machines that are rebuilt, cloned, or started from one token.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;

use suture_fleet_api::act::Steering;
use suture_fleet_api::record::Record;
use suture_fleet_api::view::RolloutState::{Completed, RolledBack};
use suture_fleet_api::view::{NodeState, NodeView};

use crate::harness::{Fleet, Node, QUICK, answered, running, until};

fn views(fleet: &Fleet) -> Vec<NodeView> {
    answered(|| fleet.client.fleet(&fleet.credentials())).unwrap().nodes
}

fn copy_identity(from: &Node, to: &Node) {
    let file = "state/fleet/identity.json";
    let read = || fs::read_to_string(from.here.join(file)).unwrap_or_default();
    until("the identity", read, |text| text.contains("CERTIFICATE"));
    fs::DirBuilder::new().recursive(true).mode(0o700).create(to.here.join("state/fleet")).unwrap();
    for file in [file, "token"] {
        fs::copy(from.here.join(file), to.here.join(file)).unwrap();
    }
}

#[test]
fn a_rebuilt_machine_gets_the_patch_and_one_that_only_lost_its_state_keeps_it() {
    let fleet = Fleet::start("rebuilt", "");
    let mut nodes = fleet.nodes(["a", "b"], "");
    fleet.roll_out("fix", QUICK);
    fleet.await_state("fix", Completed);
    nodes[0].agent = None;
    nodes[0].start_target();
    for (node, name) in nodes.iter_mut().zip(["a", "b"]) {
        node.agent = None;
        fs::remove_dir_all(node.here.join("state")).unwrap();
        fs::write(node.here.join("token"), fleet.invite(name)).unwrap();
        node.start_agent();
    }
    until("the joins", || fleet.count("node.join"), |joins| *joins == 4);
    fleet.await_view("fix", |view| view.summary.patched == 2 && view.blockers.is_empty());
    assert_eq!(running(&mut nodes, "fixed"), 2);
    assert!(
        !fleet.records().iter().filter_map(Record::text).any(|text| text.contains("switched the patch off"))
    );
    fleet.steer("fix", Steering::RollBack(1)).unwrap();
    fleet.await_state("fix", RolledBack);
    assert_eq!(running(&mut nodes, "old"), 2);
}

#[test]
fn a_clone_is_found_and_takes_a_name_of_its_own_from_a_new_token_or_its_pool() {
    let fleet = Fleet::start("clones", "");
    let mut nodes = ["a", "copy", "first", "second"].map(|name| fleet.prepare_node(name, ""));
    let spare = fs::read(nodes[1].here.join("token")).unwrap();
    let mut invite = fleet.command(&["fleet", "invite", "web", "--count", "2", "--label", "service=web"]);
    fs::write(nodes[2].here.join("token"), invite.env("SUTURE_TOKEN", &fleet.token).output().unwrap().stdout)
        .unwrap();
    for original in [0, 2] {
        nodes[original].start_agent();
        copy_identity(&nodes[original], &nodes[original + 1]);
        nodes[original + 1].start_agent();
    }
    let is_cloned = |views: &Vec<NodeView>| views[0].cloned.is_some();
    let alarm = until("the alarm", || views(&fleet), is_cloned).remove(0).cloned.unwrap();
    for node in &nodes[..2] {
        assert!(alarm.contains(&format!("agent {}", node.agent.as_ref().unwrap().0.id())), "{alarm}");
    }
    fs::write(nodes[1].here.join("token"), spare).unwrap();
    fleet.await_node("copy", NodeState::Online);
    let in_pool =
        |view: &&NodeView| view.state == NodeState::Online && view.node.labels.contains_key("service");
    until("both of the pool", || views(&fleet), |views| views.iter().filter(in_pool).count() == 2);
}
