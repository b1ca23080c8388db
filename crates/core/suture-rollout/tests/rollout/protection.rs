//! Nodes that are upgraded, lose the patch or go away, also long after the completion.

use suture_rollout::{Blocker, Event, Input, Lapse, Observed, Plan, Quorum, Report, Request, Summary};

use crate::fleet::{Fleet, node, plan, seconds};

fn completed(plan: Plan) -> Fleet {
    let mut fleet = Fleet::started(Plan { max_unavailable: 1, ..plan });
    fleet.reach(Summary::Completed);
    fleet
}

fn lapses(fleet: &Fleet) -> Vec<(&str, Lapse)> {
    let events = fleet.log.iter().flatten();
    let lapses = events.filter_map(|event| match event {
        Event::Exposed(node, lapse, _) => Some((node.as_str(), *lapse)),
        _ => None,
    });
    lapses.collect()
}

/// Lets seconds pass in which `name` reports this, whatever its order.
fn run_with(fleet: &mut Fleet, name: &str, count: u32, edit: impl Fn(&mut Report)) {
    fleet.agent(name).away = true;
    for _ in 0..count {
        let mut report = fleet.agent(name).work();
        edit(&mut report);
        fleet.step(Input::Report(name.to_owned(), report)).unwrap();
        fleet.run(1);
    }
    fleet.agent(name).away = false;
}

#[test]
fn a_node_with_the_fixed_build_is_no_canary_and_is_not_waited_for() {
    let mut fleet = Fleet::new(plan(), (0..6).map(node));
    fleet.agent("n0").report.is_fixed = true;
    fleet.run(1);
    fleet.ask(Request::Start).unwrap();
    fleet.reach_soak(0);
    assert_eq!(fleet.patched(), "n1");
    fleet.agent("n0").away = true;
    fleet.reach(Summary::Completed);
    assert_eq!(fleet.orders("n0"), []);
}

#[test]
fn a_canary_that_is_upgraded_in_its_soak_is_followed_by_another() {
    let mut fleet = Fleet::started(plan());
    fleet.reach_soak(0);
    fleet.run(8);
    fleet.agent("n0").report.is_fixed = true;
    fleet.run(8);
    assert_eq!((fleet.rollout.status().stage, fleet.patched().as_str()), (0, "n0 n1"));
}

#[test]
fn a_patch_retires_when_all_builds_have_the_fix_and_returns_for_an_old_one() {
    for stage in [0, 1, 2] {
        let mut fleet = Fleet::started(plan());
        fleet.reach_soak(stage);
        fleet.run(if stage == 2 { 20 } else { 0 });
        fleet.agents.values_mut().for_each(|agent| agent.report.is_fixed = true);
        fleet.run(100);
        assert!(fleet.rollout.state().is_retired());
        assert_eq!((fleet.summary(), fleet.rollout.state().alarms().count()), (Summary::Completed, 0));
        fleet.join(node(6));
        fleet.run(30);
        assert!(!fleet.rollout.state().is_retired());
        assert_eq!(fleet.patched().contains("n6"), stage == 2, "only a proven patch goes on by itself");
    }
}

#[test]
fn each_loss_of_protection_is_one_alarm_and_blocks_no_new_node() {
    type Edit = fn(&mut Report);
    let rows: [(Lapse, Edit); 4] = [
        (Lapse::Lost, |report| report.observed = Observed::Removed),
        (Lapse::OtherBuild, |report| report.other_build = Some("it is older".into())),
        (Lapse::UntilRestart, |report| {
            (report.can_roll_back, report.error) = (false, Some("revoked".into()));
        }),
        (Lapse::NoProcess, |report| (report.has_process, report.observed) = (false, Observed::Removed)),
    ];
    for (lapse, edit) in rows {
        let mut fleet = completed(plan());
        run_with(&mut fleet, "n1", 4, edit);
        fleet.run(10);
        assert_eq!(lapses(&fleet), [], "a restart takes a moment");
        run_with(&mut fleet, "n1", 40, edit);
        assert_eq!(fleet.rollout.status().patched, if lapse == Lapse::UntilRestart { 6 } else { 5 });
        assert_eq!(fleet.rollout.state().alarms().count(), 1);
        fleet.join(node(6));
        fleet.restart(0);
        run_with(&mut fleet, "n1", 40, edit);
        assert!(fleet.patched().contains("n6"), "{lapse:?}");
        assert_eq!(lapses(&fleet).iter().filter(|own| own.0 == "n1").collect::<Vec<_>>(), [&("n1", lapse)]);
        fleet.run(2);
        assert_eq!((fleet.rollout.state().alarms().count(), fleet.rollout.status().patched), (0, 7));
    }
}

#[test]
fn a_new_node_that_waits_is_an_alarm_with_the_reason() {
    let mut fleet = completed(plan());
    fleet.ask(Request::Pause).unwrap();
    fleet.join(node(6));
    fleet.run(10);
    let alarms: Vec<_> = fleet.rollout.state().alarms().collect();
    assert_eq!(alarms, ["n6 waits for the patch: commander has stopped it (drill); resume it"]);
}

#[test]
fn a_silent_node_is_not_counted_as_patched_and_gives_its_place_up() {
    let mut fleet = completed(plan());
    fleet.agent("n1").away = true;
    fleet.run(5);
    assert_eq!((fleet.rollout.status().patched, fleet.rollout.status().targets), (5, 6));
    fleet.join(node(6));
    assert!(fleet.until(|fleet| fleet.patched().contains("n6")) > 20);
    assert_eq!(fleet.rollout.status().gone, 1);
    fleet.ask(Request::RollBack(0)).unwrap();
    fleet.reach(Summary::RolledBack);
    fleet.agent("n1").away = false;
    fleet.until(|fleet| fleet.patched().is_empty());
}

#[test]
fn stages_go_on_without_a_silent_node_only_if_the_plan_says_so_and_it_cannot_be_a_victim() {
    let plan = Plan { gone_after: Some(seconds(20)), ..plan() };
    let mut fleet = Fleet::started(plan.clone());
    fleet.agent("n5").away = true;
    fleet.reach(Summary::Completed);

    let mut fleet = Fleet::started(plan);
    fleet.reach_soak(0);
    fleet.agent("n0").away = true;
    let alarm = Blocker::Alarm("n0 has fallen silent with the patch, which may be the cause".into());
    fleet.waits(Summary::Blocked, &[alarm], "n0");
    fleet.ask(Request::Resume).unwrap();
    fleet.reach(Summary::Completed);
}

#[test]
fn a_gone_node_still_counts_for_the_margin_of_its_group() {
    let mut fleet =
        Fleet::grouped(Plan { gone_after: Some(seconds(5)), ..plan() }, Quorum::Majority, &[1; 3]);
    fleet.ask(Request::Pause).unwrap();
    fleet.ask(Request::Start).unwrap();
    fleet.agent("n2").away = true;
    fleet.run(10);
    fleet.ask(Request::Resume).unwrap();
    fleet.run(100);
    assert_eq!((fleet.rollout.status().gone, fleet.patched().as_str()), (1, ""));
}
