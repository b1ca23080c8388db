//! Dark patches, and the activation of a replicated patch: signed points, arming, and no way back.

mod by_server;

use proptest::prelude::*;
use suture_agent::SwitchOn;
use suture_agent::member::{Event, Task};
use suture_fleet_api::act::{Steering, Terms};
use suture_fleet_api::node::{Assignment, Directive};
use suture_rollout::Desired::{self, Dark, Off, On, Removed};
use suture_rollout::Progress::{self, Active, Arming, CalledOff, CallingOff, Committed};
use suture_rollout::{Activation, Generation, Observed, Point, Readiness, Unit};

use crate::node::{Fault, Node, assignment};
use crate::program::{FLEET, Program, signed, signers, signers_with};

const GROUP: &str = "[[patch.check]]\ncommand = ['true']\n[[group]]\nname = 'chain'\nactivation = 'socket'";

fn terms(bundle: &str, at: u64) -> Terms {
    let (group, feature, version) =
        ("chain".to_owned(), "keys".to_owned(), if bundle == "b" { 2 } else { 1 });
    let activation = Activation {
        group,
        feature,
        version,
        unit: Unit::Height,
        threshold: 95,
        wait: 5,
        decided_by: suture_rollout::Decider::Group,
    };
    Terms { bundle: bundle.repeat(64), activation, at }
}

fn directive_for(terms: &Terms, progress: Progress, serial: u64) -> Directive {
    let mut acts = vec![signed("commander", FLEET, Steering::Arm(terms.clone()))];
    acts.extend(
        progress.may_activate().then(|| signed("approver", FLEET, Steering::Activate(terms.clone()))),
    );
    let point = Point { at: terms.at, progress, generation: Generation { serial, ..Generation::default() } };
    Directive { activation: terms.activation.clone(), point: Some(point), acts }
}

fn directive(at: u64, progress: Progress, serial: u64) -> Directive {
    directive_for(&terms("a", at), progress, serial)
}

fn without_point() -> Directive {
    Directive { activation: terms("a", 0).activation, point: None, acts: Vec::new() }
}

fn with(order: &(&str, u64, Desired), directive: Directive) -> Assignment {
    Assignment { activation: Some(Box::new(directive)), ..assignment(order) }
}

impl Node {
    fn direct(&mut self, serial: u64, desired: Desired, directive: Directive) {
        self.send(vec![with(&("a", serial, desired), directive)]);
        self.pass(0);
    }

    fn readiness(&self) -> Readiness {
        self.report("a").activation.unwrap().readiness
    }

    /// Moves the chain on. The agent doesn't notice until it asks.
    fn reach(&mut self, height: u64) {
        self.program.reach(height, &self.running(1));
    }
}

/// A node on which the replicated patch `a` is dark.
fn dark() -> Node {
    let mut node = Node::new(GROUP);
    node.bundles[0].switch_on =
        SwitchOn::Activation { refusal: None, decider: suture_rollout::Decider::Group };
    node.direct(1, Dark, without_point());
    assert_eq!((node.state("a"), node.readiness()), ((1, Observed::Dark), Readiness::Unarmed));
    node.done.clear();
    node
}

fn committed() -> Node {
    let mut node = dark();
    node.direct(2, On, directive(20, Committed, 1));
    assert_eq!((node.readiness(), node.report("a").error), (Readiness::Committed, None));
    node.done.clear();
    node
}

fn active() -> Node {
    let mut node = committed();
    node.reach(21);
    node.pass(1);
    assert_eq!(node.readiness(), Readiness::Active);
    node
}

#[test]
fn a_dark_patch_is_installed_again_after_restarts_and_then_toggled() {
    let mut node = Node::new("");
    node.order(&[("a", 1, Dark)]);
    assert_eq!((node.state("a"), node.report("a").build), ((1, Observed::Dark), Some("a".to_owned())));
    node.restart();
    node.start(1, "web", "old");
    node.pass(0);
    assert_eq!((node.state("a"), node.running(1)), ((1, Observed::Dark), String::new()));
    for (serial, desired, observed) in
        [(2, On, Observed::On), (3, Dark, Observed::Dark), (4, Off, Observed::Off)]
    {
        node.order(&[("a", serial, desired)]);
        assert_eq!(node.state("a"), (serial, observed));
    }
    assert_eq!(node.done, ["dark a", "dark a", "apply a", "off a"]);
}

