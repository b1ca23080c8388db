//! Several fixes for one build, and where each vulnerability is open.

use std::time::Duration;

use suture_fleet::Bundle;
use suture_fleet_api::ErrorKind;
use suture_fleet_api::act::Steering;
use suture_fleet_api::exposure::Protection::{self, Exposed, Fixed, Patched, Unknown};
use suture_fleet_api::exposure::{Finding, ProcessGroup};
use suture_fleet_api::node::{Assignment, NodeReport};
use suture_rollout::Observed;

use crate::world::World;

/// One process with the build `old`, which runs what its node has been told.
fn one_process(_: &str, assignments: &[Assignment], report: &mut NodeReport) {
    let fixes = assignments.iter().zip(&report.patches).map(|(assignment, patch)| {
        let state = if patch.observed == Observed::On { Patched } else { Exposed };
        (assignment.bundle.clone(), Finding { state, build: "old".into(), why: None })
    });
    let (name, builds) = ("web".into(), vec!["old".into()]);
    report.processes =
        Some(vec![ProcessGroup { name, count: 1, pids: vec![7], builds, fixes: fixes.collect() }]);
}

/// Nodes `a` and `b` with the completed rollout `first`.
fn with_first() -> World {
    let mut world = World::new(&["a", "b"]);
    world.describe = one_process;
    world.fix("first", ("old", "new"), "CVE-1 f=1");
    world.start("first", "").unwrap();
    world.run(15);
    world
}

fn roll_out(world: &mut World, name: &str, changes: &str) {
    world.fix(name, ("old", name), changes);
    world.start(name, "").unwrap();
    world.run(15);
}

/// The state of each node, and why.
fn exposure(world: &World, name: &str) -> Vec<(String, Protection, String)> {
    let processes = world.fleet.exposure(Some(name)).unwrap().vulnerabilities.remove(0).processes;
    processes.into_iter().map(|own| (own.node, own.state, own.why.unwrap_or_default())).collect()
}

fn states(world: &World, name: &str) -> Vec<Protection> {
    exposure(world, name).into_iter().map(|(_, state, _)| state).collect()
}

#[test]
fn a_second_fix_is_refused_if_it_would_take_the_first_out() {
    for (changes, is_refused) in [
        ("f=2", true),
        ("CVE-2 f=2 g=1", true),
        ("g=1", false),
        ("f=1 g=1", false),
        ("CVE-1 f=2", false),
        ("base=first f=2", false),
    ] {
        let mut world = with_first();
        world.fix("second", ("old", "newer"), changes);
        let error = world.create("second", "second", "").err().map(|error| error.message);
        assert_eq!(error.is_some(), is_refused, "{changes}");
        assert!(error.iter().all(|text| text.contains("first: both change f") && text.contains("--base")));
    }
}

#[test]
fn of_two_planned_fixes_that_overlap_only_one_starts() {
    let mut world = World::new(&["a", "b"]);
    world.fix("first", ("old", "new"), "f=1");
    world.fix("second", ("old", "newer"), "f=2");
    world.create("second", "second", "").unwrap();
    world.start("first", "").unwrap();
    world.run(15);
    assert!(world.steer("second", Steering::Start).unwrap_err().message.contains("both change f"));
    world.steer("first", Steering::RollBack(1)).unwrap();
    world.steer("second", Steering::Start).unwrap();
}

#[test]
fn only_a_rollout_that_was_stopped_before_its_end_makes_way_and_the_author_is_warned() {
    let mut world = World::new(&["a", "b"]);
    world.fix("first", ("old", "new"), "f=1");
    world.fix("urgent", ("old", "newer"), "f=2");
    world.start("first", "").unwrap();
    world.run(2);
    world.create("urgent", "urgent", "").unwrap_err();
    world.steer("first", Steering::Pause).unwrap();
    world.start("urgent", "").unwrap();
    assert!(world.fleet.desired("a").assignments[0].yields);
    assert!(world.view("urgent").warnings[0].contains("stopped rollout first, and lacks its fix"));
    world.run(15);
    world.steer("urgent", Steering::Pause).unwrap();
    assert!(world.steer("first", Steering::Resume).unwrap_err().message.contains("fix of rollout urgent"));
}

#[test]
fn a_rollback_names_the_fixes_that_it_takes_along_and_the_patches_that_keep_its_change() {
    let rows = [
        ("base=first g=1", Some("takes the fix of second along")),
        ("f=1 g=1", Some("leaves its change running")),
        ("g=1", None),
    ];
    for (changes, expected) in rows {
        let mut world = with_first();
        roll_out(&mut world, "second", changes);
        assert_eq!(world.view("second").on_rollback, [""; 0]);
        world.steer("first", Steering::RollBack(1)).unwrap();
        let told = world.view("first").on_rollback;
        assert_eq!(told.len(), expected.iter().count());
        assert!(
            told.iter().zip(expected).all(|(text, part)| text.contains(part) && text.contains("2 nodes"))
        );
        assert_eq!([world.view("first").alarms, world.view("second").alarms], [told.clone(), told.clone()]);
        assert_eq!(world.texts("rollout.alarm").len(), 2 * told.len());
    }
}

