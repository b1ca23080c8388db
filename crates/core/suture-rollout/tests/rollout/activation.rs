//! Dark stages, and the activation of a replicated patch at one point.

use suture_rollout::judge::Verdict;
use suture_rollout::{
    Activation, Blocker, Class, Decider, Desired, Group, Input, Observed, Plan, Progress, Quorum, Readiness,
    Refusal, Report, Request, Rollout, Scope, Signed, Stage, Summary, Term, Unit,
};

use crate::fleet::{Fleet, GATE, GROUP, node, seconds};
use crate::groups::wide;

const AT: u64 = 200;

fn dark_then(live: &[Stage]) -> Plan {
    let dark = wide().stages.into_iter().map(|stage| Stage { is_dark: true, ..stage });
    Plan { stages: dark.chain(live.iter().cloned()).collect(), ..wide() }
}

fn replicated(threshold: u8) -> Plan {
    let last = Stage { scope: Scope::Percent(100), soak: seconds(0), needs_approval: false, is_dark: false };
    let activation = Activation {
        group: GROUP.into(),
        feature: "rule".into(),
        version: 2,
        unit: Unit::Height,
        threshold,
        wait: 20,
        decided_by: Decider::Group,
    };
    Plan { class: Class::Replicated, activation: Some(activation), ..dark_then(&[last]) }
}

/// Four validators that all have the patch dark.
fn dark(threshold: u8) -> Fleet {
    let mut fleet = Fleet::grouped(replicated(threshold), Quorum::Bft, &[1; 4]);
    fleet.ask(Request::Start).unwrap();
    fleet.until(|fleet| fleet.rollout.status().blockers == [Blocker::NoPoint]);
    fleet
}

fn approve(fleet: &mut Fleet, at: u64) -> Result<(), Refusal> {
    fleet.step(Input::Request(Signed {
        by: "approver".into(),
        reason: String::new(),
        request: Request::Activate(at),
    }))
}

fn armed() -> Fleet {
    let mut fleet = dark(95);
    fleet.ask(Request::Arm(AT)).unwrap();
    fleet.until(|fleet| matches!(fleet.rollout.status().blockers[..], [Blocker::Activation(_)]));
    fleet
}

fn committed() -> Fleet {
    let mut fleet = armed();
    approve(&mut fleet, AT).unwrap();
    fleet.run(2);
    assert_eq!(fleet.summary(), Summary::Activating);
    fleet
}

fn progress(fleet: &Fleet) -> Progress {
    fleet.rollout.state().point().unwrap().progress
}

fn refusal(result: Result<(), Refusal>) -> String {
    result.unwrap_err().to_string()
}

fn alarms(fleet: &Fleet) -> String {
    fleet.rollout.state().alarms().cloned().collect()
}

#[test]
fn a_toggle_is_a_stage_of_its_own_with_its_own_canary() {
    let mut plan = dark_then(&wide().stages);
    plan.gates.get_mut(GATE).unwrap().needs_control = true;
    let mut fleet = Fleet::started(plan);
    fleet.until(|fleet| fleet.rollout.status().stage == 2);
    assert_eq!((fleet.rollout.status().dark, fleet.rollout.status().patched), (5, 0));
    // The gate has no canary to judge before the first node is switched on.
    fleet.verdict = Some(Verdict::Wait("no data".into()));
    fleet.waits(Summary::Blocked, &[Blocker::Gate(GATE.into(), "no data".into())], "n0 n1 n2 n3 n4 n5");
    assert_eq!((fleet.rollout.status().dark, fleet.rollout.status().patched), (5, 1));
    fleet.verdict = Some(Verdict::Pass("fine".into()));
    fleet.reach(Summary::Completed);
    assert_eq!(fleet.orders("n5"), [Desired::Dark, Desired::On]);
}

#[test]
fn a_replicated_patch_is_switched_on_in_no_other_way() {
    let refused = |plan: Plan| Rollout::new(plan, jiff::tz::db().clone()).unwrap_err().to_string();
    assert!(refused(Plan { class: Class::Replicated, ..wide() }).contains("dark stages and an [activation]"));
    assert!(refused(Plan { class: Class::Replicated, ..dark_then(&wide().stages) }).contains("[activation]"));
    let mut live = replicated(95);
    live.stages.remove(1);
    live.stages[0].is_dark = false;
    assert!(refused(live).contains("install the patch dark first"));
    assert!(refused(replicated(66)).contains("from 67 to 100"));

    let mut fleet = dark(95);
    fleet.waits(Summary::Blocked, &[Blocker::NoPoint], "n0 n1 n2 n3");
    assert!(fleet.agents.values().all(|agent| agent.report.observed == Observed::Dark));
    assert!(fleet.ask(Request::Promote(2)).is_err());
    let parent = fleet.rollout.state().plan().clone();
    let child = Plan {
        parent: Some(parent.digest()),
        class: Class::Local,
        activation: None,
        ..dark_then(&wide().stages)
    };
    assert!(refusal(fleet.ask(Request::Replace(child.into()))).contains("consensus class"));
}