#[test]
fn the_point_of_a_commander_who_has_left_counts_only_if_the_trust_root_lists_it() {
    let [listed, other] = [20, 21].map(|at| directive(at, Committed, 1));
    let act = &listed.acts[0];
    let digest = suture_trust::Digest::of(&act.signed_bytes(FLEET, act.signature.as_ref().unwrap().expires));
    let left = format!("[[left]]\nname = 'commander'\nat = 2026-01-01T00:00:00Z\nstatements = ['{digest}']");
    let verify = |directive| signers_with("", &left).verify(&"a".repeat(64), directive);
    assert_eq!(verify(&listed).unwrap().approval, Ok(()));
    assert!(verify(&other).unwrap_err().contains("has left"));
}

#[test]
fn a_dark_order_that_fails_says_why() {
    let mut node = Node::new("");
    node.faults.insert(Fault::RefusesApply);
    node.order(&[("a", 1, Dark)]);
    assert_eq!(node.state("a"), (1, Observed::Removed));
    node.assert_error("a", "busy");
}

#[test]
fn a_point_is_armed_then_committed_and_becomes_active() {
    let mut node = dark();
    node.direct(1, Dark, directive(20, Arming, 1));
    assert_eq!((node.readiness(), node.done.len()), (Readiness::Unarmed, 0));
    node.direct(2, On, directive(20, Arming, 1));
    assert_eq!((node.state("a"), node.readiness()), ((2, Observed::On), Readiness::Armed));
    let finished = node.reports.iter().find(|report| report.generation.serial == 2).unwrap();
    assert_eq!(finished.activation.unwrap().readiness, Readiness::Armed);
    node.direct(2, On, directive(20, Committed, 2));
    node.reach(21);
    node.pass(1);
    let standing = node.report("a").activation.unwrap();
    assert_eq!((standing.position, standing.at, standing.readiness), (21, Some(20), Readiness::Active));
}

#[test]
fn a_replicated_patch_stays_dark_without_a_signed_point() {
    let arm = |by, fleet, terms| Directive {
        acts: vec![signed(by, fleet, Steering::Arm(terms))],
        ..directive(20, Arming, 1)
    };
    let mut lax = terms("a", 20);
    lax.activation.threshold = 67;
    let mut unsigned = directive(20, Arming, 1);
    unsigned.acts[0].signature = None;
    let mut altered = directive(20, Arming, 1);
    altered.acts[0].reason = "another".to_owned();
    for (forged, why) in [
        (without_point(), "no point of activation"),
        (unsigned, "is not signed"),
        (altered, "not for this request"),
        (arm("thief", FLEET, terms("a", 20)), "not in the node's trust root"),
        (arm("approver", FLEET, terms("a", 20)), "doesn't have the role commander"),
        (arm("commander", "another fleet", terms("a", 20)), "not for this request and this fleet"),
        (arm("commander", FLEET, terms("c", 20)), "none for this bundle and these terms"),
        (arm("commander", FLEET, terms("a", 21)), "none for this bundle and these terms"),
        (arm("commander", FLEET, lax), "none for this bundle and these terms"),
    ] {
        let mut node = dark();
        node.direct(2, On, forged);
        node.assert_error("a", why);
        assert_eq!((node.state("a"), node.done.len()), ((2, Observed::Off), 0));
    }
    let mut node = Node::new("");
    node.bundles[0].switch_on =
        SwitchOn::Activation { refusal: None, decider: suture_rollout::Decider::Group };
    node.order(&[("a", 1, On)]);
    node.assert_error("a", "has sent no activation");
    assert_eq!(node.running(1), "");
}

#[test]
fn a_patch_that_the_worker_refuses_stays_dark_at_a_signed_point() {
    let mut node = dark();
    node.bundles[0].switch_on = SwitchOn::Activation {
        refusal: Some("it never asks".to_owned()),
        decider: suture_rollout::Decider::Group,
    };
    node.direct(2, On, directive(20, Committed, 1));
    node.assert_error("a", "it never asks");
    assert_eq!(node.done.len(), 0);
}

#[test]
fn a_commit_needs_a_second_person() {
    let activate = |by, at| Some(signed(by, FLEET, Steering::Activate(terms("a", at))));
    for (act, why) in [
        (None, "has sent none"),
        (activate("approver", 21), "has sent none"),
        (activate("commander", 20), "second person"),
        (activate("operator", 20), "approver or commander"),
    ] {
        let (mut node, mut forged) = (dark(), directive(20, Committed, 1));
        forged.acts.splice(1.., act);
        node.direct(2, On, forged);
        node.assert_error("a", why);
        assert_eq!(node.readiness(), Readiness::Armed);
    }
}

