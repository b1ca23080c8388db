//! Gates after the last stage, beside other rollouts, and with harm whose cause is in doubt.

use std::time::Duration;

use suture_fleet_api::act::Steering;
use suture_fleet_api::signal::{Reading, Sample};
use suture_fleet_api::view::RolloutState::{Blocked, Completed, Paused, RolledBack};
use suture_fleet_api::view::SignalKind;

use crate::world::World;

const LIMIT: &str =
    "gate = [{ name = 'g', threshold = 'errors', max = 5, min_requests = 50, action = 'roll-back' }]";
const COMPARE: &str = "gate = [{ name = 'g', compare = 'errors', min_requests = 50, action = 'roll-back' }]";

/// Each node serves 100 requests a second. On those in `failing`, half of them fail.
fn serve(world: &mut World, seconds: u32, failing: &str) {
    for _ in 0..seconds {
        world.pass(Duration::from_secs(1));
        for node in world.peers.keys().cloned().collect::<Vec<_>>() {
            let reading =
                Reading::Counts { requests: 100, bad: if failing.contains(&node) { 50 } else { 0 } };
            let signals = [("errors".to_owned(), reading)].into();
            world
                .report(&node, |report| {
                    report.samples = vec![Sample { sequence: report.sequence, age_ms: 0, signals }];
                })
                .unwrap();
        }
        world.fleet.tick();
    }
}

fn completed(keys: &str) -> World {
    let mut world = World::new(&["a", "b"]);
    serve(&mut world, 10, "");
    world.start("fix", keys).unwrap();
    serve(&mut world, 20, "");
    assert_eq!(world.view("fix").summary.state, Completed);
    world
}

#[test]
fn harm_after_completion_is_told_once_and_keeps_no_node_from_the_patch() {
    for gate in [LIMIT, COMPARE] {
        let mut world = completed(gate);
        serve(&mut world, 15, "ab");
        let view = world.view("fix");
        assert_eq!(
            (view.summary.state, view.alarms.len(), view.watch_left > Some(3000)),
            (Completed, 1, true)
        );
        let token = world.invite("c");
        world.peers.insert("c".to_owned(), world.fleet.join(&token, "key").unwrap());
        serve(&mut world, 5, "ab");
        assert_eq!(world.view("fix").summary.patched, 3);
        world.steer("fix", Steering::Resume).unwrap();
        serve(&mut world, 15, "abc");
        assert_eq!(world.view("fix").alarms, [""; 0]);
    }
}

#[test]
fn the_watch_outlasts_a_restart_and_ends_with_its_time() {
    for (wait, state) in [(0, RolledBack), (60, Completed)] {
        let mut world = completed(&format!("{LIMIT}\nwatch = {{ for = '1m', action = 'roll-back' }}"));
        serve(&mut world, wait, "");
        serve(&mut world, 15, "b");
        assert_eq!(world.view("fix").summary.state, state);
    }
    let mut world = completed(
        &LIMIT
            .replace("roll-back", "hold")
            .replace("gate =", "watch = { for = '365d', action = 'roll-back' }\ngate ="),
    );
    // The log of this world has no times, so a replayed rollout has completed in 1970.
    world.restart(0, 1);
    world.fleet.set_time(jiff::Timestamp::UNIX_EPOCH, Duration::ZERO);
    assert_eq!(world.view("fix").watch_left, Some(365 * 86_400));
}

fn overtaken(keys: &str) -> World {
    let mut world = World::new(&["a", "b", "c"]);
    let plan = |nodes: &str, gate: &str| {
        format!(
            "{keys}\n{gate}\nstage = [{{ nodes = {nodes}, soak = '5s', approval = true }}, {{ percent = 100, soak = '0s' }}]"
        )
    };
    world.create_with("good", "good", &plan("['a', 'b']", LIMIT)).unwrap();
    world.steer("good", Steering::Start).unwrap();
    serve(&mut world, 12, "");
    world.steer("good", Steering::Pause).unwrap();
    world.create_with("urgent", "urgent", &plan("['a']", &LIMIT.replace("max", "for = '8s', max"))).unwrap();
    world.steer("urgent", Steering::Start).unwrap();
    serve(&mut world, 4, "");
    world
}

