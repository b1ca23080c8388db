//! Several rollouts in one fleet, and the load balancer.

use suture_fleet::TrafficTask::{Drain, Restore, Save};
use suture_fleet_api::act::Steering;
use suture_fleet_api::view::RolloutState::{Blocked, Completed, Running};
use suture_rollout::Desired;

use crate::world::World;

#[test]
fn two_rollouts_do_not_run_in_one_group() {
    let mut world = World::new(&["a", "b"]);
    world.start("slow", "labels = { name = 'a' }").unwrap();
    assert!(world.start("urgent", "labels = { name = 'b' }").unwrap_err().message.contains("group ring"));
    world.steer("slow", Steering::Pause).unwrap();
    world.steer("urgent", Steering::Start).unwrap();
    world.steer("slow", Steering::Resume).unwrap_err();
    world.run(15);
    world.steer("slow", Steering::Resume).unwrap();
}

#[test]
fn a_bundle_goes_out_again_only_after_its_rollback() {
    let mut world = World::new(&["a", "b"]);
    world.start("fix", "").unwrap();
    world.run(2);
    world.steer("fix", Steering::Abort).unwrap();
    assert!(world.create("again", "fix", "").unwrap_err().message.contains("has this bundle for a"));
    world.steer("fix", Steering::RollBack(1)).unwrap();
    world.run(3);
    assert_eq!(world.fleet.desired("a").assignments, []);
    world.create("again", "fix", "").unwrap();
    world.steer("again", Steering::Start).unwrap();
    world.run(15);
    assert_eq!(world.view("again").summary.state, Completed);
}

#[test]
fn a_node_gets_its_order_when_it_is_idle_and_the_next_waits_for_its_restore() {
    let mut world = World::new(&["a", "b"]);
    world.start("fix", "drain = true").unwrap();
    world.run(1);
    assert_eq!(world.fleet.traffic_tasks(), [("a".to_owned(), Save)]);
    world.fleet.traffic_saved("a", "weight 7".to_owned());
    world.restart(0, 1);
    assert_eq!(world.fleet.traffic_tasks(), [("a".to_owned(), Drain)]);
    world.fleet.traffic_drained("a", false);
    assert_eq!(world.order("a"), None);
    world.fleet.traffic_drained("a", true);
    assert_eq!(world.order("a"), Some(Desired::On));
    world.run(1);
    assert_eq!(world.fleet.traffic_tasks(), [("a".to_owned(), Restore("weight 7".to_owned()))]);
    world.fleet.traffic_failed("a", "no socket");
    world.run(15);
    let view = world.view("fix");
    assert_eq!(view.blockers[0], "the load balancer failed for a: no socket");
    assert_eq!(view.summary.stage, 1, "a canary without traffic has soaked");
    world.fleet.traffic_restored("a");
    world.run(15);
    assert_eq!(world.fleet.traffic_tasks(), [("b".to_owned(), Save)]);
}

#[test]
fn a_rollback_does_not_wait_for_the_load_balancer() {
    let mut world = World::new(&["a", "b"]);
    world.start("fix", "drain = true").unwrap();
    world.run(1);
    world.steer("fix", Steering::RollBack(1)).unwrap();
    assert_eq!((world.order("a"), world.fleet.traffic_tasks()), (Some(Desired::Off), Vec::new()));
}

#[test]
fn a_rollout_is_not_called_blocked_before_its_nodes_could_answer() {
    let mut world = World::new(&["a"]);
    world.run(1);
    world.start("fix", "").unwrap();
    assert_eq!(world.view("fix").summary.state, Running);
    world.pass(std::time::Duration::from_secs(10));
    let view = world.view("fix");
    assert_eq!(
        (view.summary.state, view.blockers[0].as_str()),
        (Blocked, "a doesn't report; repair or retire it")
    );
}
