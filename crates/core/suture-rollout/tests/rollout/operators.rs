//! What operators ask for, and what they are refused.

use suture_rollout::{Action, Blocker, Input, Plan, Refusal, Request, Signed, Summary};

use crate::fleet::{Fleet, plan};

fn commander() -> [Blocker; 1] {
    [Blocker::Operator("commander".into(), "drill".into())]
}

/// One node has the patch, and the second is getting it.
fn in_second_stage() -> Fleet {
    let mut fleet = Fleet::started(Plan { max_unavailable: 1, ..plan() });
    fleet.until(|fleet| fleet.rollout.status().stage == 1);
    fleet
}

#[test]
fn a_pause_stops_at_once_and_a_hold_at_the_end_of_the_stage() {
    for (request, summary, patched) in
        [(Request::Pause, Summary::Paused, "n0 n1"), (Request::Hold, Summary::Blocked, "n0 n1 n2")]
    {
        let mut fleet = in_second_stage();
        fleet.ask(request).unwrap();
        fleet.waits(summary, &commander(), patched);
        fleet.ask(Request::Resume).unwrap();
        fleet.reach(Summary::Completed);
    }
}

#[test]
fn an_abort_keeps_confirmed_patches_and_still_allows_a_rollback() {
    let mut fleet = in_second_stage();
    fleet.ask(Request::Abort).unwrap();
    fleet.waits(Summary::Aborted, &[], "n0");
    for request in [Request::Start, Request::Resume, Request::Promote(1), Request::RollBack(1)] {
        assert!(matches!(fleet.ask(request), Err(Refusal::NotNow(_))));
    }
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.waits(Summary::RolledBack, &[], "");
}

#[test]
fn a_rollback_from_a_stage_pauses_there() {
    let mut fleet = Fleet::started(plan());
    fleet.reach(Summary::Completed);
    for (stage, patched) in [(2, "n0 n1 n2"), (1, "n0")] {
        fleet.ask(Request::RollBack(stage)).unwrap();
        fleet.waits(Summary::Paused, &commander(), patched);
    }
    fleet.ask(Request::Resume).unwrap();
    fleet.reach_soak(1);
    fleet.reach(Summary::Completed);
}

#[test]
fn a_promotion_is_for_one_stage_whose_nodes_are_patched() {
    let mut fleet = Fleet::started(plan());
    assert!(matches!(fleet.ask(Request::Promote(0)), Err(Refusal::NotNow(_))));
    fleet.reach_soak(0);
    fleet.ask(Request::Promote(0)).unwrap();
    assert_eq!(fleet.rollout.status().stage, 1);
    fleet.reach_soak(1);
    assert!(matches!(fleet.ask(Request::Promote(0)), Err(Refusal::NotNow(_))));
}

#[test]
fn a_skip_needs_a_known_node_and_a_reason() {
    let mut fleet = Fleet::started(plan());
    assert_eq!(fleet.ask(Request::Skip("n9".into())), Err(Refusal::UnknownNode("n9".into())));
    let signed = Signed { by: "commander".into(), reason: " ".into(), request: Request::Skip("n0".into()) };
    assert_eq!(fleet.step(Input::Request(signed)), Err(Refusal::NoReason));
}

#[test]
fn a_partial_rollback_after_completion_stays_partial() {
    let deadline = Some(("2026-01-05T12:01Z".parse().unwrap(), Action::RollBack));
    let mut fleet = Fleet::started(Plan { deadline, ..plan() });
    fleet.reach(Summary::Completed);
    fleet.agent("n5").report.harm = Some("SIGSEGV".into());
    fleet.ask(Request::RollBack(2)).unwrap();
    fleet.run(100);
    assert_eq!(fleet.patched(), "n0 n1 n2");
    fleet.ask(Request::Skip("n5".into())).unwrap();
    fleet.ask(Request::Resume).unwrap();
    fleet.waits(Summary::Completed, &[], "n0 n1 n2 n3 n4");
}
