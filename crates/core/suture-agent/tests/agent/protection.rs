//! Several fixes on one node, and what the node says about each of its processes.

use suture_agent::member::{Event, Inspected};
use suture_agent::{End, Input, Origin, Process};
use suture_fleet_api::exposure::Finding;
use suture_fleet_api::exposure::Protection::{self, Exposed, Fixed, Patched, Unknown};
use suture_fleet_api::node::Assignment;
use suture_rollout::Desired::{Off, On, Removed};
use suture_rollout::Observed;

use crate::node::{Node, assignment};

fn with_a() -> Node {
    let mut node = Node::new("");
    node.order(&[("a", 1, On)]);
    node
}

/// The states of the bundle with this letter, each with the number of its processes.
fn states(node: &Node, bundle: &str) -> Vec<(Protection, u32)> {
    let groups = node.process_groups().into_iter();
    let mut states: Vec<_> =
        groups.filter_map(|group| Some((group.fixes.get(&bundle.repeat(64))?.state, group.count))).collect();
    states.sort();
    states
}

/// A process `web` with a build that no bundle names, and what its code tells about bundle `a`.
fn release(pid: i32, state: Protection) -> Inspected {
    let (name, builds) = ("web".to_owned(), vec![format!("release {pid}")]);
    let process = Process {
        pid,
        program: name.clone(),
        name,
        units: Vec::new(),
        builds,
        patches: Vec::new(),
        old_code: Vec::new(),
        main: String::new(),
        user: 0,
        origin: Origin::default(),
    };
    let finding =
        Finding { state, build: format!("release {pid}"), why: Some("its code says so".to_owned()) };
    Inspected { process, findings: [("a".repeat(64), finding)].into() }
}

#[test]
fn independent_fixes_both_run_and_each_goes_without_the_other() {
    let mut node = with_a();
    node.order(&[("a", 1, On), ("d", 1, On)]);
    node.start(2, "web", "old");
    node.pass(1);
    assert_eq!([1, 2].map(|pid| node.running(pid)), ["ad", "ad"]);
    node.order(&[("a", 1, On), ("d", 1, On), ("b", 1, On)]);
    assert_eq!(node.running(1), "db", "only the patch that it contains makes way");
    assert_eq!(["a", "b", "d"].map(|bundle| states(&node, bundle)), [[(Patched, 2)]; 3]);
    node.order(&[("a", 1, On), ("d", 2, Off), ("b", 1, On)]);
    assert_eq!((node.running(1).as_str(), states(&node, "d")), ("b", vec![(Exposed, 2)]));
}

#[test]
fn a_process_is_exposed_while_old_code_goes_on_under_its_patch() {
    let mut node = with_a();
    for (old_code, state) in [(Some("1 goroutine in main.serve"), Exposed), (None, Patched)] {
        node.set_old_code(1, old_code);
        assert_eq!(states(&node, "a"), [(state, 1)]);
        let status = node.status();
        let why =
            &status.bundles.iter().flat_map(|bundle| &bundle.processes).find(|own| own.is_on()).unwrap().why;
        assert_eq!(
            *why,
            old_code.map(|code| format!("the patch is on, but old code is still in effect: {code}"))
        );
    }
}

#[test]
fn a_node_refuses_a_patch_that_would_take_a_fix_out_whatever_its_order() {
    let mut node = with_a();
    node.order(&[("a", 1, On), ("e", 1, On)]);
    node.start(2, "web", "old");
    node.pass(60);
    assert_eq!([1, 2].map(|pid| node.running(pid)), ["a", "a"]);
    assert!(!node.report("e").ready);
    node.assert_error("e", "rollout `a`: both change f; build one on top of the other");
}

#[test]
fn a_patch_that_has_made_way_does_not_count_as_on_and_comes_back() {
    let mut node = with_a();
    let stopped = Assignment { yields: true, ..assignment(&("a", 1, On)) };
    node.send(vec![stopped.clone(), assignment(&("e", 1, On))]);
    node.pass(1);
    assert_eq!((node.running(1).as_str(), node.state("a")), ("e", (1, Observed::Removed)));
    assert_eq!(states(&node, "a"), [(Exposed, 1)]);
    node.send(vec![stopped, assignment(&("e", 2, Removed))]);
    node.pass(1);
    assert_eq!((node.running(1).as_str(), node.state("a")), ("a", (1, Observed::On)));
}

#[test]
fn a_node_is_fixed_only_while_every_process_is_known_to_be() {
    let mut node = with_a();
    node.start(2, "web", "a");
    node.give(Event::Inventory(vec![release(3, Fixed)]));
    assert_eq!(
        (states(&node, "a"), node.report("a").fixed),
        (vec![(Patched, 1), (Fixed, 1), (Fixed, 1)], false)
    );
    node.processes.remove(&1);
    node.give(Event::Local(Input::Ended { pid: 1, end: End::Well }));
    assert_eq!((node.report("a").fixed, node.report("a").processes), (true, 2));
    for state in [Exposed, Unknown] {
        node.give(Event::Inventory(vec![release(3, Fixed), release(4, state)]));
        let report = node.report("a");
        assert_eq!((report.fixed, report.other_build.as_deref()), (false, Some("web (4): its code says so")));
        assert_eq!(states(&node, "a")[0], (state, 1));
    }
}
