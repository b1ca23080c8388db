//! Failed gates, crashes and missing data.

use suture_rollout::judge::Verdict;
use suture_rollout::{Action, Blocker, Desired, Event, Gate, Plan, Refusal, Request, Summary};

use crate::fleet::{Fleet, GATE, node, plan, seconds};

fn with_gate(action: Action, needs_control: bool) -> Fleet {
    Fleet::started(Plan { gates: [(GATE.into(), Gate { action, needs_control })].into(), ..plan() })
}

fn failure() -> Verdict {
    Verdict::Fail("worse".into())
}

#[test]
fn a_failed_gate_rolls_back_whatever_the_rollout_waits_for() {
    for request in [Request::Resume, Request::Pause, Request::Hold, Request::Abort, Request::RollBack(1)] {
        let mut plan = plan();
        plan.stages[1].needs_approval = true;
        let mut fleet = Fleet::started(plan);
        fleet.waits(Summary::Blocked, &[Blocker::Approval], "n0 n1 n2");
        fleet.ask(request).unwrap();
        fleet.verdict = Some(failure());
        fleet.waits(Summary::RolledBack, &[], "");
        assert_eq!(fleet.orders("n1"), [Desired::On, Desired::Off, Desired::Removed]);
        assert_eq!(fleet.orders("n3"), []);
    }
}

#[test]
fn a_gate_that_holds_needs_both_a_resume_and_a_pass() {
    let mut fleet = with_gate(Action::Hold, false);
    fleet.reach_soak(0);
    let pass = fleet.verdict.replace(failure());
    fleet.run(1);
    fleet.ask(Request::Resume).unwrap();
    assert!(matches!(fleet.ask(Request::Promote(0)), Err(Refusal::Blocked(_))));
    fleet.run(1);
    fleet.verdict = pass;
    fleet.restart(0);
    fleet.waits(Summary::Blocked, &[Blocker::Alarm("gate errors failed: worse".into())], "n0");
    fleet.ask(Request::Resume).unwrap();
    fleet.reach(Summary::Completed);
}

#[test]
fn a_gate_that_tells_does_so_once() {
    let mut fleet = with_gate(Action::Tell, false);
    fleet.verdict = Some(failure());
    fleet.reach(Summary::Completed);
    assert_eq!(fleet.log.iter().flatten().filter(|event| matches!(event, Event::Raised(..))).count(), 1);
}

#[test]
fn a_stale_or_undecided_verdict_is_no_pass() {
    for (verdict, reason) in [(None, "it has no fresh verdict"), (Some(Verdict::Wait("idle".into())), "idle")]
    {
        let mut fleet = Fleet::started(plan());
        fleet.reach_soak(0);
        fleet.run(2);
        fleet.verdict = verdict;
        let blockers = [Blocker::Gate(GATE.into(), reason.into())];
        fleet.waits(Summary::Blocked, &blockers, "n0");
        fleet.ask(Request::Promote(0)).unwrap();
        fleet.waits(Summary::Blocked, &blockers, "n0 n1 n2");
    }
}

#[test]
fn a_verdict_from_before_the_soak_is_no_pass() {
    let mut fleet = Fleet::started(Plan { emergency_soak: Some(seconds(1)), ..plan() });
    fleet.reach_soak(0);
    fleet.verdict = None;
    fleet.waits(Summary::Blocked, &[Blocker::Gate(GATE.into(), "it has no fresh verdict".into())], "n0");
}

#[test]
fn a_stage_stops_halfway_when_its_data_ends() {
    let mut fleet = Fleet::started(Plan { max_unavailable: 1, ..plan() });
    fleet.until(|fleet| fleet.rollout.status().stage == 2);
    fleet.verdict = Some(Verdict::Wait("idle".into()));
    fleet.waits(Summary::Blocked, &[Blocker::Gate(GATE.into(), "idle".into())], "n0 n1 n2 n3");
    fleet.ask(Request::Waive(GATE.into())).unwrap();
    fleet.reach_soak(2);
}

