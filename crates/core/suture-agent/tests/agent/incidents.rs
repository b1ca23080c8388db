//! A node tells one incident from the next, and takes a rescue.

use suture_fleet_api::node::Assignment;
use suture_rollout::Desired::{On, Removed};
use suture_rollout::Observed;

use crate::node::{Fault, Node, assignment};

const CHECK: &str = "[[patch.check]]\ncommand = ['true']";

fn set_health(node: &mut Node, is_well: bool, seconds: u64) -> Option<String> {
    node.faults = (!is_well).then_some(Fault::FailedCheck).into_iter().collect();
    node.pass(seconds);
    node.report("a").harm
}

#[test]
fn each_incident_has_a_text_of_its_own_for_as_long_as_it_lasts() {
    let mut node = Node::new(CHECK);
    node.order(&[("a", 1, On)]);
    node.pass(100);
    let first = set_health(&mut node, false, 5);
    assert!(first.is_some());
    assert_eq!(set_health(&mut node, false, 600), first);
    node.restart();
    assert_eq!(set_health(&mut node, true, 5), first);
    assert!(set_health(&mut node, false, 5).unwrap().starts_with("incident 2: command"));
    node.crash(1);
    assert!(node.report("a").harm.unwrap().starts_with("incident 3: web (1) has crashed"));
    node.order(&[("a", 2, Removed)]);
    assert_eq!(node.report("a").harm, None);
}

#[test]
fn a_service_may_take_its_time_after_a_start_of_the_machine() {
    let mut node = Node::new(CHECK);
    node.order(&[("a", 1, On)]);
    node.pass(100);
    node.restart();
    assert_eq!(set_health(&mut node, false, 50), None);
    assert!(set_health(&mut node, false, 20).is_some());
}

#[test]
fn a_rescue_patches_an_unhealthy_node_and_ends_when_that_is_well() {
    let mut node = Node::new(CHECK);
    node.faults.insert(Fault::FailedCheck);
    node.order(&[("a", 1, On)]);
    node.order(&[("a", 2, Removed)]);
    assert_eq!(node.done.len(), 0);
    let rescue = || vec![Assignment { rescue: true, ..assignment(&("a", 3, On)) }];
    node.send(rescue());
    assert_eq!(set_health(&mut node, false, 600), None);
    node.restart();
    assert_eq!(set_health(&mut node, false, 600), None);
    assert_eq!((node.state("a"), node.report("a").error), ((3, Observed::On), None));
    set_health(&mut node, true, 5);
    node.restart();
    node.send(rescue());
    assert!(set_health(&mut node, false, 100).is_some());
}