#[test]
fn the_planner_refuses_an_activation_that_cannot_happen() {
    let group = Group { has_upgrade_module: true, ..Group::default() };
    let mut fleet = Fleet::grouped(
        Plan { groups: [(GROUP.into(), group)].into(), ..replicated(95) },
        Quorum::Bft,
        &[1; 4],
    );
    assert!(refusal(fleet.ask(Request::Start)).contains("upgrade module"));
    let mut fleet = Fleet::grouped(replicated(95), Quorum::Bft, &[1; 4]);
    fleet.ask(Request::Skip("n3".into())).unwrap();
    assert!(refusal(fleet.ask(Request::Start)).contains("have 3 of the voting power of 4"));
    fleet.ask(Request::Retry("n3".into())).unwrap();
    fleet.join(node(4));
    assert!(refusal(fleet.ask(Request::Start)).contains("must be in group chain, and these are not: n4"));
}

#[test]
fn the_rule_changes_at_the_point_and_then_there_is_no_way_back() {
    let mut fleet = committed();
    fleet.restart(0);
    fleet.reach(Summary::Completed);
    assert!(fleet.height >= AT && progress(&fleet) == Progress::Active);
    for request in [Request::RollBack(0), Request::RollBack(2), Request::RollBackNow, Request::CallOff] {
        assert!(refusal(fleet.ask(request)).contains("a new patch with a higher version"));
    }
    fleet.agent("n1").report.harm = Some("crashed".into());
    fleet.ask(Request::Skip("n2".into())).unwrap();
    fleet.step(Input::Retire("n3".into())).unwrap();
    fleet.join(node(3));
    fleet.run(10);
    assert!(fleet.agents.keys().all(|name| !fleet.orders(name).contains(&Desired::Off)));
}

#[test]
fn a_point_must_leave_the_waiting_period_and_follow_the_dark_stages() {
    let mut fleet = Fleet::grouped(replicated(95), Quorum::Bft, &[1; 4]);
    fleet.ask(Request::Start).unwrap();
    fleet.reach_soak(1);
    assert!(refusal(fleet.ask(Request::Arm(AT))).contains("isn't dark on all nodes"));
    let mut fleet = dark(95);
    let height = fleet.height;
    assert!(refusal(fleet.ask(Request::Arm(height - 5))).contains("has passed"));
    assert!(refusal(fleet.ask(Request::Arm(height + 20))).contains("is too near"));
    fleet.ask(Request::Arm(u64::MAX)).unwrap();
    assert!(refusal(fleet.ask(Request::Arm(AT))).contains("call that off first"));
    fleet.ask(Request::CallOff).unwrap();
    assert!(refusal(fleet.ask(Request::Arm(u64::MAX))).contains("final for its point"));
    // A mistyped point in the far future doesn't use up all earlier ones.
    fleet.ask(Request::Arm(AT)).unwrap();
}

#[test]
fn the_approval_needs_another_person_the_same_point_and_the_threshold() {
    let mut fleet = armed();
    assert!(refusal(fleet.ask(Request::Activate(AT))).contains("somebody else"));
    assert!(refusal(approve(&mut fleet, AT + 1)).contains("for that point"));
    fleet.verdict = Some(Verdict::Unsure("slower".into()));
    fleet.run(1);
    assert!(refusal(approve(&mut fleet, AT)).contains("slower"));

    for (threshold, is_enough) in [(75, true), (76, false)] {
        let mut fleet = dark(threshold);
        fleet.ask(Request::Arm(AT)).unwrap();
        fleet.run(20);
        fleet.agent("n3").away = true;
        fleet.run(5);
        assert_eq!(approve(&mut fleet, AT).is_ok(), is_enough);
    }
}

#[test]
fn an_activation_without_approval_is_called_off_before_the_waiting_period_and_can_be_armed_again() {
    let mut fleet = armed();
    fleet.until(|fleet| progress(fleet) == Progress::CalledOff);
    assert_eq!(fleet.height, AT - 20);
    assert!(alarms(&fleet).contains("wasn't armed and approved") && approve(&mut fleet, AT).is_err());
    fleet.ask(Request::Arm(2 * AT)).unwrap();
    fleet.run(2);
    approve(&mut fleet, 2 * AT).unwrap();
    fleet.reach(Summary::Completed);
    assert!(fleet.height >= 2 * AT);
}

