//! An activation that the server decides: what the patch is told, and when it may come off.

use suture_agent::SwitchOn;
use suture_fleet_api::node::Directive;
use suture_patch::Told;
use suture_rollout::Desired::{Dark, Off, On};
use suture_rollout::Progress::{self, Arming, CalledOff, CallingOff, Committed, Decided};
use suture_rollout::{Decider, Observed, Readiness};

use super::{directive_for, terms};
use crate::node::Node;

fn directive(at: u64, progress: Progress, serial: u64) -> Directive {
    let mut terms = terms("a", at);
    terms.activation.decided_by = Decider::Server;
    directive_for(&terms, progress, serial)
}

fn dark(decider: Decider) -> Node {
    let mut node = Node::new("[[group]]\nname = 'chain'\npreset = 'cometbft'\nurl = 'http://127.0.0.1:1'");
    node.bundles[0].switch_on = SwitchOn::Activation { refusal: None, decider };
    node.direct(1, Dark, Directive { point: None, acts: Vec::new(), ..directive(0, Arming, 0) });
    node
}

fn armed() -> Node {
    let mut node = dark(Decider::Server);
    node.direct(1, Dark, directive(20, Arming, 1));
    assert_eq!((node.told[&1], node.state("a").1), (Told::NoPoint, Observed::Dark));
    node.direct(2, On, directive(20, Committed, 1));
    assert_eq!((node.told[&1], node.readiness()), (Told::Open(20), Readiness::Armed));
    node
}

#[test]
fn a_decision_is_final_and_outlives_the_agent_and_the_process() {
    let mut node = armed();
    node.direct(2, On, directive(20, Decided, 2));
    assert_eq!((node.told[&1], node.readiness()), (Told::Decided(20), Readiness::Committed));
    for (serial, later) in [(3, directive(20, CallingOff, 3)), (4, directive(30, Arming, 4))] {
        node.direct(serial, Off, later);
        node.restart();
        node.start(serial as i32, "web", "old");
        node.pass(1);
        assert_eq!(
            (node.told[&(serial as i32)], node.running(serial as i32)),
            (Told::Decided(20), "a".to_owned())
        );
    }
    node.height = 20;
    node.pass(1);
    assert_eq!(node.readiness(), Readiness::Active);
}

#[test]
fn a_decision_without_the_second_person_leaves_the_point_open() {
    let mut node = armed();
    let mut forged = directive(20, Decided, 2);
    forged.acts.pop();
    node.direct(2, On, forged);
    assert_eq!(node.told[&1], Told::Open(20));
}

#[test]
fn an_armed_patch_comes_off_only_after_a_call_off() {
    let mut node = armed();
    node.direct(3, Off, directive(20, Committed, 1));
    node.assert_error("a", "stays on until height 20 is called off");
    assert_eq!((node.told[&1], node.running(1)), (Told::Open(20), "a".to_owned()));
    node.direct(3, Off, directive(20, CallingOff, 2));
    node.pass(1);
    assert_eq!(
        (node.told[&1], node.state("a").1, node.readiness()),
        (Told::NoPoint, Observed::Off, Readiness::CalledOff)
    );
    node.direct(4, On, directive(20, Decided, 3));
    assert_eq!(node.told[&1], Told::NoPoint);
}

#[test]
fn a_node_that_has_missed_a_call_off_follows_the_next_point() {
    for (progress, told) in [(Arming, Told::Open(30)), (CalledOff, Told::NoPoint)] {
        let mut node = armed();
        node.direct(2, On, directive(30, progress, 5));
        node.pass(2);
        assert_eq!((node.told[&1], node.report("a").activation.unwrap().at), (told, Some(30)));
    }
}

#[test]
fn a_member_that_has_passed_the_point_is_not_armed() {
    let mut node = dark(Decider::Server);
    node.height = 21;
    node.direct(2, On, directive(20, Arming, 1));
    assert_eq!(node.readiness(), Readiness::Unarmed);
}

#[test]
fn plan_and_patch_must_agree_on_who_decides() {
    let mut node = dark(Decider::Group);
    node.direct(2, On, directive(20, Arming, 1));
    node.assert_error("a", "doesn't ask for its point");
    assert_eq!(node.running(1), "");
}

#[test]
fn a_node_that_can_not_check_a_point_tells_the_patch_nothing() {
    let mut node = dark(Decider::Server);
    node.direct(2, On, Directive { acts: Vec::new(), ..directive(20, Decided, 1) });
    node.told.clear();
    node.pass(2);
    assert!(node.told.is_empty());
}
