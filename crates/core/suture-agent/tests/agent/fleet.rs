//! An agent follows the orders of a server, and reports the truth.

use proptest::prelude::*;
use suture_agent::Verdict;
use suture_agent::member::Task;
use suture_fleet_api::node::Assignment;
use suture_rollout::Desired::{self, Off, On, Removed};
use suture_rollout::Observed;

use crate::node::{Fault, Node, assignment};

const CHECK: &str = "[[patch.check]]\ncommand = ['true']";

fn patched(rule: &str) -> Node {
    let mut node = Node::new(rule);
    node.order(&[("a", 1, On)]);
    assert_eq!(node.state("a"), (1, Observed::On));
    node.reports.clear();
    node.done.clear();
    node
}

fn refused() -> Verdict {
    Verdict::Refused { code: "refused".to_owned(), why: "not approved".to_owned(), help: None }
}

#[test]
fn only_the_order_on_applies_a_patch() {
    let mut node = Node::new("");
    node.order(&[("a", 0, On)]);
    assert!(node.report("a").ready);
    node.order(&[("a", 1, Off)]);
    assert_eq!((node.state("a"), node.done.len()), ((1, Observed::Removed), 0));
    for (serial, desired, observed) in
        [(2, On, Observed::On), (3, Off, Observed::Off), (4, Removed, Observed::Removed)]
    {
        node.order(&[("a", serial, desired)]);
        assert_eq!((node.state("a"), node.report("a").pause_us), ((serial, observed), Some(7)));
    }
    node.order(&[]);
    assert_eq!(node.find("a"), None);
    node.restart();
    node.order(&[("a", 2, On)]);
    assert_eq!(node.done, ["apply a", "off a", "revert a", "discard"]);
}

#[test]
fn a_patch_is_kept_without_the_server_and_without_an_assignment() {
    let mut node = patched("");
    node.order(&[]);
    node.restart();
    node.start(2, "web", "old");
    node.pass(0);
    assert_eq!((node.running(2).as_str(), node.state("a")), ("a", (1, Observed::On)));
}

#[test]
fn another_rollout_of_a_bundle_has_its_own_generations() {
    let mut node = patched("");
    node.order(&[("a", 9, Removed)]);
    node.order(&[("again", 0, On)]);
    assert_eq!(node.state("again"), (0, Observed::Removed));
    node.order(&[("a", 1, On)]);
    assert_eq!(node.running(1), "");
    node.order(&[("again", 1, On)]);
    assert_eq!(node.state("again"), (1, Observed::On));
}

#[test]
fn an_order_covers_a_child_that_was_forked_unnoticed() {
    let mut node = patched("");
    node.fork(1, 2);
    node.order(&[("a", 2, Off)]);
    assert_eq!((node.running(2).as_str(), node.state("a")), ("", (2, Observed::Off)));
    assert!(
        node.reports.iter().all(|report| report.generation.serial == 1 || report.observed == Observed::Off)
    );
}

#[test]
fn a_node_that_cannot_patch_says_why() {
    let mut nodes = [Node::new(""), Node::new(""), Node::new(""), Node::new("state = 'removed'")];
    nodes[0].bundles[0].verdict = refused();
    nodes[1].start(1, "not ours", "old");
    nodes[2].faults.insert(Fault::FullDisk);
    for (mut node, why) in nodes.into_iter().zip(["not approved", "no process", "disk is full", "forbids"]) {
        node.order(&[("a", 1, On)]);
        node.assert_error("a", why);
        assert_eq!(
            (node.state("a"), node.report("a").ready, node.done.len()),
            ((1, Observed::Removed), false, 0)
        );
    }
}

#[test]
fn a_patch_waits_for_the_newest_statements() {
    let mut node = Node::new("");
    node.order(&[("a", 0, On)]);
    node.faults.insert(Fault::NoDownloads);
    node.send(vec![Assignment { statements: "1".repeat(64), ..assignment(&("a", 1, On)) }]);
    node.pass(60);
    assert_eq!(node.state("a"), (0, Observed::Removed));
}

