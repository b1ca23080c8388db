//! Instances get their own orders, keep them when they move, and are forgotten when they end.

use std::time::{Duration, Instant};

use suture_fleet_api::act::{Command, Steering};
use suture_fleet_api::instance::{Incarnation, Place, Placement};
use suture_fleet_api::node::{Assignment, DesiredState, NodeReport};
use suture_fleet_api::proposal::Readiness;
use suture_fleet_api::signal::{Reading, Sample};
use suture_fleet_api::software::Service;
use suture_fleet_api::view::{NodeState, RolloutState};
use suture_rollout::{Node, Observed};

use crate::scans::{add_bundle, counts, fixable, one, patched, proposal, runs, scan_of, service, upload};
use crate::world::{World, obeyed};

fn cluster(nodes: usize) -> World {
    let mut world = World::new(&[]);
    for node in (0..nodes).map(|number| format!("n{number}")) {
        world.peers.insert(node.clone(), world.fleet.join_cluster(&node, "key").unwrap());
    }
    world
}

/// The name of its node stands for the uid of a pod.
fn place(world: &mut World, pod: &str, node: &str) {
    let place = Place { host: node.into(), pod: node.into(), image: "web@sha256:1".into() };
    world.fleet.place(Placement { node: Node { name: format!("ns/{pod}/main"), ..Node::default() }, place });
}

/// All agents report. The pod `other` runs another program.
fn run(world: &mut World, seconds: u32) {
    for _ in 0..seconds {
        world.pass(Duration::from_secs(1));
        let sequence = world.now().as_second().cast_unsigned();
        for node in world.peers.keys().cloned().collect::<Vec<_>>() {
            let report = |(name, desired): (String, DesiredState)| {
                let signals = ["cpu", "memory", "threads", "descriptors", "restarts"]
                    .map(|name| (name.into(), Reading::Gauge(0.0)));
                let mut report = NodeReport {
                    patches: obeyed(&desired.assignments),
                    samples: vec![Sample { sequence, age_ms: 0, signals: signals.into() }],
                    incarnation: Some(Incarnation { pod: node.clone(), container: "run".into() }.into()),
                    ..NodeReport::default()
                };
                runs(
                    &mut report,
                    if name.contains("other") {
                        Service { name: "other".into(), ..service(&["other"]) }
                    } else {
                        service(&["old"])
                    },
                );
                if report.patches.iter().any(|patch| patch.observed == Observed::On) {
                    patched(&mut report);
                }
                (name, Some(report))
            };
            let instances = world.fleet.desired(&node).instances.into_iter().map(report).collect();
            world.report(&node, |report| report.instances = Some(instances)).unwrap();
        }
        world.fleet.tick();
    }
}

fn ordered(world: &World, node: &str) -> Vec<String> {
    let has_order = |all: &[Assignment]| all.iter().any(|assigned| assigned.order.is_some());
    let all = world.fleet.desired(node).instances.into_iter();
    all.filter(|(_, desired)| has_order(&desired.assignments)).map(|(name, _)| name).collect()
}

/// The pods `a`, `b` and `other` share the first of two nodes, and `a` is the canary.
fn soaking() -> World {
    let mut world = cluster(2);
    for pod in ["a", "b", "other"] {
        place(&mut world, pod, "n0");
    }
    run(&mut world, 1);
    add_bundle(&mut world, "f=1 CVE-1 program=web");
    world.start("fix", "").unwrap();
    run(&mut world, 3);
    assert_eq!(ordered(&world, "n0"), ["ns/a/main"]);
    world
}

#[test]
fn a_pod_that_moves_keeps_its_order_and_only_its_new_agent_speaks_for_it() {
    let mut world = soaking();
    place(&mut world, "a", "n1");
    assert_eq!([ordered(&world, "n0"), ordered(&world, "n1")], [vec![], vec!["ns/a/main"]]);
    for (node, pod) in [("n0", "n1"), ("n1", "n0")] {
        let claim = NodeReport {
            incarnation: Some(Incarnation { pod: pod.into(), container: "run".into() }.into()),
            ..NodeReport::default()
        };
        world
            .report(node, |report| report.instances = Some([("ns/a/main".into(), Some(claim))].into()))
            .unwrap();
        assert_eq!(world.fleet.view().nodes[2].state, NodeState::Silent);
    }
    assert_eq!(counts(&world, "CVE-1"), [1, 1, 0, 0]);
    run(&mut world, 10);
    assert_eq!(
        (world.view("fix").summary.state, counts(&world, "CVE-1")),
        (RolloutState::Completed, [0, 0, 2, 0])
    );
}

