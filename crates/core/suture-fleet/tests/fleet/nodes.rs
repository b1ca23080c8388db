//! Joining, leaving, and reports that are late or untrue.

use suture_fleet_api::act::Command;
use suture_fleet_api::node::{MemoryAudit, Position};
use suture_fleet_api::view::RolloutState::{Completed, Paused, RollingBack, Soaking};
use suture_rollout::Desired;

use crate::world::{HOUR, World};

#[test]
fn a_join_token_admits_one_key_until_it_expires_or_is_replaced() {
    let mut world = World::new(&[]);
    let (replaced, token, late) = (world.invite("a"), world.invite("a"), world.invite("b"));
    world.fleet.join(&replaced, "key").unwrap_err();
    let peer = world.fleet.join(&token, "key").unwrap();
    world.restart(0, 1);
    assert_eq!(world.fleet.join(&token, "key").unwrap(), peer);
    world.fleet.join(&token, "other key").unwrap_err();
    world.act("operator", Command::Revoke("a".to_owned())).unwrap();
    world.fleet.join(&token, "key").unwrap_err();
    world.fleet.admit(&peer).unwrap_err();
    world.pass(HOUR);
    world.fleet.join(&late, "key").unwrap_err();
}

#[test]
fn a_node_that_joins_again_keeps_its_patch_and_its_old_certificate_ends() {
    let mut world = World::new(&["a", "b"]);
    world.start("fix", "").unwrap();
    world.run(15);
    let token = world.invite("a");
    let mut patches = Vec::new();
    world.report("a", |report| patches.clone_from(&report.patches)).unwrap();
    let new = world.fleet.join(&token, "new key").unwrap();
    world.report("a", |_| {}).unwrap_err();
    world.peers.insert("a".to_owned(), new);
    world.report("a", |report| (report.sequence, report.patches) = (1, patches)).unwrap();
    assert_eq!(world.order("a"), Some(Desired::On));
    assert_eq!(world.fleet.view().nodes[0].patches, ["fix"]);
}

#[test]
fn a_silent_member_outside_the_plan_holds_its_group_until_it_is_retired() {
    let mut world = World::new(&["a", "gone"]);
    world.peers.remove("gone");
    world.start("fix", "labels = { name = 'a' }").unwrap();
    world.run(15);
    assert_eq!(world.view("fix").blockers, ["group ring waits for gone"]);
    assert_eq!(world.fleet.desired("gone").assignments, []);
    world.act("operator", Command::Retire("gone".to_owned())).unwrap();
    world.run(15);
    assert_eq!(world.view("fix").summary.state, Completed);
}

#[test]
fn a_node_that_leaves_is_not_waited_for_and_a_revoked_one_can_not_leave() {
    let mut world = World::new(&["a", "b", "stolen"]);
    let [leaver, stolen] = ["b", "stolen"].map(|name| world.peers.remove(name).unwrap());
    world.act("operator", Command::Revoke("stolen".to_owned())).unwrap();
    world.fleet.leave(&stolen).unwrap_err();
    world.act("operator", Command::Retire("stolen".to_owned())).unwrap();
    world.start("fix", "").unwrap();
    world.run(15);
    assert_ne!(world.view("fix").summary.state, Completed);
    world.fleet.leave(&leaver).unwrap();
    world.run(1);
    world.restart(0, 1);
    world.fleet.leave(&leaver).unwrap();
    world.fleet.admit(&leaver).unwrap_err();
    world.run(60);
    assert_eq!((world.view("fix").summary.state, world.view("fix").summary.targets), (Completed, 1));
    assert_eq!(
        world.texts("operator.retire")[1..],
        ["the node b (node) retired b: `suture leave` ran on it"]
    );

    // Its old certificate has no say about the next machine with that name.
    let token = world.invite("b");
    world.fleet.join(&token, "new key").unwrap();
    world.fleet.leave(&leaver).unwrap_err();
}

#[test]
fn the_longest_report_is_heard_and_fits_into_the_log() {
    let mut world = World::new(&["a", "b"]);
    world.start("fix", "").unwrap();
    world.act("operator", Command::Audit).unwrap();
    world.run(1);
    let (id, texts) = (world.fleet.desired("a").audit.unwrap(), vec!["\"".repeat(70_000); 40]);
    let reported = world.report("a", |report| {
        (report.patches[0].harm, report.patches[0].notes) = (Some(texts[0].clone()), texts.clone());
        report.audit = Some(MemoryAudit { id, processes: 1, drift: texts.clone(), unchecked: texts });
    });
    reported.unwrap();
    assert_eq!((world.view("fix").summary.state, world.fleet.desired("a").audit), (RollingBack, None));
}

#[test]
fn only_a_position_that_a_server_gave_out_shows_a_loss() {
    let mut world = World::new(&["a", "b"]);
    world.start("fix", "").unwrap();
    world.run(2);
    world.invite("lost");
    let seen = world.report("b", |_| {}).unwrap().position;
    world.restart(1, 2);
    world.run(1);
    world.report("b", |report| report.seen = Position { size: u64::MAX, ..seen }).unwrap();
    world.report("b", |report| report.patches[0].generation.serial = 1).unwrap();
    assert_eq!(world.view("fix").summary.state, Soaking);
    for node in ["a", "b"] {
        world.report(node, |report| report.seen = seen).unwrap();
    }
    assert_eq!((world.view("fix").summary.state, world.texts("server.entries-lost").len()), (Paused, 1));
}

#[test]
fn after_a_fail_over_the_leader_waits_for_all_nodes_but_not_for_ever() {
    let mut world = World::new(&["a", "b", "dead"]);
    world
        .act(
            "operator",
            Command::Label(suture_rollout::Node { name: "dead".to_owned(), ..Default::default() }),
        )
        .unwrap();
    world.peers.remove("dead");
    world.start("fix", "max_unavailable = 2").unwrap();
    world.restart(0, 2);
    world.run(14);
    assert_eq!(world.order("a"), None);
    world.run(1);
    assert_eq!(world.order("a"), Some(Desired::On));
}