#[test]
fn a_revoked_key_arms_no_further_process() {
    let mut node = committed();
    node.give(Event::Trust(Ok(signers("commander"))));
    node.start(1, "web", "old");
    node.pass(5);
    node.assert_error("a", "revoked");
    assert_eq!(node.running(1), "");
}

#[test]
fn a_restarted_program_is_patched_and_committed_without_the_server_and_whatever_it_sent_last() {
    let mut node = committed();
    node.direct(2, On, Directive { acts: Vec::new(), ..directive(30, Arming, 2) });
    node.restart();
    *node.program = Program::new();
    node.start(1, "web", "old");
    node.pass(0);
    assert_eq!((node.running(1).as_str(), node.readiness()), ("a", Readiness::Committed));
}

#[test]
fn a_call_off_needs_neither_signature_nor_patch_and_an_older_directive_does_not_undo_it() {
    for (mut node, serial, desired) in [(dark(), 1, Dark), (committed(), 2, On)] {
        node.direct(serial, desired, Directive { acts: Vec::new(), ..directive(20, CallingOff, 3) });
        node.direct(serial, desired, directive(20, Committed, 2));
        node.direct(serial, desired, without_point());
        assert_eq!(node.asked.last().unwrap(), "call-off keys 1 height 20 95 5");
        node.reach(21);
        node.direct(serial, desired, directive(20, CalledOff, 4));
        node.pass(1);
        assert_eq!(node.readiness(), Readiness::CalledOff);
        node.direct(3, On, directive(40, Arming, 5));
        assert_eq!(node.readiness(), Readiness::Armed);
    }
}

#[test]
fn trouble_with_the_program_is_the_error_of_the_order() {
    let mut nodes = [dark(), dark(), dark()];
    nodes[0].faults.insert(Fault::NoSocket);
    nodes[1].faults.insert(Fault::NoSupport);
    nodes[2].reach(18);
    for (mut node, why) in
        nodes.into_iter().zip(["no socket", "lacks version 1", "nearer than the waiting period"])
    {
        node.direct(2, On, directive(20, Arming, 1));
        let finished = node.reports.iter().find(|report| report.generation.serial == 2).unwrap();
        assert!(finished.error.as_ref().unwrap().contains(why), "{finished:?}");
    }
    let mut node = Node::new("");
    node.direct(0, Dark, without_point());
    node.assert_error("a", "no [[group]] `chain` with an `activation`");
    assert!(!node.report("a").ready);
}

#[test]
fn a_committed_patch_is_called_off_before_it_goes_off() {
    let reasons: [fn(&mut Node); 2] = [
        |node| node.direct(3, Removed, directive(20, Committed, 1)),
        |node| node.faults.extend([Fault::FailedCheck]),
    ];
    for reason in reasons {
        let mut node = committed();
        reason(&mut node);
        node.pass(5);
        assert_eq!(node.done[..2], ["call-off", "off a"]);
    }
    let mut node = committed();
    node.faults.insert(Fault::NoSocket);
    node.direct(3, Removed, directive(20, Committed, 1));
    assert_eq!(node.state("a"), (3, Observed::Removed));
}

#[test]
fn an_active_patch_is_not_taken_off_even_if_the_agent_had_yet_to_notice() {
    let reasons: [fn(&mut Node); 4] = [
        |node| node.direct(3, Off, directive(20, Active, 2)),
        |node| node.direct(3, Dark, directive(20, CallingOff, 2)),
        |node| node.order(&[("a", 3, Removed)]),
        |node| {
            node.fork(1, 2);
            node.execute(Task::Survey);
            node.crash(2);
        },
    ];
    for (reason, is_noticed) in reasons.into_iter().flat_map(|reason| [(reason, true), (reason, false)]) {
        let mut node = if is_noticed { active() } else { committed() };
        node.reach(21);
        reason(&mut node);
        node.pass(5);
        node.assert_error("a", "The way is forward");
        assert!(!node.done.contains(&"off a".to_owned()));
        node.restart();
        node.faults.insert(Fault::FailedCheck);
        node.start(1, "web", "old");
        node.pass(5);
        assert_eq!((node.running(1).as_str(), node.readiness()), ("a", Readiness::Active));
    }
}