#[test]
fn nothing_holds_up_a_rollback_and_a_restart_does_not_undo_it() {
    let mut node = patched("");
    node.bundles[0].verdict = refused();
    node.order(&[("a", 1, On)]);
    for mut node in [node, patched("")] {
        node.faults.extend([Fault::FullDisk, Fault::NoDownloads]);
        node.restart();
        node.order(&[("a", 2, Removed)]);
        assert_eq!(node.state("a"), (2, Observed::Removed));
        node.restart();
        node.pass(60);
        assert_eq!(node.done, ["off a", "revert a"]);
    }
}

#[test]
fn a_refused_rollback_is_repeated_until_it_works() {
    let mut node = patched("");
    node.faults.insert(Fault::RefusesRevert);
    node.order(&[("a", 2, Removed)]);
    node.pass(600);
    node.assert_error("a", "web (1): busy");
    node.faults.clear();
    node.pass(10);
    assert_eq!(node.state("a"), (2, Observed::Removed));
}

#[test]
fn malformed_assignments_are_ignored() {
    let mut node = Node::new("");
    let path = Assignment { bundle: format!("../{}", "b".repeat(61)), ..assignment(&("b", 1, On)) };
    node.send(vec![
        path,
        assignment(&("a", 1, On)),
        assignment(&("again", 2, Off)),
        assignment(&("c\n", 1, On)),
    ]);
    node.pass(0);
    assert!(node.reports.iter().all(|report| report.rollout == "a"));
    assert_eq!(node.running(1), "a");
}

#[test]
fn a_build_with_the_fix_confirms_both_ways() {
    let mut node = Node::new("");
    node.start(1, "web", "a");
    node.order(&[("a", 1, On)]);
    assert_eq!(node.state("a"), (1, Observed::On));
    node.order(&[("a", 2, Off)]);
    assert_eq!(node.state("a"), (2, Observed::Removed));
}

#[test]
fn a_good_patch_stays_on_while_a_bad_one_comes_and_goes() {
    // In the last pair, the later rollout has the file that sorts first.
    for (good, bad) in [("a", "b"), ("a", "c"), ("b", "a")] {
        let mut node = Node::new(CHECK);
        node.bundles[1].deltas[0].part.footprint = node.bundles[0].deltas[0].part.footprint.clone();
        node.order(&[(good, 1, On)]);
        node.fork(1, 2);
        node.reports.clear();
        node.order(&[(good, 1, On), (bad, 1, On)]);
        assert!(node.running(1).ends_with(bad));
        node.crash(2);
        node.faults.insert(Fault::FailedCheck);
        node.pass(30);
        assert!(node.report(bad).harm.is_some());
        node.order(&[(good, 1, On), (bad, 2, Removed)]);
        assert_eq!((node.running(1).as_str(), node.state(bad)), (good, (2, Observed::Removed)));
        for report in node.reports.iter().filter(|report| report.rollout == good) {
            assert_eq!((report.observed, &report.harm), (Observed::On, &None), "{good} under {bad}");
        }
    }
}

#[test]
fn a_bad_patch_goes_off_although_the_good_one_cannot_return() {
    let mut node = patched("");
    node.order(&[("a", 1, On), ("b", 1, On)]);
    node.faults.insert(Fault::RefusesApply);
    node.order(&[("a", 1, On), ("b", 2, Off)]);
    assert_eq!((node.state("a").1, node.state("b")), (Observed::Removed, (2, Observed::Off)));
    node.faults.clear();
    node.pass(1);
    assert_eq!(node.running(1), "a");
}

#[test]
fn a_base_patch_takes_those_on_top_of_it_along() {
    let mut node = patched("");
    node.order(&[("a", 1, On), ("c", 1, On)]);
    node.order(&[("a", 2, Off), ("c", 1, On)]);
    assert_eq!(node.done, ["apply c", "off c", "revert c", "off a"]);
    node.assert_error("c", "its base patch");
}