#[test]
fn a_pause_or_a_hold_calls_an_approved_activation_off() {
    for request in [Request::Pause, Request::Hold, Request::CallOff, Request::Abort] {
        let mut fleet = committed();
        fleet.ask(request).unwrap();
        fleet.until(|fleet| fleet.height > AT);
        assert_eq!((progress(&fleet), fleet.patched().as_str()), (Progress::CalledOff, "n0 n1 n2 n3"));
    }
}

#[test]
fn a_rollback_takes_no_patch_off_before_a_quorum_has_confirmed_the_call_off() {
    let mut fleet = committed();
    (fleet.agent("n0").hangs, fleet.agent("n1").hangs) = (true, true);
    fleet.verdict = Some(Verdict::Fail("worse".into()));
    fleet.run(20);
    assert_eq!(
        (fleet.summary(), fleet.rollout.status().blockers),
        (Summary::RollingBack, vec![Blocker::CallOff])
    );
    assert!(fleet.agents.keys().all(|name| fleet.orders(name).last() == Some(&Desired::On)));
    (fleet.agent("n0").hangs, fleet.agent("n1").hangs) = (false, false);
    fleet.reach(Summary::RolledBack);
    assert_eq!((progress(&fleet), fleet.patched()), (Progress::CalledOff, String::new()));
}

#[test]
fn a_call_off_that_comes_too_late_voids_the_rollback_and_says_so() {
    for request in [Request::RollBack(0), Request::RollBackNow] {
        let mut fleet = committed();
        fleet.agents.values_mut().for_each(|agent| agent.hangs = true);
        fleet.ask(request).unwrap();
        fleet.reach(Summary::Completed);
        assert!(alarms(&fleet).contains("came too late"));
        assert!(fleet.agents.keys().all(|name| fleet.orders(name).last() == Some(&Desired::On)));
    }
}

#[test]
fn one_member_that_lies_decides_no_outcome() {
    for lie in [Readiness::Active, Readiness::CalledOff] {
        let mut fleet = committed();
        fleet.agent("n0").lie = Some(lie);
        fleet.run(10);
        assert_eq!(progress(&fleet), Progress::Committed);
    }
}

#[test]
fn a_commit_that_the_database_has_lost_is_not_taken_for_a_call_off() {
    let mut fleet = committed();
    fleet.agents.values_mut().for_each(|agent| agent.hangs = true);
    fleet.restart(1);
    assert_eq!(progress(&fleet), Progress::Arming);
    fleet.step(Input::Lead(Term { timeline: 1, epoch: 0 })).unwrap();
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.reach(Summary::Completed);
    assert!(fleet.agents.keys().all(|name| !fleet.orders(name).contains(&Desired::Off)));
}

#[test]
fn an_attempt_that_times_out_is_taken_back_only_after_the_call_off() {
    let mut fleet = dark(75);
    fleet.agent("n3").hangs = true;
    fleet.ask(Request::Arm(AT)).unwrap();
    fleet.until(|fleet| fleet.orders("n3").contains(&Desired::On));
    fleet.run(1);
    approve(&mut fleet, AT).unwrap();
    fleet.run(20);
    assert_eq!(fleet.orders("n3"), [Desired::Dark, Desired::On]);
    fleet.ask(Request::CallOff).unwrap();
    fleet.until(|fleet| fleet.orders("n3").contains(&Desired::Off));
    assert_eq!(progress(&fleet), Progress::CalledOff);
}

#[test]
fn a_point_that_has_passed_without_the_rule_is_called_off() {
    let mut fleet = committed();
    // Those that were never armed know of no point, so no quorum names an outcome.
    for (agent, says) in fleet.agents.values_mut().zip([Readiness::CalledOff, Readiness::Unarmed].repeat(2)) {
        agent.lie = Some(says);
    }
    fleet.until(|fleet| progress(fleet) == Progress::CallingOff);
    assert!(fleet.height == AT && alarms(&fleet).contains("has passed it"));
}

#[test]
fn a_node_that_refuses_to_give_up_an_active_rule_is_ordered_on_again() {
    let mut fleet = committed();
    fleet.ask(Request::Skip("n2".into())).unwrap();
    fleet.agents.values_mut().for_each(|agent| agent.hangs = true);
    fleet.ask(Request::RollBackNow).unwrap();
    fleet.reach(Summary::Completed);
    let generation = fleet.rollout.state().order("n2").unwrap().generation;
    let refusal = Report { sequence: u64::MAX, generation, ..fleet.agent("n2").report.clone() };
    fleet.step(Input::Report("n2".into(), refusal)).unwrap();
    assert_eq!(fleet.orders("n2"), [Desired::Dark, Desired::On, Desired::Off, Desired::On]);
}

