//! Stages, soaks, windows and the deadline.

use jiff::civil::time;
use suture_rollout::{Action, Blocker, Desired, Node, Plan, Request, Scope, Stage, Summary, Window};

use crate::fleet::{Fleet, node, plan, seconds};

#[test]
fn each_kind_of_stage_takes_its_nodes_once() {
    let mut nodes: Vec<Node> = (0..7).map(node).collect();
    nodes[5].labels.insert("rack".into(), "b".into());
    let stages = [
        (Scope::Cohort(["n3".into()].into()), "n3"),
        (Scope::Labels([("rack".into(), "b".into())].into()), "n3 n5"),
        (Scope::Count(3), "n0 n3 n5"),
        (Scope::Percent(50), "n0 n1 n3 n5"),
        (Scope::Percent(100), "n0 n1 n2 n3 n4 n5 n6"),
    ];
    let stage = |(scope, _)| Stage { scope, ..plan().stages.remove(0) };
    let mut fleet = Fleet::new(Plan { stages: stages.clone().map(stage).into(), ..plan() }, nodes);
    fleet.waits(Summary::Planned, &[], "");
    fleet.ask(Request::Start).unwrap();
    for (stage, (_, patched)) in stages.iter().enumerate() {
        fleet.reach_soak(stage);
        assert_eq!(fleet.patched(), *patched);
        fleet.restart(0);
    }
    fleet.reach(Summary::Completed);
    assert!(fleet.agents.keys().all(|name| fleet.orders(name) == [Desired::On]));
}

#[test]
fn an_emergency_shortens_the_soak_of_the_canary() {
    for (emergency_soak, expected) in [(None, 10), (Some(seconds(2)), 2), (Some(seconds(60)), 10)] {
        let mut fleet = Fleet::started(Plan { emergency_soak, ..plan() });
        fleet.reach_soak(0);
        assert_eq!(fleet.until(|fleet| fleet.rollout.status().stage == 1), expected);
    }
}

#[test]
fn a_soak_survives_restarts_and_ignores_jumps_of_the_clock() {
    let mut plan = plan();
    plan.stages[0].soak = seconds(600);
    let mut fleet = Fleet::started(plan);
    fleet.reach_soak(0);
    fleet.run(130);
    fleet.restart(0);
    fleet.run(1);
    fleet.now += seconds(3600);
    fleet.run(1);
    fleet.now -= seconds(7200);
    fleet.run(1);
    assert_eq!(fleet.summary(), Summary::Soaking(seconds(600 - 120 - 3)));
}

#[test]
fn a_window_follows_local_time_over_midnight_and_summer_time() {
    let saturday_night = Window {
        region: "eu".into(),
        zone: "Europe/Berlin".into(),
        days: [6].into(),
        from: time(22, 0, 0, 0),
        to: time(4, 0, 0, 0),
    };
    let monday =
        Window { days: [1].into(), from: time(9, 0, 0, 0), to: time(17, 0, 0, 0), ..saturday_night.clone() };
    let plan = Plan { windows: vec![saturday_night, monday], ..plan() };
    // Summer time begins on Sunday the 29th at 01:00 UTC.
    let times = [
        ("28T01:00", false),
        ("28T20:55", false),
        ("28T21:00", true),
        ("29T01:55", true),
        ("29T02:00", false),
        ("29T21:00", false),
        ("30T07:00", true),
        ("30T15:00", false),
    ];
    for (now, is_open) in times {
        let mut fleet = Fleet::new(plan.clone(), [Node { region: "eu".into(), ..node(0) }, node(1)]);
        fleet.now = format!("2026-03-{now}Z").parse().unwrap();
        fleet.ask(Request::Start).unwrap();
        if is_open {
            fleet.waits(Summary::Completed, &[], "n0 n1");
        } else {
            fleet.waits(Summary::WaitingForWindow, &[Blocker::Window("eu".into())], "n1");
        }
        fleet.now += seconds(12 * 3600);
        fleet.ask(Request::RollBack(0)).unwrap();
        fleet.waits(Summary::RolledBack, &[], "");
    }
}

#[test]
fn the_deadline_acts_once() {
    let start = |action| {
        Fleet::started(Plan { deadline: Some(("2026-01-05T12:00:05Z".parse().unwrap(), action)), ..plan() })
    };
    start(Action::Tell).reach(Summary::Completed);
    start(Action::RollBack).waits(Summary::RolledBack, &[], "");
    let mut fleet = start(Action::Hold);
    fleet.waits(
        Summary::Blocked,
        &[Blocker::Alarm("the deadline 2026-01-05T12:00:05Z has passed".into())],
        "n0",
    );
    fleet.ask(Request::Resume).unwrap();
    fleet.reach(Summary::Completed);
}
