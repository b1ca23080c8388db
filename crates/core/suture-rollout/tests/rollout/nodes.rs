//! Nodes that fail, come late, go away or share groups, and leaders that change.

use suture_rollout::{
    Action, Blocker, Desired, Input, Labels, Node, Observed, Plan, Refusal, Report, Request, Summary, Term,
};

use crate::fleet::{Fleet, node, plan, seconds};

#[test]
fn a_half_applied_patch_is_taken_back_and_does_not_spread() {
    let mut fleet = Fleet::started(plan());
    fleet.agent("n0").fails = true;
    fleet.waits(Summary::Blocked, &[Blocker::Exhausted("n0".into(), "busy".into())], "");
    assert_eq!(fleet.orders("n0"), [Desired::On, Desired::Off, Desired::Removed].repeat(2));
    fleet.ask(Request::Skip("n0".into())).unwrap();
    fleet.waits(Summary::Completed, &[], "n1 n2 n3 n4 n5");
    fleet.agent("n0").fails = false;
    fleet.ask(Request::Retry("n0".into())).unwrap();
    fleet.waits(Summary::Completed, &[], "n0 n1 n2 n3 n4 n5");
}

#[test]
fn only_a_report_that_would_change_nothing_is_taken_as_repeated() {
    let mut fleet = Fleet::started(plan());
    fleet.reach_soak(0);
    fleet.run(1);
    let (now, last, next) = (fleet.now, fleet.agent("n0").report.clone(), fleet.agent("n0").work());
    let harmed = Report { harm: Some("it crashed".into()), ..next.clone() };
    assert!(!fleet.rollout.take_repeated(now, "n0", &last));
    assert!(!fleet.rollout.take_repeated(now, "n0", &harmed));
    assert!(!fleet.rollout.take_repeated(now, "stranger", &next));
    assert!(fleet.rollout.take_repeated(now, "n0", &next));
    fleet.ask(Request::RollBack(0)).unwrap();
    let after_event = Report { sequence: next.sequence + 1, ..next };
    assert!(!fleet.rollout.take_repeated(now, "n0", &after_event));
}

#[test]
fn a_canary_that_vanishes_while_it_is_patched_stops_the_rollout() {
    let mut fleet = Fleet::started(plan());
    fleet.run(1);
    fleet.agent("n0").away = true;
    fleet.waits(Summary::Blocked, &[Blocker::Silent("n0".into())], "");
    assert_eq!(fleet.orders("n0"), [Desired::On, Desired::Off]);
    assert_eq!(fleet.rollout.status().unavailable, ["n0"]);
    fleet.step(Input::Retire("n0".into())).unwrap();
    assert_eq!(fleet.rollout.status().unavailable, [] as [String; 0]);
    fleet.reach(Summary::Completed);
}

#[test]
fn a_node_that_loses_part_of_its_patch_stops_the_rollout() {
    let mut fleet = Fleet::started(plan());
    fleet.reach_soak(0);
    fleet.agent("n0").fails = true;
    fleet.waits(Summary::Blocked, &[Blocker::Differs("n0".into())], "n0");
    fleet.agent("n0").fails = false;
    fleet.run(1);
    assert_eq!(fleet.summary(), Summary::Soaking(seconds(9)));
}

#[test]
fn a_node_that_joins_with_the_patch_is_taken_over() {
    let mut fleet = Fleet::started(plan());
    fleet.reach(Summary::Completed);
    for (number, observed) in [(6, Observed::On), (7, Observed::Partial), (8, Observed::Off)] {
        fleet.join(node(number));
        fleet.agent(&node(number).name).report.observed = observed;
    }
    fleet.waits(Summary::Completed, &[], "n0 n1 n2 n3 n4 n5 n6 n7 n8");
    assert_eq!(fleet.orders("n6"), [Desired::On]);
}

#[test]
fn a_rollback_removes_a_patch_that_the_rollout_never_ordered() {
    let mut fleet = Fleet::started(plan());
    fleet.agent("n4").report.observed = Observed::On;
    fleet.reach_soak(0);
    fleet.agent("n5").report.observed = Observed::On;
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.waits(Summary::RolledBack, &[], "");
    // The first was known to have it, and the second tells during the rollback.
    for name in ["n4", "n5"] {
        assert_eq!(fleet.orders(name), [Desired::Off, Desired::Removed]);
    }
    assert_eq!(fleet.orders("n3"), []);
}

#[test]
fn nodes_that_are_not_ready_or_join_late_get_the_patch_later() {
    let mut fleet = Fleet::started(plan());
    fleet.agent("n0").away = true;
    fleet.agent("n1").report.can_roll_back = false;
    fleet.waits(
        Summary::Blocked,
        &[Blocker::Silent("n0".into()), Blocker::CannotRollBack("n1".into())],
        "n2 n3 n4 n5",
    );
    fleet.agent("n0").away = false;
    fleet.agent("n1").report.can_roll_back = true;
    fleet.reach(Summary::Completed);
    (6..9).for_each(|number| fleet.join(node(number)));
    fleet.waits(Summary::Completed, &[], "n0 n1 n2 n3 n4 n5 n6 n7 n8");
}

