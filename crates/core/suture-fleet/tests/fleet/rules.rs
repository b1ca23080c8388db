//! A completed rollout is a rule for all nodes, and only evidence holds it, for one workload.

use std::time::Duration;

use suture_fleet_api::act::{Command, Steering};
use suture_fleet_api::node::PatchReport;
use suture_fleet_api::rule::{History, StandingRule, Start};
use suture_fleet_api::view::RolloutState;
use suture_rollout::{Desired, Observed};

use crate::world::World;

pub(crate) const NODES: [&str; 4] = ["a", "b", "c", "d"];

pub(crate) fn completed() -> World {
    let mut world = World::new(&NODES);
    world.run(1);
    world.start("fix", "").unwrap();
    world.run(3);
    assert_eq!(rule(&world, "d"), None);
    world.run(12);
    assert_eq!(world.view("fix").summary.state, RolloutState::Completed);
    world
}

pub(crate) fn rule(world: &World, node: &str) -> Option<StandingRule> {
    world.fleet.desired(node).rules.pop()
}

fn held(world: &World) -> Vec<String> {
    rule(world, "a").unwrap().held.into_iter().collect()
}

fn tell(world: &mut World, node: &str, history: History) {
    let harm = (history.failures > 0).then(|| "web has crashed".to_owned());
    world
        .report(node, |report| (report.patches[0].history, report.patches[0].harm) = (Some(history), harm))
        .unwrap();
    world.fleet.tick();
}

fn failed_start(user: Option<u32>) -> History {
    History { user, failures: 1, patched: Some(Start::Failed), ..History::default() }
}

#[test]
fn a_rule_reaches_a_new_node_and_follows_its_rollout() {
    let mut world = completed();
    let token = world.invite("new");
    world.peers.insert("new".to_owned(), world.fleet.join(&token, "key").unwrap());
    let is_paused = |world: &World| rule(world, "new").map(|rule| rule.paused);
    assert_eq!(is_paused(&world), Some(false));
    for (request, expected) in
        [(Steering::Pause, Some(true)), (Steering::Resume, Some(false)), (Steering::RollBack(1), None)]
    {
        world.steer("fix", request).unwrap();
        assert_eq!(is_paused(&world), expected);
    }
}

#[test]
fn a_rule_is_only_for_the_nodes_of_its_plan() {
    let mut world = World::new(&NODES);
    world.run(1);
    world.start("fix", "labels = { name = 'b' }").unwrap();
    world.run(15);
    assert_eq!(NODES.map(|node| rule(&world, node).is_some()), [false, true, false, false]);
}

#[test]
fn three_failed_starts_hold_the_rule_for_their_workload_alone() {
    let mut world = completed();
    for (node, user) in [("a", Some(7)), ("b", Some(7)), ("d", None)] {
        tell(&mut world, node, failed_start(user));
    }
    assert_eq!((held(&world), world.fleet.exposure(None).unwrap().warnings), (vec![], vec![]));
    assert_eq!(world.view("fix").alarms.len(), 3);
    tell(&mut world, "c", failed_start(Some(7)));
    assert_eq!(
        (held(&world), rule(&world, "d").unwrap().paused),
        (vec!["the services of user 7".into()], false)
    );
    let warning = world.fleet.exposure(None).unwrap().warnings.concat();
    assert!(
        warning.contains("have failed at their start") && warning.contains("rollout resume fix"),
        "{warning}"
    );
    world.steer("fix", Steering::Resume).unwrap();
    tell(&mut world, "c", failed_start(Some(7)));
    assert_eq!(held(&world), [""; 0]);
}

#[test]
fn a_hold_lasts_until_a_rollback_has_finished() {
    let mut world = completed();
    for node in ["a", "b", "c"] {
        tell(&mut world, node, failed_start(None));
    }
    world.steer("fix", Steering::RollBack(1)).unwrap();
    assert_eq!(rule(&world, "a").map(|rule| (rule.paused, rule.held.len())), Some((true, 1)));
    world.run(5);
    assert_eq!(rule(&world, "a"), None);
}

#[test]
fn an_order_that_finds_no_process_is_not_taken_back() {
    let mut world = completed();
    let token = world.invite("new");
    world.peers.insert("new".to_owned(), world.fleet.join(&token, "key").unwrap());
    while world.order("new").is_none() {
        world.run(1);
    }
    let ended = |patch: &mut PatchReport| (patch.observed, patch.processes) = (Observed::Removed, 0);
    world.report("new", |report| ended(&mut report.patches[0])).unwrap();
    world.fleet.tick();
    assert_eq!(world.order("new"), Some(Desired::On));
}

#[test]
fn a_hold_ends_when_the_workload_fails_without_the_patch_too() {
    let mut world = completed();
    for node in ["a", "b", "c"] {
        tell(&mut world, node, failed_start(None));
    }
    for (node, expected) in [("a", 1), ("b", 0)] {
        tell(&mut world, node, History { unpatched: Some(Start::Failed), ..failed_start(None) });
        assert_eq!(held(&world).len(), expected);
    }
}

#[test]
fn a_hold_ends_when_a_failed_instance_has_stayed_up_with_the_patch() {
    let mut world = completed();
    for node in ["a", "b", "c"] {
        tell(&mut world, node, failed_start(None));
    }
    assert_eq!(held(&world).len(), 1);
    tell(&mut world, "a", History { patched: Some(Start::Passed), ..failed_start(None) });
    assert_eq!(held(&world), [""; 0]);
}

#[test]
fn a_hold_ends_when_a_failed_instance_is_removed_while_it_runs_again() {
    for (last, is_replaced, expected) in [
        (Start::Failed, true, 1),
        (Start::Failed, false, 1),
        (Start::Retrying, true, 0),
        (Start::Retrying, false, 0),
    ] {
        let mut world = completed();
        for node in ["b", "c", "d"] {
            tell(&mut world, node, failed_start(None));
        }
        tell(&mut world, "b", History { patched: Some(last), ..failed_start(None) });
        assert_eq!(held(&world).len(), 1);
        if is_replaced {
            tell(&mut world, "b", History { unpatched: Some(Start::Pending), ..History::default() });
        } else {
            world.act("commander", Command::Retire("b".to_owned())).unwrap();
        }
        world.pass(Duration::from_secs(1));
        world.fleet.tick();
        assert_eq!(held(&world).len(), expected, "{last:?}, {is_replaced}");
    }
}

#[test]
fn the_earlier_rate_outlasts_the_instances_that_have_shown_it() {
    let mut world = completed();
    for history in [86_400, 0].map(|uptime_s| History { uptime_s, ..History::default() }) {
        for node in NODES {
            tell(&mut world, node, history);
        }
    }
    for (failures, node) in (1..=2).flat_map(|failures| NODES.map(|node| (failures, node))) {
        tell(&mut world, node, History { failures, ..History::default() });
    }
    assert_eq!(held(&world).len(), 1);
}

#[test]
fn later_failures_count_only_beyond_those_before_the_patch() {
    for (uptime_s, is_held) in [(20, false), (86_400, true)] {
        let mut world = completed();
        for failures in 0..=2 {
            for node in NODES {
                tell(&mut world, node, History { uptime_s, failures, ..History::default() });
            }
            assert_eq!(!held(&world).is_empty(), is_held && failures == 2, "{uptime_s} s, {failures}");
        }
    }
}
