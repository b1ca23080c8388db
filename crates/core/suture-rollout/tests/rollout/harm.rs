//! Alarms that operators acknowledge, and rescues of unhealthy nodes.

use suture_rollout::judge::Verdict;
use suture_rollout::{Absence, Action, Blocker, Quorum, Refusal, Request, Summary};

use crate::fleet::{Fleet, GATE, GROUP, node, plan};
use crate::groups::wide;

fn alarms_after(fleet: &mut Fleet, name: &str, harm: &str) -> Vec<String> {
    fleet.agent(name).report.harm = Some(harm.into());
    fleet.run(5);
    fleet.rollout.state().alarms().cloned().collect()
}

fn rescue(fleet: &mut Fleet, names: &[&str]) -> Result<(), Refusal> {
    fleet.ask(Request::Rescue(names.iter().map(|name| (*name).to_owned()).collect()))
}

#[test]
fn an_acknowledged_incident_stays_so_and_the_next_is_a_new_alarm() {
    let mut fleet = Fleet::started(plan());
    fleet.reach(Summary::Completed);
    assert_eq!(alarms_after(&mut fleet, "n1", "first"), ["n1 reports: first"]);
    fleet.ask(Request::Resume).unwrap();
    fleet.restart(0);
    fleet.join(node(6));
    fleet.waits(Summary::Completed, &[], "n0 n1 n2 n3 n4 n5 n6");
    assert_eq!(alarms_after(&mut fleet, "n2", "first"), ["n2 reports: first"]);
    assert_eq!(alarms_after(&mut fleet, "n1", "second"), ["n1 reports: second", "n2 reports: first"]);
    // What has happened before the resume is acknowledged with it.
    assert_eq!(alarms_after(&mut fleet, "n1", "third").len(), 2);
    fleet.ask(Request::Resume).unwrap();
    fleet.restart(0);
    assert_eq!(alarms_after(&mut fleet, "n1", "third").len(), 0);
}

#[test]
fn a_gate_that_goes_on_failing_stays_acknowledged_where_no_stage_waits_for_it() {
    for (action, is_completed) in [(Action::Tell, false), (Action::Tell, true), (Action::Hold, true)] {
        let mut plan = plan();
        plan.gates.get_mut(GATE).unwrap().action = action;
        let mut fleet = Fleet::started(plan);
        fleet.reach_soak(0);
        if is_completed {
            fleet.reach(Summary::Completed);
        }
        let alarms_with = |fleet: &mut Fleet, verdict: fn(String) -> Verdict| {
            fleet.verdict = Some(verdict("so".into()));
            fleet.run(2);
            fleet.rollout.state().alarms().count()
        };
        assert_eq!(alarms_with(&mut fleet, Verdict::Fail), 1);
        fleet.ask(Request::Resume).unwrap();
        fleet.restart(0);
        let counts = [Verdict::Fail, Verdict::Pass, Verdict::Fail].map(|next| alarms_with(&mut fleet, next));
        assert_eq!(counts, [0, 0, 1], "{action:?}");
    }
}

#[test]
fn a_stage_that_is_repeated_after_completion_stops_again_while_its_gate_fails() {
    let mut fleet = Fleet::started(plan());
    fleet.reach(Summary::Completed);
    fleet.ask(Request::RollBack(1)).unwrap();
    fleet.run(30);
    fleet.verdict = Some(Verdict::Fail("so".into()));
    for _ in 0..2 {
        fleet.run(2);
        assert_eq!(fleet.rollout.state().alarms().count(), 1);
        fleet.ask(Request::Resume).unwrap();
    }
}

#[test]
fn the_same_harm_counts_again_after_the_node_was_patched_again() {
    let mut fleet = Fleet::started(plan());
    fleet.reach(Summary::Completed);
    alarms_after(&mut fleet, "n1", "crash");
    fleet.ask(Request::Resume).unwrap();
    fleet.ask(Request::Skip("n1".into())).unwrap();
    fleet.agent("n1").report.harm = None;
    fleet.run(5);
    fleet.ask(Request::Retry("n1".into())).unwrap();
    fleet.run(5);
    assert_eq!(alarms_after(&mut fleet, "n1", "crash"), ["n1 reports: crash"]);
}

#[test]
fn a_rescue_gives_a_node_new_attempts() {
    let mut fleet = Fleet::started(plan());
    fleet.agent("n0").fails = true;
    fleet.waits(Summary::Blocked, &[Blocker::Exhausted("n0".into(), "busy".into())], "");
    fleet.agent("n0").fails = false;
    assert_eq!(rescue(&mut fleet, &["n0", "n9"]), Err(Refusal::UnknownNode("n9".into())));
    rescue(&mut fleet, &["n0"]).unwrap();
    fleet.reach(Summary::Completed);
    fleet.ask(Request::RollBack(0)).unwrap();
    assert!(matches!(rescue(&mut fleet, &["n0"]), Err(Refusal::NotNow(_))));
}

#[test]
fn a_rescue_reaches_a_member_that_lags_and_keeps_the_margin_for_the_others() {
    let mut fleet = Fleet::grouped(wide(), Quorum::Majority, &[1; 3]);
    fleet.edit_view("n2", |view| view.caught_up = false);
    fleet.run(1);
    fleet.ask(Request::Start).unwrap();
    rescue(&mut fleet, &["n0", "n1"]).unwrap();
    fleet.run(40);
    assert_eq!(fleet.patched(), "");
    rescue(&mut fleet, &["n2"]).unwrap();
    fleet.waits(Summary::Blocked, &[Blocker::Away("n2".into(), GROUP.into(), Absence::Behind)], "n2");
    fleet.seat_all(Quorum::Majority, &[1; 3]);
    fleet.reach(Summary::Completed);
}

#[test]
fn a_rescue_does_not_patch_a_member_that_only_others_see_as_down_beyond_the_margin() {
    let mut fleet = Fleet::grouped(wide(), Quorum::Majority, &[1; 3]);
    fleet.edit_view("n0", |view| {
        view.peers.iter_mut().for_each(|(name, peer)| peer.is_up = Some(name == "m0"));
    });
    fleet.run(1);
    fleet.ask(Request::Start).unwrap();
    rescue(&mut fleet, &["n0", "n1", "n2"]).unwrap();
    fleet.run(40);
    assert_eq!(fleet.patched(), "");
}
