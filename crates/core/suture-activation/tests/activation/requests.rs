//! How a node answers its agent.

use std::convert::Infallible;

use suture_activation::Request::{Arm, CallOff, Commit};
use suture_activation::{Node, OPEN_POINTS_MAX, Refusal, Reply, State, Stop, Support, Terms};

use crate::group::{Group, chain, feature, terms};

#[test]
fn a_point_goes_from_armed_to_active_and_each_request_can_be_repeated() {
    let mut group = Group::new(&[1; 4]);
    assert_eq!(group.status(0), (State::Unarmed, None));
    for (request, state) in [(Arm(terms(10)), State::Armed), (Commit(terms(10)), State::Committed)] {
        group.tell_all(request);
        let again = group.nodes[0].handle(request, &group.ledger, &group.support, |_| Err("stored twice"));
        assert!(matches!(again, Reply::Standing(standing) if standing.state == state));
    }
    group.run_to(9);
    assert_eq!(group.state(0, Arm(terms(10))), (State::Committed, Some(10)));
    group.run_to(10);
    for request in [Arm(terms(10)), Commit(terms(10)), CallOff(terms(10)), Arm(terms(50))] {
        assert_eq!(group.state(0, request), (State::Active, Some(10)));
    }
}

#[test]
fn without_commits_nothing_activates() {
    let mut group = Group::new(&[1; 4]);
    group.tell_all(Arm(terms(10)));
    group.run_to(10);
    assert_eq!(group.status(0), (State::CalledOff, Some(10)));
}

#[test]
fn a_call_off_is_reported_only_when_the_chain_has_it() {
    let mut group = Group::new(&[1; 4]);
    group.tell_all(Commit(terms(10)));
    assert_eq!(group.state(0, CallOff(terms(10))), (State::Committed, Some(10)));
    group.run_to(3);
    assert_eq!(group.status(0).0, State::Committed);
    group.state(1, CallOff(terms(10)));
    group.run_to(4);
    assert_eq!(group.status(3), (State::CalledOff, Some(10)));
}

#[test]
fn a_call_off_as_the_first_message_holds_and_a_later_point_works() {
    let mut group = Group::new(&[1; 4]);
    group.support = Support::new();
    group.tell_all(CallOff(terms(10)));
    group.support = crate::group::patched();
    assert_eq!(group.state(0, Commit(terms(10))), (State::Unarmed, Some(10)));
    group.run_to(2);
    assert_eq!(group.state(0, Commit(terms(10))), (State::CalledOff, Some(10)));
    group.tell_all(Commit(terms(20)));
    group.tell_all(CallOff(terms(10)));
    assert_eq!(group.status(0), (State::Committed, Some(20)));
    group.run_to(20);
    assert_eq!(group.status(0), (State::Active, Some(20)));
}

#[test]
fn a_mistyped_far_point_does_not_hide_the_next_one() {
    let mut group = Group::new(&[1; 4]);
    group.tell_all(CallOff(terms(u64::MAX)));
    group.run_to(2);
    group.tell_all(Arm(terms(10)));
    assert_eq!(group.status(0), (State::Armed, Some(10)));
}

#[test]
fn a_node_without_the_code_stops_and_goes_on_with_the_patch() {
    let mut group = Group::new(&[1; 4]);
    group.tell_all(Commit(terms(10)));
    group.run_to(9);
    assert_eq!(group.nodes[0].check(&group.ledger, &Support::new()), Ok(()));
    group.run_to(10);
    let patched = std::mem::take(&mut group.support);
    assert_eq!(group.status(0), (State::Stopped, Some(10)));
    assert_eq!(
        group.nodes[0].check(&group.ledger, &group.support).unwrap_err().to_string(),
        "version 1 of rule is active since height 10, but the running code lacks it: \
         switch the patch on, or start a build that has it"
    );
    group.support = patched;
    assert_eq!(group.status(0), (State::Active, Some(10)));
    assert_eq!(group.nodes[0].check(&group.ledger, &group.support), Ok(()));
}

#[test]
fn a_node_that_has_lost_its_patch_is_not_armed_and_sends_no_commit() {
    let mut group = Group::new(&[1; 4]);
    group.state(0, Arm(terms(10)));
    group.state(1, Commit(terms(10)));
    group.support = Support::new();
    assert_eq!(group.status(0), (State::Unarmed, Some(10)));
    assert_eq!(group.ask(0, Commit(terms(10))), Reply::Refused(Refusal::Unsupported));
    assert_eq!(group.nodes[1].signals(&group.ledger, &group.support).count(), 0);
}