#[test]
fn a_silent_member_outside_the_plan_holds_the_place_of_its_group() {
    let in_group = |number| Node { groups: ["raft".into()].into(), ..node(number) };
    let mut fleet = Fleet::new(plan(), [in_group(0), node(1), Node { labels: Labels::new(), ..in_group(2) }]);
    fleet.agent("n2").away = true;
    fleet.ask(Request::Start).unwrap();
    fleet.waits(Summary::Blocked, &[Blocker::GroupLimit("raft".into(), vec!["n2".into()])], "n1");
    fleet.agent("n2").away = false;
    fleet.waits(Summary::Completed, &[], "n0 n1");
}

#[test]
fn a_new_canary_soaks_from_the_start() {
    let mut fleet = Fleet::started(plan());
    fleet.reach(Summary::Soaking(seconds(1)));
    fleet.ask(Request::Skip("n0".into())).unwrap();
    fleet.reach_soak(0);
    assert_eq!((fleet.summary(), fleet.patched()), (Summary::Soaking(seconds(10)), "n1".into()));
}

#[test]
fn a_rollback_reaches_nodes_that_were_retired_or_lost_their_labels() {
    let mut fleet = Fleet::started(plan());
    fleet.reach_soak(1);
    fleet.agent("n1").away = true;
    fleet.step(Input::Retire("n1".into())).unwrap();
    fleet.join(Node { labels: [("service".into(), "other".into())].into(), ..node(2) });
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.waits(Summary::RolledBack, &[], "n1");
    fleet.agent("n1").away = false;
    fleet.waits(Summary::RolledBack, &[], "");
}

#[test]
fn an_order_that_the_database_lost_is_taken_back_by_the_next_leader() {
    let mut fleet = Fleet::started(plan());
    let (old, new) = (Term { timeline: 1, epoch: 9 }, Term { timeline: 2, epoch: 3 });
    fleet.step(Input::Lead(old)).unwrap();
    let stored = fleet.log.len();
    fleet.reach_soak(1);
    let mut old_leader = fleet.rollout.clone();
    fleet.restart(fleet.log.len() - stored);
    fleet.step(Input::Lead(new)).unwrap();
    assert_eq!(fleet.step(Input::Lead(old)), Err(Refusal::Superseded));
    fleet.agent("n1").away = true;
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.waits(Summary::RollingBack, &[Blocker::Silent("n1".into())], "n1");
    fleet.agent("n1").away = false;
    fleet.waits(Summary::RolledBack, &[], "");
    let report = Input::Report("n0".into(), fleet.agent("n0").work());
    assert_eq!(old_leader.step(fleet.now, report), Err(Refusal::Superseded));
}

#[test]
fn a_repeated_report_is_no_sign_of_life() {
    let mut fleet = Fleet::started(plan());
    fleet.reach_soak(0);
    let report = Input::Report("n0".into(), fleet.agent("n0").work());
    for _ in 0..5 {
        fleet.step(report.clone()).unwrap();
        fleet.tick();
    }
    assert_eq!(fleet.rollout.status().blockers, [Blocker::Silent("n0".into())]);
}

#[test]
fn a_patch_that_comes_back_after_its_rollback_is_taken_back_again() {
    let mut fleet = Fleet::started(plan());
    fleet.reach_soak(0);
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.reach(Summary::RolledBack);
    let report = Report { observed: Observed::On, ..fleet.agent("n0").work() };
    fleet.step(Input::Report("n0".into(), report)).unwrap();
    assert_eq!((fleet.summary(), fleet.orders("n0").pop()), (Summary::RollingBack, Some(Desired::Off)));
}

#[test]
fn a_node_that_failed_keeps_its_turn_and_then_stops_the_stage() {
    let mut fleet = Fleet::started(Plan { max_unavailable: 1, ..plan() });
    fleet.run(1);
    fleet.agent("n0").fails = true;
    fleet.agent("n0").report.can_roll_back = false;
    fleet.waits(Summary::Blocked, &[Blocker::CannotRollBack("n0".into())], "");
    fleet.ask(Request::Skip("n0".into())).unwrap();
    fleet.agent("n4").fails = true;
    fleet.waits(Summary::Blocked, &[Blocker::Exhausted("n4".into(), "busy".into())], "n1 n2 n3");
}

#[test]
fn an_agent_that_reports_and_does_nothing_is_named() {
    let mut fleet = Fleet::started(Plan { missing_data: (seconds(30), Action::RollBack), ..plan() });
    fleet.agent("n0").hangs = true;
    fleet.waits(Summary::RollingBack, &[Blocker::Differs("n0".into())], "");
}

#[test]
fn the_status_after_completion_shows_a_node_that_lost_its_patch() {
    let mut fleet = Fleet::started(plan());
    fleet.reach(Summary::Completed);
    fleet.agent("n2").fails = true;
    fleet.run(1);
    let status = fleet.rollout.status();
    assert_eq!((status.patched, status.blockers), (5, vec![Blocker::Differs("n2".into())]));
}

#[test]
fn a_new_machine_with_a_retired_name_waits_for_its_turn() {
    let mut fleet = Fleet::started(plan());
    fleet.reach(Summary::Completed);
    fleet.ask(Request::Pause).unwrap();
    fleet.step(Input::Retire("n2".into())).unwrap();
    fleet.agents.remove("n2");
    fleet.join(node(2));
    fleet.run(3);
    assert_eq!(fleet.patched(), "n0 n1 n3 n4 n5");
    fleet.ask(Request::Resume).unwrap();
    fleet.run(2);
    assert_eq!(fleet.rollout.status().patched, 6);
}