#[test]
fn the_last_stage_does_not_wait_for_a_comparison_without_a_control() {
    let mut fleet = with_gate(Action::RollBack, true);
    fleet.reach_soak(2);
    fleet.verdict = None;
    fleet.reach(Summary::Completed);
}

#[test]
fn a_silent_canary_is_rolled_back_when_the_plan_says() {
    let mut fleet = Fleet::started(Plan { missing_data: (seconds(150), Action::RollBack), ..plan() });
    fleet.reach_soak(0);
    fleet.agent("n0").away = true;
    let silent = [Blocker::Silent("n0".into())];
    fleet.waits(Summary::Blocked, &silent, "n0");
    assert!(matches!(fleet.ask(Request::Promote(0)), Err(Refusal::Blocked(_))));
    fleet.waits(Summary::RollingBack, &silent, "n0");
    fleet.agent("n0").away = false;
    fleet.waits(Summary::RolledBack, &[], "");
}

#[test]
fn a_crash_rolls_back_only_if_the_node_was_patched() {
    let mut fleet = Fleet::started(plan());
    fleet.agent("n5").report.harm = Some("SIGSEGV".into());
    fleet.reach_soak(1);
    fleet.agent("n1").report.harm = Some("SIGSEGV".into());
    assert_eq!(fleet.reach(Summary::RolledBack), 3);
}

#[test]
fn after_completion_a_failed_gate_only_stops_new_nodes() {
    let mut fleet = Fleet::started(plan());
    fleet.reach(Summary::Completed);
    fleet.verdict = Some(failure());
    fleet.join(node(6));
    let blockers =
        [Blocker::Alarm("gate errors failed: worse".into()), Blocker::Gate(GATE.into(), "worse".into())];
    fleet.waits(Summary::Completed, &blockers, "n0 n1 n2 n3 n4 n5");
}

#[test]
fn a_failure_outlasts_its_verdict_and_a_restart() {
    let mut fleet = with_gate(Action::Hold, true);
    fleet.reach_soak(2);
    fleet.verdict = Some(failure());
    fleet.run(1);
    fleet.verdict = None;
    fleet.ask(Request::Resume).unwrap();
    fleet.restart(0);
    fleet.waits(Summary::Blocked, &[Blocker::Gate(GATE.into(), "worse".into())], "n0 n1 n2 n3 n4 n5");
    assert!(fleet.ask(Request::Promote(2)).is_err() && fleet.ask(Request::Waive(GATE.into())).is_err());
}

#[test]
fn a_failure_before_the_first_patch_only_delays_it() {
    let mut fleet = Fleet::started(plan());
    let pass = fleet.verdict.replace(failure());
    fleet.waits(Summary::Blocked, &[Blocker::Gate(GATE.into(), "worse".into())], "");
    fleet.verdict = pass;
    fleet.reach(Summary::Completed);
}

#[test]
fn neither_an_unsure_gate_nor_short_gaps_of_several_nodes_are_missing_data() {
    let mut fleet = Fleet::started(Plan { missing_data: (seconds(30), Action::RollBack), ..plan() });
    fleet.reach_soak(1);
    fleet.verdict = Some(Verdict::Unsure("maybe".into()));
    for (name, away) in
        [("n0", true), ("n1", true), ("n0", false), ("n2", true), ("n1", false), ("n2", false)]
    {
        fleet.agent(name).away = away;
        fleet.run(9);
    }
    fleet.waits(Summary::Blocked, &[Blocker::Gate(GATE.into(), "maybe".into())], "n0 n1 n2");
}

#[test]
fn a_stage_that_has_lost_all_patched_nodes_gives_its_gate_one_canary() {
    let mut fleet = Fleet::started(plan());
    fleet.reach_soak(1);
    fleet.verdict = Some(Verdict::Wait("no data".into()));
    for name in ["n0", "n1", "n2"] {
        fleet.ask(Request::Skip(name.into())).unwrap();
    }
    fleet.waits(Summary::Blocked, &[Blocker::Gate(GATE.into(), "no data".into())], "n3");
}