#[test]
fn wrong_terms_are_refused_and_change_nothing() {
    let mut group = Group::new(&[1; 4]);
    group.tell_all(Commit(Terms { version: 2, ..terms(6) }));
    group.run_to(10);
    let next = Terms { version: 3, ..terms(20) };
    group.state(0, Arm(next));
    group.nodes[0].raise_floor(feature("floored"), 2, |_| Ok::<_, Infallible>(())).unwrap();
    let before = group.nodes[0].clone();
    for (terms, refusal) in [
        (Terms { at: 5, ..next }, Refusal::Past { at: 5, position: 10 }),
        (Terms { at: 10, wait: 0, ..next }, Refusal::Past { at: 10, position: 10 }),
        (Terms { at: 12, ..next }, Refusal::TooNear { at: 12, position: 10, wait: 3 }),
        (Terms { at: 30, wait: u64::MAX, ..next }, Refusal::TooNear { at: 30, position: 10, wait: u64::MAX }),
        (Terms { feature: feature("other"), ..terms(20) }, Refusal::Taken(feature("rule"), 3)),
        (Terms { threshold: 95, ..next }, Refusal::OtherTerms),
        (Terms { threshold: 66, ..next }, Refusal::Threshold(66)),
        (Terms { threshold: 101, ..next }, Refusal::Threshold(101)),
        (terms(30), Refusal::BelowActive(2)),
        (Terms { feature: feature("floored"), ..terms(30) }, Refusal::BelowFloor(2)),
        (Terms { version: 4, ..terms(30) }, Refusal::Unsupported),
    ] {
        for request in [Arm(terms), Commit(terms)] {
            assert_eq!(group.ask(0, request), Reply::Refused(refusal), "{request}");
            assert_eq!(group.nodes[0], before);
        }
    }
}

#[test]
fn open_points_are_limited_and_old_ones_make_room() {
    let mut group = Group::new(&[1; 4]);
    for round in 1..=5 {
        let points = (0..OPEN_POINTS_MAX as u64).map(|number| terms(100 * round + number));
        points.clone().for_each(|terms| group.tell_all(Commit(terms)));
        assert_eq!(group.ask(0, Arm(terms(999))), Reply::Refused(Refusal::TooManyPoints));
        group.run_to(2 * round);
        points.for_each(|terms| group.tell_all(CallOff(terms)));
        group.run_to(2 * round + 1);
    }
    group.run_to(600);
    assert_eq!(group.status(0), (State::CalledOff, Some(503)));
}

#[test]
fn nothing_is_promised_before_it_is_stored() {
    let Group { mut nodes, ledger, support, .. } = Group::new(&[1]);
    let node = &mut nodes[0];
    let reply = node.handle(Commit(terms(10)), &ledger, &support, |_| Err("disk full"));
    assert_eq!(reply, Reply::Refused(Refusal::NotStored));
    assert!(node.raise_floor(feature("rule"), 1, |_| Err("disk full")).is_err());
    assert_eq!(*node, Node::new(chain(), 0.into()));

    let mut disk = Vec::new();
    node.handle(Commit(terms(10)), &ledger, &support, |bytes| std::io::Write::write_all(&mut disk, bytes));
    let restarted = Node::decode(&disk, chain(), 0.into()).unwrap();
    assert_eq!(restarted.signals(&ledger, &support).count(), 1);
}

#[test]
fn a_floor_only_rises_and_stops_an_older_build() {
    let Group { mut nodes, ledger, support, .. } = Group::new(&[1]);
    for version in [3, 1] {
        nodes[0].raise_floor(feature("rule"), version, |_| Ok::<_, Infallible>(())).unwrap();
    }
    let restarted = Node::decode(&nodes[0].encode(), chain(), 0.into()).unwrap();
    assert_eq!(restarted.check(&ledger, &support), Ok(()));
    for older in [Support::new(), Support::new().with(feature("rule"), 1..=2).unwrap()] {
        assert_eq!(
            restarted.check(&ledger, &older),
            Err(Stop::BelowFloor { feature: feature("rule"), floor: 3 })
        );
    }
}