#[test]
fn a_new_server_is_not_steered_before_an_agent_has_had_its_say() {
    let mut world = cluster(2);
    place(&mut world, "a", "n0");
    place(&mut world, "b", "n1");
    world.create("fix", "fix", "").unwrap();
    let is_refused = |world: &mut World| {
        world.steer("fix", Steering::Start).is_err_and(|why| why.to_string().contains("the server is new"))
    };
    world.pass(Duration::from_mins(2));
    assert!(is_refused(&mut world));
    world.report("n0", |_| {}).unwrap();
    assert!(!is_refused(&mut world));
}

#[test]
fn a_lost_canary_is_replaced_and_leaves_nothing_behind() {
    let mut world = soaking();
    world.fleet.end("ns/a/main");
    place(&mut world, "c", "n1");
    run(&mut world, 5);
    assert_eq!([ordered(&world, "n0"), ordered(&world, "n1")], [vec!["ns/b/main"], vec![]]);
    world.log();
    world.fleet.take_notices();
    world.fleet.take_changed();
    assert!(!format!("{:?}", world.fleet).contains("ns/a/"));
    world.steer("fix", Steering::RollBack(1)).unwrap();
    run(&mut world, 4);
    assert_eq!(world.view("fix").summary.state, RolloutState::RolledBack);
}

#[test]
fn an_image_is_protected_only_while_all_its_pods_are_known_to_be() {
    let mut world = soaking();
    let is_protected = |world: &World| !one(world, "CVE-1").protected_images.is_empty();
    assert!(!is_protected(&world));
    run(&mut world, 10);
    for (elsewhere, expected) in
        [(Err("away".into()), false), (Ok(["copy@sha256:1".into()].into()), false), (Ok([].into()), true)]
    {
        world.fleet.set_cluster(elsewhere);
        assert_eq!(is_protected(&world), expected);
    }
    place(&mut world, "late", "n1");
    assert!(!is_protected(&world));
    run(&mut world, 1);
    assert!(!world.fleet.is_up_to_date("ns/late/main", "run"));
    run(&mut world, 3);
    assert!(is_protected(&world));
    assert_eq!(["run", "next"].map(|run| world.fleet.is_up_to_date("ns/late/main", run)), [true, false]);
}

#[test]
fn a_revoked_node_stays_out_and_a_deleted_one_is_forgotten() {
    let mut world = cluster(2);
    world.act("commander", Command::Revoke("n0".into())).unwrap();
    world.pass(Duration::from_mins(11));
    world.fleet.tick();
    assert_eq!(world.texts("node.end"), ["n1 has ended"]);
    assert_eq!(["n0", "n1"].map(|node| world.fleet.join_cluster(node, "new").is_ok()), [false, true]);
}

#[test]
#[ignore = "a measurement, for `make bench-kubernetes`"]
fn fifty_thousand_instances_are_replaced_ten_times() {
    let (mut world, ids) = (cluster(500), (0..40).map(|number| format!("CVE-{number}")).collect::<Vec<_>>());
    upload(
        &mut world,
        scan_of(&["old"], &ids.iter().map(|id| (id.as_str(), "", fixable())).collect::<Vec<_>>()),
    );
    add_bundle(&mut world, &format!("f=1 program=web {}", ids.join(" ")));
    world.act("operator", proposal(Readiness::Ready("fix".into()), ["old", "", &ids.join(" "), ""])).unwrap();
    for round in 0..=10 {
        for number in 0..50_000 {
            world.fleet.end(&format!("ns/web-{}-{number}/main", round - 1));
            place(&mut world, &format!("web-{round}-{number}"), &format!("n{}", number / 100));
            world.fleet.take_records();
        }
        run(&mut world, 1);
        if round == 0 {
            world.start("fix", "max_unavailable = 50000").unwrap();
        }
        run(&mut world, if round == 0 { 12 } else { 3 });
        drop((world.fleet.take_records(), world.fleet.take_changed()));
        let (begun, view) = (Instant::now(), world.fleet.exposure(None).unwrap());
        let (time, status) = (begun.elapsed(), std::fs::read_to_string("/proc/self/status").unwrap());
        assert!(
            view.vulnerabilities.len() == 40
                && view.vulnerabilities.iter().all(|one| one.counts.patched == 50_000)
        );
        println!(
            "round {round}: exposure {time:.2?}, {}",
            status.lines().find(|line| line.starts_with("VmRSS")).unwrap()
        );
    }
    // Its log was not kept, so it can't be replayed.
    std::mem::forget(world);
}