#[test]
fn a_program_that_crashes_again_and_again_still_gets_its_active_patch() {
    let mut node = active();
    for _ in 0..5 {
        node.crash(1);
        node.start(1, "web", "old");
        node.pass(1);
        assert_eq!(node.running(1), "a");
    }
    assert!(node.report("a").harm.is_some());
}

#[test]
fn a_signed_point_for_another_rule_waits_for_the_outcome_of_the_armed_one() {
    let (mut node, mut other) = (committed(), terms("a", 40));
    other.activation.feature = "other".to_owned();
    node.direct(2, On, directive_for(&other, Arming, 2));
    node.assert_error("a", "armed for another rule at height 20");
    node.reach(21);
    node.direct(3, Off, directive_for(&other, Arming, 2));
    node.assert_error("a", "The way is forward");
}

#[test]
fn a_patch_that_went_off_too_late_comes_back() {
    let mut node = committed();
    node.reach(19);
    node.faults.insert(Fault::NoSocket);
    node.direct(3, Removed, directive(20, Committed, 1));
    node.order(&[]);
    node.reach(21);
    assert_eq!(node.running(1), "");
    node.faults.clear();
    node.pass(1);
    node.direct(3, Removed, directive(20, Committed, 1));
    assert_eq!((node.running(1).as_str(), node.readiness()), ("a", Readiness::Active));
}

#[test]
fn only_the_settings_of_the_node_take_an_active_patch_off() {
    let mut node = active();
    node.configure(&format!("state = 'removed'\n{GROUP}"));
    node.pass(5);
    assert_eq!(node.done, ["off a", "revert a"]);
    node.configure(GROUP);
    node.pass(5);
    assert_eq!(node.running(1), "a");
}

#[test]
fn only_a_higher_version_replaces_an_active_patch() {
    let mut node = active();
    let own = with(&("a", 2, On), directive(20, Active, 2));
    node.send(vec![own.clone(), assignment(&("b", 1, On))]);
    node.pass(5);
    node.assert_error("b", "whose rule is armed or active");
    assert_eq!(node.running(1), "a");
    node.send(vec![own, with(&("b", 2, On), directive_for(&terms("b", 40), Arming, 1))]);
    node.pass(5);
    assert_eq!(node.running(1), "b");
}

#[test]
fn the_base_of_an_active_patch_stays_too() {
    let mut node = Node::new(GROUP);
    let top = with(&("c", 1, On), directive_for(&terms("c", 20), Committed, 1));
    for (serial, desired) in [(1, On), (2, Removed)] {
        node.send(vec![assignment(&("a", serial, desired)), top.clone()]);
        node.pass(2);
        node.reach(21);
        node.pass(1);
    }
    node.assert_error("a", "The way is forward");
    assert_eq!(node.running(1), "ac");
}

#[test]
fn an_unsigned_directive_for_an_active_feature_does_not_keep_another_patch() {
    let mut node = active();
    let own = with(&("a", 2, On), directive(20, Active, 2));
    for (serial, desired, running) in [(1, On, "ac"), (2, Removed, "a")] {
        node.send(vec![own.clone(), with(&("c", serial, desired), directive(20, Active, 2))]);
        node.pass(2);
        assert_eq!(node.running(1), running);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn no_server_gets_an_active_patch_off(
        messages in prop::collection::vec((0..4usize, 0..5usize, 0..6u8, 0..8usize), 1..12),
    ) {
        let mut node = active();
        for (serial, (desired, progress, trick, tasks)) in (3..).zip(messages) {
            let progress = [Arming, Committed, CallingOff, CalledOff, Active][progress];
            let mut own = with(&("a", serial, [On, Dark, Off, Removed][desired]), directive(serial, progress, serial));
            match trick {
                0 => own.activation = None,
                1 => own.activation.as_mut().unwrap().activation.feature = "other".to_owned(),
                2 => own.rollout = "again".to_owned(),
                3 => node.restart(),
                _ => {}
            }
            let mut all = vec![own, assignment(&("b", serial, On))];
            all.rotate_left(usize::from(trick == 4));
            node.send(all);
            node.work(tasks);
            prop_assert_eq!(node.running(1), "a");
        }
        node.start(1, "web", "old");
        node.pass(30);
        prop_assert_eq!(node.running(1), "a");
    }
}