#[test]
fn harm_lasts_until_removal_and_a_new_order_tries_again() {
    let mut node = patched("");
    node.crash(1);
    node.restart();
    node.start(2, "web", "old");
    node.order(&[("a", 2, Off)]);
    assert_eq!(node.report("a").harm.unwrap(), "web (1) has crashed: signal 11");
    node.order(&[("a", 3, Removed)]);
    assert!(node.done.is_empty() && node.report("a").ready);
    node.order(&[("a", 4, On)]);
    assert_eq!((node.state("a"), node.report("a").harm), ((4, Observed::On), None));
}

#[test]
fn after_probation_harm_is_reported_and_the_server_decides() {
    let harms: [fn(&mut Node); 2] = [|node| node.crash(2), |node| node.faults.extend([Fault::FailedCheck])];
    for harm in harms {
        let mut node = patched(CHECK);
        node.start(2, "web", "old");
        node.pass(100);
        node.restart();
        node.pass(100);
        assert_eq!(node.report("a").harm, None);
        harm(&mut node);
        node.pass(3);
        assert!(node.report("a").harm.is_some());
        assert_eq!(node.running(1), "a");
    }
}

#[test]
fn other_failures_are_not_harm() {
    let mut node = patched("");
    node.fork(1, 2);
    let other = node.processes.get_mut(&2).unwrap();
    (other.name, other.program) = ("other".to_owned(), "other".to_owned());
    node.execute(Task::Survey);
    node.crash(2);
    assert_eq!(node.report("a").harm, None);

    let mut node = Node::new(CHECK);
    node.faults.insert(Fault::FailedCheck);
    node.order(&[("a", 1, On)]);
    node.assert_error("a", "already without the patch");
    assert_eq!((node.state("a"), node.report("a").harm), ((1, Observed::Removed), None));
}

#[test]
fn a_base_that_is_ordered_off_and_on_at_once_comes_back_with_its_dependent() {
    let mut node = Node::new("");
    node.order(&[("a", 1, On), ("c", 1, On)]);
    node.send([("a", 2, Off), ("c", 1, On)].iter().map(assignment).collect());
    node.order(&[("a", 3, On), ("c", 1, On)]);
    node.start(2, "web", "old");
    node.pass(30);
    assert_eq!([node.running(1), node.running(2)], ["ac", "ac"]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn lost_doubled_and_reordered_states_converge(
        orders in prop::collection::vec((0..3usize, prop::sample::select(&[On, On, Off, Removed][..])), 1..12),
        deliveries in prop::collection::vec((any::<prop::sample::Index>(), 0..8usize, 0..8u8), 0..24),
    ) {
        let mut last: [(&str, u64, Desired); 3] = [("a", 0, Removed), ("c", 0, Removed), ("b", 0, Removed)];
        let mut states = Vec::new();
        for (at, desired) in orders {
            last[at] = (last[at].0, last[at].1 + 1, desired);
            states.push(last);
        }
        let mut node = Node::new("[patch.checkpoint]\ncommand = ['save']\nrestore = ['restore']");
        node.bundles[1].data.modifies = true;
        for (pid, (state, tasks, event)) in (2..).zip(deliveries) {
            node.send(state.get(&states).iter().map(assignment).collect());
            node.work(tasks);
            match event {
                0 => node.restart(),
                1 => node.start(pid, "web", "old"),
                2 => node.fork(1, pid),
                _ => {}
            }
        }
        node.order(&last);
        node.order(&states[0]);
        node.execute(Task::Survey);
        node.pass(30);
        let expected = match last.map(|(_, _, desired)| desired) {
            [_, _, On] => "b",
            [On, On, _] => "ac",
            [On, _, _] => "a",
            _ => "",
        };
        for pid in node.processes.keys() {
            prop_assert_eq!(node.running(*pid), expected);
        }
        for (rollout, serial, desired) in last {
            let (finished, observed) = node.state(rollout);
            prop_assert_eq!(finished, serial);
            prop_assert!(rollout == "c" || (observed == Observed::On) == (desired == On));
            prop_assert!(desired != Removed || observed == Observed::Removed);
            let reports = node.reports.iter().filter(|report| report.rollout == rollout);
            prop_assert!(reports.map(|report| report.generation).is_sorted());
        }
    }
}