#[test]
fn the_approval_waits_until_other_groups_can_spare_the_members_that_would_stop() {
    let members = (4..7).map(|number| (format!("n{number}"), 1)).collect();
    let groups = [("store".into(), Group { quorum: Quorum::Majority, members, ..Group::default() })].into();
    let mut fleet = Fleet::grouped(Plan { groups, ..replicated(67) }, Quorum::Bft, &[1; 7]);
    fleet.ask(Request::Start).unwrap();
    fleet.until(|fleet| fleet.rollout.status().blockers == [Blocker::NoPoint]);
    fleet.ask(Request::Arm(AT)).unwrap();
    fleet.until(|fleet| fleet.rollout.arming().unwrap().power == Some((5, 7)));
    assert!(
        refusal(approve(&mut fleet, AT))
            .contains("group store can't spare the members that would stop (n5, n6)")
    );
    fleet.run(3);
    approve(&mut fleet, AT).unwrap();
}

#[test]
fn members_that_have_stopped_for_the_rule_show_that_it_is_active() {
    let mut fleet = committed();
    fleet.agents.values_mut().for_each(|agent| agent.lie = Some(Readiness::Stopped));
    fleet.ask(Request::RollBackNow).unwrap();
    fleet.run(3);
    assert_eq!((fleet.summary(), progress(&fleet)), (Summary::Completed, Progress::Active));
    assert!(fleet.agents.keys().all(|name| fleet.orders(name).last() == Some(&Desired::On)));
}

/// Approved, and the server is to decide at height 190.
fn approved_for_the_server() -> Fleet {
    let mut plan = replicated(67);
    plan.activation.as_mut().unwrap().decided_by = Decider::Server;
    let mut fleet = Fleet::grouped(plan, Quorum::Bft, &[1; 4]);
    fleet.ask(Request::Start).unwrap();
    fleet.until(|fleet| fleet.rollout.status().blockers == [Blocker::NoPoint]);
    fleet.ask(Request::Arm(AT)).unwrap();
    fleet.until(|fleet| fleet.agents.values().all(|agent| agent.report.observed == Observed::On));
    fleet.run(2);
    approve(&mut fleet, AT).unwrap();
    fleet
}

#[test]
fn the_server_decides_half_way_through_the_waiting_period_and_for_good() {
    let mut fleet = approved_for_the_server();
    fleet.until(|fleet| progress(fleet) != Progress::Committed);
    assert_eq!((progress(&fleet), fleet.summary()), (Progress::Decided, Summary::Activating));
    assert!((190..193).contains(&fleet.height), "{}", fleet.height);
    for request in [Request::CallOff, Request::RollBack(0), Request::RollBackNow] {
        assert!(refusal(fleet.ask(request)).contains("would split the group"));
    }
    fleet.ask(Request::Hold).unwrap();
    fleet.until(|fleet| progress(fleet) != Progress::Decided);
    assert_eq!(progress(&fleet), Progress::Active);
}

#[test]
fn the_server_decides_against_a_point_that_one_node_would_pass() {
    let mut fleet = approved_for_the_server();
    // Real agents wait for the decision.
    for (name, agent) in &mut fleet.agents {
        agent.lie = Some(if name == "n3" { Readiness::Unarmed } else { Readiness::Armed });
    }
    fleet.until(|fleet| progress(fleet) != Progress::Committed);
    assert_eq!(progress(&fleet), Progress::CallingOff);
    assert!(
        fleet.height >= AT && alarms(&fleet).contains("would keep the old rule: n3"),
        "{}",
        alarms(&fleet)
    );
}

#[test]
fn a_server_that_returns_at_the_point_gives_all_nodes_time_to_report() {
    for (is_lost, outcome) in [(false, Progress::Decided), (true, Progress::CallingOff)] {
        let mut fleet = approved_for_the_server();
        fleet.agents.values_mut().for_each(|agent| agent.lie = Some(Readiness::Armed));
        fleet.restart(0);
        fleet.height = AT;
        fleet.agent("n3").away = true;
        fleet.run(1);
        assert_eq!(progress(&fleet), Progress::Committed);
        fleet.agent("n3").away = is_lost;
        fleet.until(|fleet| progress(fleet) != Progress::Committed);
        assert_eq!(progress(&fleet), outcome);
    }
}