#[test]
fn exposure_follows_reports_and_not_orders() {
    let mut world = with_first();
    assert_eq!(["cve-1", "case-first", "first"].map(|name| states(&world, name)), [[Patched; 2]; 3]);
    world.report("a", |report| report.processes.as_mut().unwrap()[0].fixes.clear()).unwrap();
    assert_eq!(exposure(&world, "CVE-1")[0], ("a".into(), Exposed, "it has lost the patch of first".into()));
    world.report("a", |report| report.processes = Some(Vec::new())).unwrap();
    assert_eq!(states(&world, "CVE-1"), [Unknown, Patched]);
    world.pass(Duration::from_mins(1));
    world.report("a", |report| report.processes = None).unwrap();
    assert_eq!(exposure(&world, "CVE-1")[0], ("b".into(), Unknown, "the node doesn't report".into()));
    assert_eq!(states(&world, "CVE-1"), [Unknown, Patched], "an agent of an older release tells its patches");
    assert_eq!(world.fleet.exposure(Some("CVE-2")).unwrap_err().code, ErrorKind::NotFound);
}

#[test]
fn a_hole_is_open_again_after_its_rollback_until_a_patch_or_a_build_closes_it() {
    let mut world = with_first();
    let rolled_back = world.now();
    world.steer("first", Steering::RollBack(1)).unwrap();
    world.run(5);
    assert_eq!(exposure(&world, "CVE-1")[0], ("a".into(), Exposed, "first was rolled back".into()));
    assert_eq!(world.fleet.exposure(None).unwrap().vulnerabilities[0].processes[0].since, Some(rolled_back));
    world.report("a", |report| report.processes.as_mut().unwrap()[0].builds = vec!["new".into()]).unwrap();
    assert_eq!(states(&world, "CVE-1"), [Exposed, Fixed]);
    roll_out(&mut world, "other", "CVE-2 g=1");
    assert_eq!((states(&world, "CVE-1"), states(&world, "CVE-2")), (vec![Exposed; 2], vec![Patched; 2]));
    roll_out(&mut world, "again", "CVE-1 f=2");
    assert_eq!(states(&world, "CVE-1"), [Patched; 2]);
}

#[test]
fn a_node_that_the_plan_leaves_out_is_exposed_if_it_runs_the_build() {
    let mut world = World::new(&["a", "b"]);
    world.describe = one_process;
    world.fix("first", ("old", "new"), "f=1");
    world.start("first", "labels = { name = 'a' }").unwrap();
    world.run(15);
    assert_eq!(exposure(&world, "first")[0], ("b".into(), Exposed, "no rollout is for this node".into()));
}

#[test]
fn another_build_that_no_rollout_covers_is_unknown_if_it_may_be_the_program() {
    let rows = [
        ("program=httpd", "web", true),
        ("program=httpd", "httpd", true),
        ("program=httpd", "httpd.real", true),
        ("program=a-daemon-with-a-long-name", "a-daemon-with-a", true),
        ("program=httpd", "http", false),
        ("program=httpd", "cache", false),
        ("", "cache", true),
    ];
    for (program, name, is_listed) in rows {
        let mut world = World::new(&["a", "b"]);
        world.describe = one_process;
        world.fix("first", ("old", "new"), &format!("f=1 {program}"));
        world.start("first", "labels = { name = 'a' }").unwrap();
        world.run(15);
        let other =
            ProcessGroup { name: name.into(), count: 1, builds: vec!["later".into()], ..<_>::default() };
        world.report("b", |report| report.processes = Some(vec![other])).unwrap();
        let expected: &[_] = if is_listed { &[Unknown, Patched] } else { &[Patched] };
        assert_eq!(states(&world, "first"), expected, "{program} {name}");
        world.pass(Duration::from_mins(1));
        assert_eq!(states(&world, "first").len(), expected.len(), "{program} {name} on a silent node");
    }
}

#[test]
fn before_its_rollout_a_hole_is_unknown_wherever_the_build_does_not_tell() {
    let mut world = World::new(&["a", "b", "c", "d"]);
    world.describe = one_process;
    world.fix("first", ("old", "new"), "CVE-1 f=1");
    world.fleet.uploaded("operator", "first", Bundle { statements: String::new(), title: String::new() });
    world.read_bundles();
    world.report("a", |_| {}).unwrap();
    world.report("b", |report| report.processes.as_mut().unwrap()[0].builds = vec!["later".into()]).unwrap();
    world.report("c", |report| report.processes = None).unwrap();
    assert_eq!(states(&world, "CVE-1"), [Exposed, Unknown, Unknown, Unknown]);
    assert!(exposure(&world, "CVE-1")[1].2.contains("its build is not compared"));
}

#[test]
fn a_fix_for_one_program_does_not_hide_that_another_stays_open() {
    let mut world = World::new(&["a"]);
    world.describe = one_process;
    world.fix("web", ("old", "new"), "program=web CVE-1 f=1");
    world.start("web", "").unwrap();
    world.run(15);
    world.fix("cache", ("cache-old", "cache-new"), "program=cache CVE-2 open=CVE-1 g=1");
    world.fleet.uploaded("operator", "cache", Bundle { statements: String::new(), title: String::new() });
    world.read_bundles();
    for (build, expected) in [("cache-old", Exposed), ("cache-new", Exposed), ("later", Unknown)] {
        let cache =
            ProcessGroup { name: "cache".into(), count: 1, builds: vec![build.into()], ..<_>::default() };
        world.report("a", |report| report.processes.as_mut().unwrap().push(cache)).unwrap();
        assert_eq!(states(&world, "CVE-1"), [expected, Patched], "{build}");
    }
}
