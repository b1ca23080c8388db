//! What a node reports about its groups, and the hand-over before an order.

use suture_agent::member::{Event, Task};
use suture_rollout::Desired::{Dark, Off, On};
use suture_rollout::{Membership, Observed};

use crate::node::{Fault, Node, assignment};

const ETCD: &str = "[[group]]\nname = 'store'\npreset = 'etcd'\nurl = 'http://127.0.0.1:1'\n";

fn problems(node: &Node) -> Vec<Option<String>> {
    node.groups().into_iter().map(|seen| seen.problem).collect()
}

fn good() -> Membership {
    Membership { group: "store".to_owned(), caught_up: true, ..Membership::default() }
}

#[test]
fn each_member_with_a_preset_is_reported_from_the_start() {
    let mut node = Node::new(&format!("{ETCD}{ETCD}[[group]]\nname = 'declared'\nactivation = 'socket'"));
    assert_eq!(problems(&node), vec![Some("the member has not answered yet".to_owned()); 2]);
    node.pass(0);
    assert_eq!(problems(&node), [None, None]);
    node.faults.insert(Fault::NoSocket);
    node.pass(1);
    assert!(
        node.groups().iter().all(|seen| seen.group == "store" && seen.problem.is_some() && !seen.caught_up)
    );
}

#[test]
fn an_answer_from_before_an_operation_does_not_count() {
    let mut node = Node::new(&format!("{ETCD}hand_over = false"));
    node.pass(0);
    node.faults.insert(Fault::SlowMember);
    node.pass(1);
    assert_eq!(problems(&node), [None]);
    node.order(&[("a", 1, On)]);
    assert_eq!(node.state("a"), (1, Observed::On));
    let [before, after] = node.tickets[..] else { panic!("it isn't asked again at once") };
    node.give(Event::Discovered(before, Ok(good())));
    assert!(problems(&node)[0].as_ref().unwrap().contains("since the last operation"));
    node.give(Event::Discovered(after, Ok(good())));
    assert_eq!(node.groups(), [good()]);
}

#[test]
fn a_member_that_hangs_becomes_unknown_and_is_not_asked_twice() {
    let mut node = Node::new(ETCD);
    node.pass(0);
    node.faults.insert(Fault::SlowMember);
    node.pass(60);
    assert_eq!(problems(&node), [Some("the member has not answered within 4000 ms".to_owned())]);
    assert_eq!(node.tickets.len(), 1);
}

#[test]
fn each_order_that_applies_begins_with_a_hand_over_and_a_restart_does_not() {
    let mut node = Node::new(ETCD);
    for (serial, desired) in [(1, Dark), (2, On)] {
        node.order(&[("a", serial, desired)]);
        assert_eq!((node.state("a").0, node.report("a").notes), (serial, vec!["handed over".to_owned()]));
    }
    node.order(&[("a", 3, On)]);
    node.restart();
    node.start(1, "web", "old");
    node.pass(0);
    node.order(&[("a", 4, Off)]);
    assert_eq!(node.done, ["hand over", "dark a", "hand over", "apply a", "apply a", "off a"]);
}

#[test]
fn a_leader_that_hands_over_only_for_restarts_is_patched_in_place() {
    let mut node = Node::new(&format!("{ETCD}hand_over = 'restarts'"));
    node.order(&[("a", 1, On)]);
    assert_eq!(node.done, ["apply a"]);
}

#[test]
fn a_failed_hand_over_fails_the_attempt_for_good() {
    for desired in [Dark, On] {
        let mut node = Node::new(ETCD);
        node.faults.insert(Fault::FailedJob);
        node.order(&[("a", 1, desired)]);
        node.faults.clear();
        node.restart();
        node.order(&[("a", 1, desired)]);
        node.pass(30);
        node.assert_error("a", "the hand-over failed: no successor");
        assert_eq!((node.state("a"), node.done.len()), ((1, Observed::Removed), 0));
        node.order(&[("a", 2, On)]);
        assert_eq!((node.state("a"), node.report("a").error), ((2, Observed::On), None));
    }
}

#[test]
fn switching_off_does_not_wait_for_a_hand_over() {
    let mut node = Node::new(ETCD);
    node.order(&[("a", 1, On)]);
    node.faults.insert(Fault::SlowMember);
    node.order(&[("a", 1, On), ("c", 1, On)]);
    node.send([("a", 2, Off), ("c", 2, Off)].iter().map(assignment).collect());
    node.pass(0);
    assert_eq!(node.state("a"), (2, Observed::Off));
    node.faults.clear();
    node.execute(Task::HandOver(Vec::new()));
    node.pass(0);
    assert_eq!(node.done, ["hand over", "apply a", "off a", "hand over"]);
}

#[test]
fn a_node_with_more_containers_than_members_is_not_ready() {
    let (both, no_member) = (format!("{ETCD}{ETCD}"), format!("consensus = false\n{ETCD}"));
    for (settings, networks, is_ready) in [
        (ETCD, [1, 2], false),
        (ETCD, [1, 1], true),
        // The second is unknown.
        (ETCD, [1, 0], false),
        (&both, [1, 2], true),
        (&no_member, [1, 2], true),
        ("", [1, 2], true),
    ] {
        let mut node = Node::new(settings);
        node.processes.clear();
        for (pid, network) in (7..).zip(networks) {
            node.start(pid, "web", "old");
            node.processes.get_mut(&pid).unwrap().origin.network = (network > 0).then_some(network);
        }
        node.restart();
        node.order(&[("a", 1, On)]);
        assert_eq!(
            (node.report("a").ready, node.state("a").1 == Observed::On),
            (is_ready, is_ready),
            "{settings}"
        );
    }
}