#[test]
fn harm_belongs_to_the_patch_that_changed_last_on_its_node() {
    let states = |world: &World| ["good", "urgent"].map(|name| world.view(name).summary.state);
    let mut world = overtaken("missing_data = { after = '20s', action = 'roll-back' }");
    world.restart(0, 1);
    serve(&mut world, 60, "a");
    assert_eq!(states(&world), [Paused, RolledBack]);
    world.steer("good", Steering::Resume).unwrap();
    serve(&mut world, 15, "a");
    assert_eq!(states(&world), [RolledBack, RolledBack]);

    let mut world = overtaken("");
    serve(&mut world, 20, "b");
    assert_eq!(states(&world), [RolledBack, Blocked]);
}

#[test]
fn a_completed_rollout_takes_no_blame_for_the_next() {
    let mut world = completed(LIMIT);
    world.start("next", LIMIT).unwrap();
    serve(&mut world, 1, "");
    serve(&mut world, 20, "a");
    assert_eq!((world.view("next").summary.state, world.view("fix").alarms.len()), (RolledBack, 0));
}

#[test]
fn a_jump_on_both_sides_holds_the_rollout_until_an_operator_resumes() {
    let mut world = World::new(&["a", "b", "c"]);
    serve(&mut world, 15, "");
    world.start("fix", COMPARE).unwrap();
    serve(&mut world, 30, "abc");
    let view = world.view("fix");
    assert_eq!((view.summary.state, view.summary.patched), (Blocked, 1));
    assert!(view.alarms[0].contains("suspects the patch"), "{view:?}");
    world.steer("fix", Steering::Resume).unwrap();
    serve(&mut world, 30, "abc");
    assert_eq!((world.view("fix").summary.state, world.view("fix").alarms.len()), (Completed, 0));
}

#[test]
fn the_only_node_needs_evidence_too() {
    let mut world = World::new(&["a"]);
    world.start("fix", COMPARE).unwrap();
    world.run(15);
    assert_eq!(world.view("fix").summary.state, Blocked);
    serve(&mut world, 10, "");
    assert_eq!(world.view("fix").summary.state, Completed);
}

#[test]
fn the_view_tells_what_the_nodes_measure() {
    let mut world = World::new(&["a", "b", "old"]);
    world.describe = |node, _, report| {
        report.signals =
            ["errors", "jobs"].iter().filter(|_| node != "old").map(ToString::to_string).collect();
    };
    serve(&mut world, 1, "");
    let sources = world.fleet.view().sources;
    let rows = sources
        .iter()
        .map(|own| (own.nodes.join(" "), own.is_complete, own.signals.values().cloned().collect()));
    assert_eq!(
        rows.collect::<Vec<(_, _, Vec<_>)>>(),
        [
            ("old".into(), false, vec![SignalKind::Counts]),
            ("a b".into(), true, vec![SignalKind::Counts, SignalKind::Unknown])
        ]
    );
}

#[test]
fn a_share_of_unavailable_nodes_is_one_of_the_fleet() {
    let mut world = World::new(&["a", "b", "c", "d", "e"]);
    world.start("fix", "max_unavailable = '50%'\ngroup_limits = { ring = 9 }").unwrap();
    let mut counts = vec![0];
    for _ in 0..15 {
        world.run(1);
        counts.push(world.view("fix").summary.patched);
    }
    counts.dedup();
    assert_eq!(counts, [0, 1, 3, 5]);
}

#[test]
fn a_jvm_may_be_busy_only_while_it_warms_up() {
    let busy = |world: &mut World, seconds| {
        for _ in 0..seconds {
            world.pass(Duration::from_secs(1));
            for node in ["a", "b"] {
                let signals = [("cpu".to_owned(), Reading::Gauge(90.0))].into();
                world
                    .report(node, |report| {
                        report.samples = vec![Sample { sequence: report.sequence, age_ms: 0, signals }];
                    })
                    .unwrap();
            }
            world.fleet.tick();
        }
        world.view("fix").summary.state == RolledBack
    };
    let gate = "gate = [{ name = 'g', threshold = 'cpu', max = 50, action = 'roll-back' }]";
    let time = Some(Duration::from_secs(40));
    for (warm_up, follows) in [(None, false), (time, false), (None, true), (time, true)] {
        let mut world = World::new(&["a", "b"]);
        if follows {
            world.start("earlier", "").unwrap();
            serve(&mut world, 30, "");
        }
        world.facts.warm_up = warm_up;
        if follows {
            assert!(world.follow("earlier", "fix", gate));
        } else {
            world.start("fix", gate).unwrap();
        }
        assert_eq!(
            world.view("fix").warnings.iter().any(|own| own.contains("first 40 s")),
            warm_up.is_some()
        );
        assert_eq!([busy(&mut world, 30), busy(&mut world, 30)], [warm_up.is_none(), true]);
    }
}
